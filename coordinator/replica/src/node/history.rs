//! Connects a member to the files of its history ([`crate::segments`]).

use probity_proto::v1::peer_message::Message as Peer;
use probity_proto::v1::*;

use super::Replica;
use crate::interface::Outputs;
use crate::segments::{SegmentFiles, Segments};

impl Replica {
    /// Makes the member store the segments of the history in `files`. Without this call, the member
    /// discards the segments.
    pub fn keep_history(&mut self, files: impl SegmentFiles + 'static) {
        self.segments = Some(Segments::new(Box::new(files)));
    }

    /// Takes the new history segments out of the state, and stores them as files. Applying a
    /// command can create a segment, so this runs after each command.
    pub(crate) fn store_segments(&mut self) {
        let sealed = probity_core::history::take_sealed(&mut self.state);
        if let Some(segments) = &mut self.segments {
            sealed.into_iter().for_each(|segment| segments.store(segment));
        }
    }

    pub(super) fn tick_segments(&mut self, out: &mut Outputs) {
        // In both cases the state has no list of segments, so all files would look obsolete.
        if self.is_applying() || self.state.meta().cluster_id.is_empty() {
            return;
        }
        let own_id = self.identity().id;
        let stretch = self.stretch();
        if let Some((to, pull)) =
            self.segments.as_mut().and_then(|s| s.tick(&self.state, own_id, stretch))
        {
            self.send_to(to, Peer::SegmentPull(pull), out);
        }
    }

    pub(crate) fn on_segment_pull(&self, from: u64, pull: SegmentPull, out: &mut Outputs) {
        if let Some(segments) = &self.segments {
            self.send_to(from, Peer::SegmentData(segments.answer(pull)), out);
        }
    }

    pub(crate) fn on_segment_data(&mut self, segment: SegmentData) {
        if let Some(segments) = &mut self.segments {
            segments.on_data(segment);
        }
    }

    pub(crate) fn send_to(&self, to: u64, message: Peer, out: &mut Outputs) {
        let own = self.identity();
        let (cluster_id, from) = (own.cluster_id.clone(), own.id);
        out.messages.push(PeerMessage { cluster_id, from, to, message: Some(message) });
    }
}
