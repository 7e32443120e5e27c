//! The outage behind alerts or a verdict: its start, its length, and whether it goes on.
//!
//! Every surface takes these from here, so they all agree (rule R21). An outage is the union of the
//! periods that the evaluator finds in the recorded runs of its checks. An alert only says where to
//! look: from the first bad run of the alerts that it continues, until its failure was over.
//! `alert_counts.rs` stands in where no runs are recorded. Once `closing.rs` has stored an outage,
//! readers get that.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

pub use probity_evaluator::periods::Period;
use probity_proto::bugs::{self, Bug};
use probity_proto::check::CheckName;
use probity_proto::key;
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::*;

pub use super::story::{Kind, Outage, Status, Story};
use super::{alert_counts, ending, parts, subjects};
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::alerts::regional;
use crate::alerting::{AlertSource, HasSource};
use crate::checks::zones::record;
use crate::checks::zones::view::Condition;
use crate::checks::{self, job_schedule, prober_state, verdict};
use crate::history::recorded::{self, Failing, Recorded};
use crate::history::{self, REACH_US};
use crate::slo::bad_runs;
use crate::state::State;
use crate::table::pair_prefix;

/// One read builds this many outages that are not stored yet, so that a storm cannot slow it down.
const BUILT_MAX: usize = 100;

/// Returns the outage of an episode. Returns `None` if the alert is not about bad or slow runs.
pub fn of(state: &State, episode: &EpisodeRecord) -> Option<Outage> {
    story(state, episode)?.outage()
}

/// Returns what happened during several episodes, such as those of an incident.
pub fn of_all(state: &State, episodes: &[&EpisodeRecord]) -> Story {
    Stories::read(state, episodes).sum(state, episodes)
}

/// What happened during each of several episodes, by their ids.
///
/// Beyond `BUILT_MAX`, an episode adds only the counts of its alert to a sum, and no status. The
/// first episode is always built, and so are those that have failed last.
#[derive(Debug)]
pub(crate) struct Stories<'a>(BTreeMap<&'a str, Story>);

impl<'a> Stories<'a> {
    pub(crate) fn read(state: &State, episodes: &[&'a EpisodeRecord]) -> Stories<'a> {
        let mut sorted = episodes.to_vec();
        if let [_, others @ ..] = &mut sorted[..] {
            others.sort_by_key(|episode| Reverse(alert_counts::recency(episode)));
        }
        let (closed, open): (Vec<_>, Vec<_>) =
            sorted.into_iter().partition(|episode| stored(episode).is_some());
        let mut stories = BTreeMap::new();
        for episode in closed.into_iter().chain(open.into_iter().take(BUILT_MAX)) {
            stories.insert(episode.id.as_str(), story(state, episode).unwrap_or_default());
        }
        Stories(stories)
    }

    /// Returns `None` for an episode beyond the limit.
    pub(crate) fn get(&self, episode: &EpisodeRecord) -> Option<&Story> {
        self.0.get(episode.id.as_str())
    }

    /// What happened during some of the episodes.
    pub(crate) fn sum(&self, state: &State, episodes: &[&EpisodeRecord]) -> Story {
        let episodes = without_doubles(episodes);
        let story_of = |episode: &EpisodeRecord| {
            self.get(episode).cloned().unwrap_or_else(|| alert_counts::all_counted(episode))
        };
        let mut whole = Story::default();
        for &episode in episodes.iter().filter(|episode| episode.continued_in == 0) {
            whole.add(story_of(episode));
            whole.add(alert_counts::left_behind(episode));
        }
        // The outage of such a ticket has an incident of its own, so it must not extend another.
        if whole.periods().is_empty() {
            for &episode in &episodes {
                whole.add(alert_counts::reported_late(state, episode));
            }
        }
        // An alert that a later incident took over under command version 2 does not date its start.
        for &episode in episodes.iter().filter(|episode| episode.continued_in != 0) {
            whole.add_later_part(story_of(episode));
        }
        whole
    }
}

/// Leaves out each episode that a move has left behind, if its copy is among the others.
pub(crate) fn without_doubles<'a>(episodes: &[&'a EpisodeRecord]) -> Vec<&'a EpisodeRecord> {
    let mut copied: BTreeSet<&String> = BTreeSet::new();
    for episode in episodes {
        copied.extend(episode.former_ids.iter().filter(|id| **id != episode.id));
    }
    episodes.iter().copied().filter(|e| !(e.is_left_behind && copied.contains(&e.id))).collect()
}

