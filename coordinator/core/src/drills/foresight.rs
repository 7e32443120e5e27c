//! Makes the forecast of a drill without any run, for the review of a change.
//!
//! The failure begins just after a run, so a time is the longest that a steady failure needs.
//! Checks that differ only in their names, labels and addresses share their forecasts.

use std::collections::BTreeMap;

use probity_proto::severity::is_urgent;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use prost::Message;

use super::sandbox::{self, Sandbox};
use super::{chance, forecast, pings, records};
use crate::alerting::alerts::labels::{self, Labels};
use crate::alerting::{AlertSource, HasSource};
use crate::checks::zones::record;
use crate::slo::policy;
use crate::state::{State, slos};

/// Any fixed start makes a review repeatable.
const SINCE_US: i64 = 1_800_000_000_000_000;
const BAD: OutcomeRun =
    OutcomeRun { count: 1, reason: Reason::ConnectRefused as i32, slower_than: 0 };
const GOOD: OutcomeRun = OutcomeRun { reason: Reason::Good as i32, ..BAD };

/// What the runs of a check meet.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    Full,
    Partial,
    InZone(String),
    /// The runs are good, but slower than this many of the check's limits.
    Slow(u32),
}

/// An alert that a fault fires.
#[derive(Debug, Clone)]
pub(crate) struct Firing {
    /// The place of its SLO among the rules of the probe.
    pub(crate) slo: Option<usize>,
    pub(crate) labels: Labels,
    pub(crate) after_us: u64,
    pub(crate) is_sure: bool,
}

/// A check of `state`, and the probers whose runs count for it.
pub(crate) struct Watched<'a> {
    state: &'a State,
    check: &'a CheckRecord,
    drill: DrillRecord,
    rules: Vec<&'a Resource>,
}

/// The forecasts so far, by all that decides them.
#[derive(Default)]
pub(crate) struct Foresight(BTreeMap<Vec<u8>, Forecasts>);

/// The forecasts of equal checks.
#[derive(Default)]
pub(crate) struct Forecasts(BTreeMap<Fault, Vec<Firing>>);

impl Foresight {
    pub(crate) fn of(&mut self, watched: &Watched<'_>) -> &mut Forecasts {
        self.0.entry(watched.profile()).or_default()
    }
}

impl Forecasts {
    pub(crate) fn firings(&mut self, watched: &Watched<'_>, fault: Fault) -> Vec<Firing> {
        let known = self.0.entry(fault).or_insert_with_key(|fault| watched.forecast(fault));
        known.iter().map(|firing| watched.with_own_labels(firing.clone())).collect()
    }
}

