//! Words for the events around a problem. They stay true when they are read later.

use probity_proto::text::printable;
use probity_proto::times::{SECOND_US, duration};
use probity_proto::v1::AlertContext;
use probity_proto::v1::alert_context::Change;

use super::fact::{Fact, FactKind};

/// A change can be the cause although it was announced this long after the first bad run: a job
/// announces its deploy when that is done.
const ANNOUNCED_LATE_US: i64 = 30 * SECOND_US;

/// Returns the lines about the events around a problem that began at `start_us`, and the rollback
/// of the change that most likely caused it.
pub(super) fn describe(
    context: &AlertContext,
    start_us: i64,
    fired_at_us: i64,
) -> (Vec<Fact>, Option<String>) {
    let before_firing = |at_us: i64| duration((fired_at_us - at_us).max(0) as u64);
    let mut facts = Vec::new();
    for day in &context.game_days {
        let when = match day.undone_at_us {
            0 => "when this alert fired".to_owned(),
            at_us => format!("until {} before this alert", before_firing(at_us)),
        };
        facts.push(
            FactKind::Meanwhile.with(format!("game day {} injected faults {when}", day.name)),
        );
    }
    if let Some(maintenance) = &context.maintenance {
        let mut line = format!("maintenance {} ran when this alert fired", maintenance.name);
        if !maintenance.reason.is_empty() {
            line += &format!(" ({})", printable(&maintenance.reason));
        }
        facts.push(FactKind::Meanwhile.with(line));
    }
    let mut advised = None;
    for change in &context.changes {
        let when = relative(change.at_us, start_us);
        let mut line = format!("{} ({}, {when})", printable(&change.text), author(change));
        let rollback = printable(&change.rollback);
        if !rollback.is_empty() && advised.is_none() {
            match change.at_us <= start_us + ANNOUNCED_LATE_US {
                true => advised = Some(rollback.into_owned()),
                false => line += &format!("; to roll back: `{rollback}`"),
            }
        }
        facts.push(FactKind::Changed.with(line));
    }
    if context.resolved_before_us != 0 {
        let earlier = before_firing(context.resolved_before_us);
        let line = format!("this alert was resolved {earlier} before it fired again");
        facts.push(FactKind::Again.with(line));
    }
    (facts, advised)
}

fn relative(at_us: i64, start_us: i64) -> String {
    let distance = duration(at_us.abs_diff(start_us));
    match at_us - start_us {
        after_us if after_us <= -SECOND_US => format!("{distance} before it began"),
        after_us if after_us >= SECOND_US => format!("{distance} after it began"),
        _ => "when it began".to_owned(),
    }
}

/// Returns the author of an announced change, such as a deploy. If a different user sent the
/// announcement, adds that user: `anna, sent by ci`. A user can put any name in the author field,
/// but cannot fake the sender.
fn author(change: &Change) -> String {
    let (author, sender) = (printable(&change.author), printable(&change.actor));
    match author.is_empty() || author == sender {
        true => sender.into_owned(),
        false => format!("{author}, sent by {sender}"),
    }
}
