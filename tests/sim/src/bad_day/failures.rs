//! Causes and ends the troubles of a bad day. One coordinator always keeps working and keeps its
//! way to the pager, because rule R17 ends there.

use super::script::{Action, OwnFailure, Script};
use crate::member::Member;
use crate::net::Host;
use crate::world::World;

const SECOND_US: u64 = 1_000_000;
/// Longer than any simulation.
const FOR_GOOD_US: u64 = 86_400 * SECOND_US;
/// How long the probers are cut off before they return on the thin uplink.
const CUT_OFF_S: u64 = 90;
/// The backlog of that time needs many seconds on this uplink.
const THIN_BYTES_PER_S: u64 = 1_000;

/// Longer than the usual time limit of a pager.
const LATE_ANSWER_US: u64 = 12 * SECOND_US;
/// When the operator asks whether all members are well.
const UPGRADE_AGE_S: u64 = 20;
/// How long before the repair a member is cut off. The page has been sent by then.
const CUT_BEFORE_S: u64 = 60;

impl World {
    /// Does what `failure` does when it is `age_s` seconds old.
    pub(super) fn cause(&mut self, script: &Script, failure: OwnFailure, age_s: u64) {
        match failure {
            OwnFailure::Restarts => self.restart_in_turn(age_s),
            OwnFailure::ThinUplink => self.thin_uplink(age_s),
            // The last member restarts, and must still end its page.
            OwnFailure::QuorumLost if age_s == 110 => {
                for m in self.working() {
                    self.members[m].restart_us = Some(3 * SECOND_US);
                    self.crash_member(m, false);
                }
            }
            OwnFailure::OneWayDead if age_s == UPGRADE_AGE_S => self.stop_member_if_all_are_well(),
            _ if age_s > 0 => {}
            OwnFailure::ProberClocksAhead => {
                for p in 0..self.probers.len() {
                    self.probers[p].clock.wall_offset_us += 7_200 * SECOND_US as i64;
                    self.crash_prober(p, false);
                }
            }
            OwnFailure::TwoProbersSick => {
                self.probers[..2].iter_mut().for_each(|p| p.is_sick = true)
            }
            OwnFailure::ResolverDead => self.probers.iter_mut().for_each(|p| p.is_sick = true),
            OwnFailure::TwoSecretsGone => {
                self.probers[..2].iter_mut().for_each(|p| p.has_secret = false);
            }
            OwnFailure::SecretGone => self.probers.iter_mut().for_each(|p| p.has_secret = false),
            OwnFailure::LeaderCutFromPager => {
                self.harm_victim(|member| member.reaches_pager = false)
            }
            OwnFailure::LeaderDiskHangs => self.harm_victim(|member| {
                member.paused_until = FOR_GOOD_US;
                member.disk_hangs = true;
            }),
            OwnFailure::ClocksStepForward | OwnFailure::ClocksStepBack => {
                (0..self.members.len()).for_each(|m| self.correct_clock(m));
            }
            OwnFailure::SkewAndDeath => {
                self.kill_for_good();
                if let Some(m) = self.working().pop() {
                    self.members[m].clock.wall_offset_us += 3 * SECOND_US as i64;
                }
            }
            OwnFailure::QuorumLost => (0..2).for_each(|_| self.kill_for_good()),
            OwnFailure::NoNewConnections => self.harm_victim(|member| {
                member.reaches_pager = false;
                member.dials = false;
            }),
            OwnFailure::OneWayDead => self.kill_one_way(script.is_variant),
            OwnFailure::TaskStalls => self.harm_victim(|m| m.stalled = Some(script.stalled_task)),
            OwnFailure::Freeze => {
                if let Some(day) = &mut self.bad_day {
                    day.freezes_before = Some(script.freezes_before);
                }
            }
            OwnFailure::PagerAnswersLate => {
                if let Some(day) = &mut self.bad_day {
                    day.pager.delay_us = LATE_ANSWER_US;
                }
            }
            OwnFailure::MemberCutOff => {}
        }
    }

    fn harm_victim(&mut self, harm: impl FnOnce(&mut Member)) {
        if let Some(m) = self.victim() {
            harm(&mut self.members[m]);
        }
    }

    fn kill_one_way(&mut self, is_outbound: bool) {
        let Some(m) = self.working().into_iter().rfind(|m| self.is_spare(*m)) else { return };
        self.members[m].is_lost = true;
        for other in (0..self.members.len()).filter(|other| *other != m) {
            let (from, to) = if is_outbound { (m, other) } else { (other, m) };
            self.net.block(Host::Member(from), Host::Member(to));
        }
    }

