//! Converts probes and their checks to the status that the read API shows.

use std::collections::{BTreeMap, BTreeSet};

use probity_api as wire;
use probity_core::account::AccountView;
use probity_core::alerting::outage::{self, Outage, Story};
use probity_core::checks::{details, prober_state};
use probity_core::history::{PacketSums, recent_packets};
use probity_core::verdict::{self, Finding};
use probity_core::{State, account, assign, discovery, pair_key, placement, push};
use probity_proto::lower;
use probity_proto::v1::*;
use probity_rpc::v1::TrialRun;

use crate::alerting::maintenance;
use crate::fleet::zones::names;
use crate::health::ProbeHealth;
use crate::health::evidence;
use crate::read::convert::{runs, seconds_u, text, time, timestamp, verdict};
use crate::read::packets::figures;

/// The summary of a probe. It is built by adding the probe's checks one by one.
pub(crate) struct ProbeSum {
    /// The kind and target as written in the probe's spec. The summary shows them only if the probe
    /// has no checks.
    of_probe: (String, String),
    /// Kind and target of the first check.
    first: Option<(String, String)>,
    checks: usize,
    health: ProbeHealth,
    /// The probers that run any of the checks.
    probers: BTreeSet<String>,
    /// The worst verdict among the checks, and the time when that verdict began.
    worst: Option<(Verdict, i64)>,
    /// What happened to the checks that are down.
    story: Story,
    account: AccountView,
    /// The newest run by any prober whose runs count.
    newest: Option<Newest>,
    /// Why a check has no prober. If several checks have none, this is the reason for the first
    /// one.
    nobody: Option<String>,
    discovery: Option<wire::Discovery>,
    push: Option<wire::Push>,
    maintenance: Vec<wire::RunningMaintenance>,
}

struct Newest {
    at_us: i64,
    reason: Reason,
    duration_us: u64,
    message: String,
}

/// A probe is down since its first check went down, and up since its last check came up.
fn severity(&(verdict, since_us): &(Verdict, i64)) -> (u8, i64) {
    match verdict {
        Verdict::Down => (2, -since_us),
        Verdict::Unknown => (1, -since_us),
        Verdict::Up => (0, since_us),
    }
}

impl ProbeSum {
    pub(crate) fn begin(state: &State, r: &Resource, spec: &ProbeSpec) -> ProbeSum {
        let described = |kind: &CheckKind| {
            let (word, target) = lower::describe(kind);
            (word.to_owned(), target)
        };
        ProbeSum {
            of_probe: spec.kind.as_ref().map_or(("unknown".to_owned(), String::new()), described),
            first: None,
            checks: 0,
            health: ProbeHealth::begin(state, r),
            probers: BTreeSet::new(),
            worst: None,
            story: Story::default(),
            account: AccountView::default(),
            newest: None,
            nobody: None,
            discovery: spec.discovery.as_ref().map(|_| discovered(state, r)),
            push: None,
            maintenance: maintenance::running_for(state, r),
        }
    }

    pub(crate) fn account(&mut self) -> &mut AccountView {
        &mut self.account
    }

