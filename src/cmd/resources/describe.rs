//! `describe` shows everything about one object to a person. `-o yaml` and `-o json` print the
//! format of the read API.

use std::process::ExitCode;

use probity_api::why::AlertStep;
use probity_api::{
    Alert, Capability, Check, Discovery, Event, Finding, FindingKind, List, Metadata, Object,
    Probe, Prober, Runs, Voter,
};
use probity_resources::hidden_fields;
use serde::Deserialize;
use serde_json::Value;

use crate::args::{Format, NameArgs};
use crate::client::api::{Api, encode, parse};
use crate::client::kind::Kind;
use crate::client::lookup;
use crate::client::names::Name;
use crate::cmd::alerts::incident;
use crate::cmd::shared::why;
use crate::cmd::slo;
use crate::render::cells::{
    age, cell, date_time, duration, joined, optional, pairs, time_since, verdict_age, written,
    yes_no, zone,
};
use crate::render::gameday::terminal::report_lines;
use crate::render::output::{Column, Line, Table, print_err, print_json, print_lines, print_yaml};
use crate::render::{look_lines, maintenance_cells, packet_cells, path_lines};
use crate::{Fail, Outcome};

/// How many recent events are shown at the end of a description.
const EVENTS: usize = 10;

const EVENT_COLUMNS: &[Column<Event>] =
    &[("EVENT", |e| cell(&e.kind)), ("AGO", |e| age(e.at)), ("MESSAGE", |e| cell(&e.message))];

/// The columns of the table that lists a check's probers.
const VOTER_COLUMNS: &[Column<Voter>] = &[
    ("PROBER", |v| cell(&v.prober)),
    ("ZONE", |v| zone(&v.zone, &v.pool)),
    ("SAYS", |v| cell(&v.voice)),
    ("LAST RUN", |v| optional(&v.last_reason)),
    ("TOOK", |v| duration(v.last_duration_seconds)),
    ("NEWEST OUTCOMES", outcomes),
];

/// Oldest first, for example `14 good, 30 connection_reset, 16 good`.
fn outcomes(voter: &Voter) -> String {
    joined(voter.recent.iter().map(|runs| format!("{} {}", runs.count, runs.reason)), ", ")
}

const CAPABILITY_COLUMNS: &[Column<Capability>] = &[
    ("CAPABILITY", |c| cell(&c.name)),
    ("AVAILABLE", |c| yes_no(c.available)),
    ("UNDO", |c| optional(&c.undo)),
    ("DETAIL", |c| optional(&c.detail)),
];

pub(crate) async fn describe(api: &mut Api, args: NameArgs, format: Format) -> Outcome {
    let mut name = lookup::find(api, &args.query(&Vec::from_iter(Kind::all()))?).await?;
    let is_for_people = matches!(format, Format::Table | Format::Wide);
    // The probe or the SLO shows why its alert is inactive.
    if is_for_people && name.kind == Kind::Alert && api.find(&lookup::path(&name)).await?.is_none()
    {
        name = lookup::find_rule_owner(api, &name).await?.unwrap_or(name);
    }
    let value = lookup::read(api, &name).await?;
    let lines = if is_for_people { description(api, &name, &value).await? } else { None };
    match lines {
        // The id in the link to a game day's trace looks like a key.
        Some(lines) if name.kind == Kind::GameDay => print_lines(&lines),
        Some(lines) => {
            print_lines(&Vec::from_iter(lines.into_iter().map(Line::without_credentials)))
        }
        None if format == Format::Json => print_json(&value),
        None if is_for_people => print_yaml(&without_credentials(name.kind, value.clone())),
        None => print_yaml(&value),
    }
    if is_for_people
        && let Kind::Resource(kind) = name.kind
        && let Ok(Metadata { file_gone: true, namespace, name, .. }) =
            Metadata::deserialize(&value["metadata"])
    {
        print_err!(
            "note: no longer in the files, but active until you run `probity delete {}/{name} -n \
             {namespace}`",
            kind.singular()
        );
    }
    Ok(ExitCode::SUCCESS)
}

