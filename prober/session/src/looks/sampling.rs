//! Decides how often a look repeats a run.
//!
//! The repeats start at a steady pace and overlap, so time-outs do not add up. The look stops early
//! if the first five fail, or if ten are good and none fails. Otherwise it makes twenty,
//! and up to three more.
//!
//! A rate limit can answer as the failed run did: nginx's `limit_req` sends 503. Its sign is the
//! order of the answers. The first repeats work, and after them hardly any.

use probity_proto::reason::Class;
use probity_proto::repeats::{ALL_GOOD_AFTER, REPEATS_MAX};
use probity_proto::v1::Repeats;

const ALL_FAIL_AFTER: u32 = 5;
/// No repeat starts later than this. In a quick look, that is after 8 s.
const TICKS_MAX: u32 = 40;
/// A limit that also refuses a slow look makes at least this many quick repeats fail.
const LIMITED_MIN: u32 = 8;
/// It refuses at least this many for each further one that it lets pass.
const LIMITED_PER_GOOD: u32 = 4;

/// How fast the requests of a look follow each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    /// For a new failure, whose alert may wait for the result.
    Quick,
    /// For a share of failures that a quick look has found. A server that limits a client to one
    /// request a second can cause such a share, but not at this pace.
    Slow,
}

impl Pace {
    /// The time between two ticks. `chance` is that of [`Sampling::new`].
    ///
    /// Slow looks vary it. A fixed gap that divides the interval would keep step with the runs, and
    /// a balancer that takes turns could then give its broken server only to the repeats.
    pub fn gap_us(self, chance: u32) -> u64 {
        match self {
            Pace::Quick => 200_000,
            Pace::Slow => 1_400_000 - u64::from(chance % 4) * 100_000,
        }
    }
}

/// The repeats of one look.
#[derive(Debug, Default)]
pub struct Sampling {
    extra: u32,
    ticks: u32,
    started: u32,
    ended: u32,
    /// One bit for each repeat with this outcome. The lowest is that of the first to start.
    good: u32,
    failed: u32,
}

impl Sampling {
    /// `chance` is any random number. Each repeat turns a DNS server's list of addresses, so a
    /// fixed number of them could lead all runs to one address.
    pub fn new(chance: u32) -> Sampling {
        Sampling { extra: chance % 4, ..Sampling::default() }
    }

    /// Call this at the look's pace. Returns the number of the repeat to start now, if any.
    pub fn tick(&mut self) -> Option<u32> {
        let number = self.wants_more().then_some(self.started);
        self.ticks += 1;
        self.started += u32::from(number.is_some());
        number
    }

    /// Counts a repeat that has ended. A missed one says nothing about the target.
    pub fn count(&mut self, number: u32, outcome: Class) {
        self.ended += 1;
        match outcome {
            Class::Good => self.good |= 1 << number,
            Class::Bad => self.failed |= 1 << number,
            Class::Missed => {}
        }
    }

    /// Starts no further repeat.
    pub fn stop(&mut self) {
        self.ticks = TICKS_MAX;
    }

    /// Whether all repeats have ended, and no more will start.
    pub fn is_over(&self) -> bool {
        self.ended == self.started && !self.wants_more()
    }

    /// The outcomes so far.
    pub fn repeats(&self) -> Repeats {
        Repeats { good: self.good.count_ones(), failed: self.failed.count_ones() }
    }

    /// Whether the repeats may have failed only because they were so many. They then prove nothing.
    /// A target that really fails this often has enough bad runs for its alert.
    pub fn suggests_limit(&self) -> bool {
        let failed = self.failed.count_ones();
        let later_good = self.good.unbounded_shr(self.failed.trailing_zeros()).count_ones();
        failed >= LIMITED_MIN && later_good <= 1 + failed / LIMITED_PER_GOOD
    }

    fn wants_more(&self) -> bool {
        let Repeats { good, failed } = self.repeats();
        let all_fail = good == 0 && self.started >= ALL_FAIL_AFTER;
        let all_work = failed == 0 && good >= ALL_GOOD_AFTER;
        self.ticks < TICKS_MAX && self.started < REPEATS_MAX + self.extra && !all_fail && !all_work
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_mixed_answers_need_all_repeats() {
        for (answers, expected) in [("x", (0, 5)), (".", (10, 0)), ("...x", (15, 5))] {
            let mut sampling = Sampling::default();
            let mut answers = answers.chars().cycle();

            while !sampling.is_over() {
                let number = sampling.tick().expect("a repeat");
                sampling.count(
                    number,
                    if answers.next() == Some('x') { Class::Bad } else { Class::Good },
                );
            }

            assert_eq!((sampling.repeats().good, sampling.repeats().failed), expected);
        }
    }

    /// A look at a server that takes `burst` requests at once, and then `per_minute`.
    fn look_at_limit(pace: Pace, chance: u32, per_minute: u64, burst: u64) -> Sampling {
        const REQUEST: u64 = 60_000_000;
        let mut sampling = Sampling::new(chance);
        let earned = per_minute * pace.gap_us(chance);
        let mut credit = (burst - 1) * REQUEST;
        while let Some(number) = sampling.tick() {
            let rest = credit.checked_sub(REQUEST);
            sampling.count(number, if rest.is_some() { Class::Good } else { Class::Bad });
            credit = (rest.unwrap_or(credit) + earned).min(burst * REQUEST);
        }
        sampling
    }

    #[test]
    fn no_rate_limit_looks_like_a_lasting_share_of_failures() {
        for per_minute in 2..=300 {
            for (burst, chance) in (1..=20).flat_map(|burst| (0..4).map(move |n| (burst, n))) {
                let looks = [(Pace::Quick, 0), (Pace::Slow, chance)]
                    .map(|(pace, chance)| look_at_limit(pace, chance, per_minute, burst));

                let is_share =
                    |look: &Sampling| look.repeats().fails_partly() && !look.suggests_limit();
                assert!(!looks.iter().all(is_share), "{per_minute} a minute, {burst} at once");
            }
        }
    }

    #[test]
    fn slow_looks_do_not_keep_step_with_any_short_interval() {
        for interval_s in 1..=30 {
            let keeps_step =
                |chance| (interval_s * 1_000_000_u64).is_multiple_of(Pace::Slow.gap_us(chance));

            assert!((0..4).filter(|chance| keeps_step(*chance)).count() <= 1, "{interval_s} s");
        }
    }

    #[test]
    fn share_of_time_outs_is_not_a_limit_although_they_end_last() {
        let mut sampling = Sampling::default();

        (0..20).step_by(2).for_each(|number| sampling.count(number, Class::Good));
        (1..20).step_by(2).for_each(|number| sampling.count(number, Class::Bad));

        assert!(!sampling.suggests_limit());
    }

    #[test]
    fn target_that_hangs_gets_five_repeats() {
        let mut sampling = Sampling::default();

        let started = (0..100).filter_map(|_| sampling.tick()).count();

        assert_eq!(started, 5);
        assert!(!sampling.is_over());
    }
}