    pub(crate) fn add(&mut self, state: &State, c: &CheckRecord, health: &wire::Health, t: i64) {
        self.health.add(c, health);
        if self.checks == 0 {
            self.first = c
                .spec
                .as_ref()
                .and_then(|s| s.kind.as_ref())
                .map(lower::describe)
                .map(|(word, target)| (word.to_owned(), target));
        }
        self.checks += 1;
        self.push = state.push_checks.get(&c.check).map(awaited);
        let mut running = 0;
        let mut excluded = Vec::new();
        for a in assign::of_check(state, &c.check).filter(|a| a.until_us == 0) {
            running += 1;
            if a.standing() == Standing::Excluded {
                excluded.push(&a.prober);
            }
            if a.prober != assign::JOB && !self.probers.contains(&a.prober) {
                self.probers.insert(a.prober.clone());
            }
        }
        if running == 0 && self.nobody.is_none() {
            self.nobody = Some(why_nobody(state, c));
        }
        if health.reason != Some(wire::HealthReason::NeverWorked) {
            let own = (c.verdict(), c.verdict_since_us);
            self.worst = self.worst.into_iter().chain([own]).max_by_key(severity);
        }
        if c.verdict() == Verdict::Down {
            self.story.add(outage::of_down(state, &c.check).unwrap_or_default());
        }
        account::add_check(state, &c.check, t, &mut self.account);
        for v in state.voters.prefix(&probity_core::pair_prefix(&c.check)) {
            if excluded.len() < running && excluded.contains(&&v.prober) {
                continue;
            }
            if self.newest.as_ref().is_none_or(|n| v.last_at_us >= n.at_us) {
                let last = details::of(v).rev().find(|d| d.reason == v.last_reason);
                let (duration_us, message) = last
                    .map_or((v.last_duration_us, String::new()), |d| (d.duration_us, d.message));
                self.newest = Some(Newest {
                    at_us: v.last_at_us,
                    reason: v.last_reason(),
                    duration_us,
                    message,
                });
            }
        }
    }

    /// Returns the probe's status, without the list of its checks.
    pub(crate) fn status(self) -> wire::Probe {
        let (kind, target) = self.first.unwrap_or(self.of_probe);
        let target = if self.checks > 1 { format!("{} targets", self.checks) } else { target };
        let last = self.newest.as_ref();
        wire::Probe {
            kind,
            target,
            health: self.health.finish(),
            verdict: verdict(self.worst.map_or(Verdict::Unknown, |(worst, _)| worst)),
            since: self.worst.and_then(|(_, since)| time(since)),
            outage: self.story.outage().map(evidence::outage),
            runs: runs(&self.account.finish()),
            last_reason: last.map(|n| n.reason.into()),
            last_duration_seconds: last.map(|n| seconds_u(n.duration_us)).filter(|s| *s > 0.0),
            last_at: last.and_then(|n| time(n.at_us)),
            last_message: last.and_then(|n| text(&n.message)),
            check_count: self.checks,
            prober_count: self.probers.len(),
            nobody: self.nobody,
            discovery: self.discovery,
            push: self.push,
            maintenance: self.maintenance,
            checks: None,
            alerts: None,
            silent: None,
        }
    }
}

fn awaited(record: &PushRecord) -> wire::Push {
    wire::Push {
        expected_at: push::expected_us(record).map(timestamp),
        late_at: push::deadline_us(record).map(timestamp),
        started_at: time(record.started_us),
        last_report_at: time(record.last_report_us),
        problem: text(&record.problem),
    }
}

/// The status of a probe's target discovery. It has the number of targets, the last error, and any
/// change to the targets that waits for a person to accept it.
fn discovered(state: &State, r: &Resource) -> wire::Discovery {
    let Some(d) = discovery::of_probe(state, &r.namespace, &r.name) else {
        return wire::Discovery { pending: true, ..wire::Discovery::default() };
    };
    let held = (d.held_since_us != 0).then(|| {
        let keys: BTreeSet<&str> = d.held.iter().map(|t| t.key.as_str()).collect();
        let lost: Vec<&str> =
            d.targets.iter().map(|t| t.key.as_str()).filter(|key| !keys.contains(key)).collect();
        wire::HeldTargets {
            targets: d.held.len(),
            since: timestamp(d.held_since_us),
            revision: d.held_revision,
            lost: lost.len(),
            lost_first: lost.into_iter().take(10).map(str::to_owned).collect(),
        }
    });
    wire::Discovery {
        targets: d.targets.len(),
        pending: false,
        changed_at: time(d.changed_at_us),
        error: text(&d.error),
        failing_since: time(d.failing_since_us),
        note: text(&d.note),
        held,
    }
}

