//! Receives messages from other members: checks them, and passes them to raft, to the snapshot
//! transfer, or to the comparisons of clocks and states.

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::peer_message::Message as Peer;
use probity_proto::v1::*;
use prost::Message as _;
use raft::eraftpb;

use crate::Fatal;
use crate::convert;
use crate::interface::Outputs;
use crate::node::Replica;
use crate::snapshot::{SnapshotDownload, SnapshotSource, Staged};
use crate::validate_message::{self, Term};

impl Replica {
    /// Handles a message. Messages for other members and invalid ones are dropped.
    pub(crate) fn on_peer_message(
        &mut self,
        message: PeerMessage,
        out: &mut Outputs,
    ) -> Result<(), Fatal> {
        let identity = self.identity();
        if message.cluster_id != identity.cluster_id || message.to != identity.id {
            return Ok(());
        }
        // To raft, id 0 means "nobody", and the member's own id marks a local message.
        if message.from == 0 || message.from == identity.id {
            out.rejected_messages.push((message.from, "no other member has this id".to_owned()));
            return Ok(());
        }
        if let Some(Peer::Raft(m)) = &message.message
            && !self.accepts(message.from, m, out)?
        {
            return Ok(());
        }
        let Some(raft) = &mut self.raft else { return Ok(()) };
        let counts = is_answer(&message) || bugs::is_active(Bug::AnyMessageCounts);
        if counts && raft.store().is_member(message.from) {
            self.heard.insert(message.from, self.ticks);
        }
        // Entries are most of the traffic, so their messages are not copied.
        if matches!(&message.message, Some(Peer::Raft(m)) if m.snapshot.is_none()) {
            self.on_raft_message(message, out);
            return Ok(());
        }
        match message.message.clone() {
            Some(Peer::Persistence(report)) => self.on_persistence_report(message.from, &report),
            Some(Peer::ClockRequest(ask)) => self.on_clock_request(message.from, &ask, out),
            Some(Peer::ClockReply(tell)) => self.on_clock_reply(message.from, &tell),
            Some(Peer::NotMember(notice)) => return self.on_not_member(&notice),
            Some(Peer::Raft(RaftMessage { snapshot: Some(manifest), .. })) => {
                self.on_snapshot_offer(message, manifest, out);
            }
            Some(Peer::Pull(pull)) => {
                let chunk = SnapshotSource::answer(raft.mut_store().source.as_mut(), &pull)?;
                if !chunk.gone {
                    self.acknowledgements.on_pull(message.from, pull.chunk, self.slow.ticks);
                }
                let reply = PeerMessage {
                    cluster_id: message.cluster_id,
                    from: message.to,
                    to: message.from,
                    message: Some(Peer::Chunk(chunk)),
                };
                out.messages.push(reply);
            }
            Some(Peer::Chunk(chunk)) if self.staging.is_none() => {
                self.on_state_chunk(message.from, chunk, out);
            }
            Some(Peer::Chunk(chunk)) => self.on_snapshot_chunk(message.from, chunk, out),
            Some(Peer::StateHashes(hashes)) => self.on_state_hashes(message.from, hashes),
            Some(Peer::StateRequest(request)) => self.on_state_request(message.from, request, out),
            Some(Peer::StateOffer(manifest)) => self.on_state_offer(message, manifest),
            Some(Peer::SegmentPull(pull)) => self.on_segment_pull(message.from, pull, out),
            Some(Peer::SegmentData(segment)) => self.on_segment_data(segment),
            Some(Peer::Raft(_) | Peer::Packed(_)) | None => {}
        }
        Ok(())
    }

    /// Handles the leader's offer of a snapshot. This member first downloads all chunks of the
    /// snapshot, and only then passes the offer to raft.
    fn on_snapshot_offer(
        &mut self,
        message: PeerMessage,
        manifest: SnapshotManifest,
        out: &mut Outputs,
    ) {
        // If everything in the snapshot is already applied here, raft replies by itself.
        if manifest.index <= self.applied {
            return self.on_raft_message(message, out);
        }
        let is_complete = self.staged.as_ref().is_some_and(|(whole, ..)| *whole == manifest);
        if is_complete || self.staging.as_ref().is_some_and(|s| s.manifest == manifest) {
            return;
        }
        if self.convert_raft_message(message.clone(), out).is_some() {
            self.staging = Some(SnapshotDownload::new(message, manifest));
        }
    }

