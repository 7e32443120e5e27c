//! A simulated disk with the files of a store. When the power fails, writes that were not synced
//! can be lost, or torn into sectors.
//!
//! The simulation runs in one thread. The lock is only needed for redb's trait.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use probity_replica::{LogFile, Medium, StoreFiles};

use crate::rng::Rng;

/// The unit that a disk writes completely or not at all.
const SECTOR: usize = 512;

/// How many of a file's most recent sync calls are safe from simulated bit rot. The data that these
/// calls wrote is never damaged. A database commit needs up to two calls, so four calls protect at
/// least the last two commits.
const SYNCS_SPARED: usize = 4;

/// Whether the host dies before or after the operation takes effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum When {
    Before,
    After,
}

/// The operation at which the host dies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum At {
    Write,
    Sync,
    Any,
}

#[derive(Debug, Clone, Copy)]
struct Trap {
    left: u64,
    at: At,
    when: When,
}

#[derive(Debug)]
enum Pending {
    Write(u64, Vec<u8>),
    Len(u64),
}

#[derive(Debug, Default)]
struct File {
    /// The content that a read returns. It includes writes that are not synced yet.
    current: Vec<u8>,
    /// The content that survives a power failure.
    durable: Vec<u8>,
    pending: Vec<Pending>,
    /// The ranges that the last syncs wrote, newest first.
    recent: VecDeque<Vec<(u64, u64)>>,
}

#[derive(Debug, Default)]
struct Inner {
    /// The redb file, and the two log files of a member.
    files: [File; 3],
    trap: Option<Trap>,
    /// The host died during an operation.
    dead: bool,
    /// The number of the host's current life, which grows with each restart. File handles from an
    /// earlier life are rejected.
    life: u64,
    writes: u64,
    syncs: u64,
    /// How many bytes can still be written; `None` means no limit.
    free_bytes: Option<u64>,
    /// Whether the next sync fails.
    sync_fails: bool,
    sync_failed: bool,
    /// Whether a bit was changed by bit rot.
    rotten: bool,
    /// Whether the disk contains a complete database.
    created: bool,
}

/// A disk. Clones refer to the same disk.
#[derive(Debug, Clone, Default)]
pub(crate) struct Disk(Arc<Mutex<Inner>>);

/// The handle of one file on a disk.
#[derive(Debug)]
struct Handle {
    disk: Disk,
    file: usize,
    life: u64,
}

fn apply(image: &mut Vec<u8>, op: &Pending) {
    match op {
        Pending::Write(offset, data) => {
            let (from, to) = (*offset as usize, *offset as usize + data.len());
            if image.len() < to {
                image.resize(to, 0);
            }
            image[from..to].copy_from_slice(data);
        }
        Pending::Len(len) => image.resize(*len as usize, 0),
    }
}

/// Applies a write that a power failure interrupted: only some of its sectors arrive.
fn tear(op: &Pending, rng: &mut Rng, image: &mut Vec<u8>) {
    let Pending::Write(offset, data) = op else { return };
    let (mut at, mut rest) = (*offset as usize, &data[..]);
    while !rest.is_empty() {
        let (in_sector, later) = rest.split_at(rest.len().min(SECTOR - at % SECTOR));
        if rng.percent(50) {
            apply(image, &Pending::Write(at as u64, in_sector.to_vec()));
        }
        (at, rest) = (at + in_sector.len(), later);
    }
}

impl Disk {
    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Opens the database on this disk. The returned handle stops working when the simulated
    /// process ends, so each restart must open the database again.
    pub(crate) fn open(&self) -> Result<redb::Database, redb::DatabaseError> {
        let life = {
            let mut inner = self.inner();
            // An incomplete new store has a temporary name, so the next start creates a new one.
            if !inner.created {
                inner.files = Default::default();
            }
            inner.life
        };
        let opened = redb::Builder::new().set_cache_size(8 << 20).create_with_backend(Handle {
            disk: self.clone(),
            file: 0,
            life,
        })?;
        self.inner().created = true;
        Ok(opened)
    }

    /// Plans a crash of the host during a future disk operation. `at` selects the kind of
    /// operation. The next `n` operations of that kind succeed, and the one after them crashes the
    /// host. `when` says whether that last operation still takes effect.
    pub(crate) fn set_trap(&self, n: u64, at: At, when: When) {
        self.inner().trap = Some(Trap { left: n, at, when });
    }

    /// Cancels the crash that `set_trap` has planned.
    pub(crate) fn clear_trap(&self) {
        self.inner().trap = None;
    }

    /// Whether the host died during an operation.
    pub(crate) fn is_dead(&self) -> bool {
        self.inner().dead
    }

    /// Limits how many more bytes can be written.
    pub(crate) fn set_room(&self, free_bytes: Option<u64>) {
        self.inner().free_bytes = free_bytes;
    }

