//! What happens on a bad day, and when. Consecutive seeds go through all troubles and their pairs.

use crate::rng::Rng;

/// A problem of Probity itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trouble {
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
}

use Trouble::*;

const ALL: [Trouble; 13] = [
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
];

/// How long the troubles and the outage last together.
const OUTAGE_S: u64 = 130;

impl Trouble {
    /// How many coordinators stop working.
    fn lost_members(self) -> usize {
        usize::from([LeaderDiskHangs, SkewAndDeath].contains(&self))
            + 2 * usize::from(self == QuorumLost)
    }
}

/// The plan of a bad day. Times are seconds since the start of the simulation.
#[derive(Debug, Clone)]
pub(crate) struct Script {
    /// Each trouble, and when it begins.
    pub(super) troubles: Vec<(Trouble, u64)>,
    /// When the target fails. `None`: it never does.
    pub(super) outage_s: Option<u64>,
    /// When the troubles and the outage end.
    pub(super) repair_s: u64,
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
        let mut troubles = vec![(first, rng.between(15, 25))];
        if second != first {
            troubles.push((second, rng.between(15, 40)));
        }
        let outage_s = rng.between(42, 60);
        let needs_three = |t: &Trouble| t.lost_members() > 0 || *t == LeaderCutFromPager;
        let is_single = rng.percent(40) && ![first, second].iter().any(needs_three);
        // The first seeds have each trouble alone, with an outage.
        let is_calm = seed >= kinds && rng.percent(15);
        Script {
            troubles,
            outage_s: if is_calm { None } else { Some(outage_s) },
            repair_s: outage_s + OUTAGE_S,
            interval_s: *rng.pick(&[1, 2, 5]),
            has_slo: rng.percent(40),
            members: if is_single { 1 } else { 3 },
        }
    }

    pub(super) fn has(&self, trouble: Trouble) -> bool {
        self.troubles.iter().any(|(own, _)| *own == trouble)
    }

    pub(super) fn is_down(&self, second: u64) -> bool {
        self.outage_s.is_some_and(|from_s| (from_s..self.repair_s).contains(&second))
    }

    /// Whether one prober sees the target, and a majority of the coordinators works.
    pub(super) fn can_be_known(&self) -> bool {
        let lost: usize = self.troubles.iter().map(|(trouble, _)| trouble.lost_members()).sum();
        lost < 2 && !self.has(ResolverDead) && !self.has(SecretGone)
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
