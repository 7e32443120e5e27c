//! `/api/v1/status`: an overview of the cluster, with a list of the problems that a person should
//! look at.

use std::collections::{BTreeMap, BTreeSet};

use probity_api::{self as wire, Problem};
use probity_coordinator_node::Live;
use probity_core::alerting::holds::{self, Mute};
use probity_core::alerting::{AlertSource, HasSource};
use probity_core::history::archive::namespace_of;
use probity_core::{Key, State, gameday, invited, number_key, resource_key};
use probity_proto::v1::*;

use super::survey::Survey;
use crate::alerting::alerts::AlertSum;
use crate::alerting::broken_receivers::BrokenReceivers;
use crate::fleet::members::{differing_settings, member, member_name, of_members};
use crate::fleet::span_exports;
use crate::health::Assessor;
use crate::read::convert::{runs, text, timestamp};
use crate::read::problems::{FirstLines, Found, LISTED_MAX};
use crate::read::scope::Scope;

/// The first part of the cluster status, which is quick to read. It includes the cluster's members,
/// the running game days, and any halt (an emergency stop of all faults).
pub(crate) struct Head {
    status: wire::Status,
    members: Found,
}

/// The table of the replicated state that [`Overview`] is currently reading. The tables are read in
/// the order of these variants.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Part {
    Probers,
    Alerts,
    Discoveries,
    Outbox,
    Faults,
}

impl Part {
    pub(crate) fn next(self) -> Option<Part> {
        match self {
            Part::Probers => Some(Part::Alerts),
            Part::Alerts => Some(Part::Discoveries),
            Part::Discoveries => Some(Part::Outbox),
            Part::Outbox => Some(Part::Faults),
            Part::Faults => None,
        }
    }
}

/// Counts and problem messages for the cluster status. Probers and faults are counted across the
/// whole cluster. Alerts, target discovery and notifications are limited to the namespaces that the
/// caller may see.
pub(crate) struct Overview {
    scope: Scope,
    pub(crate) part: Option<Part>,
    pub(crate) after: Key,
    probers: wire::ProberCounts,
    faults: usize,
    silent: FirstLines,
    sickly: FirstLines,
    span_exports: Vec<wire::SpanExport>,
    failing: FirstLines,
    held: FirstLines,
    alerts: FirstLines,
    alert_sum: AlertSum,
    unlisted: FirstLines,
    receivers: BrokenReceivers,
}

impl Overview {
    pub(crate) fn new(scope: Scope) -> Overview {
        Overview {
            scope,
            part: Some(Part::Probers),
            after: Key::default(),
            probers: wire::ProberCounts::default(),
            faults: 0,
            silent: FirstLines::default(),
            sickly: FirstLines::default(),
            span_exports: Vec::new(),
            failing: FirstLines::default(),
            held: FirstLines::default(),
            alerts: FirstLines::default(),
            alert_sum: AlertSum::default(),
            unlisted: FirstLines::default(),
            receivers: BrokenReceivers::default(),
        }
    }

    pub(crate) fn prober(&mut self, state: &State, live: &Live<'_>, p: &ProberRecord) {
        self.probers.total += 1;
        self.probers.alive += u64::from(p.alive);
        self.probers.sick += u64::from(p.sick || p.lonely);
        if !p.alive && invited::may_leave(state, p) {
            return;
        }
        if !p.alive {
            let name = &p.name;
            self.silent.add(|| {
                format!(
                    "prober {name} is silent; start it, or remove it with `probity delete prober \
                     {name}`"
                )
            });
        } else if p.sick || p.lonely {
            let ProberRecord { name, sick_reason, .. } = p;
            self.sickly
                .add(|| format!("prober {name} is unhealthy: {sick_reason}; repair its network"));
        }
        if p.alive && self.span_exports.len() < LISTED_MAX {
            self.span_exports.extend(span_exports::of_prober(live, &p.name));
        }
    }

    pub(crate) fn alert(&mut self, state: &State, a: &AlertRecord) {
        if !self.scope.may_read(&a.namespace) {
            return;
        }
        // Probers, members and blind checks have lines of their own.
        let is_said = matches!(
            a.source(),
            AlertSource::Prober(_) | AlertSource::Member(_) | AlertSource::Fleet
        );
        if let Some(line) = self.alert_sum.add(state, a).filter(|_| !is_said) {
            self.alerts.add(|| line);
        }
    }