    pub(crate) fn has_limit(&self) -> bool {
        self.inner().free_bytes.is_some()
    }

    /// Makes the next sync fail, once.
    pub(crate) fn fail_next_sync(&self) {
        self.inner().sync_fails = true;
    }

    /// Cancels the sync failure that `fail_next_sync` has planned.
    pub(crate) fn mend_syncs(&self) {
        self.inner().sync_fails = false;
    }

    /// Whether a sync has failed since the last call.
    pub(crate) fn take_sync_failed(&self) -> bool {
        std::mem::take(&mut self.inner().sync_failed)
    }

    /// Replaces the disk by an empty one.
    pub(crate) fn wipe(&self) {
        let mut inner = self.inner();
        let life = inner.life + 1;
        *inner = Inner { life, ..Inner::default() };
    }

    pub(crate) fn is_rotten(&self) -> bool {
        self.inner().rotten
    }

    /// Simulates bit rot: flips up to `bits` random bits, and returns how many were flipped. The
    /// disk must not be in use.
    ///
    /// The data of the latest commits is never damaged. The store would mistake such damage for a
    /// write that a power failure interrupted, and so would not report it.
    pub(crate) fn rot(&self, bits: u64, rng: &mut Rng) -> u64 {
        let mut inner = self.inner();
        let mut done = 0;
        for _ in 0..bits {
            // Half of the bits are in the redb file.
            let file = &mut inner.files[*rng.pick(&[0, 0, 1, 2])];
            let len = file.current.len() as u64;
            let at = rng.below(len);
            let bit = 1u8 << rng.below(8);
            let spared = file.recent.iter().flatten().any(|(from, to)| (*from..*to).contains(&at));
            if len == 0 || spared || file.current[at as usize] == 0 {
                continue;
            }
            file.current[at as usize] ^= bit;
            file.durable[at as usize] ^= bit;
            inner.rotten = true;
            done += 1;
        }
        done
    }

    /// The numbers of syncs and writes so far.
    pub(crate) fn work(&self) -> (u64, u64) {
        let inner = self.inner();
        (inner.syncs, inner.writes)
    }

    /// Simulates that the process is killed while its host keeps running. No write is lost, because
    /// the operating system still flushes the unsynced writes to disk.
    pub(crate) fn kill(&self) {
        let mut inner = self.inner();
        inner.files.iter_mut().for_each(File::sync);
        inner.next_life();
    }

    /// The power failed. Returns how many unsynced operations were lost, and how many were torn.
    pub(crate) fn cut_power(&self, rng: &mut Rng) -> (u64, u64) {
        let mut inner = self.inner();
        // Either no pending operation arrives, or any part of them in any order.
        let everything_lost = rng.percent(30);
        let (mut lost, mut torn) = (0, 0);
        for file in &mut inner.files {
            for op in file.take_pending() {
                match if everything_lost { 0 } else { rng.below(3) } {
                    0 => lost += 1,
                    1 => apply(&mut file.durable, &op),
                    _ => {
                        torn += 1;
                        tear(&op, rng, &mut file.durable);
                    }
                }
            }
            file.current = file.durable.clone();
        }
        inner.next_life();
        (lost, torn)
    }
}

impl File {
    /// Makes all pending operations durable.
    fn sync(&mut self) {
        self.take_pending().iter().for_each(|op| apply(&mut self.durable, op));
    }

    /// Removes and returns the operations that are not synced yet. Also remembers which byte ranges
    /// they wrote, because simulated bit rot must not damage recently written data.
    fn take_pending(&mut self) -> Vec<Pending> {
        let pending = std::mem::take(&mut self.pending);
        let range = |op: &Pending| match op {
            Pending::Write(at, data) => Some((*at, at + data.len() as u64)),
            Pending::Len(_) => None,
        };
        let written: Vec<(u64, u64)> = pending.iter().filter_map(range).collect();
        if !written.is_empty() {
            self.recent.push_front(written);
            self.recent.truncate(SYNCS_SPARED);
        }
        pending
    }
}

impl Inner {
    fn next_life(&mut self) {
        self.trap = None;
        self.dead = false;
        self.sync_fails = false;
        self.life += 1;
    }

    /// Decides whether the current disk operation crashes the host. `set_trap` plans a crash with a
    /// countdown, for example "after three more writes". The argument `at` says whether the current
    /// operation is a write or a sync. Only operations of the planned kind advance the countdown.
    ///
    /// If the crash is due, marks the host as dead and returns the timing of the crash: before or
    /// after the operation takes effect. Otherwise returns `None`.
    fn check_trap(&mut self, at: At) -> Option<When> {
        let trap = self.trap.as_mut().filter(|t| t.at == At::Any || t.at == at)?;
        if trap.left > 0 {
            trap.left -= 1;
            return None;
        }
        let when = trap.when;
        self.trap = None;
        self.dead = true;
        Some(when)
    }
}

