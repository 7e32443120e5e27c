//! Decides when loss calls for a survey, and where the loss begins. It has no clock and no socket.
//!
//! A router that rations its ICMP errors only seems to lose more, never less. So a hop that loses
//! clearly less than the target is *clean*, and so is the path up to it. A hop is *lossy* if it
//! loses about as much as the target, and the loss persists at each later hop that responds. A hop
//! that loses more than the target, or is silent, proves nothing, and widens the range.

use std::net::IpAddr;

use probity_proto::v1::{LossOrigin, PathHop};

/// Older packets weigh half as much, so the counts describe the last few hundred.
const RECENT_PACKETS_MAX: u64 = 300;
/// A survey needs this many lost packets, and 1 % of loss. The usual 0.2 % rarely get there.
const RECENT_LOST_MIN: u64 = 4;
/// The loss is over after this many replies in a row. At 5 %, that happens once in 30,000 tries.
const CLEAN_PACKETS: u64 = 200;
/// With fewer lost packets, the target's rate is too vague for a comparison.
const LOST_MIN: u32 = 40;
/// The highest chance that a hop with the target's rate would lose as little as a clean one.
const CLEAN_CHANCE_MAX: f64 = 0.000_5;
/// The same, if an earlier hop loses like the target, which contradicts a clean one.
const DOUBTED_CHANCE_MAX: f64 = 0.000_01;
/// The lowest chance that a hop with the target's rate would lose as much as a lossy one.
const LOSSY_CHANCE_MIN: f64 = 0.2;

/// The loss in the latest runs of a check.
#[derive(Debug, Default)]
pub(super) struct RecentLoss {
    sent: u64,
    lost: u64,
    clean_streak: u64,
}

impl RecentLoss {
    pub(super) fn add(&mut self, sent: u64, lost: u64) {
        if self.sent > RECENT_PACKETS_MAX {
            self.sent /= 2;
            self.lost /= 2;
        }
        self.sent += sent;
        self.lost += lost;
        self.clean_streak = if lost == 0 { self.clean_streak + sent } else { 0 };
    }

    pub(super) fn needs_survey(&self) -> bool {
        self.lost >= RECENT_LOST_MIN && 100 * self.lost >= self.sent && !self.is_over()
    }

    pub(super) fn is_over(&self) -> bool {
        self.clean_streak >= CLEAN_PACKETS
    }
}

/// The packets of a survey to one hop.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Tally {
    /// `None` while the hop is silent.
    pub(super) address: Option<IpAddr>,
    pub(super) sent: u32,
    pub(super) lost: u32,
}

impl Tally {
    fn rate(&self) -> f64 {
        f64::from(self.lost) / f64::from(self.sent.max(1))
    }

    /// The chance that fewer than `count` of the losses of both would fall on this hop, if it had
    /// the same rate as the target. It sums logarithms, because the first terms can underflow.
    fn chance_of_fewer(&self, count: u32, target: &Tally) -> f64 {
        let losses = self.lost + target.lost;
        let odds = f64::from(self.sent) / f64::from(target.sent);
        let mut log_term = -f64::from(losses) * odds.ln_1p();
        let mut sum = 0.0;
        for own in 0..count {
            sum += log_term.exp();
            log_term += (odds * f64::from(losses - own) / f64::from(own + 1)).ln();
        }
        sum
    }

    fn is_clean(&self, target: &Tally, chance_max: f64) -> bool {
        self.rate() <= target.rate() / 6.0
            && self.chance_of_fewer(self.lost + 1, target) < chance_max
    }

    fn shows_loss(&self, target: &Tally) -> bool {
        self.rate() >= target.rate() / 3.0
    }

    fn loses_like(&self, target: &Tally) -> bool {
        self.shows_loss(target) && 1.0 - self.chance_of_fewer(self.lost, target) > LOSSY_CHANCE_MIN
    }
}

/// Whether the target loses less than 0.5 %, which no survey could locate.
pub(super) fn is_too_low(target: &Tally) -> bool {
    200 * target.lost < target.sent
}

