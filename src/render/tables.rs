//! The table that `get` prints for each kind of object.
//!
//! To add a column, add one line to `columns`, or to `wide` if only `-o wide` shows it.

use probity_api::{
    Alert, AlertState, Annotation, Audit, Episode, Event, Fault, GameDay, Incident, Maintenance,
    Member, Object, Outcome, Probe, Prober, Revocation, SecretGrant, Silence, Slo, Token,
    Undelivered,
};
use probity_proto::ResourceKind;
use probity_proto::v1::Reason;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;

use super::alert_cells::{acknowledged, deliveries, held_by, next_attempt, outage_length};
use super::audit_change::change;
use super::{maintenance_cells, slo_words};
use crate::Fail;
use crate::client::api::parse;
use crate::client::approval_request;
use crate::client::kind::Kind;
use crate::cmd::cluster::members;
use crate::render::cells::{
    age, ago, cell, date_time, decimal, duration, optional, pairs, remaining, yes_no, zone,
};
use crate::render::output::{Column, Line, Table};

/// The table of objects whose status is an `S`.
pub(crate) struct Layout<S: 'static> {
    pub(crate) columns: &'static [Column<Object<S>>],
    /// Further columns of a wide table.
    wide: &'static [Column<Object<S>>],
    /// A line about an object, which is printed under the table.
    hint: fn(&Object<S>) -> Option<String>,
}

/// The optional columns of a table.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Extras {
    pub(crate) namespace: bool,
    pub(crate) wide: bool,
}

impl<S> Layout<S> {
    const fn of(columns: &'static [Column<Object<S>>]) -> Self {
        Layout { columns, wide: &[], hint: |_| None }
    }

    const fn wide(self, wide: &'static [Column<Object<S>>]) -> Self {
        Layout { wide, ..self }
    }

    /// The table, followed by the hints.
    pub(crate) fn lines(&self, items: &[Object<S>], extras: Extras) -> Vec<Line> {
        let mut columns: Vec<Column<Object<S>>> = Vec::new();
        if extras.namespace {
            columns.push(("NAMESPACE", |o| cell(&o.metadata.namespace)));
        }
        columns.extend(self.columns);
        if extras.wide {
            columns.extend(self.wide);
            columns.push(("LABELS", |o| pairs(o.metadata.labels.iter().flatten())));
        }
        let mut hints: Vec<String> = items.iter().filter_map(self.hint).collect();
        hints.dedup();
        let mut lines = Table::of(&columns, items).lines();
        lines.extend(hints.into_iter().map(Line::from));
        lines
    }
}

/// The [`Layout`] of a kind that the user chooses. It first reads the JSON into that kind's type.
pub(crate) trait AnyLayout {
    fn table(&self, items: &[Value], extras: Extras) -> Result<Vec<Line>, Fail>;

    /// The cells of one object, for a table that grows line by line.
    fn cells(&self, item: &Value) -> Result<Vec<String>, Fail>;
}

impl<S: DeserializeOwned> AnyLayout for Layout<S> {
    fn table(&self, items: &[Value], extras: Extras) -> Result<Vec<Line>, Fail> {
        Ok(self.lines(&items.iter().map(parse).collect::<Result<Vec<_>, _>>()?, extras))
    }

    fn cells(&self, item: &Value) -> Result<Vec<String>, Fail> {
        let item = parse(item)?;
        Ok(self.columns.iter().map(|(_, cell)| cell(&item)).collect())
    }
}