pub(crate) fn check(
    state: &State,
    c: &CheckRecord,
    health: wire::Health,
    evaluation: wire::Evaluation,
) -> wire::Check {
    let mut probers: Vec<&str> = assign::of_check(state, &c.check)
        .filter(|a| a.until_us == 0)
        .map(|a| a.prober.as_str())
        .collect();
    probers.sort_unstable();
    let target = c
        .spec
        .as_ref()
        .and_then(|s| s.kind.as_ref())
        .map(|k| lower::describe(k).1)
        .unwrap_or_default();
    let voter = |name: &str| {
        let record = state.voters.get(&pair_key(&c.check, name));
        let prober = state.probers.get(name);
        let is_own = |a: &&AssignmentRecord| a.until_us == 0 && a.prober == name;
        let look = record.filter(|voter| voter.looks.is_some()).and_then(|voter| {
            let assignment = assign::of_check(state, &c.check).find(is_own)?;
            probity_core::checks::looks::present(assignment, voter)
        });
        let look = look.filter(|look| !super::paths::supersedes(state, c, look));
        let is_running = |a: &&AssignmentRecord| is_own(a) && prober.is_some_and(|p| p.alive);
        let next = assign::of_check(state, &c.check).find(is_running);
        let unheard = || wire::Voter {
            prober: name.to_owned(),
            voice: wire::Verdict::Unknown,
            ..wire::Voter::default()
        };
        wire::Voter {
            zone: prober.and_then(|p| p.labels.get("zone")).cloned(),
            pool: prober.and_then(names::pool),
            sick: prober.is_some_and(|p| p.sick),
            next_at: next
                .and_then(|a| time(probity_core::checks::pace::next_run_us(a, state.now()))),
            details: record.into_iter().flat_map(details::of).map(detail).collect(),
            second_look: look.map(evidence::second_look).map(Box::new),
            ..record.map_or_else(unheard, vote)
        }
    };
    wire::Check {
        check: c.check.clone(),
        target,
        health,
        verdict: verdict(c.verdict()),
        since: time(c.verdict_since_us),
        outage: outage_of(state, c).map(evidence::outage),
        generation: c.generation,
        evaluation: Some(evaluation),
        paths: super::paths::of_check(state, c),
        packets: packets(state, c),
        nobody: probers.is_empty().then(|| why_nobody(state, c)),
        probers: probers.into_iter().map(voter).collect(),
        findings: verdict::findings(state, &c.check)
            .into_iter()
            .map(|f| finding(state, c, f))
            .collect(),
    }
}

/// The packets of the last hour, by zone.
fn packets(state: &State, c: &CheckRecord) -> BTreeMap<String, wire::Packets> {
    let mut zones: BTreeMap<String, PacketSums> = BTreeMap::new();
    for (label, sums) in recent_packets(state, &c.check, 0..i64::MAX) {
        let mut probers =
            assign::of_check(state, &c.check).filter_map(|a| state.probers.get(&a.prober));
        let pool = probers.find(|prober| names::label(prober) == label).and_then(names::pool);
        zones.entry(pool.unwrap_or(label)).or_default().add_all(&sums);
    }
    zones.into_iter().map(|(zone, sums)| (zone, figures(&sums))).collect()
}

/// The outage of a check that is down. The verdict is tested first, which saves a look-up for each
/// healthy check.
pub(crate) fn outage_of(state: &State, c: &CheckRecord) -> Option<Outage> {
    if c.verdict() == Verdict::Down { outage::of_check(state, &c.check) } else { None }
}

/// A prober's vote and its newest outcomes, without the details of runs.
fn vote(v: &VoterRecord) -> wire::Voter {
    let outcomes = |o: &OutcomeRun| wire::Outcomes { count: o.count, reason: o.reason().into() };
    wire::Voter {
        prober: v.prober.clone(),
        voice: verdict(prober_state::status(v)),
        last_reason: Some(v.last_reason().into()),
        last_at: time(v.last_at_us),
        last_duration_seconds: Some(seconds_u(v.last_duration_us)),
        recent: v.recent.iter().map(outcomes).collect(),
        ..wire::Voter::default()
    }
}

