//! Checks that the cluster makes progress after all faults are repaired. Progress means one leader,
//! the same state on every member, and no unfinished work. When these conditions are met, the
//! module checks the final state.

use probity_core::State;
use probity_proto::v1::OutboxRecord;

use super::rows::{Excuses, ledger_differs, unexplained_misses};
use super::{Checks, checksum, damage, trials};
use crate::plan::Fault;
use crate::world::{Event, Phase, World};

/// How often the conditions for progress are checked.
const CHECK_EVERY_US: u64 = 500_000;
/// How many unacknowledged rows a prober may have in a healthy fleet.
const UNACKED_ROWS_MAX: u64 = 8;

/// After all faults are repaired, the simulation waits for the cluster to recover. This struct
/// holds the deadline, and the log index that the members must reach.
#[derive(Debug, Default)]
pub(crate) struct Wait {
    until: u64,
    /// The last log index that the leader had applied at the previous poll. The cluster counts as
    /// recovered only when every member has applied this index too.
    applied: u64,
}

impl World {
    pub(crate) fn progress_turn(&mut self) {
        if let Some(trial) = self.checks.trial {
            return self.trial_turn(trial);
        }
        if self.phase == Phase::Chaos {
            self.phase = Phase::Heal;
            self.checks.progress.until = self.now + self.plan.heal_us;
            self.heal();
            for c in 0..self.clients.len() {
                self.clients[c].served = false;
                if c == 0 && self.plan.halt_at_the_end {
                    self.clients[c].script.push_back(crate::client::Ask::Halt);
                }
            }
            return self.after(CHECK_EVERY_US, Event::Progress);
        }
        match self.unmet_demand().or_else(|| self.unmet_about_link()) {
            None => {
                self.final_checks();
                if self.bad_link.is_none() {
                    self.begin_trial();
                }
            }
            Some(demand) if self.now > self.checks.progress.until => {
                self.violate("progress", demand)
            }
            Some(_) => self.after(CHECK_EVERY_US, Event::Progress),
        }
    }

    /// Gives the cluster this long from now to meet the conditions for progress.
    pub(crate) fn extend_progress(&mut self, us: u64) {
        self.checks.progress.until = self.now + us;
    }

    /// Describes the first condition for progress that the cluster does not meet yet.
    fn unmet_demand(&mut self) -> Option<String> {
        let Some(leader) = self.leader() else {
            let seen = |member: &crate::member::Member| match &member.node {
                Some(node) => format!(
                    "{:?}, its clock agrees with a quorum: {}",
                    node.replica().status(),
                    node.replica().clocks_agree()
                ),
                None => format!("not running (gone {}, damaged {})", member.gone, member.damaged),
            };
            let members: Vec<String> = self.members.iter().map(seen).collect();
            return Some(format!("there is no leader: {}", members.join("; ")));
        };
        let applied = std::mem::take(&mut self.checks.progress.applied);
        let node = self.members[leader].node.as_ref()?;
        let state = node.replica().state();
        self.checks.progress.applied = node.replica().status().applied;
        if applied == 0 {
            return Some("the state is not checked yet".to_owned());
        }
        if let Some(change) = self.change {
            let ids: Vec<u64> = self.members.iter().map(|member| member.id).collect();
            let seen = self
                .members
                .get(change.host())
                .and_then(|member| member.node.as_ref())
                .map(|n| n.replica().status());
            let group = self.group().map(|(_, status)| status);
            return Some(format!(
                "a change of members is not complete: {change:?}, hosts {ids:?}, the leader sees \
                 {group:?}, the member sees {seen:?}"
            ));
        }
        for (m, member) in self.members.iter().enumerate().filter(|(_, member)| !member.gone) {
            let at = member.node.as_ref().map(|n| n.replica().status().applied);
            if at.is_none_or(|at| at < applied) {
                return Some(format!("member {m} is at {at:?}, the leader at {applied}"));
            }
        }
        if let Some(c) = self.clients.iter().position(|c| !c.served) {
            return Some(format!("client {c} has no answer"));
        }
        if let Some(demand) = (0..self.probers.len()).find_map(|p| self.unmet_by_prober(p, state)) {
            return Some(demand);
        }
        if let Some(day) = probity_core::gameday::running(state).first() {
            return Some(format!("game day {day} is still running"));
        }
        if let Some(detail) = self.not_found(state).or_else(|| self.unmet_about_states(state)) {
            return Some(detail);
        }
        let is_waiting = |r: &&OutboxRecord| !r.suppressed && r.delivered_revision != r.revision;
        if let Some(row) = state.outbox.iter().find(is_waiting) {
            return Some(format!(
                "{} has not received its notification about {}",
                row.receiver, row.episode
            ));
        }
        None
    }

