//! Judges `movesWithin`. A service can stay up only because a fault has missed its aim.
//!
//! The line is unknown if the deadline falls between the new holder's last bad run and its first
//! good one.

use probity_proto::times::{exact, measured};
use probity_proto::v1::*;

use super::case::{Case, Line};
use crate::gameday::result::moves::{self, Movement};

/// One line for each fault of the step that has hit the holder of the role.
pub(super) fn lines(case: &Case<'_>, expected: &MoveExpectation) -> Vec<Line> {
    let all = moves::of_step(case.state, case.day, case.plan, &case.clock);
    let own = all.iter().filter(|found| found.role == expected.target);
    own.map(|found| line(case, found, expected.within_us)).collect()
}

fn line(case: &Case<'_>, found: &Movement<'_>, within_us: u64) -> Line {
    let Movement { role, from, least_us, .. } = found;
    let mut line = case.line(MeasuredKind::Move, "moved after injection");
    line.measured.subject = (*role).to_owned();
    line.measured.within_us = within_us;
    let Some((to, greatest_us)) = found.successor else {
        if *least_us > within_us || found.has_stayed && !found.is_permanent {
            if found.was_taken {
                return line.judged(false, "not for good", format!("left {from} only for a while"));
            }
            return line.judged(false, "never", format!("stayed on {from}"));
        }
        let why = format!("the runs do not show whether the role {role} has left {from}");
        return line.unknown(why).open_if(case.is_current() && found.is_permanent);
    };
    line.measured.measured_us = greatest_us as i64;
    line.measured.bounds = Some(TimeBounds { least_us: *least_us, greatest_us });
    if (*least_us..greatest_us).contains(&within_us) {
        let [least, greatest] = [*least_us, greatest_us].map(|us| measured(us as f64 / 1e6));
        let limit = exact(within_us);
        return line.unknown(format!("{role} moved after {least} to {greatest} (limit {limit})"));
    }
    line.judged(greatest_us <= within_us, "", format!("from {from} to {to}"))
}
