//! Gathers the evidence for an alert: how bad the problem is, who sees it, and why the runs fail.
//!
//! An episode stores the evidence of the moment at which it fired. While its runs go on failing,
//! [`present`] gathers the evidence again, so that the words describe the present (rule R15).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use probity_proto::credentials::bare_url;
use probity_proto::lower;
use probity_proto::reason::Class;
use probity_proto::v1::alert_evidence::{
    Burn, Certificate, Down, Packets, Problem, Slow, certificate,
};
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::*;

use super::slo_alerts::burn_zones::{self, Extent};
use super::{findings, places};
use crate::alerting::HasSource;
use crate::alerting::alerts::episodes::Found;
use crate::alerting::alerts::failure;
use crate::alerting::alerts::regional;
use crate::alerting::conditions::context;
use crate::alerting::conditions::probe_alerts::evidence::{count_slow, runs_of};
use crate::alerting::conditions::probe_alerts::{
    certificates, down_zones, mesh, packets, returning, warnings,
};
use crate::alerting::outages::{alert_counts, subjects};
use crate::checks::details;
use crate::checks::looks;
use crate::checks::results;
use crate::checks::zones::record;
use crate::checks::{assign, verdict};
use crate::slo::{self, bad_runs, buckets, burn, policy};
use crate::state::State;
use crate::state::hosts::is_one_host;
use crate::table::Record;
use crate::table::{pair_key, path_key};

/// Maximum number of failure reasons that an alert names.
const REASONS_MAX: usize = 2;
/// Maximum number of votes whose run details are decoded. A probe can have thousands of votes.
const VOTERS_DECODED_MAX: usize = 100;

/// Gathers the evidence for a burn rate alert, which `outage` has fired.
pub(crate) fn of_burn(
    state: &State,
    alert: &AlertRecord,
    slo: &SloSpec,
    rule: &BurnRateRule,
    outage: Option<BadRuns>,
) -> Found {
    let mut service = if slo.service.is_empty() { &alert.slo } else { &slo.service }.clone();
    if let Some(group) = &slo.group {
        service = format!("{service} ({})", probity_proto::text::group_words(&group.labels));
    }
    let problem = Problem::Burn(Burn {
        service,
        probe: slo.probe.clone(),
        max_duration_us: slo.max_duration_us,
        short_us: rule.short_us,
        rule_milli: rule.burn_rate_milli,
        unit: slo::unit(slo) as i32,
        ..Burn::default()
    });
    let mut found = gather(state, alert, problem, outage);
    found.evidence.is_regional =
        burn_zones::extent(state, &alert.namespace, slo, rule) == Extent::Few;
    found
}

/// Gathers the evidence for an alert about one check.
pub(crate) fn of_probe_alert(
    state: &State,
    alert: &AlertRecord,
    check: &str,
    condition: &Condition,
) -> Found {
    let is_regional = regional::is_name(&alert.rule);
    let (problem, outage) = match condition {
        Condition::DownForUs(for_us) if is_regional => {
            let outage = down_zones::runs(state, check, *for_us);
            let is_recurring = outage.is_some_and(|runs| runs.good_between > 0);
            (down(Some(is_recurring)), outage)
        }
        Condition::DownForUs(for_us) => {
            let recurring = returning::failures(state, check, *for_us, returning::Awaited::Counts);
            let is_recurring = recurring.is_some() && !has_stayed_down(state, check, *for_us);
            let outage = recurring.or_else(|| {
                alert_counts::of_down_check(state, check, Some(alert.failing_since_us))
            });
            (down(Some(is_recurring)), outage)
        }
        Condition::CertificateExpiresWithinUs(us) => {
            (expiry(certificate::Rule::WithinUs(*us)), None)
        }
        Condition::OverdueRenewal(owner) => {
            (expiry(certificate::Rule::OverdueRenewal(*owner)), None)
        }
        Condition::WarningForUs(_) => {
            let runs = warnings::newest(state, check).cloned().unwrap_or_default();
            (Problem::CommandWarning(runs), None)
        }
        Condition::SlowerThan(rule) => {
            let runs = state.check_alerts.get(check).and_then(|record| runs_of(record, rule));
            let slow = count_slow(state, check, rule).slow;
            let outage = runs.and_then(|runs| bad_runs::explaining(&runs.outages, slow));
            (Problem::Slow(Slow { rule: Some(*rule), ..Slow::default() }), outage)
        }
        Condition::Packets(rule) => {
            (Problem::Packets(Packets { rule: Some(*rule), ..Packets::default() }), None)
        }
    };
    let mut found = gather(state, alert, problem, outage);
    found.evidence.is_regional = is_regional;
    found.evidence.links = mesh::find_group(state, check, condition).map(Box::new);
    if found.evidence.links.is_some() && matches!(condition, Condition::Packets(_)) {
        // The figures must be those of the whole group.
        measure(state, &alert.namespace, alert, None, &mut found.evidence);
    }
    found
}