    /// Returns the first reason why prober `p` has not yet recovered from the simulation's faults,
    /// such as "prober 2 is not running". Returns `None` if the prober has recovered.
    fn unmet_by_prober(&self, p: usize, state: &State) -> Option<String> {
        let prober = &self.probers[p];
        let Some(process) = &prober.process else {
            return Some(format!("prober {p} is not running"));
        };
        let rows = process.session.spooled().0;
        let alive = state.probers.get(&prober.name).is_some_and(|r| r.alive);
        if !process.welcomed || !alive || rows > UNACKED_ROWS_MAX {
            return Some(format!(
                "prober {p}: connected {}, alive {alive}, {rows} rows not acknowledged",
                process.welcomed
            ));
        }
        process.engine.disturbs().then(|| format!("prober {p} still has an active fault"))
    }

    /// Checks the final state, once all conditions for progress are met.
    fn final_checks(&mut self) {
        self.phase = Phase::Done;
        let excuses = Excuses {
            probers_stopped: self.probers.iter().any(|p| p.starts > 1),
            clocks_set: self.plan.has(Fault::ClockJump),
            spools_lost: self.probers.iter().any(|p| p.wiped > 0),
            skipped_max: self.probers.iter().map(|p| p.skipped_max).sum(),
            early_failures: self.checks.truth.count_early_failures(),
        };
        let Some(leader) = self.leader() else { return };
        let Some(node) = &self.members[leader].node else { return };
        let state = node.replica().state();
        let checks: &Checks = &self.checks;
        let unlinearizable = checks.history.check_keys();
        let found = [
            ("R2", checks.lost_change()),
            ("R2", checks.done_twice(state)),
            ("R2", checks.rows.lost(state)),
            ("R2", checks.rows.counted_once(state)),
            ("R4", checks.missing_notification(state)),
            ("R15", trials::false_blindness(state)),
            ("R15", state.meta().went_back.as_ref().map(|found| format!("a false {found:?}"))),
            ("R9", unexplained_misses(state, excuses)),
            ("R10", ledger_differs(state, "steady")),
            ("R10", ledger_differs(state, crate::inventory::PROBE)),
            (
                "linearizable",
                unlinearizable.0.map(|key| format!("no order explains the history of {key:?}")),
            ),
        ];
        let mut at: std::collections::BTreeMap<u64, u32> = std::collections::BTreeMap::new();
        let mut differ = None;
        for (m, node) in self
            .members
            .iter()
            .enumerate()
            .filter_map(|(m, member)| Some((m, member.node.as_ref()?)))
        {
            let (applied, sum) =
                (node.replica().status().applied, checksum(node.replica().state()));
            if *at.entry(applied).or_insert(sum) != sum {
                differ = Some(format!(
                    "at index {applied} the state of member {m} differs from that of the other \
                     members"
                ));
            }
        }
        let has_paged = damage::has_paged(state);
        let invariants =
            probity_core::invariants::check(state).into_iter().map(|v| (v.rule, Some(v.detail)));
        let all: Vec<(&'static str, Option<String>)> =
            found.into_iter().chain([("R3", differ)]).chain(invariants).collect();
        self.counts.add_n("linearizability of a key undecided", unlinearizable.1);
        let pages = ("R3", self.wrong_page_about_states(has_paged));
        if let Some((rule, Some(detail))) =
            all.into_iter().chain([pages]).find(|(_, detail)| detail.is_some())
        {
            self.violate(rule, detail);
        }
    }
}