    pub(crate) fn discovery(&mut self, d: &DiscoveryRecord) {
        if !self.scope.may_read(&d.namespace) {
            return;
        }
        let (namespace, probe, from, to) = (&d.namespace, &d.probe, d.targets.len(), d.held.len());
        if d.failing_since_us != 0 {
            self.failing.add(|| {
                let error = &d.error;
                format!("discovery of {namespace}/{probe} fails, {from} targets are kept: {error}")
            });
        } else if !d.note.is_empty() {
            self.failing
                .add(|| format!("discovery of {namespace}/{probe} skips targets: {}", d.note));
        }
        if d.held_since_us != 0 {
            self.held.add(|| {
                format!(
                    "targets of {namespace}/{probe} would shrink from {from} to \
                {to}: held until `probity targets accept {probe} -n {namespace}`"
                )
            });
        }
    }

    /// Reports the receivers that have a problem. Call this after reading the outbox.
    pub(crate) fn add_receivers(&mut self, state: &State) {
        for line in self.receivers.lines(state, &self.scope) {
            self.unlisted.add(|| line);
        }
    }

    pub(crate) fn delivery(&mut self, state: &State, r: &OutboxRecord) {
        self.receivers.add(state, &self.scope, r);
    }

    pub(crate) fn fault(&mut self, f: &FaultRecord) {
        self.faults += usize::from(f.active_at_us != 0 && f.ended_at_us == 0);
    }
}

/// A summary of checks for the cluster status: how many are up, how many are down, and which have
/// problems. It covers only the checks that the caller may see.
pub(crate) struct Seen {
    pub(crate) scope: Scope,
    pub(crate) assessor: Assessor,
    pub(crate) after: Key,
    pub(crate) up: usize,
    pub(crate) down: usize,
    /// The checks in `down` that only lack a role, which is not a problem.
    pub(crate) standby: usize,
    pub(crate) unknown: usize,
    /// The number of checks that are paused by maintenance.
    pub(crate) paused: usize,
    pub(crate) broken: usize,
    /// The checks that are degraded, or fail in a zone that does not count.
    pub(crate) partly_failing: usize,
    /// The first of these that have no other line, and of the checks that are recovering.
    pub(crate) notes: Vec<String>,
    /// The first few checks that are down, in order of name.
    pub(crate) first_down: Vec<Problem>,
    /// The first few checks with a broken path: the check is not down, and some probers can reach
    /// the target but others cannot.
    pub(crate) first_broken: Vec<Problem>,
    /// The probes that have checks without a prober. Each entry is (probe, number of such checks,
    /// reason). The reason says why the first such check has no prober.
    ///
    /// Only the first `LISTED_MAX` entries have a reason. The cluster status shows those, and
    /// merely counts the rest.
    pub(crate) unwatched: Vec<(String, usize, String)>,
    /// The push checks whose job cannot report.
    pub(crate) unheard: FirstLines,
    /// The checks whose probers all lack a secret or a right.
    pub(crate) blocked: FirstLines,
}

impl Seen {
    pub(crate) fn new(scope: Scope, doubted: BTreeSet<String>) -> Seen {
        Seen {
            scope,
            assessor: Assessor::with(doubted),
            after: Key::default(),
            up: 0,
            down: 0,
            standby: 0,
            unknown: 0,
            paused: 0,
            broken: 0,
            partly_failing: 0,
            notes: Vec::new(),
            first_down: Vec::new(),
            first_broken: Vec::new(),
            unwatched: Vec::new(),
            unheard: FirstLines::default(),
            blocked: FirstLines::default(),
        }
    }
}

/// Reads the first part of the cluster status, which is small enough to read in one step. It
/// includes the cluster's members, the running game days, and any halt (an emergency stop of all
/// faults).
pub(crate) fn head(state: &State, live: &Live<'_>, scope: &Scope) -> Head {
    let meta = state.meta();
    let leader = live.status.leader.map(|id| {
        let member = state.members.get(&number_key(id)).cloned().unwrap_or_default();
        wire::Leader {
            id: format!("{id:x}"),
            name: member_name(state, id),
            address: member.address,
        }
    });
    let running: Vec<String> = gameday::running(state)
        .into_iter()
        .filter(|day| scope.may_read(day.split('/').next().unwrap_or_default()))
        .collect();
    let halt = meta.halt.clone();
    let halt =
        halt.map(|h| wire::Halt { reason: h.reason, actor: h.actor, at: timestamp(h.at_us) });
    let mutes = holds::mutes(state).into_iter().filter(|mute| scope.may_read(&mute.namespace));
    let files = live.own_resources.differing().into_iter().filter(|(of, _)| scope.may_read(of));
    let blindness = || state.blindness.iter().filter(|b| scope.may_read(&b.namespace));
    let checks = wire::CheckCounts {
        blind: blindness().map(|b| b.checks as usize).sum(),
        blind_since: blindness().map(|b| b.since_us).min().map(timestamp),
        ..wire::CheckCounts::default()
    };
    let status = wire::Status {
        cluster: wire::Cluster {
            id: meta.cluster_id.clone(),
            name: meta.cluster_name.clone(),
            version: meta.version,
            initialized: !meta.cluster_id.is_empty(),
        },
        leader,
        term: live.status.term,
        index: live.status.applied,
        state_hash: format!("{:016x}", live.status.state_hash),
        // The hash is computed when the state is written to the disk, so it is behind the applied
        // index.
        state_hash_index: live.status.hashed,
        members: state.members.iter().map(|m| member(state, live, m)).collect(),
        checks,
        game_days: wire::RunningGameDays { running },
        halt,
        muted: mutes.map(to_mute).collect(),
        span_exports: span_exports::of_members(state, live),
        differing_settings: differing_settings(state),
        dropped_records: dropped_records(state, scope),
        differing_files: files
            .map(|(_, line)| line)
            .chain(without_files(state, live, scope))
            .collect(),
        ..wire::Status::default()
    };
    let mut members = of_members(state, live);
    if let Some(overdue) = live.overdue.filter(|overdue| scope.may_read(&overdue.namespace)) {
        members.add(overdue.describe(&member_name(state, live.status.identity.id), live.now_us));
    }
    Head { status, members }
}