/// Hides the credentials in a definition. `-o yaml` prints it whole.
fn without_credentials(kind: Kind, mut value: Value) -> Value {
    let Kind::Resource(kind) = kind else { return value };
    for path in ["metadata", "spec"] {
        if let Some(part) = value.get_mut(path) {
            hidden_fields::hide(kind, path, part);
        }
    }
    value
}

/// Returns `None` for a kind that has no description.
async fn description(api: &mut Api, name: &Name, value: &Value) -> Result<Option<Vec<Line>>, Fail> {
    let (subject, mut lines) = match name.kind {
        Kind::PROBE => described_probe(api, name, parse(value)?).await?,
        Kind::SLO => described(&parse(value)?, slo::explanation),
        Kind::Prober => described(&parse(value)?, prober),
        Kind::Drill => described(&parse(value)?, crate::render::drill_report::of_one),
        Kind::GameDay => described(&parse(value)?, report_lines),
        Kind::Incident => return incident::describe(api, &parse(value)?).await.map(Some),
        Kind::Episode => return Ok(Some(why::lines(&why::of_episode(api, &parse(value)?).await?))),
        Kind::Alert => {
            let step = AlertStep::from(&parse::<Object<Alert>>(value)?);
            let title = step.explanation.as_ref().map(|words| Line::from(&words.headline));
            let block = why::of_alert(api, &name.namespace, step).await?;
            let mut lines = why::lines(&block);
            if let Some(title) = title {
                lines[0] = title;
            }
            return Ok(Some(lines));
        }
        Kind::Resource(_)
        | Kind::Member
        | Kind::Silence
        | Kind::Undelivered
        | Kind::Fault
        | Kind::Event
        | Kind::Audit
        | Kind::Annotation
        | Kind::Token
        | Kind::Revocation
        | Kind::Grant => return Ok(None),
    };
    let path =
        format!("/api/v1/events?namespace={}&for={}", encode(&api.namespace), encode(&subject));
    lines.extend(events(&api.get(&path).await.unwrap_or_default()));
    Ok(Some(lines))
}

async fn described_probe(
    api: &mut Api,
    name: &Name,
    mut item: Object<Probe>,
) -> Result<(String, Vec<Line>), Fail> {
    let block = why::lines(&why::of_probe(api, name, &item).await?);
    if let Some(checks) = &mut item.status.checks
        && name.target.is_some()
    {
        checks.retain(|check| check.target_key() == name.target.as_deref());
    }
    let (subject, details) = described(&item, probe);
    Ok((subject, [block, vec![Line::default()], details].concat()))
}

/// Returns the subject of an object's events, such as `Probe/web`, and its description.
fn described<S>(item: &Object<S>, lines: fn(&Object<S>) -> Vec<Line>) -> (String, Vec<Line>) {
    (format!("{}/{}", item.kind, item.metadata.name), lines(item))
}

/// Formats an object's recent events as a table, in chronological order. Returns no lines if there
/// are no events.
fn events(List { items, .. }: &List<Event>) -> Vec<Line> {
    if items.is_empty() {
        return Vec::new();
    }
    let newest = items.iter().skip(items.len().saturating_sub(EVENTS)).map(|e| &e.status);
    [vec![Line::default()], Table::of(EVENT_COLUMNS, newest).lines()].concat()
}

fn head(Metadata { namespace, name, .. }: &Metadata, rows: &[(&str, String)]) -> Vec<Line> {
    let name = if namespace.is_empty() { name.clone() } else { format!("{namespace}/{name}") };
    let mut table = Table::new(&["name", &name]);
    for (what, value) in rows {
        table.row([(*what).to_owned(), value.clone()]);
    }
    table.lines()
}

fn account(Runs { planned, good, bad, missed, pending, retried, .. }: &Runs) -> String {
    let total: u64 = missed.values().sum();
    let missed = if missed.is_empty() { String::new() } else { format!(" ({})", pairs(missed)) };
    let retried =
        if *retried > 0 { format!("; {retried} good ones after a retry") } else { String::new() };
    format!(
        "{planned} planned = {good} good + {bad} bad + {total} missed{missed} + {pending} \
         pending{retried}"
    )
}

/// The interval of a probe, as its author wrote it.
pub(crate) fn interval(probe: &Object<Probe>) -> String {
    #[derive(Deserialize)]
    struct Spec {
        interval: Option<Value>,
    }
    let interval = probe.spec.as_ref().and_then(|spec| Spec::deserialize(spec).ok()?.interval);
    interval.as_ref().map_or_else(|| probity_resources::DEFAULT_INTERVAL.to_owned(), written)
}

