//! Finds the outlook of each way to fail in one state: that before a change, or that after it.
//!
//! A change outlasts temporary failures. So an outlook assumes that receivers and probers work, and
//! only notes those that do not. Otherwise a change during a failure would have no page to lose.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::drill_mode::{self, PAGE_WITHIN_US, SLOW_US};
use probity_proto::severity::is_urgent;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::*;

use super::muting::{self, Schedule};
use super::outlook::{Doubt, Gap, Notified, Outlook, Way};
use crate::alerting::alerts::labels::{self, Labels};
use crate::alerting::alerts::{add_labels, definitions};
use crate::alerting::probe_alerts::packets;
use crate::alerting::recipients::rank::Rank;
use crate::alerting::{AlertSource, routes};
use crate::checks::{self, zones::record};
use crate::drills::foresight::{Fault, Foresight, Watched};
use crate::fleet::placement::{self, Fleet};
use crate::maintenance;
use crate::ranking::Candidate;
use crate::slo::{detection_time, policy};
use crate::state::{State, slos};
use crate::table::{Key, path_key};

/// How early `certificateExpiresWithin: auto` fires for a certificate with a long lifetime.
const RENEWAL_MARGIN_US: u64 = probity_proto::certificates::DEFAULT_DAYS as u64 * 86_400_000_000;

/// A forecast has at most this many probers of one zone.
const ZONE_PROBERS_MAX: usize = 20;

pub(super) type Outlooks = BTreeMap<Way, Outlook>;

/// The labels of an alert, when it fires, and why it may not.
type Alert = (Labels, u64, Option<Doubt>);

/// When a route notifies a receiver.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    First,
    Escalation,
}

impl Stage {
    fn receivers(self, route: &RouteSpec) -> Vec<&String> {
        match self {
            Stage::First => route.receivers.iter().collect(),
            Stage::Escalation => route.escalate.iter().flat_map(|step| &step.receivers).collect(),
        }
    }
}

/// A state with the routes, receivers and SLOs of some namespaces.
pub(super) struct Side {
    pub(super) state: State,
    /// The errors of the stored receivers that fail now.
    pub(super) failing: BTreeMap<Key, String>,
    /// The errors of the receivers that the change makes unusable.
    pub(super) broken: BTreeMap<Key, String>,
    /// They stay outside the state, so a forecast describes the time between their windows.
    pub(super) maintenances: BTreeMap<Key, Resource>,
    present: Fleet,
    whole: Fleet,
}

impl Side {
    pub(super) fn new(real: &State) -> Side {
        let mut state = State::new();
        state.meta_mut().version = real.meta().version;
        state.meta_mut().time_us = real.now();
        real.probers.iter().for_each(|prober| state.put_prober(prober.clone()));
        let whole = Fleet::of(real).at_its_best();
        Side {
            state,
            failing: BTreeMap::new(),
            broken: BTreeMap::new(),
            maintenances: BTreeMap::new(),
            present: Fleet::of(real),
            whole,
        }
    }

    /// The recurring windows in which an outage of a target does not page.
    pub(super) fn muting_target(
        &self,
        probe: &Resource,
        spec: &ProbeSpec,
        target: &str,
    ) -> Vec<Schedule> {
        let has_own_page = spec.alerts.iter().any(|alert| {
            matches!(alert.condition, Some(Condition::DownForUs(_))) && is_urgent(&alert.severity)
        });
        muting::schedules(self.maintenances.values(), &probe.namespace, |window| {
            if maintenance::selects_target(window, probe, target) {
                return window.suppress_notifications || window.pause_probing;
            }
            let mut all = slos::of_probe(&self.state, &probe.namespace, &probe.name);
            !has_own_page && all.any(|(slo, _)| mutes_slo(window, slo))
        })
    }

    /// The same for an SLO on events.
    pub(super) fn muting_slo(&self, slo: &Resource) -> Vec<Schedule> {
        muting::schedules(self.maintenances.values(), &slo.namespace, |one| mutes_slo(one, slo))
    }

