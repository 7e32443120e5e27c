//! Exports a game day as a trace: its timeline, its faults and its expectations are spans. For each
//! probe that failed, a span links to the trace of one bad run. The leader does this when the game
//! day has ended.

use std::borrow::Cow;
use std::collections::HashSet;

use opentelemetry::KeyValue;
use probity_api as wire;
use probity_coordinator_api as api;
use probity_coordinator_node::dates;
use probity_coordinator_node::{Live, Node};
use probity_core::checks::details;
use probity_core::{Key, Record, State, checks, pair_prefix};
use probity_otel::{Otel, Span};
use probity_pages::gameday_words::Judgement;
use probity_proto::commands::{is_command, is_helper};
use probity_proto::reason::Class;
use probity_proto::v1::*;

/// Maximum number of votes of one probe whose runs are decoded. A probe can have thousands.
const VOTERS_DECODED_MAX: usize = 20;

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
            let look = move |state: &State, _: &Live<'_>| Ended::read(state, &key);
            if let Ok(Some(ended)) = node.query(look).await {
                ended.spans().into_iter().for_each(|span| self.otel.export(span));
            }
        }
    }
}

/// What the state knows about a game day that has ended.
struct Ended {
    day: GameDayRecord,
    report: wire::GameDay,
    faults: Vec<FaultRecord>,
    /// One bad run of each probe that failed.
    bad_runs: Vec<(String, RunDetail)>,
}

impl Ended {
    fn read(state: &State, key: &Key) -> Option<Ended> {
        let day = state.game_days.get(key)?;
        let probes = day.accounts.iter().map(|account| &account.probe);
        let bad_runs = probes.filter_map(|p| Some((p.clone(), bad_run(state, day, p)?))).collect();
        Some(Ended {
            day: day.clone(),
            report: api::game_day(state, day).status,
            faults: state.faults.iter().filter(|f| f.game_day == *key).cloned().collect(),
            bad_runs,
        })
    }

    fn spans(&self) -> Vec<Span> {
        let Ended { day, report, faults, bad_runs } = self;
        let Some(plan) = &day.plan else { return Vec::new() };
        let mut spans: Vec<Span> = faults.iter().map(|fault| fault_span(day, fault)).collect();
        for entry in &day.timeline {
            let detail = KeyValue::new("probity.detail", entry.detail.clone());
            let times = (entry.at_us, entry.at_us);
            spans.push(part(day, entry_name(entry, faults), times, vec![detail]));
        }
        spans.extend(report.measured.iter().map(|line| expectation_span(day, report, line)));
        spans.extend(bad_runs.iter().map(|(probe, run)| bad_run_span(day, probe, run)));
        let links = bad_runs.iter().filter_map(|(_, run)| link_to(run)).collect();
        spans.push(Span { links, ..whole(day, plan) });
        spans
    }
}

/// Returns the newest bad run of a probe during a game day, and prefers a sampled one. A vote keeps
/// its newest bad run after the recovery.
fn bad_run(state: &State, day: &GameDayRecord, probe: &str) -> Option<RunDetail> {
    let checks = checks::records_of_probe(state, &day.plan.as_ref()?.namespace, probe);
    let voters = checks.flat_map(|check| state.voters.prefix(&pair_prefix(&check.check)));
    let failed = voters.filter(|voter| voter.last_bad_at_us >= day.started_at_us);
    failed
        .take(VOTERS_DECODED_MAX)
        .flat_map(details::of)
        .filter(|run| run.reason().class() == Class::Bad && is_trace_id(&run.trace_id))
        .filter(|run| (day.started_at_us..=day.ended_at_us).contains(&run.started_at_us))
        .max_by_key(|run| (run.sampled, run.started_at_us))
        .or_else(|| first_error(day, probe))
}

/// The first bad run that the game day has recorded. It can be an extra run, which no vote keeps.
fn first_error(day: &GameDayRecord, probe: &str) -> Option<RunDetail> {
    let responses = day.evidence.as_ref()?.responses.iter().find(|one| one.probe == probe)?;
    let error = responses.errors.first()?;
    Some(RunDetail {
        started_at_us: error.at_us,
        duration_us: error.duration_us,
        message: error.message.clone(),
        trace_id: error.trace_id.clone(),
        ..RunDetail::default()
    })
}

fn link_to(run: &RunDetail) -> Option<String> {
    Some(run.trace_id.clone()).filter(|id| is_trace_id(id))
}

/// A prober can send any text as the id of a trace.
fn is_trace_id(text: &str) -> bool {
    text.len() == 32 && text.bytes().all(|b| b.is_ascii_hexdigit())
}

/// Names an event with its subject, such as `down shop`. The subject of a probe's or an alert's
/// event is the start of its detail.
fn entry_name(entry: &TimelineEntry, faults: &[FaultRecord]) -> String {
    let before = |end: &str| entry.detail.rsplit_once(end).map(|(start, _)| start.to_owned());
    let is_at =
        |f: &&FaultRecord| [f.active_at_us, f.seen_at_us, f.ended_at_us].contains(&entry.at_us);
    let subject = match entry.what.as_str() {
        "first_bad" | "down" | "recovered" => {
            entry.detail.split([' ', ':']).next().map(str::to_owned)
        }
        "firing" => Some(entry.detail.clone()),
        "resolved" => before(" stopped firing"),
        "routed" => before(";"),
        "delivered" | "told_resolved" | "told_replaced" => before(" ("),
        "injected" | "effect_seen" | "undone" | "undo_unknown" | "fault_refused" | "started"
        | "failed" | "ended" => faults.iter().find(is_at).map(fault_name),
        _ => None,
    };
    subject.map_or_else(|| entry.what.clone(), |subject| format!("{} {subject}", entry.what))
}

