//! The limits of what the leader commits about the streams of probers.

use probity_proto::v1::{AcceptRows, ProberCopy};

use super::FieldChecks;

impl FieldChecks {
    pub(super) fn accept_rows(&mut self, op: &AcceptRows) {
        for row in &op.rows {
            self.name("the name of a prober", &row.prober).id("the spool id", &row.spool_id);
        }
    }

    pub(super) fn prober_copy(&mut self, op: &ProberCopy) {
        self.name("the name of a prober", &op.prober);
        self.id("an address", &op.working).id("an address", &op.refused);
    }
}
