//! Judges what Probity says in situations that take longer than the faults of a run (rule R15).
//!
//! Some seeds end with one such trial, after the cluster has recovered. No other fault is active
//! then, so the simulation knows which pages must arrive, and which must not.
//!
//! Checks without data and a silent coordinator must notify within two minutes. A maintenance
//! window pages at its end only if the targets still fail. A job is not blamed for reports that the
//! cluster could not receive.

use probity_core::alerting::{AlertSource, HasSource};
use probity_core::{COMMAND_VERSION, State, account, silent_members};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use super::game_day_trial::GameDayTrial;
use crate::client::Ask;
use crate::member::{Request, Waiter, command};
use crate::net::Host;
use crate::setup::{self, JOB_EVERY_S, JOB_GRACE_S, TRIAL_WINDOW_S};
use crate::world::{Event, Phase, World};

const SECOND_US: u64 = 1_000_000;
/// Each trial runs with one of this many seeds, and the game day with ten of them.
const SEEDS_PER_TRIAL: u64 = 40;
/// The time that a step may take if no promise limits it.
const PATIENCE_S: u64 = 60;
/// The time from a decision to the arrival of its notification.
const DELIVERY_S: u64 = 5;
pub(super) const JOB: &str = "default/job";

/// The step of a trial that is in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    /// An upgrade is completed, and the alerts of the earlier faults resolve.
    Recover(Kind),
    /// A game day runs.
    GameDay(GameDayTrial),
    /// All probers are cut off, and the coordinator with this id.
    Blackout(Option<u64>),
    /// The network works again.
    Reconnected,
    /// The maintenance is being applied.
    Announced { goes_well: bool },
    /// The targets fail during the maintenance.
    Maintained { goes_well: bool },
    /// The push check is being applied.
    JobAnnounced,
    /// The job reports on time, while all coordinators die and start again.
    JobRuns,
    /// The job has stopped reporting.
    JobStopped,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    GameDay,
    Blackout,
    Maintenance { goes_well: bool },
    Job,
}

/// A trial in progress.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Trial {
    step: Step,
    /// How long the step has lasted.
    seconds: u64,
    /// The cluster time at which the recovery ended.
    began_us: i64,
}