/// Describes what a push check has heard, and what it waits for.
fn job(push: &probity_api::Push) -> Vec<(&'static str, String)> {
    let ago = |at| format!("{} ago", time_since(at));
    let utc = |at| format!("{} UTC", date_time(at));
    let rows = [
        ("last report", Some(push.last_report_at.map_or("none yet".to_owned(), ago))),
        ("started", push.started_at.map(ago)),
        ("next due", push.expected_at.map(utc)),
        ("late after", push.late_at.map(utc)),
        ("problem", push.problem.as_ref().map(cell)),
    ];
    rows.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}

/// Describes the newest runs of a job, which the API lists as the only voter of its check.
fn job_runs(job: &Voter) -> Vec<String> {
    if job.recent.is_empty() {
        return Vec::new();
    }
    let mut lines = vec![String::new(), format!("latest outcomes: {}", outcomes(job))];
    for run in &job.details {
        let mut line = format!("  {} ago: {}", time_since(run.at), run.reason);
        if run.duration_seconds > 0.0 {
            line += &format!(" in {}", duration(run.duration_seconds));
        }
        line.extend(run.message.iter().map(|message| format!(", {message}")));
        lines.push(line);
    }
    lines
}

fn probe(item: &Object<Probe>) -> Vec<Line> {
    let status = &item.status;
    let mut rows = vec![("kind", cell(&status.kind))];
    if status.kind == "push" {
        rows.push(("schedule", cell(&status.target)));
        rows.extend(status.push.iter().flat_map(job));
    } else {
        rows.extend([("target", cell(&status.target)), ("every", interval(item))]);
    }
    rows.extend([
        ("labels", pairs(item.metadata.labels.iter().flatten())),
        ("verdict", verdict_age(&status.verdict, status.since, &status.health)),
        ("runs", account(&status.runs)),
    ]);
    let mut lines = head(&item.metadata, &rows);
    for m in &status.maintenance {
        let effects = maintenance_cells::effects(&m.notifications, &m.budget, &m.probing);
        let (name, end) = (&m.name, date_time(m.end));
        lines.push(format!("maintenance {name} until {end} UTC: {effects}").into());
    }
    let found = status
        .discovery
        .iter()
        .flat_map(|found| discovery(found, &item.metadata.namespace, &item.metadata.name));
    lines.extend(found.map(Line::from));
    lines.extend(status.silent.iter().flatten().map(Line::from));
    for check in status.checks.iter().flatten() {
        if status.kind == "push" {
            lines.extend(check.probers.iter().flat_map(job_runs).map(Line::from));
            continue;
        }
        lines.push(Line::default());
        let verdict = verdict_age(&check.verdict, check.since, &check.health);
        lines.push(format!("{}  {}  {verdict}", check.check, cell(&check.target)).into());
        if let Some(why) = &check.nobody {
            lines.push(format!("  no prober runs it: {why}").into());
            continue;
        }
        lines.extend(check.findings.iter().map(|f| Line::from(finding(f)).indented()));
        let probers = Table::of(VOTER_COLUMNS, &check.probers);
        lines.extend(probers.lines().into_iter().map(Line::indented));
        lines.extend(packet_cells::last_hour(check).into_iter().map(Line::indented));
        if let Some(next) = check.probers.iter().filter_map(|voter| voter.next_at).min() {
            let is_due = next <= jiff::Timestamp::now();
            let when = if is_due {
                "is due".to_owned()
            } else {
                format!("in {}", crate::render::cells::remaining(next))
            };
            lines.push(format!("  next run {when}").into());
        }
        lines.extend(sample(check).into_iter().map(Line::from));
        let looks = check.probers.iter().filter_map(|voter| voter.second_look.as_deref());
        lines.extend(looks.flat_map(look_lines::lines).chain(path_lines::lines(check)));
    }
    lines
}

