//! Simulates a bad day: Probity has one or two troubles of its own, and then a target fails.
//!
//! The faults of the other seeds last for seconds, which is too short for rule R17. Here they last
//! for minutes, and the judge decides while they last. `troubles.rs` causes them, `pager.rs` is the
//! receiver, and `judge.rs` compares what it got with what the world did.

mod judge;
pub(crate) mod pager;
mod resources;
pub(crate) mod script;
mod troubles;

use crate::client::Ask;
use crate::world::{Event, Phase, World};
use pager::Pager;
use script::Script;

const SECOND_US: u64 = 1_000_000;

/// A bad day in progress.
#[derive(Debug)]
pub(crate) struct BadDay {
    pub(crate) script: Script,
    pub(crate) pager: Pager,
}

impl World {
    /// Applies the resources of the day, in place of the usual workload.
    pub(crate) fn begin_bad_day(&mut self, script: &Script) {
        self.phase = Phase::Heal;
        self.clients[0].script.push_back(Ask::Put(resources::of(script)));
        self.at(SECOND_US, Event::BadDay);
    }

    /// Follows the script, and asks the judge. Runs once a second.
    pub(crate) fn bad_day_turn(&mut self) {
        let Some(day) = &self.bad_day else { return };
        let second = self.now / SECOND_US;
        let script = day.script.clone();
        match judge::judge(&script, &day.pager, second) {
            judge::Ruling::GoesOn => {}
            judge::Ruling::Passed(what) => {
                self.counts.add(what);
                self.phase = Phase::Done;
            }
            judge::Ruling::Broken(why) => {
                let detail = format!("{why}; {script:?}; {:?}", day.pager);
                return self.violate("R17", detail);
            }
        }
        for (trouble, from_s) in &script.troubles {
            if let Some(age_s) = second.checked_sub(*from_s)
                && second < script.repair_s
            {
                self.cause(*trouble, age_s);
            }
        }
        self.targets_up = !script.is_down(second);
        if second == script.repair_s {
            self.end_troubles();
        }
        self.after(SECOND_US, Event::BadDay);
    }
}