    /// The outlooks of a check whose probe is in the state. `doubt` concerns all its runs.
    pub(super) fn of_check(
        &mut self,
        foresight: &mut Foresight,
        probe: &ProbeSpec,
        mut check: CheckRecord,
        doubt: Option<Doubt>,
    ) -> Outlooks {
        let name = check.check.clone();
        let is_job = checks::push_spec(&check).is_some();
        let awaits_prober = !is_job && able_probers(&self.present, &check).is_empty();
        let mut probers = if is_job { Vec::new() } else { self.place(&mut check) };
        let mut unplaced = None;
        if probers.is_empty() && !is_job {
            let wanted = check.placement.clone().unwrap_or_default();
            let why = placement::explain_unplaceable(&self.state, &wanted);
            unplaced = Some(Gap::NoProber(why.unwrap_or_default()));
            probers = assume_probers(&mut check);
        }
        self.state.checks.put(check);
        let mut all = Outlooks::new();
        if let Some(check) = self.state.checks.get(&name) {
            all = self.by_rules(probe, check);
            if !is_job {
                all.extend(self.by_forecast(foresight, probe, check, probers));
            }
        }
        self.state.checks.remove(&name);
        for notified in all.values_mut().flat_map(|outlook| &mut outlook.notified) {
            notified.doubt = doubt.clone().or(notified.doubt.take());
            notified.awaits_prober = awaits_prober;
        }
        if unplaced.is_some() {
            all.values_mut().for_each(|outlook| outlook.gap.clone_from(&unplaced));
        }
        all
    }

    /// Returns the probers whose runs would count, and leaves the check with only their zones.
    fn place(&self, check: &mut CheckRecord) -> Vec<String> {
        if let Some(zones) = &mut check.zones {
            zones.is_searching = false;
        }
        let mut chosen = able_probers(&self.whole, check);
        if chosen.is_empty() {
            chosen = self.whole.would_run(check);
        }
        chosen.sort_by_key(|prober| &prober.zone);
        let pools = || chosen.chunk_by(|a, b| a.zone == b.zone);
        let limit_us = check.thresholds_us.last().copied().unwrap_or(u64::MAX);
        let working = |pool: &[&Candidate]| ZoneRecord {
            fast_us: record::counts_as_slow(check, &pool[0].zone, limit_us).into(),
            ..working_zone(&pool[0].zone)
        };
        let all = pools().map(working).collect();
        if let Some(zones) = &mut check.zones {
            zones.all = all;
            zones.hosts.clear();
        }
        let count_max = ZONE_PROBERS_MAX.max(check.rule.unwrap_or_default().quorum as usize);
        let probers = pools().flat_map(|pool| pool.iter().take(count_max));
        probers.map(|prober| prober.name.clone()).collect()
    }

    fn by_forecast(
        &self,
        foresight: &mut Foresight,
        probe: &ProbeSpec,
        check: &CheckRecord,
        probers: Vec<String>,
    ) -> Outlooks {
        let watched = Watched::new(&self.state, check, probers, page_within_us(probe));
        let forecasts = foresight.of(&watched);
        let is_list = probe.targets.len() > 1 || probe.discovery.is_some();
        let mut outlook = |fault: Option<Fault>, run_us: u64| {
            let Some(fault) = fault else { return Gap::Unseen.into() };
            let alerts = forecasts.firings(&watched, fault).into_iter().map(|firing| {
                let diluted = (is_list && firing.slo.is_some()).then_some(Doubt::OtherTargets);
                let doubt = if firing.is_sure { diluted } else { Some(Doubt::Chance) };
                (firing.labels, firing.after_us + run_us, doubt)
            });
            self.tell(&check.namespace, alerts)
        };
        let down = outlook(Some(Fault::Full), 0);
        let mut all = Outlooks::new();
        for ZoneRecord { name, .. } in record::all(check) {
            let fault = Some(Fault::InZone(name.clone()));
            let own = if record::all(check).len() > 1 { outlook(fault, 0) } else { down.clone() };
            all.insert(Way::Zone(name.clone()), own);
        }
        if let Some(kind) = check.spec.as_ref().and_then(drill_mode::kind)
            && !probe.invert
        {
            all.insert(Way::Partial, outlook((probe.retries == 0).then_some(Fault::Partial), 0));
            let longest_us = probe.timeout_us.saturating_sub(1);
            for (way, us) in [(Way::Slow, SLOW_US), (Way::VerySlow, longest_us)] {
                all.insert(way, outlook(slowness(probe, check, us), us));
            }
            let tls = kind.description().tls_use();
            if tls.with_drilled_server && !tls.options.is_some_and(|tls| tls.skip_verify) {
                all.insert(Way::BadCertificate, down.clone());
            }
        }
        all.insert(Way::Down, down);
        all
    }