    /// Adds a chunk to the snapshot that this member is downloading.
    ///
    /// The download began when the leader sent a message that offered the snapshot. This member
    /// holds that message back, and passes it to raft only after the last chunk has arrived.
    fn on_snapshot_chunk(&mut self, from: u64, chunk: SnapshotChunk, out: &mut Outputs) {
        let offered_by = |s: &&mut SnapshotDownload| s.message.from == from;
        let Some(staging) = self.staging.as_mut().filter(offered_by) else { return };
        match staging.take(chunk) {
            Staged::Waiting => {}
            Staged::Broken => self.staging = None,
            Staged::Whole(state, pieces) => {
                let manifest = staging.manifest.clone();
                let offer = staging.message.clone();
                self.staging = None;
                self.on_raft_message(offer, out);
                // raft may have received newer entries during the transfer. Then it ignores the
                // snapshot.
                let restored = self.raft.as_ref().and_then(|raft| raft.snap());
                if restored.is_some_and(|snapshot| is_of(snapshot, &manifest)) {
                    self.staged = Some((manifest, state, pieces));
                }
            }
        }
    }

    /// Checks a message and passes it to raft. Errors from raft are discarded, because they only
    /// mean that raft ignored the message.
    fn on_raft_message(&mut self, message: PeerMessage, out: &mut Outputs) {
        if let (Some(m), Some(raft)) = (self.convert_raft_message(message, out), &mut self.raft) {
            self.log_search.on_message(&mut raft.raft, &m);
            drop(raft.step(m));
        }
    }

    /// Validates a message from another member, and converts it to the raft library's type. If the
    /// message is rejected, records the reason in `out`.
    fn convert_raft_message(
        &mut self,
        message: PeerMessage,
        out: &mut Outputs,
    ) -> Option<eraftpb::Message> {
        let raft = &mut self.raft.as_mut()?.raft;
        let Some(Peer::Raft(m)) = message.message else { return None };
        let checked = m
            .snapshot
            .as_ref()
            .map_or(Ok(()), validate_message::check_manifest)
            .and_then(|()| {
                convert::from_peer(message.from, message.to, m).map_err(|e| e.to_string())
            })
            .and_then(|m| validate_message::check(raft, &m).map(|()| m));
        let own = raft.term;
        let m = checked.map_err(|what| out.rejected_messages.push((message.from, what))).ok()?;
        match self.leaps.check_term(own, &m, self.ticks) {
            Term::Near => return Some(m),
            Term::Leap(term) => raft.become_follower(term, raft::INVALID_ID),
            Term::Far => {}
        }
        let far = format!("term {}, far ahead of term {own}", m.term);
        out.rejected_messages.push((message.from, far));
        None
    }
}

/// Whether the sender of a message must have received one. A member that receives nothing still
/// asks for votes, and reports on its disk.
fn is_answer(message: &PeerMessage) -> bool {
    use eraftpb::MessageType::*;
    let answers = [
        MsgAppendResponse,
        MsgHeartbeatResponse,
        MsgRequestVoteResponse,
        MsgRequestPreVoteResponse,
    ];
    let Some(Peer::Raft(m)) = &message.message else { return false };
    answers.into_iter().any(|answer| answer as u32 == m.msg_type)
}

/// Whether the snapshot that raft is about to restore has this manifest.
fn is_of(snapshot: &eraftpb::Snapshot, manifest: &SnapshotManifest) -> bool {
    let meta = snapshot.get_metadata();
    (meta.index, meta.term) == (manifest.index, manifest.term)
        && *snapshot.data == *manifest.encode_to_vec()
}