/// Describes the state of a probe's target discovery: the number of targets, the last change, and
/// any problem.
pub(crate) fn discovery(discovery: &Discovery, namespace: &str, probe: &str) -> Vec<String> {
    if discovery.pending {
        return vec!["targets  discovered: none yet".to_owned()];
    }
    let changed = match discovery.changed_at {
        Some(at) => format!("changed {} ago", time_since(at)),
        None => "never changed".to_owned(),
    };
    let mut lines = vec![format!("targets  {} discovered, {changed}", discovery.targets)];
    if let Some(error) = &discovery.error {
        lines.push(format!(
            "  discovery has been failing for {}, the current targets are kept: {error}",
            age(discovery.failing_since)
        ));
    }
    if let Some(note) = &discovery.note {
        lines.push(format!("  left out: {note}"));
    }
    if let Some(held) = &discovery.held {
        let more = held.lost.saturating_sub(held.lost_first.len());
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        lines.push(format!(
            "  HELD for {}: {} targets were found, without {}{more}",
            age(held.since),
            held.targets,
            held.lost_first.join(", ")
        ));
        lines.push(format!(
            "  `probity targets accept {probe} -n {namespace}` accepts the smaller set; otherwise \
            the current targets stay until the set grows back"
        ));
    }
    lines
}

/// Formats a finding for people: the target is down, a path is broken, or a prober is sick.
fn finding(finding: &Finding) -> String {
    let probers = finding.probers.join(", ");
    let zones =
        finding.pools.as_deref().or(finding.zones.as_deref()).unwrap_or_default().join(", ");
    match &finding.what {
        FindingKind::TargetDown if probers.is_empty() => {
            "target was down: the probers that reported it have no current results".to_owned()
        }
        FindingKind::TargetDown => format!("target down: reported by {probers}"),
        FindingKind::PathBroken if zones.is_empty() => {
            format!("path broken: {probers} cannot reach it, others of the same zone can")
        }
        FindingKind::PathBroken => {
            format!("path broken: no prober in zone {zones} reaches it ({probers}), others do")
        }
        FindingKind::ProberSick => {
            format!("prober unhealthy: {probers} does not count: {}", optional(&finding.reason))
        }
        FindingKind::Other(what) => format!("{what}: {probers}"),
    }
}

/// Describes one run of a check, with its phases. Among the runs that have details, it picks the
/// newest failed run, or else the newest good run.
fn sample(check: &Check) -> Vec<String> {
    let runs = check.probers.iter().flat_map(|p| p.details.iter().map(move |run| (&p.prober, run)));
    let worst = runs.max_by_key(|(_, run)| (run.reason != probity_api::Outcome::GOOD, run.at));
    let Some((prober, run)) = worst else { return Vec::new() };
    let mut lines = vec![format!(
        "  a run: {} ago from {prober} to {}, {} in {}",
        time_since(run.at),
        optional(&run.peer),
        run.reason,
        duration(run.duration_seconds)
    )];
    // Each run has a trace id, also if its prober has no exporter.
    if run.sampled && run.reason != probity_api::Outcome::GOOD {
        lines[0].extend(run.trace_id.iter().map(|id| format!(", trace {}", cell(id))));
    }
    if !run.phases.is_empty() {
        let phases =
            run.phases.iter().map(|p| format!("{} {}", p.name, duration(p.duration_seconds)));
        lines.push(format!("    {}", joined(phases, " + ")));
    }
    lines.extend(run.message.iter().map(|message| format!("    {message}")));
    lines.extend(run.output.iter().flat_map(|all| all.lines()).map(|line| format!("    {line}")));
    lines
}

fn prober(Object { metadata, status, .. }: &Object<Prober>) -> Vec<Line> {
    let sick = match status.sick {
        true => format!("for {}: {}", age(status.sick_since), optional(&status.sick_reason)),
        false => "no".to_owned(),
    };
    let [rows, bytes, slots] =
        [&status.spooled_rows, &status.spooled_bytes, &status.dropped_slots].map(optional);
    let mut lines = head(
        metadata,
        &[
            ("alive", format!("{} for {}", yes_no(status.alive), age(status.since))),
            ("sick", sick),
            ("last seen", format!("{} ago", duration(status.last_heartbeat_seconds))),
            ("labels", pairs(metadata.labels.iter().flatten())),
            ("checks", cell(status.checks)),
            ("spool", format!("{rows} rows, {bytes} bytes, {slots} slots dropped")),
            ("version", cell(&status.version)),
        ],
    );
    lines.push(Line::default());
    lines.extend(Table::of(CAPABILITY_COLUMNS, &status.capabilities).lines());
    for p in &status.proxies {
        lines.push(format!("fault proxy {}: {} -> {}", p.name, p.listen, p.upstream).into());
    }
    lines
}

