//! The archive: the incidents, notes, game days and audit records that have left their tables.
//!
//! The tables hold what commands still read, and the latest records. Each older record moves here,
//! so it is in exactly one place, and the records of older releases need no conversion. The
//! records of one kind in one namespace form a *shelf*. They wait in the state
//! (`state/archive.rs`) until they fill a pair of files: one with summaries, and one with details.
//!
//! These files are segments of the history, so members fetch, back up and restore them with the
//! others. The state lists each with an index of its times, numbers and subjects, by which
//! [`Reader`] opens only the files that it needs.

mod files;
pub(crate) mod names;
mod reader;
mod successors;

pub(crate) use files::{advance, next_deadline};
pub use names::Names;
pub use reader::{Filter, Reader, decode, namespace_of};
pub use successors::Successors;