fn expiry(rule: certificate::Rule) -> Problem {
    Problem::Certificate(Certificate { rule: Some(rule), ..Certificate::default() })
}

fn down(is_recurring: Option<bool>) -> Problem {
    Problem::Down(Down { is_recurring })
}

/// Whether a check has been down for `for_us` without a recovery.
fn has_stayed_down(state: &State, check: &str, for_us: u64) -> bool {
    state.checks.get(check).is_some_and(|check| {
        check.verdict() == Verdict::Down
            && check.failing_since_us.saturating_add_unsigned(for_us) <= state.now()
    })
}

/// Gathers the evidence for an outage of one check that is over.
pub(crate) fn of_past_outage(state: &State, alert: &AlertRecord, runs: BadRuns) -> Found {
    let mut found = gather(state, alert, down(None), Some(runs));
    let checks = subjects::checks_of(state, &alert.namespace, alert.source());
    // A vote describes only its newest bad run, which can belong to a later outage.
    let saw_it = |v: &VoterRecord| (runs.first_us..=runs.last_us).contains(&v.last_bad_at_us);
    found.evidence.observed = Some(observe(state, &checks, |_, voter| saw_it(voter)));
    found
}

fn gather(state: &State, alert: &AlertRecord, problem: Problem, outage: Option<BadRuns>) -> Found {
    let start_us = outage.map_or(state.now(), |outage| outage.first_us);
    let mut evidence = AlertEvidence {
        problem: Some(problem),
        observed: None,
        is_regional: false,
        links: None,
        context: Some(context::around(state, alert, start_us)),
    };
    measure(state, &alert.namespace, alert, outage.as_ref(), &mut evidence);
    Found { evidence, outage }
}

/// The present record of a check, an objective or a discovery that an alert has named.
fn still_blind<'a>(state: &'a State, named: &BlindCheckRecord) -> Option<&'a BlindCheckRecord> {
    use BlindCause::{Discovery, Missed, NoProber, Source, Unplaceable, Unreported};
    match named.cause() {
        Source => state.blind_slos.get(&named.check)?.blind.as_ref(),
        Discovery => state.discoveries.get(&named.check)?.blind.as_ref(),
        NoProber | Unplaceable | Missed | Unreported => {
            let overloaded = || state.overloaded_checks.get(&named.check)?.blind.as_ref();
            state.blind_checks.get(&named.check).or_else(overloaded)
        }
    }
}

/// Returns the evidence of an open episode as it is now.
pub(crate) fn present(state: &State, episode: &EpisodeRecord) -> Option<AlertEvidence> {
    let mut evidence = episode.evidence.clone()?;
    if let Some(Problem::Blind(blind)) = &mut evidence.problem {
        let alert = state.blind_alerts.iter().find(|alert| alert.episode == episode.id);
        blind.checks = match alert {
            Some(alert) => alert.checks,
            // A store of 0.2.0 that is not converted yet.
            None => {
                let paged = state.blindness.iter().filter(|b| b.paged_in == episode.namespace);
                paged.map(|blindness| blindness.checks).sum()
            }
        };
        // A check that had a result, and is blind again, belongs to a later alert.
        let key = alert.map(|alert| alert.key().to_string()).unwrap_or_default();
        let named = blind.examples.iter().filter_map(|named| still_blind(state, named));
        blind.examples = named.filter(|record| record.alerts.contains(&key)).cloned().collect();
    }
    measure(state, &episode.namespace, episode, episode.outage.as_ref(), &mut evidence);
    if let Some(Problem::Burn(burn)) = &evidence.problem
        && failure::has_spread(episode)
    {
        evidence.observed = observe_spread(state, episode, burn).or(evidence.observed);
    }
    Some(evidence)
}

