//! Decides which faults may be active on this host, and which orders the fault engine gets (rules
//! R4 and R5). The engine enforces leases and `notAfter` by itself. A fault starts only if all of
//! these hold:
//!
//! - An order with the newest fence asks for the fault.
//! - The fault's id was never used on this prober.
//! - The fault's `notAfter` has not passed.
//! - The cluster is not halted.
//!
//! The id of a fault is on the disk before the engine gets the order to start it. So a restarted
//! prober never starts a fault a second time. The fault's lease already counts down during this
//! write. Ending a fault never waits for the disk.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;

/// An order for the fault engine.
#[derive(Debug, Clone, PartialEq)]
pub enum FaultAction {
    /// Start a fault.
    Start {
        /// The id of the fault.
        fault_id: String,
        /// The kind of the fault and its parameters.
        spec: FaultSpec,
        /// The fault ends after this time unless the lease is renewed.
        lease_us: u64,
        /// The fault ends after this time, even if the lease is renewed.
        not_after_us: u64,
    },
    /// Renew the lease of a fault.
    Renew {
        /// The id of the fault.
        fault_id: String,
        /// The new lease, from now.
        lease_us: u64,
    },
    /// End a fault.
    End {
        /// The id of the fault.
        fault_id: String,
        /// The reason, for the report.
        reason: String,
    },
}

/// A fault that cannot start until its id is written to the disk.
#[derive(Debug)]
struct PendingStart {
    fault_id: String,
    spec: FaultSpec,
    lease_us: u64,
    /// When the lease was granted, in cluster time.
    leased_at_us: i64,
    /// The time by which the fault must end, in cluster time.
    not_after_us: i64,
}

/// The faults of a prober, and the reports about them.
#[derive(Debug)]
pub struct FaultBook {
    fence: u64,
    clock_error_us: u64,
    /// Faults that started and have not ended, with their `notAfter` in cluster time.
    active: BTreeMap<String, i64>,
    /// Ids of faults that started or ended here. They never start again.
    used_ids: BTreeSet<String>,
    new_used_ids: Vec<String>,
    /// The ids of faults that may have started before the prober's last restart, and whose end is
    /// not recorded on disk. The prober removes an id when it creates a new report about that
    /// fault.
    inherited_ids: BTreeSet<String>,
    /// Whether the store may lack some ids of faults that ran here. This happens if the store is an
    /// older copy or replaces a damaged store.
    ids_are_incomplete: bool,
    /// Whether the session must still clear the "fault ids lost" flag on disk. That flag warns of
    /// gaps in the prober's list of started faults. `complete_ids` fills the gaps and sets this
    /// field.
    ids_completed: bool,
    actions: Vec<FaultAction>,
    pending_starts: Vec<PendingStart>,
    /// Reports that no coordinator has confirmed, with their numbers, oldest first. They are also
    /// on disk, so the next process can send them.
    reports: Vec<(u64, FaultReport)>,
    /// How many of `reports` were sent on the current stream.
    sent: usize,
    /// The number of the next report.
    next_number: u64,
    /// Reports that are not on the disk yet.
    unsaved: Vec<(u64, FaultReport)>,
    /// The serial numbers of the fault reports that a coordinator has confirmed. These reports must
    /// still be deleted from the disk.
    confirmed: Vec<u64>,
}

/// Whether a fault in this state has ended.
fn is_end(state: FaultState) -> bool {
    match state {
        FaultState::Undone | FaultState::Refused | FaultState::Unknown => true,
        FaultState::Unspecified | FaultState::Wanted | FaultState::Active | FaultState::Seen => {
            false
        }
    }
}

impl FaultBook {
    pub(crate) fn new(
        fence: u64,
        used_ids: Vec<String>,
        reports: Vec<(u64, FaultReport)>,
    ) -> FaultBook {
        let ended: BTreeSet<&str> = reports
            .iter()
            .filter(|(_, r)| is_end(r.state()))
            .map(|(_, r)| r.fault_id.as_str())
            .collect();
        FaultBook {
            fence,
            clock_error_us: 0,
            active: BTreeMap::new(),
            inherited_ids: used_ids
                .iter()
                .filter(|id| !ended.contains(id.as_str()))
                .cloned()
                .collect(),
            used_ids: used_ids.into_iter().collect(),
            ids_are_incomplete: false,
            ids_completed: false,
            new_used_ids: Vec::new(),
            actions: Vec::new(),
            pending_starts: Vec::new(),
            next_number: reports.last().map_or(0, |(number, _)| number + 1),
            reports,
            sent: 0,
            unsaved: Vec::new(),
            confirmed: Vec::new(),
        }
    }