pub(crate) fn layout(kind: Kind) -> &'static dyn AnyLayout {
    use ResourceKind::{BurnRatePolicy, GameDayPolicy, Receiver, Route, StatusPage};
    match kind {
        Kind::Resource(ResourceKind::Probe) => &PROBES,
        Kind::Resource(ResourceKind::Slo) => &Objectives,
        Kind::Resource(ResourceKind::Maintenance) => &MaintenanceWindows,
        Kind::Resource(ResourceKind::Scenario) => &SCENARIOS,
        Kind::Resource(BurnRatePolicy | Receiver | Route | GameDayPolicy | StatusPage) => {
            &DOCUMENTS
        }
        Kind::Resource(
            ResourceKind::Service
            | ResourceKind::Sli
            | ResourceKind::DataSource
            | ResourceKind::AlertPolicy
            | ResourceKind::AlertCondition
            | ResourceKind::AlertNotificationTarget,
        ) => &DOCUMENTS,
        Kind::Prober => &PROBERS,
        Kind::Member => &MEMBERS,
        Kind::Alert => &ALERTS,
        Kind::Episode => &EPISODES,
        Kind::Incident => &INCIDENTS,
        Kind::Drill => &DRILLS,
        Kind::Silence => &SILENCES,
        Kind::Undelivered => &UNDELIVERED,
        Kind::GameDay => &GAME_DAYS,
        Kind::Fault => &FAULTS,
        Kind::Event => &EVENTS,
        Kind::Audit => &AUDIT,
        Kind::Annotation => &ANNOTATIONS,
        Kind::Token => &TOKENS,
        Kind::Revocation => &REVOCATIONS,
        Kind::Grant => &GRANTS,
    }
}

fn name<S>(object: &Object<S>) -> String {
    cell(&object.metadata.name)
}

const DRILLS: Layout<probity_api::Drill> = Layout::of(&[
    ("PROBE", name),
    ("RESULT", |d| d.status.result.as_ref().map_or_else(|| "running".to_owned(), cell)),
    ("PAGED", |d| super::drill_report::score(&d.status)),
    ("AGE", |d| age(d.status.started_at)),
    ("OUTDATED", |d| yes_no(d.status.outdated)),
    ("NEXT", |d| remaining(d.status.next_at)),
]);

/// Resources that have no status.
const DOCUMENTS: Layout<Option<IgnoredAny>> = Layout::of(&[
    ("NAME", name),
    ("GENERATION", |d| optional(&d.metadata.generation)),
    ("AGE", |d| age(d.metadata.created_at)),
]);

const SCENARIOS: Layout<probity_api::Scenario> = Layout {
    columns: &[
        ("NAME", name),
        ("GENERATION", |s| optional(&s.metadata.generation)),
        ("AGE", |s| age(s.metadata.created_at)),
        ("NEXT (UTC)", |s| date_time(s.status.next_at)),
        ("LAST ATTEMPT", |s| {
            let attempt = s.status.attempts.last().map(|a| (a.at, a.message.clone()));
            let ended = s.status.last_result.as_ref();
            let ended = ended
                .map(|day| (day.ended_at, format!("{} {}", day.game_day, optional(&day.result))));
            optional(&attempt.max(ended).map(|(at, what)| format!("{}, {what}", ago(at))))
        }),
    ],
    wide: &[],
    hint: |s| {
        let number = s.status.request.as_ref()?.number;
        Some(approval_request::advice(&s.metadata.namespace, &s.metadata.name, number))
    },
};

const PROBES: Layout<Probe> = Layout {
    columns: &[
        ("PROBE", name),
        ("KIND", |p| cell(&p.status.kind)),
        ("TARGET", |p| cell(&p.status.target)),
        ("STATUS", |p| cell(&p.status.health.state)),
        ("GOOD", |p| cell(p.status.runs.good)),
        ("BAD", |p| cell(p.status.runs.bad)),
        ("MISSED", |p| cell(p.status.runs.missed.values().sum::<u64>())),
        ("LAST", |p| last_run(&p.status)),
    ],
    wide: &[
        ("SINCE", |p| age(p.status.since)),
        ("MISSED BECAUSE", |p| pairs(&p.status.runs.missed)),
        ("PROBERS", |p| cell(p.status.prober_count)),
    ],
    hint: probe_hint,
};

const SLOS: Layout<Slo> = Layout::of(&[
    ("SLO", name),
    ("MEASURES", |s| s.status.measures()),
    ("OBJECTIVE", |s| slo_words::target(s.status.target_ppm)),
    ("WINDOW", |s| slo_words::short_window(&s.status)),
    ("BUDGET LEFT", |s| slo_words::left(&s.status)),
    ("ALERTS", |s| active_rules(&s.status)),
]);

/// The table of SLOs has a row for each objective, and one note about missing data for each cause.
struct Objectives;