/// The span of one line of the report. It stands at the end, when the game day is judged.
fn expectation_span(day: &GameDayRecord, report: &wire::GameDay, line: &wire::Measured) -> Span {
    let judgement = Judgement::of(report, line);
    let seconds = |seconds: Option<f64>| seconds.map(|seconds| format!("{seconds:.1}s"));
    let measured = seconds(line.measured_seconds).or_else(|| line.text.clone());
    let attributes = [
        ("probity.result", Some(judgement.word().to_lowercase())),
        ("probity.step", line.step.clone()),
        ("probity.limit", seconds(line.within_seconds).or_else(|| line.limit.clone())),
        ("probity.measured", measured.clone()),
        ("probity.detail", line.note.clone()),
    ];
    let attributes =
        attributes.into_iter().filter_map(|(key, value)| Some(KeyValue::new(key, value?)));
    let name = match &line.subject {
        Some(subject) => format!("expect {subject}: {}", line.what),
        None => format!("expect {}", line.what),
    };
    let error = format!("measured: {}", measured.unwrap_or_default());
    Span {
        error: (judgement == Judgement::Missed).then_some(error),
        ..part(day, name, (day.ended_at_us, day.ended_at_us), attributes.collect())
    }
}

/// The span that links to the trace of a bad run. A game day wants bad runs, so it is not an error.
fn bad_run_span(day: &GameDayRecord, probe: &str, run: &RunDetail) -> Span {
    let times = (run.started_at_us, run.started_at_us.saturating_add_unsigned(run.duration_us));
    let attributes = vec![KeyValue::new("probity.detail", run.message.clone())];
    Span {
        links: Vec::from_iter(link_to(run)),
        ..part(day, format!("bad run {probe}"), times, attributes)
    }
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

fn fault_name(fault: &FaultRecord) -> String {
    let kind = fault.spec.as_ref().map_or("?", |s| s.kind.as_str());
    format!("{kind} on {}", fault.prober)
}

fn fault_span(day: &GameDayRecord, fault: &FaultRecord) -> Span {
    let start = if fault.active_at_us != 0 { fault.active_at_us } else { fault.created_at_us };
    let mut attributes = vec![
        KeyValue::new("probity.fault.id", fault.id.clone()),
        KeyValue::new("probity.prober", fault.prober.clone()),
        KeyValue::new("probity.fault.detail", fault.detail.clone()),
    ];
    // The arguments of a command can contain a password.
    let spec = fault.spec.iter().filter(|spec| !is_command(&spec.kind) && !is_helper(&spec.kind));
    for (name, value) in spec.flat_map(|spec| &spec.params) {
        attributes.push(KeyValue::new(format!("probity.fault.parameter.{name}"), value.clone()));
    }
    part(day, format!("fault {}", fault_name(fault)), (start, fault.ended_at_us), attributes)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bad_run_is_found_without_a_vote() {
        let errors = vec![FirstError { trace_id: "a".repeat(32), ..Default::default() }];
        let responses = vec![ProbeResponses { probe: "shop".into(), errors, ..Default::default() }];
        let mut day = GameDayRecord { plan: Some(Default::default()), ..Default::default() };
        day.evidence.get_or_insert_default().responses = responses;

        let run = bad_run(&State::new(), &day, "shop").expect("a run");

        assert_eq!(link_to(&run), Some("a".repeat(32)));
    }

    #[test]
    fn span_of_an_event_names_its_subject() {
        let spec = Some(FaultSpec { kind: "proxy.reset".to_owned(), ..FaultSpec::default() });
        let fault =
            FaultRecord { spec, prober: "p1".to_owned(), ended_at_us: 5, ..FaultRecord::default() };
        for (what, detail, name) in [
            ("first_bad", "shop from p1: connection_reset", "first_bad shop"),
            ("down", "shop: 2 of 3 probers", "down shop"),
            ("recovered", "shop up", "recovered shop"),
            ("firing", "shop/page", "firing shop/page"),
            ("resolved", "shop/page stopped firing", "resolved shop/page"),
            ("delivered", "shop/page to pager (200)", "delivered shop/page to pager"),
            ("undone", "verified: no toxic is left", "undone proxy.reset on p1"),
            ("note", "the runbook is old", "note"),
        ] {
            let (what, detail) = (what.to_owned(), detail.to_owned());
            let entry = TimelineEntry { what, detail, at_us: 5, ..TimelineEntry::default() };

            assert_eq!(entry_name(&entry, std::slice::from_ref(&fault)), name);
        }
    }

    #[test]
    fn only_a_missed_expectation_is_an_error() {
        let result = Some(wire::GameDayResult::Failed);
        let report = wire::GameDay { result, ..wire::GameDay::default() };
        for (ok, unknown, error) in
            [(true, false, None), (false, true, None), (false, false, Some("measured: 12.5s"))]
        {
            let line =
                wire::Measured { ok, unknown, measured_seconds: Some(12.5), ..Default::default() };

            let span = expectation_span(&GameDayRecord::default(), &report, &line);

            assert_eq!(span.error.as_deref(), error, "{line:?}");
        }
    }
}
