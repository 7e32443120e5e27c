//! Exports a game day as a trace: its timeline and its faults are spans. The leader does this when
//! the game day has ended.

use std::borrow::Cow;
use std::collections::HashSet;

use opentelemetry::KeyValue;
use probity_core::{Key, Record, State};
use probity_otel::{Otel, Span};
use probity_proto::v1::*;

use crate::node::{Live, Node};
use crate::{api, dates};

/// Exports the traces of game days that have ended, and remembers which game days were exported.
#[derive(Debug)]
pub(crate) struct GameDayTraces {
    otel: Otel,
    /// The game days that have ended and do not need to be exported any more. `None` before the
    /// first read of the state. Game days that ended before that read are skipped: an earlier
    /// leader was responsible for them.
    done: Option<HashSet<Key>>,
}

impl GameDayTraces {
    pub(crate) fn new(otel: Otel) -> GameDayTraces {
        GameDayTraces { otel, done: None }
    }

    /// Resets this exporter while this member is not the leader, because only the leader exports
    /// traces. If this member leads again, it skips the game days that ended in the meantime.
    pub(crate) fn on_not_leading(&mut self) {
        self.done = None;
    }

    pub(crate) async fn export_ended(&mut self, node: &Node) {
        if !self.otel.enabled() {
            return;
        }
        let keys = |keys: &mut Vec<Key>, _: &State, _: &Live<'_>, day: &GameDayRecord| {
            if day.ended_at_us != 0 {
                keys.push(day.key());
            }
        };
        let Ok(ended) = api::fold(node, |state| &state.game_days, Vec::new(), keys).await else {
            return;
        };
        let first = self.done.is_none();
        let done = self.done.get_or_insert_default();
        // Forget the game days that the state no longer contains.
        done.retain(|key| ended.contains(key));
        for key in ended {
            if !done.insert(key.clone()) || first {
                continue;
            }
            let look = move |state: &State, _: &Live<'_>| {
                let faults = state.faults.iter().filter(|f| f.game_day == key).cloned();
                state.game_days.get(&key).map(|day| (day.clone(), faults.collect::<Vec<_>>()))
            };
            if let Ok(Some((day, faults))) = node.query(look).await {
                export(&self.otel, &day, &faults);
            }
        }
    }
}

fn export(otel: &Otel, day: &GameDayRecord, faults: &[FaultRecord]) {
    let Some(plan) = &day.plan else { return };
    for fault in faults {
        otel.export(fault_span(day, fault));
    }
    for entry in &day.timeline {
        let detail = KeyValue::new("probity.detail", entry.detail.clone());
        otel.export(part(day, entry.what.clone(), (entry.at_us, entry.at_us), vec![detail]));
    }
    otel.export(whole(day, plan));
}

/// Returns the id of the root span in a game day's trace. This id is the first half of the trace
/// id. Probers link the spans of their runs to the root span.
fn root_id(day: &GameDayRecord) -> &str {
    day.trace_id.get(..16).unwrap_or_default()
}

/// Builds a child span of the game day's root span, with the given start and end.
fn part(
    day: &GameDayRecord,
    name: String,
    (start_us, end_us): (i64, i64),
    attributes: Vec<KeyValue>,
) -> Span {
    Span {
        trace_id: day.trace_id.clone(),
        span_id: probity_otel::new_span_id(),
        parent_id: root_id(day).to_owned(),
        name: Cow::Owned(name),
        client: false,
        start_us: dates::date_us(start_us),
        end_us: dates::date_us(end_us.max(start_us)),
        attributes,
        links: Vec::new(),
        error: None,
    }
}

fn fault_span(day: &GameDayRecord, fault: &FaultRecord) -> Span {
    let kind = fault.spec.as_ref().map_or("?", |s| s.kind.as_str());
    let start = if fault.active_at_us != 0 { fault.active_at_us } else { fault.created_at_us };
    let attributes = vec![
        KeyValue::new("probity.fault.id", fault.id.clone()),
        KeyValue::new("probity.prober", fault.prober.clone()),
        KeyValue::new("probity.fault.detail", fault.detail.clone()),
    ];
    part(day, format!("fault {kind}"), (start, fault.ended_at_us), attributes)
}

/// The span of the game day itself.
fn whole(day: &GameDayRecord, plan: &GameDayPlan) -> Span {
    let result = day.result().as_str_name().trim_start_matches("GAME_DAY_RESULT_").to_lowercase();
    let attributes = vec![
        KeyValue::new("probity.gameday", plan.name.clone()),
        KeyValue::new("probity.namespace", plan.namespace.clone()),
        KeyValue::new("probity.scenario", plan.scenario.clone()),
        KeyValue::new("probity.result", result),
    ];
    let times = (day.started_at_us, day.ended_at_us);
    let failed = day.result() != GameDayResult::Passed;
    Span {
        span_id: root_id(day).to_owned(),
        parent_id: String::new(),
        error: failed.then(|| day.result_reason.clone()),
        ..part(day, format!("gameday {}", plan.name), times, attributes)
    }
}