impl<'a> Watched<'a> {
    pub(crate) fn new(
        state: &'a State,
        check: &'a CheckRecord,
        mut probers: Vec<String>,
        page_within_us: u64,
    ) -> Watched<'a> {
        probers.sort_by_key(|prober| record::zone_of(state, prober));
        let drill = DrillRecord {
            namespace: check.namespace.clone(),
            probe: check.probe.clone(),
            check: check.check.clone(),
            probers,
            page_within_us,
            ..DrillRecord::default()
        };
        Watched { state, check, rules: records::rules(state, &drill), drill }
    }

    fn profile(&self) -> Vec<u8> {
        let Watched { state, check, .. } = *self;
        let (spec, extra_pace_us) = sandbox::only_repeats(check);
        let timeout_us = check.spec.as_ref().map_or(0, |spec| spec.timeout_us);
        let schedule = CheckRecord {
            spec: Some(CheckSpec { timeout_us, ..spec.unwrap_or_default() }),
            extra_pace_us,
            interval_us: check.interval_us,
            rule: check.rule,
            zones: check.zones.clone(),
            placement: check.placement.clone(),
            ..CheckRecord::default()
        };
        let mut bytes = schedule.encode_length_delimited_to_vec();
        bytes.extend(self.drill.page_within_us.to_le_bytes());
        let ping = pings::of_watched(state, &check.check).unwrap_or_default();
        bytes.extend(ping.encode_length_delimited_to_vec());
        for name in &self.drill.probers {
            let prober = ProberRecord { name: String::new(), ..sandbox::only_zone(state, name) };
            bytes.extend(prober.encode_length_delimited_to_vec());
        }
        for resource in &self.rules {
            let rule = Resource { spec: self.without_names(resource), ..Resource::default() };
            bytes.extend(rule.encode_length_delimited_to_vec());
        }
        bytes
    }

    /// Only the order of the limits for slow runs matters, so each becomes its rank.
    fn without_names(&self, resource: &Resource) -> Option<Spec> {
        let rank = |us: u64| self.check.thresholds_us.partition_point(|limit| *limit <= us) as u64;
        if let Some(Spec::Probe(probe)) = &resource.spec {
            let mut alerts = probe.alerts.clone();
            for alert in &mut alerts {
                if let Some(Condition::SlowerThan(slow)) = &mut alert.condition {
                    slow.limit_us = rank(slow.limit_us);
                }
            }
            return Some(Spec::Probe(ProbeSpec { alerts, ..ProbeSpec::default() }));
        }
        let Some(mut slo) = slos::spec_of(resource).cloned() else { return resource.spec.clone() };
        for name in [&mut slo.service, &mut slo.probe, &mut slo.policy, &mut slo.description] {
            name.clear();
        }
        slo.max_duration_us = rank(slo.max_duration_us);
        Some(Spec::Slo(slo))
    }

    fn with_own_labels(&self, mut firing: Firing) -> Firing {
        let CheckRecord { namespace, probe, target_key: target, .. } = self.check;
        let slo = firing.slo.map(|place| self.rules[place]);
        let (source, names) = match slo.zip(slo.and_then(slos::spec_of)) {
            Some((slo, spec)) => {
                (AlertSource::Slo(&slo.name), [("slo", &slo.name), ("service", &spec.service)])
            }
            None => (AlertSource::Probe { probe, target }, [("probe", probe), ("target", target)]),
        };
        for (label, value) in names.into_iter().chain([("namespace", namespace)]) {
            firing.labels.remove(label);
            if !value.is_empty() {
                firing.labels.insert(label.to_owned(), value.clone());
            }
        }
        labels::add_of_source(self.state, &mut firing.labels, namespace, source);
        firing
    }

    fn copy(&self, fault: &Fault) -> DrillCopy {
        let assignment = |prober: &String| {
            let (mode, sample) = match fault {
                Fault::InZone(zone) if zone != record::zone_of(self.state, prober) => {
                    (DrillMode::Baseline, vec![GOOD])
                }
                Fault::Full | Fault::InZone(_) => (DrillMode::Refused, vec![BAD]),
                Fault::Partial => (DrillMode::PartialErrors, vec![BAD, GOOD, GOOD, GOOD, GOOD]),
                Fault::Slow(limits) => {
                    (DrillMode::Slow, vec![OutcomeRun { slower_than: *limits, ..GOOD }])
                }
            };
            let prober = prober.clone();
            DrillAssignment { prober, mode: mode as i32, sample, ..DrillAssignment::default() }
        };
        let assignments = self.drill.probers.iter().map(assignment).collect();
        let ping = pings::of_watched(self.state, &self.check.check);
        DrillCopy { since_us: SINCE_US, assignments, ping, ..DrillCopy::default() }
    }

    fn forecast(&self, fault: &Fault) -> Vec<Firing> {
        let mut copy = self.copy(fault);
        let trials = if chance::decides(&copy) { chance::TRIALS } else { 1 };
        let mut times: BTreeMap<(Option<usize>, Labels), Vec<u64>> = BTreeMap::new();
        for trial in 0..trials {
            copy.trials = trial;
            for episode in self.run(&mut copy).fired() {
                let mut own = episode.labels.clone();
                own.retain(|name, _| !episode.inherited_labels.contains(name));
                let slo = self.rules.iter().position(|rules| is_of_slo(episode, rules));
                times.entry((slo, own)).or_default().push(episode.fired_at_us.abs_diff(SINCE_US));
            }
        }
        let firing = |((slo, labels), times_us): (_, Vec<u64>)| Firing {
            slo,
            labels,
            after_us: chance::median_us(&times_us).unwrap_or_default(),
            is_sure: trials == 1 || chance::is_sure(&times_us, self.drill.page_within_us),
        };
        times.into_iter().map(firing).collect()
    }

    fn run(&self, copy: &mut DrillCopy) -> Sandbox {
        let just_before = |_: &str, interval_us: u64| (SINCE_US as u64 - 1_000) % interval_us;
        let mut sandbox = Sandbox::with_phases(self.state, &self.drill, copy, just_before);
        copy.deadline_us = forecast::deadline_us(&sandbox, copy, self.check.interval_us);
        let is_trial = chance::decides(copy);
        if is_trial {
            copy.deadline_us = copy.deadline_us.min(SINCE_US + self.drill.page_within_us as i64);
        }
        while sandbox.0.now() < copy.deadline_us && !(is_trial && self.all_have_fired(&sandbox)) {
            forecast::jump(&mut sandbox, copy);
        }
        sandbox
    }

    /// Whether each `downFor` has fired, and each SLO that can page has done so.
    fn all_have_fired(&self, Sandbox(state): &Sandbox) -> bool {
        self.rules.iter().all(|rules| {
            if let Some(Spec::Probe(probe)) = &rules.spec {
                return probe.alerts.iter().all(|alert| {
                    !matches!(alert.condition, Some(Condition::DownForUs(_)))
                        || state.episodes.iter().any(|episode| episode.rule == alert.name)
                });
            }
            state.episodes.iter().any(|e| is_of_slo(e, rules) && is_urgent(e.severity_text()))
                || slos::spec_of(rules)
                    .is_none_or(|slo| policy::of(state, &rules.namespace, slo).is_none())
        })
    }
}

fn is_of_slo(episode: &EpisodeRecord, slo: &Resource) -> bool {
    slos::spec_of(slo).is_some() && episode.source() == AlertSource::Slo(&slo.name)
}
