//! The second look: when a check fails, its prober does what a person would do next. It tries
//! again, and changes one thing at a time.
//!
//! | File | Its job |
//! |---|---|
//! | `plan` | decides which tries the failed run calls for, and which are allowed |
//! | `tries`, `names` | make the requests and the DNS queries, all at the same time |
//! | `evidence`, `usual` | hold what came of them, and what the last good run saw |
//! | `diagnosis` | names the cause, or none |
//! | `scheduler` | starts the looks of a prober's checks, within the limits of `probity_session` |
//!
//! These requests are not runs (rule R1). They use the code of runs, so the address policy, the
//! proxy and the rules for secrets apply to them too.

mod diagnosis;
mod evidence;
mod names;
mod plan;
pub(crate) mod scheduler;
mod spans;
mod take;
mod tries;
mod usual;

pub use take::look_once;