/// The evidence for an episode that replaces `old`. The zones that the old one names are outdated.
pub(crate) fn renewed(state: &State, old: &EpisodeRecord) -> AlertEvidence {
    let stored = old.evidence.clone().unwrap_or_default();
    if stored.observed.as_ref().is_none_or(|observed| observed.failing_zones.is_empty()) {
        return stored;
    }
    present(state, old).unwrap_or(stored)
}

/// Observes the worst of the targets to which an outage has spread. People know of the others.
fn observe_spread(state: &State, episode: &EpisodeRecord, burn: &Burn) -> Option<Observed> {
    let failing = subjects::outages_of(state, episode).filter_map(|o| Some((o, o.runs?)));
    let new = failing.filter(|(_, runs)| runs.first_us >= episode.onset_us);
    let worst = subjects::check(state, subjects::of(new.max_by_key(|(_, runs)| runs.bad)?.0))?;
    let since_us = state.now() - burn.period_us as i64;
    let observed = observe(state, &[worst], |a, voter| {
        voter.last_bad_at_us >= since_us || was_slow(a, voter, burn.max_duration_us)
    });
    Some(observed).filter(|observed| observed.probers_bad > 0)
}

/// Puts the present numbers and observations into `evidence`.
fn measure(
    state: &State,
    namespace: &str,
    alert: &dyn HasSource,
    outage: Option<&BadRuns>,
    evidence: &mut AlertEvidence,
) {
    if let Some(Problem::Burn(burn)) = &mut evidence.problem {
        measure_burn(state, namespace, alert.source().label().1, outage, burn);
    }
    if let Some(Problem::NoData(missing)) = &mut evidence.problem {
        let name = alert.source().label().1;
        let found =
            state.ledgers.get(&path_key([namespace, name])).zip(slo::find(state, namespace, name));
        if let Some(error) = found.and_then(|(l, (_, spec))| burn::source_error(state, l, spec)) {
            missing.source_error = error;
            missing.set_trouble(SourceTrouble::Missing);
        }
    }
    let checks = subjects::checks_of(state, namespace, alert.source());
    let Some(check) = checks.first().map(|check| check.check.as_str()) else { return };
    let observed = match &mut evidence.problem {
        Some(Problem::Down(_)) => observe(state, &checks, |a, voter| {
            verdict::effective_vote(state, check, &a.prober) == Verdict::Down
                || looks::sees_share(a, voter)
                // With a long interval, one bad run can complete a recurring failure.
                || outage.is_some_and(|r| r.bad == 1 && voter.last_bad_at_us == r.first_us)
                || outage
                    .is_some_and(|r| bad_runs::is_partial(r) && voter.last_bad_at_us >= r.first_us)
        }),
        Some(Problem::Slow(Slow { rule: Some(rule), runs, slow })) => {
            let counted = count_slow(state, check, rule);
            (*runs, *slow) = (counted.all, counted.slow);
            let observed = observe(state, &checks, |a, v| was_slow(a, v, rule.limit_us));
            Observed { reasons: Vec::new(), run: None, ..observed }
        }
        Some(Problem::Burn(burn)) => {
            let since_us = state.now() - burn.period_us as i64;
            let failed = |voter: &VoterRecord| voter.last_bad_at_us >= since_us;
            let observed = observe(state, &checks, |_, voter| failed(voter));
            if observed.probers_bad > 0 || burn.max_duration_us == 0 {
                observed
            } else {
                let observed = observe(state, &checks, |a, v| was_slow(a, v, burn.max_duration_us));
                Observed { reasons: Vec::new(), run: None, ..observed }
            }
        }
        Some(Problem::Packets(found)) => {
            packets::measure(state, check, evidence.links.as_deref(), found);
            observe_zones(state, &checks, &found.zones)
        }
        Some(Problem::Certificate(found)) => return certificates::measure(state, check, found),
        Some(Problem::CommandWarning(runs)) => {
            if let Some(newest) = warnings::newest(state, check) {
                *runs = WarningRuns { first_us: runs.first_us, ..newest.clone() };
            }
            return;
        }
        // The other problems have no runs to look at.
        Some(_) | None => return,
    };
    // Votes go when their checks move to other probers. The earlier observation is then the newest.
    if observed.probers_bad > 0 || evidence.observed.is_none() {
        evidence.observed = Some(observed);
        places::add(state, &checks, outage, evidence);
    }
}