    /// Whether a fault is still active, or a report is not confirmed yet.
    pub fn is_busy(&self) -> bool {
        !self.active.is_empty() || !self.reports.is_empty()
    }

    /// Ends all active faults, because this prober is stopping.
    pub fn end_all(&mut self, reason: &str, now_us: i64) {
        for fault_id in self.active.keys().cloned().collect::<Vec<_>>() {
            self.end(fault_id, reason, now_us);
        }
    }

    /// Returns all used fault ids and all reports, so that the caller can write them to a new,
    /// empty store.
    pub(crate) fn contents(&self) -> (Vec<String>, Vec<(u64, FaultReport)>) {
        (self.used_ids.iter().cloned().collect(), self.reports.clone())
    }

    /// Sets the uncertainty of the prober's clock, which is included in each report.
    pub fn set_clock_error(&mut self, error_us: u64) {
        self.clock_error_us = error_us;
    }

    pub(crate) fn clock_error_us(&self) -> u64 {
        self.clock_error_us
    }

    pub(crate) fn on_connected(&mut self) {
        self.sent = 0;
    }

    /// Returns `false` if a command's fence is older than the newest known fence. Otherwise records
    /// it as the newest fence and returns `true`.
    pub(crate) fn accept_fence(&mut self, fence: u64) -> bool {
        if fence < self.fence {
            return false;
        }
        self.fence = fence;
        true
    }

    /// Cleans up when the prober moves to a new cluster. Ends the old cluster's faults, and drops
    /// their reports. Also resets the fence to 0, because each cluster has its own fences.
    pub(crate) fn on_other_cluster(&mut self) {
        self.fence = 0;
        for pending in std::mem::take(&mut self.pending_starts) {
            self.active.remove(&pending.fault_id);
        }
        for fault_id in self.active.keys().cloned() {
            self.actions.push(FaultAction::End {
                fault_id,
                reason: "the prober joined another cluster".to_owned(),
            });
        }
        self.confirmed.extend(self.reports.drain(..).map(|(number, _)| number));
        self.sent = 0;
    }

    /// Records that the prober may have forgotten which faults it has already started. Call it when
    /// the prober's disk may have lost data. To be safe, the prober then starts none of the faults
    /// in the next desired set.
    pub(crate) fn on_ids_lost(&mut self) {
        (self.ids_are_incomplete, self.ids_completed) = (true, false);
    }

    pub(crate) fn ids_are_incomplete(&self) -> bool {
        self.ids_are_incomplete
    }

    /// Whether `complete_ids` has repaired the prober's list of started faults since the last call.
    ///
    /// A flag on disk, "fault ids lost", warns that this list may have gaps. If the result is
    /// `true`, the caller should clear the flag.
    pub(crate) fn take_ids_completed(&mut self) -> bool {
        std::mem::take(&mut self.ids_completed)
    }

    /// Prevents a fault from starting twice when the prober may have lost data, or when the cluster
    /// knows of a start that the prober does not remember.
    ///
    /// The prober keeps a list of the faults that it has started, and never starts a listed fault.
    /// After a loss of data, the list may have gaps. So this function adds every fault in `wishes`,
    /// the first desired set after the loss. This also blocks faults that never ran: they are
    /// reported as `Unknown`.
    ///
    /// The fence and the deadline (`notAfter`) cannot prevent a second start. The cluster keeps
    /// requesting a fault until it hears that the fault has ended. Each request has the newest
    /// fence, and the deadline may not have passed.
    fn complete_ids(&mut self, wishes: &[FaultWish]) {
        let are_incomplete = std::mem::take(&mut self.ids_are_incomplete);
        self.ids_completed |= are_incomplete;
        for wish in wishes.iter().filter(|wish| are_incomplete || wish.started) {
            if !self.used_ids.contains(&wish.fault_id) {
                self.mark_used(&wish.fault_id);
                self.inherited_ids.insert(wish.fault_id.clone());
            }
        }
    }

