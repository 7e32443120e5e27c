//! `/api/v1/status`: an overview of the cluster, with a list of the problems that a person should
//! look at.

use std::collections::{BTreeMap, BTreeSet};

use probity_core::alerting;
use probity_core::alerting::holds::{self, Mute};
use probity_core::alerting::reach::{self, Answers};
use probity_core::alerting::undelivered::{is_listed, is_undelivered};
use probity_core::{Key, State, gameday, number_key};
use probity_proto::v1::*;
use serde_json::{Value, json};

use super::handled::AlertCounts;
use super::json::{account as account_json, compact, rfc3339, text};
use super::members::{member, member_name, of_members};
use super::problems::{FirstLines, Found};
use super::scope::Scope;
use super::survey::Survey;
use crate::node::Live;

/// The first part of the cluster status, which is quick to read. It includes the cluster's members,
/// the running game days, and any halt (an emergency stop of all faults).
pub(super) struct Head {
    value: Value,
    members: Found,
    halt: Option<String>,
}

/// The table of the replicated state that [`Overview`] is currently reading. The tables are read in
/// the order of these variants.
#[derive(Debug, Clone, Copy)]
pub(super) enum Part {
    Probers,
    Alerts,
    Discoveries,
    Outbox,
    Faults,
}

impl Part {
    pub(super) fn next(self) -> Option<Part> {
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
pub(super) struct Overview {
    scope: Scope,
    pub(super) part: Option<Part>,
    pub(super) after: Key,
    probers: usize,
    alive: usize,
    sick: usize,
    faults: usize,
    silent: FirstLines,
    sickly: FirstLines,
    failing: FirstLines,
    held: FirstLines,
    alerts: FirstLines,
    alert_counts: AlertCounts,
    untold: FirstLines,
    undelivered: usize,
    answers: Answers,
}

impl Overview {
    pub(super) fn new(scope: Scope) -> Overview {
        Overview {
            scope,
            part: Some(Part::Probers),
            after: Key::default(),
            probers: 0,
            alive: 0,
            sick: 0,
            faults: 0,
            silent: FirstLines::default(),
            sickly: FirstLines::default(),
            failing: FirstLines::default(),
            held: FirstLines::default(),
            alerts: FirstLines::default(),
            alert_counts: AlertCounts::default(),
            untold: FirstLines::default(),
            undelivered: 0,
            answers: Answers::default(),
        }
    }

    pub(super) fn prober(&mut self, p: &ProberRecord) {
        self.probers += 1;
        self.alive += usize::from(p.alive);
        self.sick += usize::from(p.sick);
        if !p.alive {
            self.silent.add(|| format!("prober {} is silent", p.name));
        } else if p.sick {
            self.sickly.add(|| format!("prober {} is sick: {}", p.name, p.sick_reason));
        }
    }

    pub(super) fn alert(&mut self, state: &State, a: &AlertRecord) {
        if !self.scope.may_read(&a.namespace) {
            return;
        }
        self.alert_counts.add(state, a).into_iter().for_each(|line| self.alerts.add(|| line));
    }

    pub(super) fn discovery(&mut self, d: &DiscoveryRecord) {
        if !self.scope.may_read(&d.namespace) {
            return;
        }
        let (namespace, probe, from, to) = (&d.namespace, &d.probe, d.targets.len(), d.held.len());
        if d.failing_since_us != 0 {
            self.failing.add(|| {
                let error = &d.error;
                format!("discovery of {namespace}/{probe} fails, {from} targets are kept: {error}")
            });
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

    /// Reports each receiver whose most recent notification was a test that failed. Skips receivers
    /// that the caller may not see, and those that the status already reports as unusable.
    ///
    /// Call this after reading the outbox. The outbox shows whether a real notification followed
    /// the test, in which case the test result is outdated.
    pub(super) fn add_failed_tests(&mut self, state: &State) {
        state.receiver_tests.iter().for_each(|test| self.answers.add_test(test));
        for test in state.receiver_tests.iter().filter(|t| self.scope.may_read(&t.namespace)) {
            let (namespace, receiver) = (&test.namespace, &test.receiver);
            if let Some(error) = self.answers.failed_test(test)
                && !reach::is_unusable(state, namespace, receiver)
            {
                self.untold.add(|| {
                    format!("receiver {namespace}/{receiver} did not accept its last test: {error}")
                });
            }
        }
    }

    pub(super) fn delivery(&mut self, state: &State, r: &OutboxRecord) {
        self.answers.add(r);
        if r.last_error.is_empty() || !self.scope.may_read(&r.namespace) {
            return;
        }
        let (receiver, error) = (format!("{}/{}", r.namespace, r.receiver), &r.last_error);
        let is_known = reach::is_unusable(state, &r.namespace, &r.receiver);
        if is_listed(state, r) {
            self.undelivered += 1;
            if is_known {
                return;
            }
            self.untold.add(|| format!("receiver {receiver} cannot be notified: {error}"));
        } else if is_undelivered(r) {
            // The receiver was deleted.
        } else if r.next_attempt_at_us != 0 {
            self.untold.add(|| {
                format!("receiver {receiver} is notified, but not all of its replicas: {error}")
            });
        }
    }

    pub(super) fn fault(&mut self, f: &FaultRecord) {
        self.faults += usize::from(f.active_at_us != 0 && f.ended_at_us == 0);
    }
}

/// A summary of checks for the cluster status: how many are up, how many are down, and which have
/// problems. It covers only the checks that the caller may see.
pub(super) struct Seen {
    pub(super) scope: Scope,
    /// The checks for which at least one prober votes "down". Only these checks can have a broken
    /// path. A broken path means that some probers cannot reach the target, although others can and
    /// the verdict is not "down".
    pub(super) doubted: BTreeSet<String>,
    pub(super) after: Key,
    pub(super) up: usize,
    pub(super) down: usize,
    pub(super) unknown: usize,
    /// The number of checks that are paused by maintenance.
    pub(super) paused: usize,
    pub(super) broken: usize,
    /// The first few checks that are down, in order of name. The flag is true if an alert is
    /// configured for the check's probe, directly or through an SLO.
    pub(super) first_down: Vec<(String, bool)>,
    /// The first few checks with a broken path: the check is not down, and some probers can reach
    /// the target but others cannot. Each entry is (check, zones that cannot reach the target,
    /// probers that cannot reach it).
    pub(super) first_broken: Vec<(String, Vec<String>, Vec<String>)>,
    /// The probes that have checks without a prober. Each entry is (probe, number of such checks,
    /// reason). The reason says why the first such check has no prober.
    ///
    /// Only the first `TOLD` entries have a reason. The cluster status shows those, and merely
    /// counts the rest.
    pub(super) unwatched: Vec<(String, usize, String)>,
}

impl Seen {
    pub(super) fn new(scope: Scope, doubted: BTreeSet<String>) -> Seen {
        Seen {
            scope,
            doubted,
            after: Key::default(),
            up: 0,
            down: 0,
            unknown: 0,
            paused: 0,
            broken: 0,
            first_down: Vec::new(),
            first_broken: Vec::new(),
            unwatched: Vec::new(),
        }
    }
}

/// Reads the first part of the cluster status, which is small enough to read in one step. It
/// includes the cluster's members, the running game days, and any halt (an emergency stop of all
/// faults).
pub(super) fn head(state: &State, live: &Live<'_>, scope: &Scope) -> Head {
    let meta = state.meta();
    let leader = live.status.leader.map(|id| {
        let member = state.members.get(&number_key(id)).cloned().unwrap_or_default();
        json!({"id": format!("{id:x}"), "name": member_name(state, id), "address": member.address})
    });
    let running: Vec<String> = gameday::running(state)
        .into_iter()
        .filter(|day| scope.may_read(day.split('/').next().unwrap_or_default()))
        .collect();
    let halt = meta
        .halt
        .as_ref()
        .map(|h| json!({"reason": h.reason, "actor": h.actor, "at": rfc3339(h.at_us)}));
    let mutes = holds::mutes(state).into_iter().filter(|mute| scope.may_read(&mute.namespace));
    let muted: Vec<Value> = mutes.map(|mute| to_mute(&mute)).collect();
    let value = json!({
        "cluster": {
            "id": meta.cluster_id, "name": meta.cluster_name, "version": meta.version,
            "initialized": !meta.cluster_id.is_empty(),
        },
        "leader": leader,
        "term": live.status.term,
        "index": live.status.applied,
        "stateHash": format!("{:016x}", live.status.state_hash),
        // The hash is computed when the state is written to the disk, so it is behind the applied
        // index.
        "stateHashIndex": live.status.hashed,
        "members": state.members.iter().map(|m| member(state, live, m)).collect::<Vec<_>>(),
        "gameDays": {"running": running},
        "halt": halt,
        "muted": muted,
    });
    let halt = meta.halt.as_ref().map(|h| format!("halted by {}: {}", h.actor, h.reason));
    let mut members = of_members(state, live);
    members.some(unusable_receivers(state, scope), "receivers cannot be notified", |line| line);
    Head { value, members, halt }
}

fn to_mute(mute: &Mute) -> Value {
    json!({
        "namespace": mute.namespace, "what": mute.hold.to_string(), "of": text(&mute.of),
        "until": mute.hold.until_us().map(rfc3339),
    })
}

/// Describes each receiver that cannot be notified, and names the coordinators that are affected.
fn unusable_receivers(state: &State, scope: &Scope) -> Vec<String> {
    let mut found: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for member in state.members.iter() {
        for unusable in member.unusable_receivers.iter().filter(|u| scope.may_read(&u.namespace)) {
            let receiver = (&unusable.namespace, &unusable.receiver, &unusable.error);
            found.entry(receiver).or_default().push(&member.name);
        }
    }
    let line = |((namespace, receiver, error), members): ((_, _, _), Vec<&str>)| {
        let who = match members.len() == state.members.len() {
            true => String::new(),
            false => format!(" while {} leads", members.join(" or ")),
        };
        format!("receiver {namespace}/{receiver} cannot be notified{who}: {error}")
    };
    found.into_iter().map(line).collect()
}

/// Combines the four parts into the JSON response of `/api/v1/status`.
///
/// The run counts cover the whole cluster, even if the caller may see only some namespaces. That is
/// safe, because the totals do not name any namespace or probe.
pub(super) fn to_json(head: Head, overview: Overview, seen: Seen, survey: Survey) -> Value {
    let Head { mut value, members: mut found, halt } = head;
    let (o, total) = (overview, &survey.runs);
    value["probers"] = json!({"total": o.probers, "alive": o.alive, "sick": o.sick});
    o.alert_counts.write(&mut value);
    value["notifications"] = json!({"undelivered": o.undelivered});
    value["faults"] = json!({"active": o.faults});
    value["checks"] = json!({
        "up": seen.up, "down": seen.down, "unknown": seen.unknown, "paused": seen.paused,
    });
    value["runs"] = account_json(total);
    if total.unexplained != 0 {
        found.add(format!("{} runs are unexplained: a bug, please report it", total.unexplained));
    }
    found.first(o.silent, "probers are silent");
    found.first(o.sickly, "probers are sick");
    found.some(seen.unwatched, "probes have checks that no prober runs", |(probe, n, why)| {
        let checks = if n == 1 { "a check".to_owned() } else { format!("{n} checks") };
        format!("no prober runs {checks} of probe {probe}: {why}")
    });
    found.first(o.failing, "discoveries fail");
    found.first(o.held, "probes have targets that are held");
    found.first(o.alerts, "alerts fire");
    let (broken, down) = (seen.broken - seen.first_broken.len(), seen.down - seen.first_down.len());
    found.counted(
        seen.first_broken,
        broken,
        "checks cannot be reached from some probers",
        |(check, zones, probers)| {
            let zones = if zones.is_empty() {
                String::new()
            } else {
                format!(" (all of zone {})", zones.join(", "))
            };
            format!(
                "{check} cannot be reached from {}{zones}, but is reachable from other probers",
                probers.join(", ")
            )
        },
    );
    found.counted(seen.first_down, down, "checks are down", |(check, covered)| match covered {
        true => format!("{check} is down"),
        false => format!("{check} is down, and nobody is notified: {}", alerting::ADD_ALERT),
    });
    found.first(o.untold, "deliveries fail");
    if o.undelivered > 0 {
        let (count, noun) =
            (o.undelivered, if o.undelivered == 1 { "notification" } else { "notifications" });
        found.add(format!("{count} {noun} not delivered: see `probity alert undelivered -A`"));
    }
    found.0.extend(survey.routing);
    found.0.extend(halt);
    value["degraded"] = found.0.into();
    compact(value)
}

#[cfg(test)]
mod tests {
    use probity_proto::v1::resource::Spec;

    use super::*;
    use crate::api::fixed_state::FixedState;
    use crate::auth::Admitted;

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
        };
        let mut state = State::new();
        state.resources.put(resource("SLO", "web", Spec::Slo(SloSpec::default())));
        state.resources.put(resource("Receiver", "pager", Spec::Receiver(ReceiverSpec::default())));
        state.resources.put(resource("Route", "pages", Spec::Route(route("page"))));
        state.resources.put(resource("Route", "urgent", Spec::Route(route("critical"))));
        let status = FixedState::of(state)
            .read("/api/v1/status", &Scope::of(&Admitted::local().caller))
            .expect("a status");
        let degraded = status["degraded"].to_string();
        assert!(degraded.contains("route urgent matches no alert"), "{degraded}");
        assert!(degraded.contains("alerts ticket-3d, no-data of SLO web cannot"), "{degraded}");
        assert!(!degraded.contains("page-1h"), "{degraded}");
    }
}