/// Counts the runs of a young outage from its start: after one minute of a full outage, "20 % in
/// the last 5 min" would understate it. An older outage is measured over the rule's short window.
fn measure_burn(
    state: &State,
    namespace: &str,
    name: &str,
    outage: Option<&BadRuns>,
    b: &mut Burn,
) {
    let age_us = |outage: &BadRuns| (state.now() - outage.first_us).max(0) as u64;
    // A single bad run has no share.
    let has_share = |outage: &&BadRuns| outage.bad > 1;
    let young = outage.filter(has_share).filter(|outage| age_us(outage) < b.short_us);
    if let Some(young) = young.filter(|_| b.unit() == CountUnit::Runs) {
        b.runs = young.bad + young.good_between + young.good_after;
        (b.bad, b.period_us) = (young.bad, age_us(young));
        return;
    }
    let ledger = state.ledgers.get(&path_key([namespace, name]));
    let Some((ledger, (_, spec))) = ledger.zip(slo::find(state, namespace, name)) else { return };
    let rule = BurnRateRule { short_us: b.short_us, ..BurnRateRule::default() };
    let short = burn::over(state, ledger, spec, policy::bucket_width_us(&rule), b.short_us);
    (b.runs, b.bad, b.period_us) = (short.bad + short.good, short.bad, b.short_us);
    b.composite_milli = if spec.parts.is_empty() { 0 } else { short.burn_milli };
    let end_us = ledger.feed.as_ref().map_or(0, |feed| feed.read_until_us);
    let is_young = |outage: &&BadRuns| (1..b.short_us as i64).contains(&(end_us - outage.first_us));
    if let Some(young) = outage.filter(is_young) {
        let Bucket { good, bad, .. } = buckets::between(ledger, young.first_us, end_us, end_us);
        (b.runs, b.bad, b.period_us) = (good + bad, bad, end_us.abs_diff(young.first_us));
    }
}

/// Whether one of a prober's newest runs took longer than `limit_us`.
fn was_slow(a: &AssignmentRecord, voter: &VoterRecord, limit_us: u64) -> bool {
    // A run that exceeds this limit also exceeds all lower ones.
    let limit = a.thresholds_us.iter().position(|limit| *limit == limit_us);
    limit.is_some_and(|limit| voter.recent.iter().any(|run| run.slower_than as usize > limit))
}

/// Names the probers of some zones, whose runs need not be bad.
fn observe_zones(state: &State, checks: &[&CheckRecord], zones: &[String]) -> Observed {
    let observed = observe(state, checks, |a, _| {
        zones.iter().any(|zone| zone == record::zone_of(state, &a.prober))
    });
    Observed { reasons: Vec::new(), run: None, ..observed }
}

