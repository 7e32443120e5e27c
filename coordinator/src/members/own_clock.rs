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

pub(crate) async fn watch(node: Node, stop: CancellationToken) {
    let mut is_warning = false;
    let mut confirmed_at = Instant::now();
    while stop.run_until_cancelled(beat::wait(LOOK_EVERY)).await.is_some() {
        let Ok(off_us) = node.query(|_, live| live.status.clock_off_us).await else { continue };
        let differs = off_us != 0;
        let patience = if is_warning { ENDS_AFTER } else { BEGINS_AFTER };
        if differs != is_warning && confirmed_at.elapsed() >= patience {
            is_warning = differs;
            node.warnings().set(WarningKind::ClocksDiffer, "", differs.then(|| describe(off_us)));
        }
        if differs == is_warning {
            confirmed_at = Instant::now();
        }
    }
}

fn describe(off_us: i64) -> String {
    let direction = if off_us > 0 { "ahead" } else { "behind" };
    format!("it was found {} {direction}", duration(off_us.unsigned_abs() + SECOND_US / 2))
}
