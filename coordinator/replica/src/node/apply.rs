//! Handles raft's `Ready`: persists new entries, and applies committed ones, in place or on another
//! thread ([`crate::apply_job`]). Raft prescribes the order of these steps; see the documentation
//! of its crate.

use probity_core::State;
#[cfg(feature = "sim-bugs")]
use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;
use prost::Message as _;
use raft::eraftpb;

use super::{Early, Replica};
use crate::apply_job::{AppliedJob, ApplyJob};
use crate::entry_load::EntryLoad;
use crate::interface::{Outputs, Reply};
use crate::{Fatal, convert};

impl Replica {
    /// Does the work that raft has pending: stores new entries, sends messages and applies
    /// committed entries. The raft crate hands out this work in batches of type `Ready`. Stops
    /// early after applying `Config::apply_bytes` bytes.
    pub(super) fn drain(&mut self, out: &mut Outputs) -> Result<(), Fatal> {
        let mut applied_bytes = self.apply_waiting(out)?;
        loop {
            let Some(raft) = &mut self.raft else { return Ok(()) };
            if !raft.has_ready() {
                out.more |= !self.waiting.is_empty() && !self.is_applying();
                return Ok(());
            }
            if applied_bytes >= self.config.apply_bytes {
                out.more = true;
                return Ok(());
            }
            let cluster_id = raft.store().identity.cluster_id.clone();
            self.log_search.empty_appends(&mut raft.raft);
            let mut ready = raft.ready();
            let early = ready.take_messages();
            match &mut self.early {
                Some(Early(tell)) => early
                    .into_iter()
                    .filter_map(|m| convert::to_peer(&cluster_id, m))
                    .for_each(tell),
                None => send(&cluster_id, early, out),
            }
            let Some(raft) = &mut self.raft else { return Ok(()) };
            if !ready.snapshot().is_empty() {
                // The hard state and the snapshot are written together, never one without the
                // other.
                let hs = ready.hs().cloned().unwrap_or_else(|| raft.store().hard_state().clone());
                let Some((manifest, state, pieces)) =
                    self.staged.take_if(|(m, ..)| m.index == ready.snapshot().get_metadata().index)
                else {
                    return Err(Fatal::Raft(raft::Error::Store(
                        raft::StorageError::SnapshotOutOfDate,
                    )));
                };
                let (cluster, build) = (state.meta().version, self.config.command_version);
                if cluster > build {
                    return Err(Fatal::Version { cluster, build });
                }
                raft.mut_store().install(&manifest, pieces, &hs)?;
                self.state = *state;
                self.waiting.clear();
                self.beside.forget();
                self.round = None;
                self.applied = manifest.index;
                self.on_state_loaded();
                out.applied = true;
            }
            let Some(raft) = &mut self.raft else { return Ok(()) };
            let hs = ready.hs().cloned();
            raft.mut_store().append(ready.take_entries(), hs.as_ref())?;
            self.collect_reads(ready.take_read_states());
            send(&cluster_id, ready.take_persisted_messages(), out);
            applied_bytes += self.apply(ready.take_committed_entries(), out)?;
            let Some(raft) = &mut self.raft else { return Ok(()) };
            let mut light = raft.advance_append(ready);
            raft.advance_apply_to(self.applied);
            if let Some(commit) = light.commit_index() {
                raft.mut_store().set_commit(commit);
            }
            send(&cluster_id, light.take_messages(), out);
            applied_bytes += self.apply(light.take_committed_entries(), out)?;
            if let Some(raft) = &mut self.raft {
                raft.advance_apply_to(self.applied);
            }
        }
    }

    /// Applies committed entries that had to wait, for example while another thread applied an
    /// earlier command. Stops after about `Config::apply_bytes` bytes. Returns the number of bytes
    /// applied.
    fn apply_waiting(&mut self, out: &mut Outputs) -> Result<u64, Fatal> {
        if self.waiting.is_empty() {
            return Ok(0);
        }
        let bytes = self.apply(Vec::new(), out)?;
        if let Some(raft) = &mut self.raft {
            raft.advance_apply_to(self.applied);
        }
        Ok(bytes)
    }

    /// Queues committed entries, and applies the queue in order. Returns the number of bytes
    /// applied. Entries stay queued while a slow command runs on another thread, or once
    /// `apply_bytes` is reached.
    fn apply(&mut self, entries: Vec<eraftpb::Entry>, out: &mut Outputs) -> Result<u64, Fatal> {
        self.waiting.extend(entries);
        let mut applied_bytes = 0;
        while !self.is_applying()
            && let Some(entry) = self.waiting.pop_front()
        {
            applied_bytes += entry.data.len() as u64;
            self.apply_entry(entry, out)?;
            if applied_bytes >= self.config.apply_bytes {
                break;
            }
        }
        Ok(applied_bytes)
    }