    /// The ways whose time stands in the rule itself.
    fn by_rules(&self, probe: &ProbeSpec, check: &CheckRecord) -> Outlooks {
        let CheckRecord { namespace, probe: name, target_key: target, .. } = check;
        let missed_us = checks::push_spec(check).map(|job| job.every_us + job.grace_us);
        let mut alerts: BTreeMap<Way, Vec<Alert>> = [(Way::Down, Vec::new())].into();
        for rule in &probe.alerts {
            let Some(condition) = &rule.condition else { continue };
            let (way, us) = match (condition, missed_us) {
                (Condition::DownForUs(us), Some(missed_us)) => (Way::Down, missed_us + us),
                (Condition::CertificateExpiresWithinUs(us), _) => (Way::Expiry, *us),
                (Condition::OverdueRenewal(_), _) => (Way::Expiry, RENEWAL_MARGIN_US),
                (Condition::WarningForUs(us), _) => (Way::Warning, probe.interval_us + us),
                (Condition::Packets(own), _) => (packet_way(*own), own.window_us),
                (Condition::DownForUs(_) | Condition::SlowerThan(_), _) => continue,
            };
            let mut labels = definitions::probe_labels(name, target, &rule.name, condition);
            add_labels(&mut labels, namespace, &rule.severity);
            let source = AlertSource::Probe { probe: name, target };
            labels::add_of_source(&self.state, &mut labels, namespace, source);
            if let Condition::DownForUs(us) = condition {
                alerts.entry(Way::FailedJob).or_default().push((labels.clone(), *us, None));
            }
            if let Condition::Packets(own) = condition {
                let higher = packets::rules_in(&probe.alerts)
                    .filter(|other| other.measure == own.measure && other.limit > own.limit);
                for other in higher {
                    alerts.entry(packet_way(other)).or_default().push((labels.clone(), us, None));
                }
            }
            alerts.entry(way).or_default().push((labels, us, None));
        }
        alerts.into_iter().map(|(way, alerts)| (way, self.tell(namespace, alerts))).collect()
    }

    /// The outlook of an objective on events, or of its `group`.
    pub(super) fn of_objective(&self, slo: &Resource, spec: &SloSpec, group: &Resource) -> Outlook {
        let policy = policy::of(&self.state, &slo.namespace, spec).unwrap_or_default();
        let can_fire = |rule: &&_| detection_time::never_fires(spec.target_ppm, rule).is_none();
        let of_group = slos::spec_of(group).and_then(|spec| spec.group.as_ref());
        let alerts = policy.rules.iter().filter(can_fire).map(|rule| {
            let mut labels = of_group.map(|group| group.labels.clone()).unwrap_or_default();
            labels.extend(definitions::slo_labels(&policy, &spec.service, &group.name, &rule.name));
            add_labels(&mut labels, &slo.namespace, rule.severity_text());
            labels::inherit_labels(&mut labels, slo);
            (labels, detection_time::of_slo_us(spec, rule), None)
        });
        self.tell(&slo.namespace, alerts)
    }

    fn rank(&self, namespace: &str, receiver: &str) -> Option<Rank> {
        routes::audience(&self.state, namespace, receiver).map(Rank::from)
    }

    /// The receivers of some routes, each with the time from the alert to its notification.
    fn deliveries(&self, matching: &[(&Resource, &RouteSpec)]) -> Vec<(String, Stage, u64)> {
        let mut all = Vec::new();
        for (receiver, how) in routes::recipients(&self.state, matching) {
            let group = matching.iter().find(|(r, _)| Some(&r.name) == how.group.as_ref());
            all.push((receiver, Stage::First, group.map_or(0, |(_, route)| route.group_wait_us)));
        }
        let first = BTreeSet::from_iter(matching.iter().flat_map(|(_, route)| &route.receivers));
        for step in matching.iter().flat_map(|(_, route)| &route.escalate) {
            let added = step.receivers.iter().filter(|name| !first.contains(name));
            all.extend(added.map(|name| (name.clone(), Stage::Escalation, step.after_us)));
        }
        all
    }