/// One sentence for each namespace with stored resources that have left the files of `up`.
fn without_files(state: &State, live: &Live<'_>, scope: &Scope) -> Vec<String> {
    let mut gone = Vec::from_iter(live.own_resources.gone());
    // A shortened command must not delete a resource before those that refer to it.
    gone.sort_by_key(|[kind, ..]| match kind.as_str() {
        "Route" | "SLO" | "Scenario" | "StatusPage" => 0,
        "Probe" => 1,
        _ => 2,
    });
    let mut groups: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for [kind, namespace, name] in gone {
        let stored = state.resources.get(&resource_key(&kind, &namespace, &name));
        if scope.may_read(&namespace) && stored.is_some_and(|one| !one.from_browser) {
            groups.entry(namespace).or_default().push(format!("{}/{name}", kind.to_lowercase()));
        }
    }
    let line = |(namespace, names): (String, Vec<String>)| {
        let first = names[..names.len().min(LISTED_MAX)].join(" ");
        let mut line = format!(
            "no longer in the files, but active until you run `probity delete {first} -n \
             {namespace}`"
        );
        if names.len() > LISTED_MAX {
            line += &format!(" (and {} more)", names.len() - LISTED_MAX);
        }
        line
    };
    groups.into_iter().take(LISTED_MAX).map(line).collect()
}

/// One sentence for each kind and namespace that has lost old records to the size limit.
fn dropped_records(state: &State, scope: &Scope) -> Vec<String> {
    let line = |shelf: &ArchiveShelfRecord| {
        let owner = match namespace_of(&shelf.share) {
            "" if scope.is_whole() => "the cluster".to_owned(),
            namespace if scope.may_read(namespace) => format!("namespace {namespace}"),
            _ => return None,
        };
        let (loss, until_us) = match (shelf.dropped_until_us, shelf.details_dropped_until_us) {
            (0, 0) => return None,
            (0, until_us) => ("have lost their details", until_us),
            (until_us, _) => ("are dropped, and later ones have lost their details", until_us),
        };
        let records = match shelf.kind() {
            ArchiveKind::Incident => "incidents",
            ArchiveKind::Note => "incident notes",
            ArchiveKind::GameDay => "game days",
            ArchiveKind::Audit => "audit records",
        };
        let until = timestamp(until_us).strftime("%Y-%m-%d").to_string();
        Some(format!("the archive is full: {records} of {owner} up to {until} {loss}"))
    };
    state.archive_shelves.iter().filter_map(line).take(LISTED_MAX).collect()
}

fn to_mute(mute: Mute) -> wire::Mute {
    wire::Mute {
        namespace: mute.namespace,
        what: mute.hold.to_string(),
        of: text(&mute.of),
        until: mute.hold.until_us().map(timestamp),
    }
}

fn count_checks(n: usize) -> String {
    if n == 1 { "a check".to_owned() } else { format!("{n} checks") }
}