    fn apply_entry(&mut self, entry: eraftpb::Entry, out: &mut Outputs) -> Result<(), Fatal> {
        if let Some(tell) = &mut self.watch {
            tell(entry.index, entry.term, &entry.data);
        }
        let mut load = EntryLoad::default();
        if entry.entry_type == eraftpb::EntryType::EntryConfChangeV2 {
            self.apply_conf_change(&entry, out)?;
        } else if !entry.data.is_empty() {
            if self.is_large(&entry) {
                self.start_job(entry);
                return Ok(());
            }
            let command = Command::decode(&entry.data[..])
                .map_err(|_| Fatal::Entry { index: entry.index })?;
            if self.is_long(&command) {
                self.start_job(entry);
                return Ok(());
            }
            load = EntryLoad::of(&command, entry.data.len());
            let result = self.apply_command(entry.index, &command);
            self.check_version()?;
            if let Some(tag) = self.own_tag(&entry.context) {
                out.replies.push((tag, Reply::Applied { index: entry.index, result }));
            }
        }
        self.store_segments();
        self.applied = entry.index;
        self.save_if_scheduled(load);
        out.applied = true;
        Ok(())
    }

    fn apply_command(&mut self, index: u64, command: &Command) -> CommandResult {
        #[cfg(feature = "sim-bugs")]
        if bugs::is_active(Bug::ApplyBeforeCommit) && index <= self.rash {
            let applied = Applied { index, ..Applied::default() };
            return CommandResult { result: Some(command_result::Result::Applied(applied)) };
        }
        probity_core::apply(&mut self.state, index, command)
    }

    fn collect_reads(&mut self, states: Vec<raft::ReadState>) {
        for read in states {
            if let Some(tag) = self.own_tag(&read.request_ctx) {
                self.reads.push((read.index, tag));
            }
        }
    }

    pub(super) fn answer_reads(&mut self, out: &mut Outputs) {
        let applied = self.applied;
        self.reads.retain(|(index, tag)| {
            let ready = *index <= applied;
            if ready {
                out.replies.push((*tag, Reply::ReadReady));
            }
            !ready
        });
    }

    /// Extracts the caller's tag from the `context` bytes that raft carries with a proposal or a
    /// read. Returns `None` if the context comes from another member, or from before this member's
    /// last start.
    pub(crate) fn own_tag(&self, context: &[u8]) -> Option<u64> {
        let (incarnation, tag) = context.split_first_chunk::<8>()?;
        (u64::from_le_bytes(*incarnation) == self.incarnation)
            .then(|| tag.try_into().ok().map(u64::from_le_bytes))?
    }

    /// Fails if the cluster's command version is newer than this build understands. The error stops
    /// this member before its state can differ from that of the other members.
    pub(crate) fn check_version(&self) -> Result<(), Fatal> {
        let (cluster, build) = (self.state.meta().version, self.config.command_version);
        if cluster > build { Err(Fatal::Version { cluster, build }) } else { Ok(()) }
    }

    /// Lets another thread apply slow commands. For each slow command, this member calls `run` with
    /// an `ApplyJob`. `run` must hand the job to another thread and return at once. The caller must
    /// later pass the job's result back as [`Input::Applied`](crate::Input::Applied).
    pub fn apply_beside(&mut self, run: impl FnMut(ApplyJob) + Send + 'static) {
        self.beside.run = Some(Box::new(run));
    }

    /// Whether another thread holds the state to apply a slow command. [`Replica::state`] must not
    /// be read then.
    pub fn is_applying(&self) -> bool {
        self.beside.is_running()
    }

    /// Whether an entry is so large that even decoding it is slow.
    pub(crate) fn is_large(&self, entry: &eraftpb::Entry) -> bool {
        self.beside.run.is_some() && entry.data.len() > self.config.apply_in_place_bytes_max
    }

    /// Whether a command should be applied on a background thread, because it changes very many
    /// records of the state.
    pub(crate) fn is_long(&self, command: &Command) -> bool {
        self.beside.run.is_some()
            && probity_core::is_long(&self.state, command, self.config.apply_rows_max)
    }

    /// Starts a job that applies `entry` on another thread. The state moves into the job.
    pub(crate) fn start_job(&mut self, entry: eraftpb::Entry) {
        let Some(run) = &mut self.beside.run else { return };
        // Keep a copy of the members and the log time, which this thread still needs.
        let mut outline = State::new();
        outline.meta.put(self.state.meta().clone());
        for member in self.state.members.iter() {
            outline.members.put(member.clone());
        }
        self.beside.started += 1;
        self.beside.running = Some(self.beside.started);
        run(ApplyJob {
            number: self.beside.started,
            index: entry.index,
            data: entry.data,
            context: entry.context,
            state: std::mem::replace(&mut self.state, outline),
        });
    }

    /// Completes a job that applied a slow command on another thread, and takes the state back from
    /// the job.
    pub(crate) fn finish_job(&mut self, job: AppliedJob, out: &mut Outputs) -> Result<(), Fatal> {
        if self.beside.running.take_if(|running| *running == job.number).is_none() {
            // A snapshot has replaced the state, or the file was opened again.
            return Ok(());
        }
        self.state = job.state;
        self.store_segments();
        let result = job.result.ok_or(Fatal::Entry { index: job.index })?;
        self.check_version()?;
        if let Some(tag) = self.own_tag(&job.context) {
            out.replies.push((tag, Reply::Applied { index: job.index, result }));
        }
        self.applied = job.index;
        self.save_if_scheduled(job.load);
        out.applied = true;
        Ok(())
    }
}

fn send(cluster_id: &str, messages: Vec<eraftpb::Message>, out: &mut Outputs) {
    out.messages.extend(messages.into_iter().filter_map(|m| convert::to_peer(cluster_id, m)));
}