fn dead_host_error() -> io::Error {
    io::Error::other("the simulated host is dead")
}

impl Handle {
    fn alive(&self) -> io::Result<MutexGuard<'_, Inner>> {
        let inner = self.disk.inner();
        if inner.dead || inner.life != self.life { Err(dead_host_error()) } else { Ok(inner) }
    }

    fn change(&self, op: Pending) -> io::Result<()> {
        let mut inner = self.alive()?;
        let bytes = match &op {
            Pending::Write(_, data) => data.len() as u64,
            Pending::Len(len) => len.saturating_sub(inner.files[self.file].current.len() as u64),
        };
        match &mut inner.free_bytes {
            Some(free_bytes) if *free_bytes < bytes => {
                return Err(io::ErrorKind::StorageFull.into());
            }
            Some(free_bytes) => *free_bytes -= bytes,
            None => {}
        }
        let died = inner.check_trap(At::Write);
        if died != Some(When::Before) {
            inner.writes += 1;
            let file = &mut inner.files[self.file];
            apply(&mut file.current, &op);
            file.pending.push(op);
        }
        if died.is_some() { Err(dead_host_error()) } else { Ok(()) }
    }
}

impl redb::StorageBackend for Handle {
    fn len(&self) -> Result<u64, redb::BackendError> {
        Ok(self.alive()?.files[self.file].current.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), redb::BackendError> {
        let inner = self.alive()?;
        let from = offset as usize;
        let found = inner.files[self.file].current.get(from..from + out.len());
        out.copy_from_slice(found.ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))?);
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), redb::BackendError> {
        Ok(self.change(Pending::Len(len))?)
    }

    fn sync_data(&self) -> Result<(), redb::BackendError> {
        let mut inner = self.alive()?;
        if std::mem::take(&mut inner.sync_fails) {
            inner.sync_failed = true;
            return Err(io::Error::other("the simulated medium is broken").into());
        }
        let died = inner.check_trap(At::Sync);
        if died != Some(When::Before) {
            inner.syncs += 1;
            inner.files[self.file].sync();
        }
        if died.is_some() { Err(dead_host_error().into()) } else { Ok(()) }
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), redb::BackendError> {
        Ok(self.change(Pending::Write(offset, data.to_vec()))?)
    }
}

impl Medium for Disk {
    fn open(&mut self) -> Result<StoreFiles, redb::DatabaseError> {
        let state = Disk::open(self)?;
        let life = self.inner().life;
        let log_file = |file| -> LogFile { Box::new(Handle { disk: self.clone(), file, life }) };
        Ok(StoreFiles { state, log: [log_file(1), log_file(2)] })
    }

    fn bytes(&self) -> u64 {
        self.inner().files[0].current.len() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use redb::{ReadableDatabase, ReadableTable, TableDefinition};

    const TABLE: TableDefinition<'_, u64, u64> = TableDefinition::new("t");

    fn put(db: &redb::Database, n: u64) -> Result<(), redb::Error> {
        let mut txn = db.begin_write()?;
        txn.set_quick_repair(true);
        txn.open_table(TABLE)?.insert(n, n)?;
        txn.commit()?;
        Ok(())
    }

    fn count(db: &redb::Database) -> u64 {
        let read = db.begin_read().expect("reads");
        let Ok(table) = read.open_table(TABLE) else { return 0 };
        (0..).take_while(|n| table.get(n).expect("reads").is_some()).count() as u64
    }

    #[test]
    fn committed_data_survives_every_power_failure() {
        for seed in 0..60 {
            let mut rng = Rng::new(seed, "disk test");
            let disk = Disk::default();
            let mut committed = 0;
            for _ in 0..4 {
                let Ok(db) = disk.open() else {
                    assert!(disk.is_dead(), "the database cannot be opened");
                    disk.cut_power(&mut rng);
                    continue;
                };
                let found = count(&db);
                // A commit that was interrupted may have taken effect.
                assert!(found == committed || found == committed + 1, "{found} of {committed}");
                committed = found;
                let when = if rng.percent(50) { When::Before } else { When::After };
                disk.set_trap(rng.below(60), *rng.pick(&[At::Write, At::Sync, At::Any]), when);
                while committed < 40 && put(&db, committed).is_ok() {
                    committed += 1;
                }
                drop(db);
                disk.cut_power(&mut rng);
            }
        }
    }

    #[test]
    fn handle_of_an_earlier_life_cannot_write() {
        let disk = Disk::default();
        let db = disk.open().expect("opens");
        put(&db, 0).expect("writes");
        disk.kill();
        assert!(put(&db, 1).is_err());
        drop(db);
        assert_eq!(count(&disk.open().expect("opens")), 1);
    }
}
