//! Finds out which members answer now, before the leader lists them.
//!
//! A member counts as answering for two election time-outs after its last answer. A script that
//! stops one member and trusts such a list would stop the next one, and lose the quorum. So the
//! read waits until each member has answered again, or counts as silent. The rule for silence is
//! the usual one, which follows the round trip.

use std::time::Duration;

use probity_coordinator_api::PREFIX;
use probity_coordinator_node::{Node, ProposeError};
use probity_replica::Progress;
use tokio::time::{Instant, sleep};

use crate::member_group::Group;

/// How long an answer may still be on its way on a LAN after its sender has stopped.
const ONE_WAY: Duration = Duration::from_millis(25);
const LOOK_EVERY: Duration = Duration::from_millis(25);
/// Silence is counted in ticks, which a stalled leader does not make. It takes 1 s on a LAN.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// Whether a path of the read API shows the members, or one of them.
pub(crate) fn is_needed(path: &str) -> bool {
    path.strip_prefix(PREFIX).and_then(|rest| rest.split(['/', '?']).next()) == Some("members")
}

/// Waits until each member has answered since this call, or is silent. Only the leader can do so.
pub(crate) async fn wait_for_answers(node: &Node) -> Result<(), ProposeError> {
    let deadline = Instant::now() + node.stretched(WAIT_MAX);
    sleep(node.stretched(ONE_WAY)).await;
    let Group { own, progress: mut awaited, .. } = Group::of(node).await?;
    awaited.remove(&own);
    while !awaited.is_empty() && Instant::now() < deadline {
        sleep(LOOK_EVERY).await;
        let progress = Group::of(node).await?.progress;
        awaited.retain(|id, before| progress.get(id).is_some_and(|now| is_awaited(*before, *now)));
    }
    Ok(())
}

fn is_awaited(before: Progress, now: Progress) -> bool {
    now.recent && now.answered_at_tick == before.answered_at_tick
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_reads_of_members_wait() {
        for (path, expected) in [
            ("/api/v1/members", true),
            ("/api/v1/members?namespace=default", true),
            ("/api/v1/members/c1", true),
            ("/api/v1/probes/default/members", false),
        ] {
            assert_eq!(is_needed(path), expected, "{path}");
        }
    }

    #[test]
    fn member_is_awaited_until_it_answers_again_or_is_silent() {
        let before = Progress { matched: 7, recent: true, answered_at_tick: Some(40) };

        for (now, expected) in [
            (before, true),
            (Progress { answered_at_tick: Some(42), ..before }, false),
            (Progress { recent: false, ..before }, false),
        ] {
            assert_eq!(is_awaited(before, now), expected, "{now:?}");
        }
    }
}
