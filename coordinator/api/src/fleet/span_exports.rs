//! The processes whose spans do not reach the collector, for `/api/v1/status`.
//!
//! They do not make the cluster degraded, because no check or alert depends on a trace.

use std::time::Instant;

use probity_api as wire;
use probity_coordinator_node::Live;
use probity_core::State;
use probity_proto::text::shorten;
use probity_proto::units::SECOND_US;
use probity_proto::v1::SpanExport;

use crate::read::convert::{text, timestamp};
use crate::read::problems::LISTED_MAX;

/// How long the status mentions a drop. The metrics keep counting it.
const DROP_SHOWN_US: u64 = 3_600 * SECOND_US;
/// Leaves room for a chain of causes and a hint.
const ERROR_CHARS_MAX: usize = 400;

pub(crate) fn of_members(state: &State, live: &Live<'_>) -> Vec<wire::SpanExport> {
    let exports = state.members.iter().filter_map(|member| {
        let (at, export) = if member.id == live.status.identity.id {
            (Instant::now(), live.span_exports.own()?)
        } else {
            live.span_exports.of_member(member.id)?
        };
        describe(format!("member {}", member.name), &export, at, live.now_us)
    });
    exports.take(LISTED_MAX).collect()
}

pub(crate) fn of_prober(live: &Live<'_>, name: &str) -> Option<wire::SpanExport> {
    let heard = live.fleet.get(name)?;
    let export = heard.heartbeat.span_export.as_ref()?;
    describe(format!("prober {name}"), export, heard.at, live.now_us)
}

fn describe(
    process: String,
    export: &SpanExport,
    heard_at: Instant,
    now_us: i64,
) -> Option<wire::SpanExport> {
    let age_us = export.since_drop_us.saturating_add(heard_at.elapsed().as_micros() as u64);
    let has_dropped = export.dropped > 0;
    let is_shown = !export.error.is_empty() || has_dropped && age_us < DROP_SHOWN_US;
    is_shown.then(|| wire::SpanExport {
        process,
        waiting: export.waiting,
        dropped: export.dropped,
        dropped_of_failures: export.dropped_of_failures,
        dropped_at: has_dropped.then(|| timestamp(now_us.saturating_sub_unsigned(age_us).max(0))),
        error: text(&shorten(&export.error, ERROR_CHARS_MAX)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drop_is_shown_for_an_hour_and_a_failure_while_it_lasts() {
        for (dropped, since_drop_us, error, is_shown) in [
            (1, 0, "", true),
            (1, DROP_SHOWN_US, "", false),
            (1, u64::MAX, "refused", true),
            (0, 0, "refused", true),
            (0, 0, "", false),
        ] {
            let error = error.to_owned();
            let export = SpanExport { dropped, since_drop_us, error, ..SpanExport::default() };

            let found = describe(String::new(), &export, Instant::now(), 0);

            assert_eq!(found.is_some(), is_shown, "{export:?}");
        }
    }
}
