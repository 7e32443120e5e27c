//! Simulates a bad day: Probity has one or two troubles of its own, and then a target fails.
//!
//! The faults of the other seeds last for seconds, which is too short for rule R17. Here they last
//! for minutes, and the judge decides while they last. `troubles.rs` causes them,
//! `sending.rs` sends to the receiver in `pager.rs`, and `judge.rs` compares what that got with
//! what the world did.

mod failures;
mod judge;
pub(crate) mod pager;
mod resources;
pub(crate) mod script;
pub(crate) mod sending;

use crate::client::Ask;
use crate::world::{Event, Phase, World};
use pager::Pager;
use script::{Action, Script};

const SECOND_US: u64 = 1_000_000;

/// A bad day in progress.
#[derive(Debug)]
pub(crate) struct BadDay {
    pub(crate) script: Script,
    pub(crate) pager: Pager,
    /// The member that is cut off from all others.
    cut_off: Option<usize>,
    /// The action before which the next leader freezes.
    freezes_before: Option<Action>,
    frozen: Option<usize>,
}

impl BadDay {
    pub(crate) fn new(script: Script) -> BadDay {
        BadDay {
            script,
            pager: Pager::default(),
            cut_off: None,
            freezes_before: None,
            frozen: None,
        }
    }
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
        for (failure, from_s) in &script.failures {
            if let Some(age_s) = second.checked_sub(*from_s)
                && second < script.repair_s
            {
                self.cause(&script, *failure, age_s);
            }
        }
        self.targets_up = !script.is_down(second);
        if second == script.repair_s || second == script.well_s {
            self.end_failures();
        }
        self.keep_long_failures(&script, second);
        self.after(SECOND_US, Event::BadDay);
    }
}
