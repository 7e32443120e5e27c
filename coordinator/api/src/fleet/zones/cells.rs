//! Converts the core's view of a check in a zone to a cell of the table.

use probity_api::{ZoneCell, ZoneCondition};
use probity_core::checks::zones::view::{Condition, ZoneView};
use probity_proto::v1::{Reason, VoterRecord};

use crate::read::convert::{seconds_u, timestamp};

/// Whether a zone has a known cause for giving no vote.
pub(crate) fn is_gap(view: &ZoneView<'_>) -> bool {
    !matches!(view.condition, Condition::Up | Condition::Down | Condition::Unknown)
}

pub(crate) fn cell(view: &ZoneView<'_>) -> ZoneCell {
    let newest = view.newest.map(VoterRecord::last_reason);
    let (condition, reason) = match view.condition {
        Condition::Up => (ZoneCondition::Up, None),
        Condition::Down => (ZoneCondition::Down, newest),
        Condition::Unknown => (ZoneCondition::Unknown, newest),
        Condition::Silent => (ZoneCondition::Silent, None),
        Condition::Sick => (ZoneCondition::Sick, None),
        Condition::NeverWorked(reason) => (ZoneCondition::NeverWorked, Some(reason)),
        Condition::CannotRun(reason) => (ZoneCondition::CannotRun, Some(reason)),
        Condition::NoProber => (ZoneCondition::NoProber, None),
    };
    let good = view.newest.filter(|v| v.last_reason() == Reason::Good && v.last_duration_us > 0);
    ZoneCell {
        zone: view.zone.to_owned(),
        condition,
        counts: view.counts,
        reason: reason.filter(|reason| *reason != Reason::Good).map(Into::into),
        failing_since: view.failing_since_us.map(timestamp),
        duration_seconds: good.map(|voter| seconds_u(voter.last_duration_us)),
    }
}