/// Returns what happened during an episode.
pub fn story(state: &State, episode: &EpisodeRecord) -> Option<Story> {
    stored(episode).map(Story::of_closed).or_else(|| build(state, episode))
}

fn stored(episode: &EpisodeRecord) -> Option<&ClosedOutage> {
    if !episode.is_over() || bugs::is_active(Bug::ClosedIncidentGrows) {
        return None;
    }
    episode.closed.as_deref()
}

/// When the failure of an episode was over, also for the episodes that have replaced it.
pub(super) fn over_us(state: &State, episode: &EpisodeRecord) -> Option<i64> {
    Some(episode.over_since()?.max(last_successor(state, episode).over_since()?))
}

/// Builds what happened during an episode from the runs that are known now.
pub(super) fn build(state: &State, episode: &EpisodeRecord) -> Option<Story> {
    let earlier = continued(state, episode);
    if let Some(story) = from_record(state, episode, &earlier) {
        return Some(story);
    }
    let mut story = alert_counts::story(state, episode)?;
    for before in earlier {
        story.add_earlier(alert_counts::story(state, before).unwrap_or_default());
        story.worse_from_us = own_start_us(episode);
    }
    Some(story)
}

/// The first bad run that an alert itself has counted. Its outage can be older.
pub(crate) fn own_start_us(episode: &EpisodeRecord) -> Option<i64> {
    history::time_of(episode).map(|time| time.start)
}

/// The outage of an episode as far as the episode itself knows it.
pub(crate) fn as_stored(episode: &EpisodeRecord) -> Option<Outage> {
    alert_counts::as_stored(episode).outage()
}

/// The bad runs or events that the alerts of an SLO have charged to its budget.
pub fn charged(episodes: &[&EpisodeRecord]) -> u64 {
    alert_counts::charged(episodes)
}

/// The episodes of an incident with the rule and the source of `episode`, including zone tickets.
fn of_same_rule<'a>(state: &'a State, episode: &EpisodeRecord) -> Vec<&'a EpisodeRecord> {
    let same = state.episodes.prefix(&key::prefix(&[&episode.namespace, &episode.slo]));
    let rule = regional::written(&episode.rule);
    same.filter(|e| e.incident == episode.incident && regional::written(&e.rule) == rule).collect()
}

/// The episode that has taken the place of a replaced one, or else the episode itself.
fn last_successor<'a>(state: &'a State, episode: &'a EpisodeRecord) -> &'a EpisodeRecord {
    if episode.ending() != Ending::Replaced {
        return episode;
    }
    let mut same = of_same_rule(state, episode);
    same.sort_unstable_by_key(|other| other.number);
    same.into_iter().fold(episode, |last, next| {
        let replaces = last.ending() == Ending::Replaced && next.fired_at_us <= last.resolved_at_us;
        if replaces && next.number > last.number { next } else { last }
    })
}

/// The earlier episodes of the same rule whose failure was not over when the next one fired.
fn continued<'a>(state: &'a State, episode: &EpisodeRecord) -> Vec<&'a EpisodeRecord> {
    let mut earlier = of_same_rule(state, episode);
    earlier.retain(|other| other.number < episode.number);
    earlier.sort_unstable_by_key(|other| Reverse(other.number));
    let mut fired_at_us = episode.fired_at_us;
    earlier.retain(|other| {
        let goes_on = other.over_since().is_none_or(|over_us| over_us >= fired_at_us);
        if goes_on {
            fired_at_us = other.fired_at_us;
        }
        goes_on
    });
    earlier
}