/// Combines the four parts into the response of `/api/v1/status`.
///
/// The run counts cover the whole cluster, even if the caller may see only some namespaces. That is
/// safe, because the totals do not name any namespace or probe.
pub(crate) fn combine(head: Head, overview: Overview, seen: Seen, survey: Survey) -> wire::Status {
    let Head { status, members: mut found } = head;
    let (o, total) = (overview, &survey.runs);
    if status.checks.blind > 0 {
        let checks = count_checks(status.checks.blind);
        let hint = "`probity get probes -A` shows which";
        found.0.insert(0, format!("no data: Probity gets no results of {checks}; {hint}").into());
    }
    if total.unexplained != 0 {
        found.add(format!("{} runs are unexplained: a bug, please report it", total.unexplained));
    }
    found.first(o.silent, "probers are silent");
    found.first(o.sickly, "probers are unhealthy");
    found.some(seen.unwatched, "probes have checks that no prober runs", |(probe, n, why)| {
        format!("no prober runs {} of probe {probe}: {why}", count_checks(n))
    });
    found.first(seen.unheard, "push checks cannot watch their job");
    found.first(seen.blocked, "checks cannot run");
    let missing = survey.zone_gaps.iter().filter(|gap| gap.counts);
    found.some(missing, "gaps in zones: see `probity zones -A`", |gap| gap.message.clone());
    found.first(o.failing, "discoveries fail or skip targets");
    found.first(o.held, "probes have targets that are held");
    found.first(o.alerts, "alerts fire");
    let broken = seen.broken - seen.first_broken.len();
    let down = seen.down - seen.standby - seen.first_down.len();
    found.counted(seen.first_broken, broken, "checks cannot be reached from some probers");
    found.counted(seen.first_down, down, "checks are down");
    found.first(o.unlisted, "receivers cannot be notified");
    found.0.extend(survey.routing);
    if let Some(halt) = &status.halt {
        found.add(format!(
            "halted by {}: {}; `probity halt lift` ends that",
            halt.actor, halt.reason
        ));
    }
    let Seen { up, down, unknown, paused, partly_failing, .. } = seen;
    wire::Status {
        probers: o.probers,
        checks: wire::CheckCounts { up, down, unknown, paused, partly_failing, ..status.checks },
        check_notes: seen.notes.into_iter().chain(survey.jitter_note).collect(),
        alerts: o.alert_sum.counts,
        held_alerts: o.alert_sum.first_held,
        notifications: wire::NotificationCounts { undelivered: o.receivers.count_undelivered() },
        faults: wire::FaultCounts { active: o.faults },
        runs: runs(total),
        span_exports: [status.span_exports, o.span_exports].concat(),
        zone_gaps: survey.zone_gaps.into_iter().take(LISTED_MAX).collect(),
        unnotified_probes: survey.unnotified,
        degraded: found.0.iter().map(|problem| problem.message.clone()).collect(),
        problems: found.0,
        ..status
    }
}

#[cfg(test)]
mod tests {
    use probity_proto::v1::resource::Spec;
    use probity_rpc::access::Caller;

    use super::*;
    use crate::serve::fixed_state::FixedState;

    #[test]
    fn status_names_the_records_that_the_size_limit_has_shortened() {
        let mut state = State::new();
        state.archive_shelves.put(ArchiveShelfRecord {
            share: "shop".to_owned(),
            details_dropped_until_us: 1_780_272_000_000_000,
            ..ArchiveShelfRecord::default()
        });

        let lines = dropped_records(&state, &Scope::of(&Caller::local(String::new())));

        let loss = "incidents of namespace shop up to 2026-06-01 have lost their details";
        assert_eq!(lines, [format!("the archive is full: {loss}")]);
    }

    #[test]
    fn status_names_alerts_and_routes_that_notify_nobody() {
        let resource = |kind: &str, name: &str, spec: Spec| Resource {
            kind: kind.to_owned(),
            namespace: "shop".to_owned(),
            name: name.to_owned(),
            spec: Some(spec),
            ..Resource::default()
        };
        let route = |severity: &str| RouteSpec {
            r#match: [("severity".to_owned(), severity.to_owned())].into(),
            receivers: vec!["pager".to_owned()],
            ..RouteSpec::default()
        };
        let mut state = State::new();
        state.put_resource(resource("SLO", "web", Spec::Slo(SloSpec::default())));
        state.put_resource(resource("Receiver", "pager", Spec::Receiver(ReceiverSpec::default())));
        state.put_resource(resource("Route", "pages", Spec::Route(route("page"))));
        state.put_resource(resource("Route", "urgent", Spec::Route(route("critical"))));
        let status = FixedState::of(state)
            .read("/api/v1/status", &Scope::of(&Caller::local(String::new())))
            .expect("a status");
        let degraded = status["degraded"].to_string();
        assert!(degraded.contains("route urgent matches no alert"), "{degraded}");
        assert!(degraded.contains("alerts ticket-3d, no-data of SLO web cannot"), "{degraded}");
        assert!(!degraded.contains("page-1h"), "{degraded}");
    }
}