/// What a look at a trial has found.
enum Outcome {
    Waits,
    Next(Step),
    Passed(&'static str),
    Failed(&'static str),
}

/// Waits for `is_reached`, for at most `limit_s`.
fn within(t: Trial, limit_s: u64, is_reached: bool, then: Outcome, why: &'static str) -> Outcome {
    match (is_reached, t.seconds < limit_s) {
        (true, _) => then,
        (false, true) => Outcome::Waits,
        (false, false) => Outcome::Failed(why),
    }
}

/// What a reader needs to understand a failed trial.
fn describe(state: &State) -> String {
    let open = state.episodes.iter().filter(|e| e.resolved_at_us == 0);
    let open: Vec<_> = open.map(|e| (&e.id, e.fired_at_us, e.held)).collect();
    let (blind, silent) = (Vec::from_iter(state.blindness.iter()), &state.meta().silent_members);
    let probers: Vec<_> = state.probers.iter().map(|p| (&p.name, p.alive, p.sick)).collect();
    let runs: Vec<_> =
        state.assignments.iter().map(|a| (&a.check, &a.prober, a.until_us)).collect();
    let checks: Vec<_> = state.checks.iter().map(|check| &check.check).collect();
    format!("open {open:?}, {blind:?}, {silent:?}, {probers:?}, {checks:?}, {runs:?}")
}

/// Whether a check has no reported run, and has moved less than an interval ago.
fn awaits_first_run(state: &State, check: &str) -> bool {
    let all = || probity_core::assign::of_check(state, check);
    all().all(|a| a.next_n == a.first_n)
        && all().any(|a| a.until_us == 0 && state.now() - a.from_us < a.interval_us as i64)
}

/// A check must not count as blind while all probers work.
pub(super) fn false_blindness(state: &State) -> Option<String> {
    // A prober that has just joined gets its checks in batches.
    let all_work = state.passes.is_empty() && state.probers.iter().all(|p| p.alive && !p.sick);
    let is_placed = |check: &str| state.checks.get(check).is_none_or(|check| !check.unsettled);
    let is_judged = |check: &str| all_work && is_placed(check) && !awaits_first_run(state, check);
    let blind = state.blind_checks.iter().find(|blind| is_judged(&blind.check))?;
    let zones = state.checks.get(&blind.check).map(|check| &check.zones);
    Some(format!(
        "{} counts as blind, although all probers work: {zones:?}, {}",
        blind.check,
        describe(state)
    ))
}

impl World {
    fn leader_state(&self) -> Option<&State> {
        Some(self.members[self.leader()?].node.as_ref()?.replica().state())
    }

    /// Begins the trial of this seed, if it has one.
    pub(super) fn begin_trial(&mut self) {
        let kind = match self.seed % SEEDS_PER_TRIAL {
            0 => Kind::Blackout,
            1 => Kind::Maintenance { goes_well: true },
            2 => Kind::Maintenance { goes_well: false },
            3 => Kind::Job,
            10..20 => Kind::GameDay,
            _ => return,
        };
        self.phase = Phase::Heal;
        self.checks.trial = Some(Trial { step: Step::Recover(kind), seconds: 0, began_us: 0 });
        for m in 0..self.members.len() {
            self.members[m].restart_us = None;
        }
        self.after(SECOND_US, Event::Progress);
    }

    /// Looks at the trial, once a second.
    pub(super) fn trial_turn(&mut self, mut trial: Trial) {
        trial.seconds += 1;
        let outcome = match trial.step {
            Step::Recover(kind) => self.recover(&mut trial, kind),
            Step::GameDay(day) => match self.follow_game_day(day, trial.seconds) {
                None => Outcome::Waits,
                Some(Ok(what)) => Outcome::Passed(what),
                Some(Err(why)) => return self.violate("R15", format!("{day:?}: {why}")),
            },
            Step::Blackout(member) => self.blackout(trial, member),
            Step::Reconnected => self.reconnected(trial),
            Step::Announced { goes_well } => {
                let next = Outcome::Next(Step::Maintained { goes_well });
                let has_begun = self.leader_state().is_some_and(is_maintained);
                within(trial, PATIENCE_S, has_begun, next, "the maintenance did not begin")
            }
            Step::Maintained { goes_well } => self.maintained(trial, goes_well),
            Step::JobAnnounced => {
                let exists = self.leader_state().is_some_and(|s| s.checks.get(JOB).is_some());
                let next = Outcome::Next(Step::JobRuns);
                within(trial, PATIENCE_S, exists, next, "the push check was not created")
            }
            Step::JobRuns => self.job_runs(trial),
            Step::JobStopped => {
                let source = AlertSource::Probe { probe: "job", target: "" };
                let is_paged = self.was_notified(trial, false, |e| e.source() == source);
                let limit_s = JOB_EVERY_S + JOB_GRACE_S + 2 * DELIVERY_S;
                let passed = Outcome::Passed("trial: a job paged only for its own silence");
                within(trial, limit_s, is_paged, passed, "a silent job did not page")
            }
        };
        match outcome {
            Outcome::Waits => {}
            Outcome::Next(step) => (trial.step, trial.seconds) = (step, 0),
            Outcome::Passed(what) => {
                self.counts.add(what);
                self.phase = Phase::Done;
            }
            Outcome::Failed(why) => {
                let state = self.leader_state().map(describe).unwrap_or_default();
                self.violate("R15", format!("{why}: {trial:?}; {state}"));
            }
        }
        self.checks.trial = Some(trial);
        self.after(SECOND_US, Event::Progress);
    }

    /// Whether the pager has heard that an alert of this trial fires, or that it has `resolved`.
    fn was_notified(
        &self,
        t: Trial,
        resolved: bool,
        is_it: impl Fn(&EpisodeRecord) -> bool,
    ) -> bool {
        let episodes = self.leader_state().into_iter().flat_map(|state| state.episodes.iter());
        episodes.filter(|e| e.fired_at_us >= t.began_us && is_it(e)).any(|e| {
            let heard = self.checks.delivered.get(&(e.id.clone(), "pager".to_owned()));
            heard.is_some_and(|heard| heard.contains(&resolved))
        })
    }

    fn recover(&mut self, trial: &mut Trial, kind: Kind) -> Outcome {
        let Some(state) =
            self.leader_state().filter(|state| state.meta().version == COMMAND_VERSION)
        else {
            self.continue_upgrade();
            return within(*trial, PATIENCE_S, false, Outcome::Waits, "the upgrade does not end");
        };
        let is_open = |e: &EpisodeRecord| e.resolved_at_us == 0 && e.outage.is_some();
        let is_held = is_maintained(state) || !state.silences.is_empty();
        if is_held || state.episodes.iter().any(is_open) {
            return within(*trial, PATIENCE_S, false, Outcome::Waits, "an alert does not resolve");
        }
        trial.began_us = state.now();
        Outcome::Next(match kind {
            Kind::GameDay => Step::GameDay(self.begin_game_day()),
            Kind::Blackout => Step::Blackout(self.cut_off_probers_and_a_follower()),
            Kind::Maintenance { goes_well } => {
                self.clients[0].script.push_back(Ask::Put(setup::long_maintenance()));
                Step::Announced { goes_well }
            }
            Kind::Job => {
                self.clients[0].script.push_back(Ask::Put(vec![setup::job()]));
                Step::JobAnnounced
            }
        })
    }

    /// Restarts one member that has the older build. If none has, raises the command version.
    fn continue_upgrade(&mut self) {
        if let Some(m) =
            self.members.iter().position(|m| m.node.is_some() && m.build < COMMAND_VERSION)
        {
            self.members[m].build = COMMAND_VERSION;
            self.crash_member(m, false);
        } else if let Some(leader) = self.leader() {
            let op = Op::SetClusterVersion(SetClusterVersion { version: COMMAND_VERSION });
            self.request(leader, Request::Propose(command(op), Waiter::Operator));
        }
    }

    /// Returns the id of the follower. A cluster without a voter to spare keeps all its members.
    fn cut_off_probers_and_a_follower(&mut self) -> Option<u64> {
        let follower = self.group().filter(|(_, s)| s.voters.len() >= 3).and_then(|(leader, s)| {
            s.voters.iter().copied().find(|id| *id != self.members[leader].id)
        });
        self.cut_links(follower);
        follower
    }

    fn cut_links(&mut self, follower: Option<u64>) {
        let member = follower.and_then(|id| self.member_of(id)).map(Host::Member);
        for lost in (0..self.probers.len()).map(Host::Prober).chain(member) {
            for other in (0..self.members.len()).map(Host::Member) {
                self.net.block(lost, other);
                self.net.block(other, lost);
            }
        }
    }

    /// Commits which members do not answer the leader (`coordinator/src/members/upkeep.rs`).
    fn commit_silent_members(&mut self) {
        let Some((leader, status)) = self.group() else { return };
        let Some(state) = self.leader_state() else { return };
        let is_silent = |id: &u64| status.progress.get(id).is_some_and(|p| !p.recent);
        let all = || state.members.iter().map(|member| member.id);
        if all().any(|id| is_silent(&id) != silent_members::is_silent(state, id)) {
            let op =
                Op::MembersSilent(MembersSilent { members: all().filter(is_silent).collect() });
            self.request(leader, Request::Propose(command(op), Waiter::Operator));
        }
    }

    fn blackout(&mut self, trial: Trial, member: Option<u64>) -> Outcome {
        // The end of an earlier fault can open a link again.
        self.cut_links(member);
        self.commit_silent_members();
        let name = member.and_then(|id| self.member_of(id)).map(|m| format!("c{m}"));
        let is_it =
            |e: &EpisodeRecord| name.as_deref().map(AlertSource::Member) == Some(e.source());
        if self.was_notified(trial, false, |e| is_about_silent_member(e) && !is_it(e)) {
            return Outcome::Failed("a coordinator that answers was called silent");
        }
        let is_notified = self.was_notified(trial, false, |e| e.source() == AlertSource::Fleet)
            && (name.is_none() || self.was_notified(trial, false, is_it));
        if is_notified {
            self.net.heal();
        }
        let why = "blind checks or a silent coordinator were not notified within two minutes";
        within(trial, 120, is_notified, Outcome::Next(Step::Reconnected), why)
    }

    fn reconnected(&mut self, trial: Trial) -> Outcome {
        self.commit_silent_members();
        let is_open = |e: &EpisodeRecord| e.resolved_at_us == 0 && is_about_silent_member(e);
        let is_over = self.was_notified(trial, true, |e| e.source() == AlertSource::Fleet)
            && self.leader_state().is_some_and(|state| !state.episodes.iter().any(is_open));
        let passed = Outcome::Passed("trial: blindness paged and resolved");
        within(trial, PATIENCE_S, is_over, passed, "an alert of the blackout did not resolve")
    }

    fn maintained(&mut self, trial: Trial, goes_well: bool) -> Outcome {
        self.targets_up = goes_well && trial.seconds > TRIAL_WINDOW_S / 2;
        let is_paged = self.was_notified(trial, false, |e| e.outage.is_some());
        let is_over = trial.seconds >= TRIAL_WINDOW_S + DELIVERY_S;
        match (goes_well, is_paged) {
            (true, true) => Outcome::Failed("a maintenance that went well paged"),
            _ if !is_over => Outcome::Waits,
            (true, false) => Outcome::Passed("trial: a good maintenance did not page"),
            (false, true) => Outcome::Passed("trial: a failed maintenance paged"),
            (false, false) => Outcome::Failed("targets that fail after a maintenance did not page"),
        }
    }

    /// The coordinators are down for two calls of the job.
    fn job_runs(&mut self, trial: Trial) -> Outcome {
        if trial.seconds == 3 {
            for m in 0..self.members.len() {
                if self.members[m].node.is_some() {
                    self.members[m].restart_us = Some(2 * JOB_EVERY_S * SECOND_US);
                    self.crash_member(m, false);
                }
            }
        }
        let (Some(leader), Some(state)) = (self.leader(), self.leader_state()) else {
            return within(trial, 2 * PATIENCE_S, false, Outcome::Waits, "there is no leader");
        };
        if account::of_check(state, JOB, state.now()).bad > 0 {
            return Outcome::Failed("a job that reported on time has a bad run");
        }
        if trial.seconds % JOB_EVERY_S != 1 {
            return Outcome::Waits;
        }
        let report = PushReport { check: JOB.to_owned(), id: self.now, ..PushReport::default() };
        self.request(leader, Request::Propose(command(Op::PushReport(report)), Waiter::Operator));
        if trial.seconds > JOB_EVERY_S { Outcome::Next(Step::JobStopped) } else { Outcome::Waits }
    }
}

fn is_maintained(state: &State) -> bool {
    state.maintenance_windows.iter().any(|window| window.phase() == MaintenancePhase::Running)
}

fn is_about_silent_member(episode: &EpisodeRecord) -> bool {
    let problem = episode.evidence.as_ref().and_then(|evidence| evidence.problem.as_ref());
    matches!(problem, Some(alert_evidence::Problem::MemberSilent(_)))
}