impl AnyLayout for Objectives {
    fn table(&self, items: &[Value], extras: Extras) -> Result<Vec<Line>, Fail> {
        let slos = items.iter().map(parse).collect::<Result<Vec<Object<Slo>>, _>>()?;
        let all: Vec<_> = slos.iter().flat_map(Object::with_objectives).cloned().collect();
        Ok([SLOS.lines(&all, extras), slo_words::data_notes(&all)].concat())
    }

    fn cells(&self, item: &Value) -> Result<Vec<String>, Fail> {
        SLOS.cells(item)
    }
}

const MAINTENANCES: Layout<Maintenance> = Layout::of(&[
    ("MAINTENANCE", name),
    ("STATE", |m| cell(&m.status.phase)),
    ("WHEN", maintenance_cells::when),
    ("SELECTS", maintenance_cells::selects),
    ("EFFECT", maintenance_cells::effect),
    ("BY", |m| optional(&m.metadata.created_by)),
    ("REASON", maintenance_cells::reason),
]);

/// The table of maintenance windows begins with the active ones, followed by the upcoming ones.
struct MaintenanceWindows;

impl AnyLayout for MaintenanceWindows {
    fn table(&self, items: &[Value], extras: Extras) -> Result<Vec<Line>, Fail> {
        let mut all = items.iter().map(parse).collect::<Result<Vec<Object<Maintenance>>, _>>()?;
        all.sort_by_key(|window| maintenance_cells::rank(&window.status));
        Ok(MAINTENANCES.lines(&all, extras))
    }

    fn cells(&self, item: &Value) -> Result<Vec<String>, Fail> {
        MAINTENANCES.cells(item)
    }
}

const PROBERS: Layout<Prober> = Layout::of(&[
    ("PROBER", name),
    ("ALIVE", |p| yes_no(p.status.alive)),
    ("ZONE", |p| zone(&p.status.zone, &p.status.pool)),
    ("CHECKS", |p| cell(p.status.checks)),
    ("SEEN", |p| duration(p.status.last_heartbeat_seconds)),
    ("SPOOLED", |p| optional(&p.status.spooled_rows)),
    ("VERSION", |p| cell(&p.status.version)),
]);

const MEMBERS: Layout<Member> = Layout::of(&[
    ("MEMBER", name),
    ("ID", |m| cell(&m.status.id)),
    ("ADDRESS", |m| cell(&m.status.address)),
    ("ROLE", |m| cell(&m.status.role)),
    ("LAG", |m| optional(&members::lag(&m.status))),
    ("VERSION", |m| cell(&m.status.version)),
]);

const ALERTS: Layout<Alert> = Layout::of(&[
    ("ALERT", name),
    ("SEVERITY", |a| cell(&a.status.severity)),
    ("STATE", |a| cell(&a.status.state)),
    ("SINCE", |a| age(a.status.since)),
    ("BURN", |a| decimal(a.status.long_burn)),
    ("RECEIVERS", |a| deliveries(&a.status)),
    ("ACKNOWLEDGED", |a| acknowledged(&a.status)),
    ("HELD BACK BY", |a| held_by(&a.status.held_by)),
]);

const EPISODES: Layout<Episode> = Layout::of(&[
    ("EPISODE", name),
    ("SEVERITY", |e| cell(&e.status.severity)),
    ("STATE", |e| cell(&e.status.state)),
    ("FIRED", |e| ago(e.status.fired_at)),
    ("RESOLVED", |e| ago(e.status.resolved_at)),
]);

const INCIDENTS: Layout<Incident> = Layout::<Incident>::of(&[
    ("INCIDENT", name),
    ("STATE", |i| cell(&i.status.state)),
    ("SEVERITY", |i| cell(&i.status.severity)),
    ("BEGAN", |i| ago(i.status.outage.as_ref().map_or(i.status.opened_at, |o| o.started_at))),
    ("OUTAGE", |i| optional(&i.status.outage.as_ref().map(outage_length))),
    ("ALERTS", |i| cell(i.status.alert_count)),
    ("ACKNOWLEDGED", |i| optional(&i.status.acknowledged.as_ref().map(|a| &a.by))),
    ("PROBLEM", |i| cell(&i.status.headline)),
])
.wide(&[("PROBES", |i| cell(i.status.probes.join(", ")))]);

