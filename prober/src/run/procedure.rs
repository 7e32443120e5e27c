//! Lets a caller replace what one attempt of a run does, and keep the run's time-out, phases and
//! traces. Blackbox modules use it for options that a Probe does not have, such as Unix sockets.

use futures_util::future::BoxFuture;

use super::attempt::Attempt;
use crate::failure::Failure;

/// The work of one attempt, in place of the work of the check's kind.
pub(crate) trait Procedure: Sync {
    /// Tests the target. A run can call this again, for example with another TLS library.
    fn run<'a>(&'a self, attempt: &'a mut Attempt<'_>) -> BoxFuture<'a, Result<(), Failure>>;
}
