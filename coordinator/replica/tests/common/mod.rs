//! Runs members in memory. Their network delivers messages at once, unless a test cuts a link.

#![allow(dead_code, unreachable_pub, reason = "each test file uses its share of it")]

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};

use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_replica::{
    Config, Fatal, Handover, HandoverReason, Input, LogFile, Medium, OpenError, Outputs, Replica,
    Reply, Role, StoreFiles,
};
use prost::Message as _;

/// A disk in memory. A member finds its data again after a crash, and a test can make the disk full
/// or broken.
#[derive(Debug, Clone, Default)]
pub struct Disk(Arc<Mutex<DiskState>>);

#[derive(Debug, Default)]
struct DiskState {
    /// The redb file, and the two log files.
    files: [Vec<u8>; 3],
    /// The most bytes that the disk holds. 0 means no limit.
    limit: u64,
    sync_fails: bool,
    syncs: u64,
    /// The number of writes that still succeed. The write after them fails as if the disk were
    /// full. Later writes succeed again.
    full_after: Option<u64>,
}

impl Disk {
    /// Limits the size of the disk. 0 lifts the limit.
    pub fn limit(&self, bytes: u64) {
        self.0.lock().expect("not poisoned").limit = bytes;
    }

    pub fn fail_syncs(&self, on: bool) {
        self.0.lock().expect("not poisoned").sync_fails = on;
    }

    /// Makes a single future write fail with a "disk full" error. `after` is the number of writes
    /// that succeed first.
    pub fn fail_writes(&self, after: u64) {
        self.0.lock().expect("not poisoned").full_after = Some(after);
    }

    pub fn room_again(&self) {
        self.0.lock().expect("not poisoned").full_after = None;
    }

    /// The size of all files together.
    pub fn len(&self) -> u64 {
        self.0.lock().expect("not poisoned").len()
    }

    /// Copies the present content to another disk.
    pub fn copy(&self) -> Disk {
        let files = self.0.lock().expect("not poisoned").files.clone();
        Disk(Arc::new(Mutex::new(DiskState { files, ..DiskState::default() })))
    }

    pub fn files(&self) -> Result<StoreFiles, redb::DatabaseError> {
        let state = redb::Builder::new().create_with_backend(File(self.0.clone(), 0))?;
        let log_file = |number| -> LogFile { Box::new(File(self.0.clone(), number)) };
        Ok(StoreFiles { state, log: [log_file(1), log_file(2)] })
    }
}

impl DiskState {
    fn len(&self) -> u64 {
        self.files.iter().map(|file| file.len() as u64).sum()
    }
}

impl Medium for Disk {
    fn open(&mut self) -> Result<StoreFiles, redb::DatabaseError> {
        self.files()
    }

    fn bytes(&self) -> u64 {
        self.0.lock().expect("not poisoned").files[0].len() as u64
    }
}

/// A handle to one file on an in-memory disk. The `usize` selects the file: 0 is the redb file, and
/// 1 and 2 are the log files.
#[derive(Debug)]
struct File(Arc<Mutex<DiskState>>, usize);