    pub(crate) fn on_desired(
        &mut self,
        wishes: Vec<FaultWish>,
        halted: bool,
        lease_us: u64,
        now_us: i64,
    ) {
        let wanted: BTreeMap<&str, &FaultWish> = wishes
            .iter()
            .filter(|w| w.wanted && !halted)
            .map(|w| (w.fault_id.as_str(), w))
            .collect();
        let reason = if halted { "halted" } else { "stop requested" };
        let unwanted: Vec<String> =
            self.active.keys().filter(|id| !wanted.contains_key(id.as_str())).cloned().collect();
        for fault_id in unwanted {
            self.end(fault_id, reason, now_us);
        }
        self.complete_ids(&wishes);
        for wish in &wishes {
            if self.used_ids.contains(&wish.fault_id) {
                self.report_unknown_end(wish, now_us);
                continue;
            }
            let allowed =
                wish.wanted && !halted && wish.fence >= self.fence && wish.not_after_us > now_us;
            match (&wish.spec, allowed) {
                (Some(spec), true) => {
                    self.active.insert(wish.fault_id.clone(), wish.not_after_us);
                    self.mark_used(&wish.fault_id);
                    let (fault_id, spec, not_after_us) =
                        (wish.fault_id.clone(), spec.clone(), wish.not_after_us);
                    self.pending_starts.push(PendingStart {
                        fault_id,
                        spec,
                        lease_us,
                        leased_at_us: now_us,
                        not_after_us,
                    });
                }
                // The fault never started here and never will. Report that, so that the cluster
                // does not wait for it.
                _ => self.report_end(
                    &wish.fault_id,
                    FaultState::Undone,
                    "never started here".to_owned(),
                    now_us,
                    UndoClass::Unspecified,
                ),
            }
        }
    }

    /// Renews the leases of active faults, or ends all faults if the cluster is halted.
    pub(crate) fn on_heartbeat(&mut self, reply: &HeartbeatReply, now_us: i64) {
        if !self.accept_fence(reply.fence) {
            return;
        }
        for fault_id in self.active.keys().cloned().collect::<Vec<_>>() {
            if reply.halted {
                self.end(fault_id, "halted", now_us);
            } else if let Some(pending) =
                self.pending_starts.iter_mut().find(|p| p.fault_id == fault_id)
            {
                (pending.lease_us, pending.leased_at_us) = (reply.lease_us, now_us);
            } else {
                self.actions.push(FaultAction::Renew { fault_id, lease_us: reply.lease_us });
            }
        }
    }

    /// Orders the fault engine to end a fault. A fault that is still waiting to start is cancelled
    /// instead.
    fn end(&mut self, fault_id: String, reason: &str, now_us: i64) {
        let before = self.pending_starts.len();
        self.pending_starts.retain(|p| p.fault_id != fault_id);
        if self.pending_starts.len() < before {
            self.report_end(
                &fault_id,
                FaultState::Undone,
                format!("never started here: {reason}"),
                now_us,
                UndoClass::Unspecified,
            );
        } else {
            self.actions.push(FaultAction::End { fault_id, reason: reason.to_owned() });
        }
    }

    /// Handles an event of the fault engine.
    pub fn on_event(
        &mut self,
        fault_id: &str,
        state: FaultState,
        detail: String,
        undo: UndoClass,
        now_us: i64,
    ) {
        if is_end(state) {
            self.report_end(fault_id, state, detail, now_us, undo);
        } else {
            self.report(fault_id, state, detail, now_us, undo);
        }
    }

    /// Says in the report that [`Self::on_event`] has just made that the fault has met only the
    /// prober's own traffic.
    pub fn mark_own_traffic(&mut self) {
        for (_, report) in self.unsaved.last_mut().into_iter().chain(self.reports.last_mut()) {
            report.met_only_prober = true;
        }
    }

    /// Adds what a fault or a check has found to the report that [`Self::on_event`] has just made.
    pub fn add_findings(&mut self, contacts: &[Contact], helper_end: Option<&HelperEnd>) {
        for (_, report) in self.unsaved.last_mut().into_iter().chain(self.reports.last_mut()) {
            report.contacts = contacts.to_vec();
            report.helper_end = helper_end.cloned();
        }
    }

    fn mark_used(&mut self, fault_id: &str) {
        if self.used_ids.insert(fault_id.to_owned()) && !bugs::is_active(Bug::EndedIdForgotten) {
            self.new_used_ids.push(fault_id.to_owned());
        }
    }