/// The checks of an alert, and which of their runs fail it.
fn subject_of(state: &State, episode: &EpisodeRecord) -> Option<(Vec<String>, Failing)> {
    let is_drill = episode.source.as_ref().is_some_and(|source| source.origin() == Origin::Drill);
    if is_drill || episode.continued_in != 0 {
        return None;
    }
    if let Some(burn) = subjects::burn_of_runs(episode) {
        let (namespace, probe) = subjects::locate_probe(episode, &burn.probe);
        let checks = recorded::checks_of_budget(state, namespace, probe)?;
        let failing = match burn.max_duration_us {
            0 => Failing::Bad,
            limit_us => Failing::BadOrSlow(limit_us),
        };
        return Some((checks.into_iter().map(str::to_owned).collect(), failing));
    }
    let AlertSource::Probe { probe, target } = episode.source() else { return None };
    let failing = match episode.evidence.as_ref()?.problem.as_ref()? {
        Problem::Down(_) => Failing::Bad,
        Problem::Slow(slow) => Failing::Slow(slow.rule?.limit_us),
        _ => return None,
    };
    let (namespace, probe) = subjects::locate_probe(episode, probe);
    Some((vec![CheckName { namespace, probe, target }.to_string()], failing))
}

/// Returns `None` if the recorded runs do not reach back to the first bad run of the alerts.
fn from_record(
    state: &State,
    episode: &EpisodeRecord,
    earlier: &[&EpisodeRecord],
) -> Option<Story> {
    let start = own_start_us(episode)?;
    let last = last_successor(state, episode);
    let mut end = history::time_of(last)?.end;
    if bugs::is_active(Bug::ClosedIncidentGrows) && episode.resolved_at_us == 0 {
        end = i64::MAX;
    }
    let alerted_us = earlier.iter().filter_map(|e| own_start_us(e)).fold(start, i64::min);
    let time_us = alerted_us - REACH_US..end;
    let (checks, failing) = subject_of(state, episode)?;
    let mut all = Vec::new();
    for check in checks {
        let mut recorded =
            recorded::read(state, &check, &time_us, failing, episode.outage?.interval_us);
        if recorded.complete_from_us > alerted_us {
            return None;
        }
        // Budgets and slow alerts count the runs of each prober.
        if subjects::burn(episode).is_none() && failing == Failing::Bad {
            recorded = by_quorum(recorded, alerted_us);
        }
        all.push((check, recorded));
    }
    let has_first_run = |(check, recorded): &(String, Recorded)| {
        recorded.run_history.fails_near(alerted_us)
            && !recorded::predates_streaks(state, check, alerted_us)
    };
    if !all.iter().any(has_first_run) {
        return None;
    }
    let starts = all.iter().map(|(_, one)| one.run_history.start_of(alerted_us, time_us.start));
    let start_us = starts.min()?;
    let mut story = Story::default();
    let mut latest = Latest::default();
    for (check, mut recorded) in all {
        recorded.run_history = recorded.run_history.since(start_us);
        if last.resolved_at_us != 0 {
            recorded.run_history =
                recorded.run_history.without_next_outage(&(last.resolved_at_us..end));
            // A stray error in the recovery period does not lengthen the outage.
            recorded.run_history = recorded.run_history.without_errors_after(last.resolved_at_us);
        }
        if !episode.is_over() {
            mark_former_zones(state, &check, &mut recorded);
        }
        let periods = periods_of(&recorded);
        let Some(last) = periods.last() else { continue };
        latest.add(state, episode, &check, &recorded, last);
        story.unrecovered_zones.extend(unrecovered_zones(state, episode, &check, &recorded));
        let whole = recorded.run_history.failures().iter().filter(|failure| failure.is_of_zone());
        story.failed_zones.extend(whole.map(|failure| recorded.zones[failure.zone].clone()));
        let onset_us = recorded.run_history.latest_onset_us(start_us..start);
        story.worse_from_us = story.worse_from_us.max(onset_us);
        let part = parts::recorded(check, start_us..end, &recorded, failing);
        story.add_part(part, periods);
    }
    decide_status(state, episode, &latest, &mut story);
    Some(story)
}