impl redb::StorageBackend for File {
    fn len(&self) -> Result<u64, redb::BackendError> {
        Ok(self.0.lock().expect("not poisoned").files[self.1].len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), redb::BackendError> {
        let file = &self.0.lock().expect("not poisoned").files[self.1];
        let from = offset as usize;
        let found = file
            .get(from..from + out.len())
            .ok_or(std::io::Error::from(std::io::ErrorKind::UnexpectedEof))?;
        out.copy_from_slice(found);
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), redb::BackendError> {
        let mut disk = self.0.lock().expect("not poisoned");
        let growth = len.saturating_sub(disk.files[self.1].len() as u64);
        if disk.limit != 0 && growth > 0 && disk.len() + growth > disk.limit {
            return Err(std::io::Error::from(std::io::ErrorKind::StorageFull).into());
        }
        disk.files[self.1].resize(len as usize, 0);
        Ok(())
    }

    fn sync_data(&self) -> Result<(), redb::BackendError> {
        let mut disk = self.0.lock().expect("not poisoned");
        disk.syncs += 1;
        if disk.sync_fails {
            Err(std::io::Error::other("the medium is broken").into())
        } else {
            Ok(())
        }
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), redb::BackendError> {
        let mut disk = self.0.lock().expect("not poisoned");
        match &mut disk.full_after {
            Some(0) => {
                disk.full_after = None;
                return Err(std::io::Error::from(std::io::ErrorKind::StorageFull).into());
            }
            Some(left) => *left -= 1,
            None => {}
        }
        let from = offset as usize;
        disk.files[self.1]
            .get_mut(from..from + data.len())
            .ok_or(std::io::Error::from(std::io::ErrorKind::UnexpectedEof))?
            .copy_from_slice(data);
        Ok(())
    }
}

/// A group of members and the network between them.
pub struct Net {
    pub config: Config,
    pub members: BTreeMap<u64, Replica>,
    pub disks: BTreeMap<u64, Disk>,
    /// Links that lose all messages, as (from, to).
    pub cut: BTreeSet<(u64, u64)>,
    /// The member that gets only small messages.
    pub narrow: Option<u64>,
    /// The error that stopped each member.
    pub ended: BTreeMap<u64, Fatal>,
    pub replies: Vec<(u64, u64, Reply)>,
    /// The leadership transfers that have begun, each with the id of the leader that began it.
    pub handovers: Vec<(u64, Handover)>,
    /// Whether each member starts with a `Medium`, which lets it reopen its files. A member must
    /// reopen its files to recover from a full disk.
    pub media: bool,
    /// The simulated clock. When a test submits a command through `Net`, the command gets this
    /// value as its timestamp.
    pub time_us: i64,
    next_tag: u64,
    incarnation: u64,
}

pub const CLUSTER: &str = "test";

impl Net {
    /// Creates an initialised group with a leader.
    pub fn formed(ids: &[u64]) -> Net {
        Net::with(
            Config {
                log_entries_max: 200,
                flush_entries: 50,
                piece_bytes: 1_000,
                changes_bytes_min: 20_000,
                ..Config::default()
            },
            ids,
        )
    }

    pub fn empty(config: Config) -> Net {
        Net {
            config,
            members: BTreeMap::new(),
            disks: BTreeMap::new(),
            cut: BTreeSet::new(),
            narrow: None,
            ended: BTreeMap::new(),
            replies: Vec::new(),
            handovers: Vec::new(),
            media: false,
            time_us: 0,
            next_tag: 1,
            incarnation: 1,
        }
    }

    pub fn with(config: Config, ids: &[u64]) -> Net {
        let mut net = Net::empty(config);
        net.form(ids);
        net
    }

    /// Creates a Raft group in which each member has a `Medium`. The `Medium` lets a member reopen
    /// its files, and so recover from a full disk.
    pub fn on_media(ids: &[u64]) -> Net {
        let mut net = Net::empty(Config {
            log_entries_max: 200,
            flush_entries: 50,
            piece_bytes: 1_000,
            changes_bytes_min: 20_000,
            ..Config::default()
        });
        net.media = true;
        net.form(ids);
        net
    }

    pub fn form(&mut self, ids: &[u64]) {
        for id in ids {
            self.start(*id).expect("it opens");
            let member = self.members.get_mut(id).expect("it runs");
            member.form(&formation(CLUSTER, 1, ids)).expect("it forms");
        }
        self.until("a leader", |net| net.leader().is_some());
        let members = ids.iter().map(|id| record(*id, &format!("c{id}"))).collect();
        let op = Op::InitCluster(InitCluster {
            cluster_id: CLUSTER.to_owned(),
            version: 1,
            members,
            ..InitCluster::default()
        });
        self.change(op).expect("initialised");
    }