    /// Reports `Unknown` for a fault that dates from before the prober's restart. Otherwise the
    /// cluster would keep waiting to hear that the fault has ended. The fault may have ended
    /// unreported, or may never have started.
    ///
    /// A fault in the engine's journal does not need this report, because the engine sends events
    /// for that fault.
    fn report_unknown_end(&mut self, wish: &FaultWish, now_us: i64) {
        if self.inherited_ids.remove(&wish.fault_id) {
            let detail =
                "this prober was restarted: the fault has ended, but how it ended is unknown";
            self.report(
                &wish.fault_id,
                FaultState::Unknown,
                detail.to_owned(),
                now_us,
                UndoClass::Unspecified,
            );
        }
    }

    fn report_end(
        &mut self,
        fault_id: &str,
        state: FaultState,
        detail: String,
        now_us: i64,
        undo: UndoClass,
    ) {
        self.active.remove(fault_id);
        self.mark_used(fault_id);
        self.report(fault_id, state, detail, now_us, undo);
    }

    fn report(
        &mut self,
        fault_id: &str,
        state: FaultState,
        detail: String,
        now_us: i64,
        undo: UndoClass,
    ) {
        self.inherited_ids.remove(fault_id);
        let report = FaultReport {
            fault_id: fault_id.to_owned(),
            state: state as i32,
            at_us: now_us,
            clock_error_us: self.clock_error_us,
            detail,
            undo: undo as i32,
            contacts: Vec::new(),
            met_only_prober: false,
            helper_end: None,
        };
        self.unsaved.push((self.next_number, report.clone()));
        self.reports.push((self.next_number, report));
        self.next_number += 1;
    }

    /// Takes two lists for the caller to apply to the disk: the new fault reports to write, and the
    /// confirmed reports to delete. A serial number identifies each report.
    pub(crate) fn take_report_changes(&mut self) -> (Vec<(u64, FaultReport)>, Vec<u64>) {
        (std::mem::take(&mut self.unsaved), std::mem::take(&mut self.confirmed))
    }

    /// Takes the queued orders for the fault engine.
    ///
    /// `written` says whether the ids of the new faults are on disk. Start orders stay queued until
    /// then. Without this wait, the prober could start a fault, forget it in a crash, and start it
    /// again.
    pub(crate) fn take_actions(&mut self, written: bool, now_us: i64) -> Vec<FaultAction> {
        let mut actions = std::mem::take(&mut self.actions);
        for pending in if written { std::mem::take(&mut self.pending_starts) } else { Vec::new() } {
            let waited_us = u64::try_from(now_us - pending.leased_at_us).unwrap_or(0);
            let lease_us = pending.lease_us.saturating_sub(waited_us);
            let not_after_us = u64::try_from(pending.not_after_us - now_us).unwrap_or(0);
            if lease_us == 0 || not_after_us == 0 {
                let detail = "never started here: its lease or notAfter expired before its id was \
                    on the disk";
                self.report_end(
                    &pending.fault_id,
                    FaultState::Undone,
                    detail.to_owned(),
                    now_us,
                    UndoClass::Unspecified,
                );
            } else {
                actions.push(FaultAction::Start {
                    fault_id: pending.fault_id,
                    spec: pending.spec,
                    lease_us,
                    not_after_us,
                });
            }
        }
        actions
    }

    /// Takes the newly used fault ids. Each id must be written to the disk before its fault starts.
    pub(crate) fn take_new_used_ids(&mut self) -> Vec<String> {
        std::mem::take(&mut self.new_used_ids)
    }

    /// Returns the next fault report to send to the coordinator. The report then counts as sent
    /// until the prober reconnects. So call this only if the connection can take a message now.
    pub fn next_report(&mut self) -> Option<FaultReport> {
        let (_, report) = self.reports.get(self.sent)?;
        self.sent += 1;
        Some(report.clone())
    }

    /// Removes a report that the coordinators have committed.
    pub fn on_ack(&mut self, ack: &FaultAck) {
        if let Some(i) = self
            .reports
            .iter()
            .position(|(_, r)| r.fault_id == ack.fault_id && r.state == ack.state)
        {
            self.confirmed.push(self.reports.remove(i).0);
            self.sent = self.sent.saturating_sub(usize::from(i < self.sent));
        }
    }
}
