//! Converts between the two kinds of time.
//!
//! Log time orders events and measures lengths, and never goes back. Calendar time is what the wall
//! clocks of most members say. The two are equal until those clocks step back; from then on, log
//! time is ahead. The time 0 means "never" in both, and stays 0.

use crate::times::moment;
use crate::v1::ClockEra;

/// The distances between log time and calendar time, oldest first.
#[derive(Debug, Clone, Copy, Default)]
pub struct CalendarTime<'a>(pub &'a [ClockEra]);

impl CalendarTime<'_> {
    /// How far log time is ahead at present.
    pub fn ahead_us(self) -> i64 {
        self.0.last().map_or(0, |era| era.ahead_us)
    }

    /// The date of a log time.
    pub fn date_us(self, log_us: i64) -> i64 {
        match self.0.iter().rfind(|era| era.after_us < log_us) {
            Some(era) => log_us.saturating_sub(era.ahead_us).max(1),
            None => log_us,
        }
    }

    /// Writes a log time for people, as [`moment`] does.
    pub fn moment(self, log_us: i64, now: i64) -> String {
        moment(self.date_us(log_us), self.date_us(now))
    }

    /// The log time of a date.
    pub fn log_us(self, date_us: i64) -> i64 {
        let mut log_us = date_us;
        for era in self.0 {
            if log_us <= era.after_us {
                break;
            }
            log_us = date_us.saturating_add(era.ahead_us);
        }
        log_us
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_before_a_corrected_step_keep_their_dates() {
        let time = CalendarTime(&[
            ClockEra { after_us: 100, ahead_us: 50 },
            ClockEra { after_us: 300, ahead_us: 80 },
        ]);
        for (log_us, date_us) in [(0, 0), (100, 100), (151, 101), (300, 250), (331, 251)] {
            assert_eq!(time.date_us(log_us), date_us);
            assert_eq!(time.log_us(date_us), log_us);
        }
    }
}