    /// Starts a member on its disk. The disk is new at the first start.
    pub fn start(&mut self, id: u64) -> Result<(), OpenError> {
        let disk = self.disks.entry(id).or_default().clone();
        let files = disk.files().map_err(|e| OpenError::Store(e.into()))?;
        self.incarnation += 1;
        let config = Config { new_id: id, ..self.config.clone() };
        let replica = match self.media {
            true => Replica::open_on(config, files, Box::new(disk), self.incarnation)?,
            false => Replica::open(config, files, self.incarnation)?,
        };
        self.members.insert(id, replica);
        self.ended.remove(&id);
        Ok(())
    }

    pub fn crash(&mut self, id: u64) {
        self.members.remove(&id);
    }

    pub fn member(&self, id: u64) -> &Replica {
        self.members
            .get(&id)
            .unwrap_or_else(|| panic!("{id} does not run: {:?}", self.ended.get(&id)))
    }

    /// Cuts a member off from all others, or connects it again.
    pub fn isolate(&mut self, id: u64, on: bool) {
        for other in self.disks.keys().filter(|other| **other != id) {
            for pair in [(id, *other), (*other, id)] {
                if on {
                    self.cut.insert(pair)
                } else {
                    self.cut.remove(&pair)
                };
            }
        }
    }

    /// Steps one member, and delivers messages until none is left.
    pub fn step(&mut self, id: u64, input: Input) {
        self.step_all(id, vec![input]);
    }

    /// Steps one member with several inputs at once, and delivers messages until none is left.
    pub fn step_all(&mut self, id: u64, inputs: Vec<Input>) {
        let mut todo = VecDeque::from([(id, inputs)]);
        while let Some((to, inputs)) = todo.pop_front() {
            let Some(replica) = self.members.get_mut(&to) else { continue };
            let outputs: Outputs = match replica.step(inputs) {
                Ok(outputs) => outputs,
                Err(fatal) => {
                    self.members.remove(&to);
                    self.ended.insert(to, fatal);
                    continue;
                }
            };
            self.handovers.extend(outputs.handovers.into_iter().map(|handover| (to, handover)));
            self.replies.extend(outputs.replies.into_iter().map(|(tag, reply)| (to, tag, reply)));
            for message in outputs.messages {
                let is_too_large = self.narrow == Some(message.to) && message.encoded_len() > 500;
                if !self.cut.contains(&(message.from, message.to)) && !is_too_large {
                    todo.push_back((message.to, vec![Input::Peer(message)]));
                }
            }
        }
    }

    pub fn tick(&mut self) {
        for id in self.members.keys().copied().collect::<Vec<_>>() {
            // The random numbers depend on the id only, so each run is the same.
            if let Some(member) = self.members.get_mut(&id) {
                member.set_election_timeout(10 + (id as usize * 3) % 10);
            }
            self.step(id, Input::Tick);
        }
    }

    pub fn until(&mut self, what: &str, done: impl Fn(&Net) -> bool) {
        for _ in 0..2_000 {
            if done(self) {
                return;
            }
            self.tick();
        }
        panic!(
            "never: {what}; {:#?} {:?}",
            self.members.values().map(Replica::status).collect::<Vec<_>>(),
            self.ended
        );
    }

    pub fn ticks(&mut self, n: usize) {
        (0..n).for_each(|_| self.tick());
    }

    /// Returns the leader of the newest term.
    pub fn leader(&self) -> Option<u64> {
        let statuses = self.members.values().map(Replica::status);
        statuses.filter(|s| s.role == Role::Leader).max_by_key(|s| s.term).map(|s| s.identity.id)
    }