/// Leaves out the probers that fail alone, unless the alert or the verdict rests on them.
fn by_quorum(recorded: Recorded, failed_us: i64) -> Recorded {
    let agreed = recorded.run_history.clone().without_lone_probers();
    if agreed.fails_near(failed_us) {
        Recorded { run_history: agreed, ..recorded }
    } else {
        recorded
    }
}

/// The verdict decides whether a zone still fails that has no prober, or no longer counts.
fn mark_former_zones(state: &State, check: &str, recorded: &mut Recorded) {
    for (position, zone) in recorded.zones.iter().enumerate() {
        let mut open = verdict::counting(state, check);
        if !open.any(|a| record::zone_of(state, &a.prober) == zone) {
            recorded.run_history.add_former_zone(position);
        }
    }
}

fn periods_of(recorded: &Recorded) -> Vec<Period> {
    let mut periods = recorded.run_history.periods();
    if recorded.is_job {
        for period in &mut periods {
            period.is_job = true;
            period.is_scattered = false;
        }
    }
    periods
}

/// The zones of a check that have had no result since they failed as a whole.
fn unrecovered_zones(
    state: &State,
    episode: &EpisodeRecord,
    check: &str,
    recorded: &Recorded,
) -> Vec<String> {
    let open = recorded.run_history.failures().iter().filter(|f| f.is_open && f.is_of_zone());
    let mut zones = Vec::from_iter(open.map(|failure| recorded.zones[failure.zone].clone()));
    // A zone that has got another name lives on under it.
    zones.retain(|name| {
        let zone = state.checks.get(check).and_then(|check| record::find(check, name));
        zone.is_some_and(|zone| zone.is_placed || zone.removed_at_us >= episode.fired_at_us.max(1))
    });
    zones
}

/// Whether a check is that of a job whose last report may have been lost.
fn lacks_report(state: &State, check: &str) -> bool {
    let job = state.push_checks.get(check);
    job.is_some_and(|job| job_schedule::is_result_missing(job, state.now()))
}

/// The checks of an episode, by their latest period.
#[derive(Default)]
struct Latest {
    /// The period goes on.
    failing: BTreeSet<String>,
    /// The bad runs that could still count are old, and results are missing after them.
    before_gap: BTreeSet<String>,
}

impl Latest {
    fn add(
        &mut self,
        state: &State,
        episode: &EpisodeRecord,
        check: &str,
        recorded: &Recorded,
        period: &Period,
    ) {
        let is_failing = if episode.is_ongoing() {
            period.good_us.is_none() || recorded.run_history.keeps_failing(period)
        } else {
            period.good_us.is_none() && period.last_bad_us > episode.resolved_at_us
        };
        if is_failing {
            self.failing.insert(check.to_owned());
        }
        let Some(record) = state.checks.get(check).filter(|_| !period.is_job) else { return };
        let is_old = !period.is_end_seen && !history::is_recent(state, record, period.last_bad_us);
        // A silent zone keeps the period open, or the verdict, after the others have recovered.
        let is_of_silent_zone = || {
            !recorded.run_history.keeps_failing(period)
                && !history::zones_lost_while_failing(state, record).is_empty()
                && history::current_zones(state, record)
                    .iter()
                    .all(|z| z.condition != Condition::Down)
        };
        if is_old || is_of_silent_zone() {
            self.before_gap.insert(check.to_owned());
        }
    }
}

