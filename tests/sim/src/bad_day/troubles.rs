//! Causes and ends the troubles of a bad day. One coordinator always keeps working and keeps its
//! way to the pager, because rule R17 ends there.

use super::script::Trouble;
use crate::net::Host;
use crate::world::World;

const SECOND_US: u64 = 1_000_000;
/// Longer than any simulation.
const FOR_GOOD_US: u64 = 86_400 * SECOND_US;
/// How long the probers are cut off before they return on the thin uplink.
const CUT_OFF_S: u64 = 90;
/// The backlog of that time needs many seconds on this uplink.
const THIN_BYTES_PER_S: u64 = 1_000;

impl World {
    /// Does what `trouble` does when it is `age_s` seconds old.
    pub(super) fn cause(&mut self, trouble: Trouble, age_s: u64) {
        match trouble {
            Trouble::Restarts => self.restart_in_turn(age_s),
            Trouble::ThinUplink => self.thin_uplink(age_s),
            // The last member restarts, and must still end its page.
            Trouble::QuorumLost if age_s == 110 => {
                for m in self.working() {
                    self.members[m].restart_us = Some(3 * SECOND_US);
                    self.crash_member(m, false);
                }
            }
            _ if age_s > 0 => {}
            Trouble::ProberClocksAhead => {
                for p in 0..self.probers.len() {
                    self.probers[p].clock.wall_offset_us += 7_200 * SECOND_US as i64;
                    self.crash_prober(p, false);
                }
            }
            Trouble::TwoProbersSick => self.probers[..2].iter_mut().for_each(|p| p.is_sick = true),
            Trouble::ResolverDead => self.probers.iter_mut().for_each(|p| p.is_sick = true),
            Trouble::TwoSecretsGone => {
                self.probers[..2].iter_mut().for_each(|p| p.has_secret = false);
            }
            Trouble::SecretGone => self.probers.iter_mut().for_each(|p| p.has_secret = false),
            Trouble::LeaderCutFromPager => {
                if let Some(m) = self.victim() {
                    self.members[m].reaches_pager = false;
                }
            }
            Trouble::LeaderDiskHangs => {
                if let Some(m) = self.victim() {
                    self.members[m].paused_until = FOR_GOOD_US;
                    self.members[m].disk_hangs = true;
                }
            }
            Trouble::ClocksStepForward | Trouble::ClocksStepBack => {
                (0..self.members.len()).for_each(|m| self.correct_clock(m));
            }
            Trouble::SkewAndDeath => {
                self.kill_for_good();
                if let Some(m) = self.working().pop() {
                    self.members[m].clock.wall_offset_us += 3 * SECOND_US as i64;
                }
            }
            Trouble::QuorumLost => (0..2).for_each(|_| self.kill_for_good()),
        }
    }

    /// The members that work, or that are only restarting. The leader comes first.
    fn working(&self) -> Vec<usize> {
        let works = |m: &usize| !self.members[*m].gone && !self.members[*m].disk_hangs;
        let mut working: Vec<usize> = (0..self.members.len()).filter(works).collect();
        working.sort_by_key(|m| Some(*m) != self.leader());
        working
    }

    /// The leader, or else another member, without which some member can still reach the pager.
    fn victim(&self) -> Option<usize> {
        let working = self.working();
        let is_spare = |m: &usize| working.iter().any(|o| o != m && self.members[*o].reaches_pager);
        working.iter().copied().find(is_spare)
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

    pub(super) fn end_troubles(&mut self) {
        for m in 0..self.members.len() {
            if std::mem::take(&mut self.members[m].disk_hangs) {
                self.end_member(m, true);
            }
            self.members[m].gone = false;
            self.members[m].reaches_pager = true;
        }
        for prober in &mut self.probers {
            prober.is_sick = false;
            prober.has_secret = true;
            prober.uplink_bytes_per_s = None;
        }
        self.heal();
    }
}
