//! Chooses the log entries at which all members save their states and compare the hashes.
//!
//! A save begins at the first entry of a period of `Config::compare_every_us`. Reports of probers
//! change most records again and again, and the log already holds them. So periods with only such
//! routine entries are skipped, until `Config::routine_periods` have passed or the log has grown a
//! lot.
//!
//! The choice depends only on the log. A member that starts between two saves may miss one, and
//! agrees with the others again at the next multiple of `routine_periods`.

use probity_core::State;

use crate::entry_load::EntryLoad;
use crate::interface::Config;

/// A save is due once this fraction of `Config::log_bytes_max` was applied. A restart replays it.
const LOG_FRACTION: u64 = 8;

/// The entries since the last save that all members made.
#[derive(Debug, Default)]
pub(crate) struct SaveSchedule {
    /// The command version after the last entry.
    pub(crate) version: u32,
    /// The period of the last entry.
    period: i64,
    entries: u64,
    bytes: u64,
    /// Whether an entry was not routine.
    pub(crate) has_news: bool,
}

impl SaveSchedule {
    pub(crate) fn new(config: &Config, state: &State) -> SaveSchedule {
        let (version, period) = (state.meta().version, state.now() / config.compare_every_us);
        SaveSchedule { version, period, ..SaveSchedule::default() }
    }

    /// Counts the entry that has led to `state`, and returns whether a save begins at it.
    pub(crate) fn add(&mut self, config: &Config, state: &State, load: EntryLoad) -> bool {
        let meta = state.meta();
        let awaits_comparison =
            !meta.unaligned_members.is_empty() || meta.state_differences.iter().any(|d| !d.over);
        self.entries += 1;
        self.bytes += load.bytes;
        self.has_news |= !load.is_routine || awaits_comparison;
        let next = SaveSchedule::new(config, state);
        let is_worth_a_save = self.has_news
            || next.period / config.routine_periods != self.period / config.routine_periods
            || self.entries >= config.flush_entries / 2
            || self.bytes >= config.log_bytes_max / LOG_FRACTION;
        let begins = next.version != self.version || next.period != self.period && is_worth_a_save;
        self.period = next.period;
        if begins {
            *self = next;
        }
        begins
    }
}