/// Sums up the votes on `checks` that `sees_problem` selects.
fn observe(
    state: &State,
    checks: &[&CheckRecord],
    sees_problem: impl Fn(&AssignmentRecord, &VoterRecord) -> bool,
) -> Observed {
    let mut assigned = BTreeSet::new();
    let mut votes: Vec<(&CheckRecord, &VoterRecord)> = Vec::new();
    for check in checks {
        for a in verdict::counting(state, &check.check) {
            assigned.insert(a.prober.as_str());
            let voter = state.voters.get(&pair_key(&a.check, &a.prober));
            votes.extend(voter.filter(|voter| sees_problem(a, voter)).map(|v| (*check, v)));
        }
    }
    votes.retain(|(_, voter)| verdict::is_witness(state, &voter.prober));
    votes.sort_by_key(|(_, voter)| Reverse(voter.last_bad_at_us));
    let probers: BTreeSet<&str> = votes.iter().map(|(_, voter)| voter.prober.as_str()).collect();
    let zone =
        |name: &&str| Some(record::zone_of(state, name).to_owned()).filter(|zone| !zone.is_empty());
    let mut zones: BTreeSet<String> = probers.iter().filter_map(zone).collect();
    if is_one_host(state) {
        zones.clear();
    }
    let example = example(&votes);
    let seen = example.as_ref().map(|(check, _)| findings::of_check(state, &check.check));
    let (looks, good_zones) = seen.unwrap_or_default();
    Observed {
        looks,
        good_zones,
        reasons: common_reasons(&votes),
        probers_bad: probers.len() as u32,
        probers_assigned: assigned.len() as u32,
        zones: zones.into_iter().collect(),
        target: example.as_ref().map(|(check, _)| address(check)).unwrap_or_default(),
        run: example.and_then(|(_, run)| run),
        from_job: assigned.contains(assign::JOB),
        ..Observed::default()
    }
}

/// The most common reasons of the votes' newest bad runs.
fn common_reasons(votes: &[(&CheckRecord, &VoterRecord)]) -> Vec<i32> {
    let mut counts: BTreeMap<i32, u32> = BTreeMap::new();
    for (_, voter) in votes {
        if let Some(reason) = results::newest_failure(voter) {
            *counts.entry(reason as i32).or_default() += 1;
        }
    }
    let mut reasons: Vec<(i32, u32)> = counts.into_iter().collect();
    // The sort is stable, so equally common reasons stay in the order of their numbers.
    reasons.sort_by_key(|(_, count)| Reverse(*count));
    reasons.into_iter().take(REASONS_MAX).map(|(reason, _)| reason).collect()
}

/// Picks a failing check, and its newest bad run that has details. If only an earlier bad run
/// was sampled or traced, the result has that run's trace.
fn example<'a>(
    votes: &[(&'a CheckRecord, &VoterRecord)],
) -> Option<(&'a CheckRecord, Option<RunDetail>)> {
    let mut runs: Vec<(&CheckRecord, RunDetail)> = Vec::new();
    for (check, voter) in votes.iter().take(VOTERS_DECODED_MAX) {
        let details = details::of(voter);
        runs.extend(details.filter(|run| run.reason().class() == Class::Bad).map(|r| (*check, r)));
    }
    runs.sort_by_key(|(_, run)| Reverse(run.started_at_us));
    let traced = runs.iter().map(|(_, run)| run).filter(|run| !run.trace_id.is_empty());
    let traced = traced.min_by_key(|run| !run.sampled);
    let (trace_id, sampled) =
        traced.map(|run| (run.trace_id.clone(), run.sampled)).unwrap_or_default();
    let Some((check, run)) = runs.into_iter().next() else {
        return votes.first().map(|(check, _)| (*check, None));
    };
    let (phases, failed_attempts, path) = Default::default();
    Some((check, Some(RunDetail { trace_id, sampled, phases, failed_attempts, path, ..run })))
}

/// The address or URL of a check. The user, password and query of a URL are left out, because they
/// can hold credentials, and notifications leave the cluster.
pub(crate) fn address(check: &CheckRecord) -> String {
    let kind = check.spec.as_ref().and_then(|spec| spec.kind.as_ref());
    let Some(kind) = kind.filter(|_| lower::push(kind).is_none()) else {
        return String::new();
    };
    let (_, address) = lower::describe(kind);
    if address.contains("://") { bare_url(&address) } else { address }
}