    /// Follows alerts along the routes.
    fn tell(&self, namespace: &str, alerts: impl IntoIterator<Item = Alert>) -> Outlook {
        let mut notified = Vec::new();
        let mut gaps = BTreeSet::new();
        for (labels, fired_us, doubt) in alerts {
            let severity = labels.get("severity").map_or("", String::as_str);
            let matching = routes::matching_now(&self.state, namespace, &labels);
            if matching.is_empty() {
                gaps.insert((is_urgent(severity), Gap::NoRoute(severity.to_owned())));
            }
            for (receiver, stage, wait_us) in self.deliveries(&matching) {
                let Some(rank) = self.rank(namespace, &receiver) else { continue };
                if let Some(error) = self.broken.get(&path_key([namespace, &receiver])) {
                    gaps.insert((
                        is_urgent(severity),
                        Gap::BrokenReceiver(receiver, error.clone()),
                    ));
                    continue;
                }
                let mut own =
                    matching.iter().filter(|(_, r)| stage.receivers(r).contains(&&receiver));
                let has_hours = own.all(|(_, route)| route.hours.is_some());
                // A page waits for a closed route only while an open one takes it.
                let has_stand_in = |(_, route): &(_, &RouteSpec)| {
                    let others = stage.receivers(route);
                    others.iter().any(|other| self.rank(namespace, other) >= Some(rank))
                };
                let may_wait = has_hours && !matching.iter().all(has_stand_in);
                notified.push(Notified {
                    is_ticket: !is_urgent(severity),
                    doubt: doubt.clone().or(may_wait.then_some(Doubt::Hours)),
                    after_us: fired_us + wait_us,
                    awaits_prober: false,
                    receiver_error: self.failing.get(&path_key([namespace, &receiver])).cloned(),
                    receiver,
                    has_hours,
                    is_escalation: stage == Stage::Escalation,
                    rank,
                });
            }
        }
        notified.sort_by(|a, b| a.receiver.cmp(&b.receiver).then(a.cmp(b)));
        notified.dedup_by(|a, b| a.receiver == b.receiver);
        let gap = gaps.pop_last().filter(|(is_urgent, _)| *is_urgent || notified.is_empty());
        Outlook {
            gap: gap.map(|(_, gap)| gap).or(notified.is_empty().then_some(Gap::NoAlert)),
            notified,
        }
    }
}

/// The probers that would get a check, can run it, and count for it.
fn able_probers<'f>(fleet: &'f Fleet, check: &CheckRecord) -> Vec<&'f Candidate> {
    let mut chosen = fleet.would_run(check);
    chosen.retain(|prober| {
        record::counts(check, &prober.zone)
            && !record::of_host(check, &prober.host).is_some_and(Reason::is_inability)
    });
    chosen
}

/// Gives a check without probers a quorum of unknown ones, which are in the zone without a name.
fn assume_probers(check: &mut CheckRecord) -> Vec<String> {
    if let Some(zones) = &mut check.zones {
        zones.all = vec![working_zone("")];
    }
    let count = (check.rule.unwrap_or_default().quorum as usize).clamp(1, ZONE_PROBERS_MAX);
    (0..count).map(|number| format!("#{number}")).collect()
}

fn working_zone(name: &str) -> ZoneRecord {
    ZoneRecord {
        name: name.to_owned(),
        worked_at_us: 1,
        working_since_us: 1,
        fast_us: 1,
        is_placed: true,
        ..ZoneRecord::default()
    }
}

fn packet_way(rule: PacketRule) -> Way {
    Way::Packets(rule.measure(), rule.limit)
}

fn mutes_slo(window: &MaintenanceSpec, slo: &Resource) -> bool {
    window.suppress_notifications && maintenance::selects(window, slo)
}

pub(super) fn page_within_us(probe: &ProbeSpec) -> u64 {
    probe.drill.as_ref().map_or(PAGE_WITHIN_US, |goals| goals.page_within_us)
}

/// What the runs of a check make of an answer that takes `run_us`.
fn slowness(probe: &ProbeSpec, check: &CheckRecord, run_us: u64) -> Option<Fault> {
    let of_answer = |limit: &&PhaseLimit| matches!(&*limit.phase, "total" | "first_byte" | "rtt");
    let limits = probe.limits.iter().filter(of_answer).map(|limit| limit.max_us);
    if limits
        .chain([probe.timeout_us, probe.attempt_timeout_us])
        .any(|us| (1..=run_us).contains(&us))
    {
        return Some(Fault::Full);
    }
    let passed = check.thresholds_us.partition_point(|limit_us| *limit_us <= run_us);
    (passed > 0).then_some(Fault::Slow(passed as u32))
}
