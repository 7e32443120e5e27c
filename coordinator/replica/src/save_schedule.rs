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
/// The only member of a cluster has no hashes to compare, so it waits this many times as long.
const ALONE_FACTOR: i64 = 5;

/// The number of periods between two saves, while the log gets only routine entries.
pub(crate) fn routine_periods(config: &Config, state: &State) -> i64 {
    config.routine_periods * if state.members.len() == 1 { ALONE_FACTOR } else { 1 }
}

/// Whether a member has yet to be found equal to the others.
pub(crate) fn awaits_comparison(state: &State) -> bool {
    let meta = state.meta();
    !meta.unaligned_members.is_empty() || meta.state_differences.iter().any(|d| !d.over)
}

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
        self.entries += 1;
        self.bytes += load.bytes;
        self.has_news |= !load.is_routine || awaits_comparison(state);
        let next = SaveSchedule::new(config, state);
        let routine = routine_periods(config, state);
        let is_worth_a_save = self.has_news
            || next.period / routine != self.period / routine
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

#[cfg(test)]
mod tests {
    use probity_proto::v1::{MemberRecord, MetaRecord};

    use super::*;

    #[test]
    fn only_member_saves_routine_entries_less_often() {
        for (members, saves_an_hour) in [(1, 6), (3, 30)] {
            let (config, mut state) = (Config::default(), State::new());
            for id in 0..members {
                state.members.put(MemberRecord { id, ..MemberRecord::default() });
            }
            let mut schedule = SaveSchedule::new(&config, &state);

            let saves = (1..=3_600).filter(|second| {
                state.meta.put(MetaRecord { time_us: second * 1_000_000, ..state.meta().clone() });
                schedule.add(&config, &state, EntryLoad { bytes: 100, is_routine: true })
            });

            assert_eq!(saves.count(), saves_an_hour, "{members} members");
        }
    }
}
