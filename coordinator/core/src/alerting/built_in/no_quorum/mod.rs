//! The page of a member that reaches no majority (rule R17).
//!
//! Nothing can be committed then, so none of this is replicated. Each member prepares the page from
//! its state (`pages.rs`), and decides alone when to send and to resolve it (`watch.rs`). The
//! coordinator and the simulator supply the times, store the pages, and send them.

mod pages;
mod watch;

pub use pages::{episode, key, prepare};
pub use watch::{Look, Outcome, Watch, has_leader};