fn decide_status(state: &State, episode: &EpisodeRecord, latest: &Latest, story: &mut Story) {
    let Latest { failing, before_gap } = latest;
    if episode.is_over() {
        return;
    }
    let check_of = |outage: &&OutageRecord| subjects::check(state, subjects::of(outage));
    // The first good run after a gap ends neither the period nor the verdict.
    let rests_on_old_runs = |check: &CheckRecord| {
        before_gap.contains(&check.check)
            && (failing.contains(&check.check) || check.verdict() == Verdict::Down)
    };
    let (unknown, known): (Vec<_>, Vec<_>) = subjects::outages_of(state, episode).partition(|o| {
        ending::lacks_results(state, o)
            || check_of(o).is_some_and(|c| lacks_report(state, &c.check) || rests_on_old_runs(c))
    });
    let is_current = |check: &String| {
        state.checks.holds(check) && unknown.iter().filter_map(check_of).all(|c| c.check != *check)
    };
    let is_failing = failing.iter().any(is_current);
    if !episode.is_ongoing() {
        // Runs can fail again in the recovery period of a resolved alert.
        story.status = if is_failing { Status::Failing } else { Status::Ended };
    } else if is_failing || known.iter().any(|o| ending::looks_fail(state, o)) {
        story.status = Status::Failing;
    } else if known.iter().filter_map(check_of).any(|check| check.verdict() == Verdict::Down) {
        story.status = Status::Failing;
        story.awaits_confirmation = true;
    } else if !unknown.is_empty() {
        story.status = Status::Unknown;
    } else if bugs::is_active(Bug::FailingWhileFiring) {
        story.status = Status::Failing;
    } else {
        story.status = Status::Recovered { since_us: story.good_since_us() };
    }
    if bugs::is_active(Bug::OutageFollowsClock) && !story.status.is_over() {
        story.follow_clock(state.now());
    }
}

/// Returns the outage of a check that is down, even if no alert covers it. It begins when enough
/// zones failed for that verdict.
pub fn of_check(state: &State, name: &str) -> Option<Outage> {
    of_down(state, name)?.outage()
}

/// The time of the latest good or bad run in the votes of a check. Older stores have no streaks.
fn latest_result_us(state: &State, check: &str) -> i64 {
    let result_us = |voter: &VoterRecord| match prober_state::of(voter).is_passing() {
        true => voter.last_at_us,
        false => voter.last_bad_at_us,
    };
    state.voters.prefix(&pair_prefix(check)).map(result_us).max().unwrap_or(0)
}

/// Like [`of_check`], in a form that can be added to that of other checks.
pub fn of_down(state: &State, name: &str) -> Option<Story> {
    let check = state.checks.get(name)?;
    let down_us = recorded::down_since_us(check)?;
    let mut recorded = by_quorum(
        recorded::read(state, name, &(0..i64::MAX), Failing::Bad, check.interval_us),
        down_us,
    );
    let start_us =
        recorded.run_history.start_of_outage(down_us, recorded::zones_needed(state, name));
    // The verdict stays while the reports wait for an overloaded coordinator.
    let latest = BadRuns {
        last_us: recorded
            .run_history
            .latest_run_us()
            .unwrap_or(0)
            .max(latest_result_us(state, name)),
        interval_us: check.interval_us,
        ..BadRuns::default()
    };
    let timeout_us = check.spec.as_ref().map_or(0, CheckSpec::longest_us);
    let is_stale = match checks::push_spec(check) {
        Some(_) => lacks_report(state, name),
        None => bad_runs::is_stale(&latest, timeout_us, state.now()),
    };
    let mut story = Story::default();
    let voted = alert_counts::of_down_check(state, name, None);
    let voted_us = voted.map_or(down_us, |runs| runs.first_us);
    let is_complete =
        recorded.complete_from_us <= start_us && !recorded::predates_streaks(state, name, voted_us);
    if is_complete && recorded.run_history.fails_near(down_us) {
        recorded.run_history = recorded.run_history.since(start_us);
        let part = parts::recorded(name.to_owned(), start_us..i64::MAX, &recorded, Failing::Bad);
        story.add_part(part, recorded.run_history.periods());
    } else {
        story = alert_counts::of_votes(state, name, start_us)?;
    }
    story.status = if is_stale { Status::Unknown } else { Status::Failing };
    Some(story)
}
