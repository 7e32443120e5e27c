//! Warns while this member's wall clock differs from those of the others.
//!
//! The leader measures the difference. A short one is normal: the clocks never step at the same
//! moment, and a new leader has no measurement yet.

use std::time::{Duration, Instant};

use probity_coordinator_node::Node;
use probity_proto::times::duration;
use probity_proto::units::SECOND_US;
use probity_proto::v1::WarningKind;
use probity_server::beat;
use tokio_util::sync::CancellationToken;

const LOOK_EVERY: Duration = Duration::from_secs(2);
/// How long a difference lasts before the warning begins.
const BEGINS_AFTER: Duration = Duration::from_secs(30);
/// How long the clocks agree before it ends.
const ENDS_AFTER: Duration = Duration::from_secs(10);

/// A series of measurements with the same result.
struct Streak {
    differs: bool,
    since: Instant,
}

pub(crate) async fn watch(node: Node, stop: CancellationToken) {
    // The stored warning stays until the first streak is long enough.
    let mut reported = None;
    let mut streak: Option<Streak> = None;
    while stop.run_until_cancelled(beat::wait(LOOK_EVERY)).await.is_some() {
        let read = node.query(|_, live| (live.status.leader, live.status.clock_off_us));
        let Ok((leader, off_us)) = read.await else { continue };
        let differs = off_us != 0;
        let is_measured = differs || leader.is_some();
        streak = streak.filter(|streak| is_measured && streak.differs == differs);
        let since = streak.get_or_insert_with(|| Streak { differs, since: Instant::now() }).since;
        let patience = if differs { BEGINS_AFTER } else { ENDS_AFTER };
        if reported != Some(differs) && since.elapsed() >= patience {
            reported = Some(differs);
            node.warnings().set(WarningKind::ClocksDiffer, "", differs.then(|| describe(off_us)));
        }
    }
}

fn describe(off_us: i64) -> String {
    let direction = if off_us > 0 { "ahead" } else { "behind" };
    format!("it was found {} {direction}", duration(off_us.unsigned_abs() + SECOND_US / 2))
}
