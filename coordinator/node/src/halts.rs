//! Passes changes of the pending halts on to the probers of this member.

use probity_core::desired::Touched;

use crate::Node;

impl Node {
    /// Whether this member has a pending halt (a request to end all faults). A halt is pending
    /// until the leader commits or refuses it. A pending halt is already in effect.
    pub fn halt_latched(&self) -> bool {
        self.shared.halt_latch.is_on()
    }

    /// Puts a halt (a request to end all faults) into effect on this member, without waiting for
    /// the commit. Returns the halt's sequence number, and `false` if the request is a repeat.
    ///
    /// This member forgets the halt when the leader commits or refuses it, or when an operator
    /// cancels all halts.
    pub fn take_halt(&self, caller: &str, request_id: &str) -> (u64, bool) {
        let taken = self.shared.halt_latch.take(caller, request_id);
        self.shared.fleet.wake(&Touched::Everybody);
        taken
    }

    /// Forgets a pending halt that the leader has committed or refused.
    pub fn settle_halt(&self, id: u64) {
        self.shared.halt_latch.settle(id);
        self.shared.fleet.wake(&Touched::Everybody);
    }

    /// Cancels the pending halts up to this one.
    pub fn lift_halts(&self, up_to: u64) {
        self.shared.halt_latch.lift(up_to);
        self.shared.fleet.wake(&Touched::Everybody);
    }
}