const SILENCES: Layout<Silence> = Layout::of(&[
    ("SILENCE", name),
    ("ALERTS", |s| pairs(&s.status.r#match)),
    ("ENDS IN", |s| remaining(s.status.until)),
    ("BY", |s| cell(&s.status.by)),
    ("REASON", |s| optional(&s.status.reason)),
]);

const UNDELIVERED: Layout<Undelivered> = Layout::<Undelivered>::of(&[
    ("RECEIVER", |u| cell(&u.status.receiver)),
    ("ALERT", |u| cell(&u.status.alert)),
    ("EVENT", |u| cell(&u.status.event)),
    ("SINCE", |u| ago(u.status.since)),
    ("NEXT ATTEMPT", |u| next_attempt(&u.status)),
    ("REASON", |u| optional(&u.status.reason)),
])
.wide(&[("ATTEMPTS", |u| cell(u.status.attempts)), ("EPISODE", |u| cell(&u.status.episode))]);

const GAME_DAYS: Layout<GameDay> = Layout::of(&[
    ("GAMEDAY", name),
    ("SCENARIO", |d| cell(&d.status.plan.scenario)),
    ("PHASE", |d| cell(&d.status.phase)),
    ("RESULT", |d| optional(&d.status.result)),
    ("STARTED", |d| ago(d.status.started_at)),
    ("REASON", |d| optional(&d.status.summary())),
]);

const FAULTS: Layout<Fault> = Layout::of(&[
    ("FAULT", name),
    ("KIND", |f| cell(&f.status.kind)),
    ("PROBER", |f| cell(&f.status.prober)),
    ("STATE", |f| cell(&f.status.state)),
    ("UNDO", |f| cell(&f.status.undo)),
    ("DETAIL", |f| optional(&f.status.detail)),
]);

const EVENTS: Layout<Event> = Layout::of(&[
    ("AT", |e| date_time(e.status.at)),
    ("KIND", |e| cell(&e.status.kind)),
    ("SUBJECT", |e| cell(&e.status.subject)),
    ("MESSAGE", |e| cell(&e.status.message)),
]);

const AUDIT: Layout<Audit> = Layout::of(&[
    ("AT", |a| date_time(a.status.at)),
    ("ACTOR", |a| cell(&a.status.actor)),
    ("FROM", |a| optional(&a.status.origin)),
    ("ACTION", |a| cell(&a.status.action)),
    ("SUBJECT", |a| cell(&a.status.subject)),
    ("CHANGE", |a| change(a.status.before.as_ref(), a.status.after.as_ref())),
]);

const ANNOTATIONS: Layout<Annotation> = Layout::<Annotation>::of(&[
    ("AT", |a| date_time(a.status.at)),
    ("FOR", |a| optional(&a.status.subject)),
    ("TEXT", |a| cell(&a.status.text)),
    ("BY", |a| optional(&a.status.actor)),
    ("ROLLBACK", |a| optional(&a.status.rollback)),
])
.wide(&[("AUTHOR", |a| optional(&a.status.author)), ("URL", |a| optional(&a.status.url))]);

const TOKENS: Layout<Token> = Layout::of(&[
    ("TOKEN", name),
    ("USE", |t| cell(&t.status.r#use)),
    ("FOR", |t| cell(&t.status.holder)),
    ("ROLES", |t| t.status.roles.join(",")),
    ("EXPIRES", |t| date_time(t.status.expires_at)),
    ("USED", |t| ago(t.status.used_at)),
    ("REVOKED", |t| ago(t.status.revoked_at)),
]);

const GRANTS: Layout<SecretGrant> = Layout::of(&[
    ("GRANT", name),
    ("SETTINGS", |g| optional(&Some(g.status.settings.join(" ")).filter(|all| !all.is_empty()))),
    ("AT", |g| date_time(g.status.at)),
    ("BY", |g| cell(g.status.actor.as_deref().unwrap_or("(upgrade)"))),
]);

const REVOCATIONS: Layout<Revocation> = Layout::of(&[
    ("REVOKED", name),
    ("KIND", |r| cell(&r.status.kind)),
    ("AT", |r| date_time(r.status.at)),
    ("BY", |r| cell(&r.status.actor)),
    ("REASON", |r| optional(&r.status.reason)),
]);

/// The duration of the last run if that run was good. Otherwise, the reason why the run was not
/// good.
fn last_run(probe: &Probe) -> String {
    match &probe.last_reason {
        Some(Outcome::Known(Reason::Good)) => duration(probe.last_duration_seconds),
        other => optional(other),
    }
}

/// A probe gets a hint if no prober runs it, or if its prober lacks a permission.
fn probe_hint(probe: &Object<Probe>) -> Option<String> {
    let status = &probe.status;
    if let Some(why) = &status.nobody {
        return Some(format!("  no prober runs {}: {why}", probe.metadata.name));
    }
    let lacks_permission = status.last_reason == Some(Reason::NoPermission.into());
    status.last_message.as_ref().filter(|_| lacks_permission).map(|message| format!("  {message}"))
}

/// The alert rules of an SLO that are pending, firing or cooling down.
fn active_rules(slo: &Slo) -> String {
    let active = slo.rules.iter().filter(|rule| rule.state != AlertState::Inactive);
    let active: Vec<String> = active.map(|rule| format!("{} {}", rule.name, rule.state)).collect();
    let active = [active, slo.no_data.then(|| "no data".to_owned()).into_iter().collect()].concat();
    if active.is_empty() { "inactive".to_owned() } else { active.join(", ") }
}

#[cfg(test)]
mod tests {
    use probity_api::{Health, HealthState, Metadata, Runs};

    use super::*;

    fn probe(status: Probe) -> Object<Probe> {
        let metadata = Metadata {
            namespace: "shop".to_owned(),
            name: "web".to_owned(),
            labels: Some([("team".to_owned(), "a".to_owned())].into()),
            ..Metadata::default()
        };
        Object { metadata, status, ..Object::default() }
    }

    #[test]
    fn format_decides_which_columns_a_table_has() {
        let probes = [probe(Probe {
            kind: "http".to_owned(),
            target: "h".to_owned(),
            health: Health::of(HealthState::Up),
            last_reason: Some(Outcome::GOOD),
            last_duration_seconds: Some(0.002),
            runs: Runs {
                good: 3,
                missed: [("prober_off".to_owned(), 1)].into(),
                ..Runs::default()
            },
            prober_count: 3,
            ..Probe::default()
        })];
        let table = [
            "PROBE  KIND  TARGET  STATUS  GOOD  BAD  MISSED  LAST",
            "web    http  h       up      3     0    1       2.0 ms",
        ];
        assert_eq!(PROBES.lines(&probes, Extras::default()), table.map(Line::from));
        let wide = [
            "NAMESPACE  PROBE  KIND  TARGET  STATUS  GOOD  BAD  MISSED  LAST    SINCE  \
             MISSED BECAUSE  PROBERS  LABELS",
            "shop       web    http  h       up      3     0    1       2.0 ms  -      \
             prober_off=1    3        team=a",
        ];
        let extras = Extras { namespace: true, wide: true };
        assert_eq!(PROBES.lines(&probes, extras), wide.map(Line::from));
    }

    #[test]
    fn only_a_missing_permission_repeats_the_message_under_the_table() {
        for (reason, hint) in
            [(Reason::NoPermission, Some("  why")), (Reason::ConnectRefused, None)]
        {
            let last_message = Some("why".to_owned());
            let status =
                Probe { last_reason: Some(reason.into()), last_message, ..Probe::default() };
            assert_eq!(probe_hint(&probe(status)).as_deref(), hint);
        }
    }

    #[test]
    fn answer_that_lacks_a_field_is_an_error_and_not_a_dash() {
        let silence = serde_json::to_value(Object::<Silence>::default()).expect("JSON");

        let fail = layout(Kind::Alert).table(&[silence], Extras::default()).expect_err("no alert");

        assert!(fail.message.contains("missing field `state`"), "{}", fail.message);
    }
}