    pub fn ask(&mut self, id: u64, input: impl FnOnce(u64) -> Input) -> Option<Reply> {
        let tag = self.next_tag;
        self.next_tag += 1;
        self.step(id, input(tag));
        for _ in 0..100 {
            if let Some(at) = self.replies.iter().position(|(from, t, _)| (*from, *t) == (id, tag))
            {
                return Some(self.replies.remove(at).2);
            }
            self.tick();
        }
        None
    }

    fn answer(&mut self, input: impl Fn(u64, Command) -> Input, op: Op) -> Result<Applied, String> {
        let leader = self.leader().ok_or("no leader")?;
        let command =
            Command { version: 1, time_us: self.time_us, op: Some(op), ..Command::default() };
        match self.ask(leader, |tag| input(tag, command)) {
            Some(Reply::Applied {
                result: CommandResult { result: Some(command_result::Result::Applied(applied)) },
                ..
            }) => Ok(applied),
            Some(Reply::Applied {
                result: CommandResult { result: Some(command_result::Result::Refused(refused)) },
                ..
            }) => Err(refused.message),
            other => Err(format!("{other:?}")),
        }
    }

    /// Proposes a change at the leader, and waits for its result.
    pub fn change(&mut self, op: Op) -> Result<Applied, String> {
        self.answer(|tag, command| Input::Propose { tag, command: command.encode_to_vec() }, op)
    }

    pub fn configure(&mut self, op: Op) -> Result<Applied, String> {
        self.answer(|tag, command| Input::Configure { tag, command }, op)
    }

    /// Adds a new member, as `probity cluster join` does.
    pub fn join(&mut self, member: MemberRecord) -> Result<(), String> {
        let id = member.id;
        self.configure(Op::AddMember(AddMember { member: Some(member) }))?;
        self.members.get_mut(&id).expect("it runs").join(CLUSTER).expect("it joins");
        Ok(())
    }

    /// Commits a sample change to the cluster's state. The change is a `SetHalt` command, which
    /// stores the text `reason`.
    pub fn write(&mut self, reason: &str) {
        self.change(Op::SetHalt(SetHalt { reason: reason.to_owned() })).expect("applied");
    }

    pub fn fill(&mut self, entries: usize) {
        (0..entries).for_each(|i| self.write(&format!("{i}")));
    }

    /// Whether a leader started to hand over to `to` for this reason.
    pub fn handed_over(&self, leader: u64, to: u64, reason: HandoverReason) -> bool {
        self.handovers.contains(&(leader, Handover { to, reason }))
    }

    pub fn voters(&self) -> Vec<u64> {
        self.leader().map(|l| self.member(l).status().voters).unwrap_or_default()
    }

    /// Waits until these are the voters and no change is in progress.
    pub fn wait_for_voters(&mut self, voters: &[u64]) {
        let is = |s: &probity_replica::Status| s.voters == voters && s.voters_outgoing.is_empty();
        self.until(&format!("voters {voters:?}"), |net| {
            net.leader().is_some_and(|l| is(&net.member(l).status()))
        });
        self.ticks(2);
    }

    /// Checks that all members have applied the same entries and have the same state.
    pub fn assert_equal(&mut self) {
        self.ticks(40);
        let members: Vec<u64> = self.members.keys().copied().collect();
        let mut seen = BTreeSet::new();
        for id in members {
            let member = self.members.get_mut(&id).expect("it runs");
            member.flush().expect("it is written");
            seen.insert((member.status().applied, member.state().hash(), member.status().voters));
        }
        assert_eq!(seen.len(), 1, "{seen:?}");
    }
}

pub fn formation(cluster_id: &str, attempt: u32, ids: &[u64]) -> Formation {
    let members = ids.iter().map(|id| record(*id, &format!("c{id}"))).collect();
    Formation { cluster_id: cluster_id.to_owned(), attempt, members }
}

pub fn record(id: u64, name: &str) -> MemberRecord {
    MemberRecord {
        id,
        name: name.to_owned(),
        address: format!("127.0.0.1:{id}"),
        max_command_version: 1,
        ..MemberRecord::default()
    }
}