/// Where the loss begins, without a time. `hops` has one tally for each hop, and the target's last.
pub(super) fn locate(hops: &[Tally]) -> Option<LossOrigin> {
    let (target, routers) = hops.split_last().filter(|(target, _)| target.lost >= LOST_MIN)?;
    let named = |index: usize| Some(PathHop::new(index as u32 + 1, hops[index].address?));
    let responding = routers.iter().enumerate().filter(|(_, hop)| hop.address.is_some());
    let mut last_clean = None;
    let mut chance_max = CLEAN_CHANCE_MAX;
    for (index, hop) in responding.clone() {
        if hop.is_clean(target, chance_max) {
            last_clean = Some(index);
            chance_max = CLEAN_CHANCE_MAX;
        } else if hop.loses_like(target) {
            chance_max = DOUBTED_CHANCE_MAX;
        }
    }
    let persisting = responding.rev().take_while(|(_, hop)| hop.shows_loss(target));
    let lossy = persisting.filter(|(_, hop)| hop.loses_like(target)).map(|(index, _)| index).min();
    if last_clean.is_none() && lossy.is_none() && !routers.is_empty() {
        return None;
    }
    let first_lossy = Some(named(lossy.unwrap_or(routers.len()))?);
    Some(LossOrigin { at_us: 0, last_clean: last_clean.and_then(named), first_lossy })
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEEDS: u64 = 20;
    const SILENT: u64 = 1_000;

    /// A generator whose numbers do not change with the version of a crate.
    struct Dice(u64);

    impl Dice {
        fn is_below(&mut self, permille: u64) -> bool {
            self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005);
            self.0 = self.0.wrapping_add(1_442_695_040_888_963_407);
            (self.0 >> 33) % 1_000 < permille
        }
    }

    fn count(tally: &mut Tally, lost: u32) {
        tally.sent += 1;
        tally.lost += lost;
        if lost == 0 {
            tally.address = Some([10, 0, 0, 1].into());
        }
    }

    /// The last clean and the first lossy hop after each batch of a survey. From hop `first` on,
    /// the path loses `loss` of 1,000 packets, and each router withholds `withheld` of its errors.
    fn survey(seed: u64, withheld: [u64; 5], first: u32, loss: u64) -> Vec<Option<(u32, u32)>> {
        let mut dice = Dice(seed);
        let mut hops = [Tally::default(); 6];
        let mut results = Vec::new();
        for _ in 0..8 {
            for _ in 0..60 {
                for ((hop, withheld), number) in hops.iter_mut().zip(withheld).zip(1..) {
                    let is_lost = dice.is_below(if first <= number { loss } else { 0 });
                    let is_withheld = dice.is_below(withheld);
                    count(hop, u32::from(is_lost || is_withheld));
                }
                for _ in 0..6 {
                    count(&mut hops[5], u32::from(dice.is_below(loss)));
                }
            }
            let found = locate(&hops);
            let number = |hop: &Option<PathHop>| hop.as_ref().map_or(0, |hop| hop.number);
            results
                .push(found.as_ref().map(|at| (number(&at.last_clean), number(&at.first_lossy))));
            if found.is_some_and(|found| found.is_exact()) {
                break;
            }
        }
        results
    }

    #[test]
    fn survey_names_the_right_hop_or_a_range_around_it() {
        for (name, withheld, first, loss, expected) in [
            ("5 % from hop 3", [0; 5], 3, 50, Some((2, 3))),
            ("5 % from hop 1", [0; 5], 1, 50, Some((0, 1))),
            ("5 % at the target", [0; 5], 6, 50, Some((5, 6))),
            ("30 % from hop 3", [0; 5], 3, 300, Some((2, 3))),
            ("rationing long before the loss", [0, 400, 0, 0, 0], 4, 50, Some((3, 4))),
            ("rationing just before the loss", [0, 400, 0, 0, 0], 3, 50, Some((1, 3))),
            ("rationing after the loss", [0, 0, 0, 400, 0], 3, 50, Some((2, 3))),
            ("loss at a silent hop", [0, 0, SILENT, 0, 0], 3, 50, Some((2, 4))),
            ("only silent hops", [SILENT; 5], 3, 50, None),
            ("rationing without loss", [0, 400, 400, 0, 400], 3, 0, None),
        ] {
            let all = Vec::from_iter((0..SEEDS).map(|seed| survey(seed, withheld, first, loss)));

            for (clean, lossy) in all.iter().flatten().flatten() {
                assert!(*clean < first && first <= *lossy, "{name}: {clean} to {lossy}");
            }
            let hits = all.iter().filter(|results| results.last() == Some(&expected)).count();
            assert!(hits >= 12, "{name}: {hits} of {SEEDS}");
        }
    }

    #[test]
    fn survey_is_needed_while_more_is_lost_than_by_chance() {
        let mut recent = RecentLoss::default();
        for run in 0..1_000 {
            recent.add(20, u64::from(run % 25 == 0));
            assert!(!recent.needs_survey(), "0.2 % in run {run}");
        }

        (0..4).for_each(|_| recent.add(20, 1));
        assert!(recent.needs_survey(), "{recent:?}");

        (0..10).for_each(|_| recent.add(20, 0));
        assert!(recent.is_over() && !recent.needs_survey(), "{recent:?}");
    }
}
