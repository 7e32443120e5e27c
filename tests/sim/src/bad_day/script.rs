//! What happens on a bad day, and when. Consecutive seeds go through all troubles and their pairs.

use crate::rng::Rng;

/// A problem of Probity itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OwnFailure {
    /// Each process restarts once, one after the other. This must page nobody.
    Restarts,
    /// All probers restart with their clocks two hours ahead.
    ProberClocksAhead,
    /// Two of three probers fail their self-checks.
    TwoProbersSick,
    /// Two of three probers lack the secret of the probe.
    TwoSecretsGone,
    /// All probers fail their self-checks.
    ResolverDead,
    /// All probers lack the secret of the probe.
    SecretGone,
    /// The probers are cut off, and return on an uplink that is too thin for their reports.
    ThinUplink,
    /// Only the leader cannot reach the pager.
    LeaderCutFromPager,
    /// A sync of the leader never returns.
    LeaderDiskHangs,
    /// The coordinators have started half an hour behind, and their clocks are corrected.
    ClocksStepForward,
    /// The coordinators have started six hours ahead, and their clocks are corrected.
    ClocksStepBack,
    /// The clock of a follower is 3 s off, and the leader dies.
    SkewAndDeath,
    /// Two of three coordinators die.
    QuorumLost,
    /// The leader can open no new connection, while its old ones work.
    NoNewConnections,
    /// A follower receives nothing from the other members, or they nothing from it. An operator
    /// stops a further member if the leader calls all of them well.
    OneWayDead,
    /// One task of the leader stalls.
    TaskStalls,
    /// The leader freezes between two actions of an attempt, and wakes after the outage.
    Freeze,
    /// The pager takes each message at once, but answers after the usual time limit.
    PagerAnswersLate,
    /// During the outage, one member loses all other members and the probers, until long after it.
    MemberCutOff,
}

/// A task of a coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Task {
    /// The loop that starts messages, and finds silent probers.
    LeaderLoop,
    /// Each attempt, before it sends.
    Attempt,
    FitnessWatch,
    QuorumWatch,
}

/// The next action of an attempt to send a notification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Confirm,
    Post,
    Commit,
}

use OwnFailure::*;

const ALL: [OwnFailure; 19] = [
    Restarts,
    ProberClocksAhead,
    TwoProbersSick,
    TwoSecretsGone,
    ResolverDead,
    SecretGone,
    ThinUplink,
    LeaderCutFromPager,
    LeaderDiskHangs,
    ClocksStepForward,
    ClocksStepBack,
    SkewAndDeath,
    QuorumLost,
    NoNewConnections,
    OneWayDead,
    TaskStalls,
    Freeze,
    PagerAnswersLate,
    MemberCutOff,
];

/// How long the troubles and the outage last together.
const OUTAGE_S: u64 = 130;
/// How much longer some troubles last, so that a member acts on a state that is long outdated.
const OUTLAST_S: u64 = 130;

impl OwnFailure {
    /// How many coordinators stop working.
    fn lost_members(self) -> usize {
        usize::from(
            [LeaderDiskHangs, SkewAndDeath, OneWayDead, Freeze, MemberCutOff].contains(&self),
        ) + 2 * usize::from(self == QuorumLost)
    }
}

/// The plan of a bad day. Times are seconds since the start of the simulation.
#[derive(Debug, Clone)]
pub(crate) struct Script {
    /// Each trouble, and when it begins.
    pub(super) failures: Vec<(OwnFailure, u64)>,
    /// When the target fails. `None`: it never does.
    pub(super) outage_s: Option<u64>,
    /// When the troubles and the outage end.
    pub(super) repair_s: u64,
    /// When the last trouble ends.
    pub(super) well_s: u64,
    /// How long the judge watches after that.
    pub(super) watch_s: u64,
    pub(super) stalled_task: Task,
    pub(super) freezes_before: Action,
    /// Chooses between two forms of a trouble, such as the direction that is dead.
    pub(super) is_variant: bool,
    pub(super) interval_s: u64,
    /// Whether the probe pages through an SLO, and not through `downFor`.
    pub(super) has_slo: bool,
    pub(crate) members: usize,
}

impl Script {
    pub(crate) fn new(seed: u64) -> Script {
        let rng = &mut Rng::new(seed, "bad day");
        let kinds = ALL.len() as u64;
        let first = ALL[(seed % kinds) as usize];
        let second = ALL[((seed % kinds + seed / kinds) % kinds) as usize];
        let mut failures = vec![(first, rng.between(15, 25))];
        if second != first {
            failures.push((second, rng.between(15, 40)));
        }
        let outage_s = rng.between(42, 60);
        let needs_three = |t: &OwnFailure| {
            t.lost_members() > 0 || [LeaderCutFromPager, NoNewConnections, TaskStalls].contains(t)
        };
        let outlasts =
            [first, second].iter().any(|t| [TaskStalls, Freeze, MemberCutOff].contains(t));
        let is_single = rng.percent(40) && ![first, second].iter().any(needs_three);
        // The first seeds have each trouble alone, with an outage.
        let has_recovered = seed >= kinds && rng.percent(15);
        Script {
            failures,
            outage_s: if has_recovered { None } else { Some(outage_s) },
            repair_s: outage_s + OUTAGE_S,
            interval_s: *rng.pick(&[1, 2, 5]),
            has_slo: rng.percent(40),
            members: if is_single { 1 } else { 3 },
            well_s: outage_s + OUTAGE_S + if outlasts { OUTLAST_S } else { 0 },
            // Ten quiet minutes take most of a day's time, so not each day has them.
            watch_s: if seed < kinds || rng.percent(10) { 600 } else { 20 },
            stalled_task: *rng.pick(&[
                Task::LeaderLoop,
                Task::Attempt,
                Task::FitnessWatch,
                Task::QuorumWatch,
            ]),
            freezes_before: *rng.pick(&[Action::Confirm, Action::Post, Action::Commit]),
            is_variant: rng.percent(50),
        }
    }

    pub(super) fn has(&self, failure: OwnFailure) -> bool {
        self.failures.iter().any(|(own, _)| *own == failure)
    }

    pub(super) fn is_down(&self, second: u64) -> bool {
        self.outage_s.is_some_and(|from_s| (from_s..self.repair_s).contains(&second))
    }

    /// Whether one prober sees the target, and a majority of the coordinators works.
    pub(super) fn can_be_known(&self) -> bool {
        let lost: usize = self.failures.iter().map(|(failure, _)| failure.lost_members()).sum();
        lost < 2 && !self.has(ResolverDead) && !self.has(SecretGone)
    }

    /// Whether a member stops after it has confirmed its lead. No rule can keep its message back.
    pub(super) fn may_send_late(&self) -> bool {
        self.has(Freeze) && self.freezes_before == Action::Post
            || self.has(TaskStalls) && self.stalled_task == Task::Attempt
    }

    /// How far the coordinators' clocks are off at the start.
    pub(crate) fn clock_error_us(&self) -> i64 {
        let minutes = match (self.has(ClocksStepForward), self.has(ClocksStepBack)) {
            (true, _) => -30,
            (false, true) => 6 * 60,
            (false, false) => 0,
        };
        minutes * 60_000_000
    }
}
