//! Decides which runs of one check get a look.
//!
//! | The run | Gets a look |
//! |---|---|
//! | is bad | at the start of a failure, four times; then for a new reason, or every 5 min |
//! | is good, but only at a second address | after a look at a bad run, or every 5 min |
//! | follows a look that has found a share of failures | a slow one, until 20 runs were good |
//!
//! Two looks begin at least 10 s apart.

use probity_proto::reason::Class;
use probity_proto::repeats::{FOLLOW_UP_RUNS_MAX, LOOK_PAUSE_US};
use probity_proto::times::MINUTE_US;
use probity_proto::v1::{Reason, Repeats};

use super::sampling::Pace;

const REFRESH_US: i64 = 5 * MINUTE_US;
/// By default, the third or the fourth bad run pages.
const FIRST_LOOKS: u32 = 4;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Waiting,
    Looking,
    /// The last look has found a share of failures.
    FollowingUp,
}

/// Which address of its name a run has used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Address {
    /// The first one, or none.
    First,
    /// A later one, because the first failed.
    Later,
}

/// The looks at one check that has had trouble lately.
#[derive(Debug, Default)]
pub struct Watch {
    stage: Stage,
    /// When the last look began, and the reason of its run.
    last: Option<(i64, Reason)>,
    /// The looks since the last good run.
    looks: u32,
    good_runs: u32,
}

impl Watch {
    /// Notes a run, and returns the pace of the look that it should get.
    pub fn on_run(&mut self, reason: Reason, address: Address, now_us: i64) -> Option<Pace> {
        let class = reason.class();
        match class {
            Class::Good => (self.looks, self.good_runs) = (0, self.good_runs.saturating_add(1)),
            Class::Bad => self.good_runs = 0,
            Class::Missed => return None,
        }
        // The clock can step back.
        let age_us = self.last.map_or(i64::MAX, |(at_us, _)| (now_us - at_us).abs());
        if self.stage == Stage::Looking || age_us < LOOK_PAUSE_US {
            return None;
        }
        if self.stage == Stage::FollowingUp && self.good_runs < FOLLOW_UP_RUNS_MAX {
            return Some(Pace::Slow);
        }
        self.stage = Stage::Waiting;
        let is_news = age_us >= REFRESH_US || self.last.is_some_and(|(_, was)| was != reason);
        let is_due = match class {
            Class::Bad => is_news || self.looks < FIRST_LOOKS,
            Class::Good | Class::Missed => is_news && address == Address::Later,
        };
        is_due.then_some(Pace::Quick)
    }

    /// Notes that the look begins. A look that the limiter rejects is due again with the next run.
    pub fn begin(&mut self, reason: Reason, now_us: i64) {
        self.stage = Stage::Looking;
        self.last = Some((now_us, reason));
        self.looks = self.looks.saturating_add(1);
    }

    /// Notes that the look has ended.
    pub fn end(&mut self, repeats: Repeats) {
        self.stage = if repeats.fails_partly() { Stage::FollowingUp } else { Stage::Waiting };
    }

    /// Whether the caller can forget this watch.
    pub fn is_idle(&self, now_us: i64) -> bool {
        self.stage == Stage::Waiting
            && self.good_runs > 0
            && self.last.is_none_or(|(at_us, _)| (now_us - at_us).abs() >= REFRESH_US)
    }
}

#[cfg(test)]
mod tests {
    use probity_proto::times::SECOND_US;

    use super::*;

    /// Returns a letter for each run: `q` and `s` for the pace of its look, or `-`.
    fn looks(runs: &str, interval_s: i64, repeats: Repeats) -> String {
        let mut watch = Watch::default();
        let letter = |(run, now_s): (char, i64)| {
            let reason = match run {
                'x' => Reason::ConnectRefused,
                't' => Reason::ConnectTimeout,
                _ => Reason::Good,
            };
            let address = if run == 'f' { Address::Later } else { Address::First };
            let Some(pace) = watch.on_run(reason, address, now_s * SECOND_US) else {
                return '-';
            };
            watch.begin(reason, now_s * SECOND_US);
            watch.end(repeats);
            if pace == Pace::Quick { 'q' } else { 's' }
        };
        runs.chars().zip((0..).step_by(interval_s as usize)).map(letter).collect()
    }

    #[test]
    fn looks_follow_the_start_of_a_failure_and_a_share() {
        let (down, works) = (Repeats { good: 0, failed: 5 }, Repeats { good: 10, failed: 0 });
        let share = Repeats { good: 14, failed: 6 };
        for (runs, interval_s, repeats, expected) in [
            ("..........", 30, works, "----------"),
            ("..x...x...", 30, works, "--q---q---"),
            ("xxxxxxxxxxxxxxx", 30, down, "qqqq---------q-"),
            ("xxxxxxt", 30, down, "qqqq--q"),
            ("xxxxxxxxxxxx", 1, down, "q---------q-"),
            ("ffffffffffff", 30, works, "q---------q-"),
            ("x.ff", 30, works, "q-q-"),
            ("x......................", 30, share, "qsssssssssssssssssss---"),
        ] {
            assert_eq!(looks(runs, interval_s, repeats), expected, "{runs}");
        }
    }
}