    /// The next step of a rolling upgrade.
    fn stop_member_if_all_are_well(&mut self) {
        let Some(node) = self.leader().and_then(|m| self.members[m].node.as_ref()) else { return };
        if node.replica().status().progress.values().all(|member| member.recent) {
            self.kill_for_good();
        }
    }

    /// Freezes a leader if the script has that happen before this action.
    pub(super) fn freeze_before(&mut self, m: usize, action: Action) {
        let is_spare = self.is_spare(m);
        let Some(day) = &mut self.bad_day else { return };
        if is_spare && day.freezes_before.take_if(|before| *before == action).is_some() {
            day.frozen = Some(m);
            self.members[m].paused_until = day.script.well_s * SECOND_US;
            self.members[m].is_lost = true;
        }
    }

    /// Causes the troubles that outlast the outage. Runs each second, also after the repair.
    pub(super) fn keep_long_failures(&mut self, script: &Script, second: u64) {
        let victim = self.victim();
        let Some(day) = &mut self.bad_day else { return };
        if second >= script.well_s {
            return self.members.iter_mut().for_each(|member| member.stalled = None);
        }
        if script.has(OwnFailure::MemberCutOff) && second == script.repair_s - CUT_BEFORE_S {
            day.cut_off = victim;
        }
        if let Some(m) = day.frozen {
            self.members[m].paused_until = script.well_s * SECOND_US;
            self.members[m].is_lost = true;
        }
        let Some(m) = day.cut_off else { return };
        self.members[m].is_lost = true;
        self.members[m].reaches_pager &= !script.is_variant;
        let members = (0..self.members.len()).filter(|other| *other != m).map(Host::Member);
        for other in members.chain((0..self.probers.len()).map(Host::Prober)) {
            self.net.block(Host::Member(m), other);
            self.net.block(other, Host::Member(m));
        }
    }

    /// The members that work, or that are only restarting. The leader comes first.
    fn working(&self) -> Vec<usize> {
        let works = |m: &usize| {
            let member = &self.members[*m];
            !member.gone && !member.disk_hangs && !member.is_lost
        };
        let mut working: Vec<usize> = (0..self.members.len()).filter(works).collect();
        working.sort_by_key(|m| Some(*m) != self.leader());
        working
    }

    /// Whether another member can still send to the pager.
    fn is_spare(&self, m: usize) -> bool {
        let sends = |o: usize| self.members[o].reaches_pager && self.members[o].stalled.is_none();
        self.working().into_iter().any(|other| other != m && sends(other))
    }

    /// The leader if it is spare, or else another member.
    fn victim(&self) -> Option<usize> {
        self.working().into_iter().find(|m| self.is_spare(*m))
    }

    fn kill_for_good(&mut self) {
        if let Some(m) = self.victim() {
            self.end_member(m, false);
            self.members[m].gone = true;
        }
    }

    fn restart_in_turn(&mut self, age_s: u64) {
        if !age_s.is_multiple_of(8) {
            return;
        }
        let host = (age_s / 8) as usize;
        if self.working().contains(&host) {
            self.members[host].restart_us = Some(3 * SECOND_US);
            self.crash_member(host, false);
        } else if let Some(p) = host.checked_sub(self.members.len())
            && p < self.probers.len()
        {
            self.crash_prober(p, false);
        }
    }

    fn thin_uplink(&mut self, age_s: u64) {
        for p in 0..self.probers.len() {
            self.probers[p].uplink_bytes_per_s = Some(THIN_BYTES_PER_S);
            for member in (0..self.members.len()).map(Host::Member) {
                if age_s < CUT_OFF_S {
                    self.net.block(Host::Prober(p), member);
                } else {
                    self.net.unblock(Host::Prober(p), member);
                }
            }
        }
    }

    pub(super) fn end_failures(&mut self) {
        for m in 0..self.members.len() {
            if std::mem::take(&mut self.members[m].disk_hangs) {
                self.end_member(m, true);
            }
            self.members[m].gone = false;
            self.members[m].reaches_pager = true;
            self.members[m].dials = true;
            self.members[m].is_lost = false;
        }
        for prober in &mut self.probers {
            prober.is_sick = false;
            prober.has_secret = true;
            prober.uplink_bytes_per_s = None;
        }
        if let Some(day) = &mut self.bad_day {
            day.freezes_before = None;
        }
        self.heal();
    }
}
