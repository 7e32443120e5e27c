//! Waits for the outcome of a proposal, within a time limit.
//!
//! The timer stops while this member applies a large change. Such a change blocks all other work,
//! and can take many seconds on a busy host. If the caller timed out meanwhile, it would send the
//! large change again.

use std::time::Duration;

use probity_proto::v1::{Applied, CommandResult, RefusalCode, command_result};
use probity_rpc::refusal::Refusal;
use tokio::sync::watch;

use crate::ProposeError;

/// Waits for the outcome of a proposal. After `timeout` the outcome is unknown. The timer does not
/// run while this member applies a large change, and restarts from zero afterwards.
pub(crate) async fn outcome_in_time<T>(
    mut applying: watch::Receiver<bool>,
    timeout: Duration,
    outcome: impl Future<Output = Result<T, ProposeError>>,
) -> Result<T, ProposeError> {
    tokio::pin!(outcome);
    loop {
        let is_applying = *applying.borrow_and_update();
        tokio::select! {
            outcome = &mut outcome => return outcome,
            () = tokio::time::sleep(timeout), if !is_applying => {
                return Err(Refusal::Unknown.into());
            }
            Ok(()) = applying.changed() => {}
        }
    }
}

/// Turns a refusal of the core into an error.
pub(crate) fn applied(
    outcome: Result<CommandResult, ProposeError>,
) -> Result<Applied, ProposeError> {
    match outcome?.result {
        Some(command_result::Result::Applied(applied)) => Ok(applied),
        Some(command_result::Result::Refused(refused))
            if refused.code() == RefusalCode::NotInitialized =>
        {
            Err(Refusal::NotInitialized.into())
        }
        Some(command_result::Result::Refused(refused)) => Err(ProposeError::Refused(refused)),
        None => Err(Refusal::Unknown.into()),
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn outcome_is_not_unknown_while_a_large_change_is_applied() {
        let timeout = Duration::from_millis(200);
        let (applying, seen) = watch::channel(false);
        let (reply, outcome) = oneshot::channel();
        let proposer = tokio::spawn(outcome_in_time(seen, timeout, async {
            outcome.await.map_err(|_| ProposeError::Stopping)
        }));
        applying.send_replace(true);
        tokio::time::sleep(timeout * 3).await;
        applying.send_replace(false);
        reply.send(7).expect("the proposer still waits");
        assert_eq!(proposer.await.expect("no panic").expect("an outcome"), 7);

        let late =
            outcome_in_time(applying.subscribe(), timeout, std::future::pending::<Result<(), _>>());
        let error = late.await.expect_err("an unknown outcome");
        assert!(matches!(error, ProposeError::Refusal(Refusal::Unknown)), "{error:?}");
    }
}