#[cfg(test)]
mod tests {
    use probity_api::{Outcomes, Phase, Run};
    use probity_proto::units::format_duration;
    use probity_proto::v1::Reason;
    use probity_proto::v1::resource::Spec;

    use super::*;

    #[test]
    fn a_probe_shows_who_says_what_and_the_worst_newest_run() {
        let phase =
            |name: &str| Phase { name: name.into(), start_seconds: 0.0, duration_seconds: 0.001 };
        let run = |reason: Reason, at: &str| Run {
            at: at.parse().expect("a time"),
            reason: reason.into(),
            duration_seconds: 0.002,
            trace_id: Some("4bf9".to_owned()),
            phases: vec![phase("resolve"), phase("connect")],
            ..Run::default()
        };
        let voter = Voter {
            recent: vec![
                Outcomes { count: 1, reason: Reason::Good.into() },
                Outcomes { count: 2, reason: Reason::ConnectRefused.into() },
            ],
            details: vec![
                run(Reason::ConnectRefused, "2026-01-01T00:00:00Z"),
                run(Reason::Good, "2026-01-02T00:00:00Z"),
            ],
            ..Voter::default()
        };
        let missed = [("prober_off".to_owned(), 1)].into();
        let status = Probe {
            runs: Runs { planned: 5, good: 1, bad: 2, missed, pending: 1, ..Runs::default() },
            checks: Some(vec![Check { probers: vec![voter], ..Check::default() }]),
            ..Probe::default()
        };
        let metadata =
            Metadata { namespace: "shop".into(), name: "web".into(), ..Metadata::default() };

        let text = format!("{:?}", probe(&Object { metadata, status, ..Object::default() }));
        assert!(!text.contains("4bf9"), "no exporter has sent this trace: {text}");

        for words in [
            "shop/web",
            "5 planned = 1 good + 2 bad + 1 missed (prober_off=1) + 1 pending",
            "1 good, 2 connect_refused",
            "connect_refused in 2.0 ms",
            "resolve 1.0 ms + connect 1.0 ms",
        ] {
            assert!(text.contains(words), "{words:?} is not in\n{text}");
        }
    }

    #[test]
    fn failure_without_a_reporting_prober_is_in_the_past() {
        let what = FindingKind::TargetDown;
        let found = Finding { what, probers: Vec::new(), zones: None, pools: None, reason: None };

        let text = finding(&found);

        assert!(text.starts_with("target was down: the probers"), "{text}");
    }

    #[test]
    fn job_is_not_shown_as_a_prober() {
        let (reason, message) = (Reason::JobFailed, Some("exit code 3".to_owned()));
        let job = Voter {
            prober: "(job)".to_owned(),
            recent: vec![Outcomes { count: 1, reason: reason.into() }],
            details: vec![Run { reason: reason.into(), message, ..Run::default() }],
            ..Voter::default()
        };
        let checks = Some(vec![Check { probers: vec![job], ..Check::default() }]);
        let status = Probe { kind: "push".to_owned(), checks, ..Probe::default() };

        let text = format!("{:?}", probe(&Object { status, ..Object::default() }));

        assert!(text.contains("ago: job_failed, exit code 3"), "{text}");
        assert!(!text.contains("PROBER") && !text.contains("(job)"), "{text}");
    }

    #[test]
    fn default_interval_is_that_of_the_parser() {
        let text = "{apiVersion: probity/v1, kind: Probe, metadata: {name: a}, \
                    spec: {http: {url: 'http://a.test'}}}";
        let file = probity_resources::SourceFile { name: "a".to_owned(), text: text.to_owned() };

        let parsed = probity_resources::parse(&[file], "default");

        let Some(Spec::Probe(spec)) = &parsed.resources[0].resource.spec else { panic!("a probe") };
        assert_eq!(interval(&Object::default()), format_duration(spec.interval_us));
    }
}