/// Explains why no prober runs this check. Call it only for a check without a prober.
pub(crate) fn why_nobody(state: &State, c: &CheckRecord) -> String {
    if let Some(paused) = maintenance::why_paused(state, c) {
        return paused;
    }
    let why = placement::explain_unplaceable(state, &c.placement.clone().unwrap_or_default());
    why.unwrap_or_else(|| "no suitable prober is available yet".to_owned())
}

fn finding(state: &State, check: &CheckRecord, finding: Finding) -> wire::Finding {
    use wire::FindingKind::*;
    let (what, probers, zones, reason) = match finding {
        Finding::TargetDown { probers } => (TargetDown, probers, None, None),
        Finding::PathBroken { zones, probers } => (PathBroken, probers, Some(zones), None),
        Finding::ProberSick { prober, reason } => (ProberSick, vec![prober], None, text(&reason)),
    };
    let pools = zones.as_ref().and_then(|_| names::failing_pools(state, check, &probers));
    wire::Finding { what, probers, zones, pools, reason }
}

/// Describes one run of a trial.
pub fn tried_run(TrialRun { target, prober, result }: TrialRun) -> wire::TriedRun {
    let (run, error) = match result.and_then(|result| result.outcome) {
        Some(trial_result::Outcome::Run(run)) => (Some(detail(run)), None),
        Some(trial_result::Outcome::Error(why)) => (None, Some(why)),
        Some(trial_result::Outcome::Proposal(_) | trial_result::Outcome::Recording(_)) | None => {
            (None, Some("the prober sent no run".to_owned()))
        }
    };
    wire::TriedRun { target, prober, run, error }
}

/// Describes one run.
pub(crate) fn detail(d: RunDetail) -> wire::Run {
    let expires_s = Some(d.certificate_expires_s).filter(|s| *s != 0);
    let phase = |p: Phase| wire::Phase {
        name: p.name,
        start_seconds: seconds_u(p.start_us),
        duration_seconds: seconds_u(p.duration_us),
    };
    let failed = |a: &FailedAttempt| wire::FailedAttempt {
        reason: a.reason().into(),
        duration_seconds: seconds_u(a.duration_us),
        message: text(&a.message),
    };
    wire::Run {
        n: d.n,
        at: timestamp(d.started_at_us),
        duration_seconds: seconds_u(d.duration_us),
        lag_seconds: seconds_u(d.lag_us),
        reason: d.reason().into(),
        message: text(&d.message),
        http_status: Some(d.http_status).filter(|status| *status != 0),
        body_excerpt: text(&d.body_excerpt),
        trace_id: text(&d.trace_id),
        sampled: d.sampled,
        output: text(&d.output),
        step: d.journey.as_ref().and_then(|journey| text(&journey.step)),
        peer: text(&d.peer),
        certificate_expires_at: expires_s.and_then(|s| jiff::Timestamp::from_second(s).ok()),
        path: text(&d.path),
        phases: d.phases.into_iter().map(phase).collect(),
        failed_attempts: d.failed_attempts.iter().map(failed).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probe_is_up_since_its_last_check_and_down_since_its_first() {
        let state = State::new();
        for (verdict, expected_us) in [(Verdict::Up, 30), (Verdict::Down, 10)] {
            let mut sum = ProbeSum::begin(&state, &Resource::default(), &ProbeSpec::default());
            for verdict_since_us in [20, 30, 10, 25] {
                let check =
                    CheckRecord { verdict: verdict as i32, verdict_since_us, ..Default::default() };
                sum.add(&state, &check, &wire::Health::default(), 40);
            }
            assert_eq!(sum.status().since, time(expected_us), "{verdict:?}");
        }
    }
}
