//! The limits of the commands that report attempts to send notifications.

use probity_proto::v1::{EffectsDone, SentLate};

use super::{FieldChecks, LATE_EPISODES_MAX};

impl FieldChecks {
    pub(super) fn effects_done(&mut self, op: &EffectsDone) {
        for done in &op.done {
            self.episode(&done.episode).name("the receiver", &done.receiver);
        }
    }

    pub(super) fn sent_late(&mut self, op: &SentLate) {
        self.name("the receiver", &op.receiver);
        self.at_most("the report", op.episodes.len(), LATE_EPISODES_MAX, "episodes");
        for episode in &op.episodes {
            self.episode(episode);
        }
    }
}
