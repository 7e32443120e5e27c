//! Records each fault before the fault changes the host (rule R6). A record names the processes
//! that run the fault, and says what the fault changes. After a crash, any process can use the
//! records to find and undo leftover changes.
//!
//! The records are on disk so that they survive a reboot. A reboot ends most faults, but a stopped
//! systemd unit can stay stopped. Process ids from before a reboot are ignored, because they may
//! now belong to other processes.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nix::sys::signal::Signal;
use probity_scenario::host::{Container, Fault};
use probity_scenario::{Claim, Process, check_conflict};
use serde::{Deserialize, Serialize};

use crate::faults::unit;
use crate::lookup::container::in_network_of;
use crate::lookup::host::{boot_id, find_process, is_alive, network_namespace, send_signal};
use crate::netfilter::marked::connection_mark;
use crate::netfilter::netlink::Netfilter;
use crate::netfilter::nft::{PREFIX, delete_table, forget_connections, own_tables};
use crate::plan::Plan;
use crate::wait::wait_until;

/// The format of the records that this build writes. Raise it when an earlier build would undo a
/// fault only in part.
const FORMAT: u32 = 1;
/// How long a process gets to undo its fault after SIGTERM. Then it is killed.
const UNDO_TIMEOUT: Duration = Duration::from_secs(3);
/// The age after which a draft file is removed. A record is first written as a draft and then
/// renamed, so an old draft means that its writer was killed.
const DRAFT_AGE_MAX: Duration = Duration::from_secs(60);

/// Which process asked for a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Owner {
    /// The command `probity fault run`. It runs a single fault, and exits when that fault ends.
    Command,
    /// The injector, which keeps running after the fault has ended.
    Injector,
}

/// The part of a record that every build can read.
#[derive(Deserialize)]
struct Header {
    #[serde(default = "first_format")]
    format: u32,
}

/// The format of a record that has no number.
fn first_format() -> u32 {
    1
}

/// What is known about a fault on this host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    #[serde(default = "first_format")]
    format: u32,
    /// The id of the fault.
    pub id: String,
    /// The kind of fault, such as `network.loss`.
    pub kind: String,
    /// What it does, in words.
    pub text: String,
    /// When the fault ends by itself, in milliseconds since 1970.
    pub ends_at_ms: u64,
    /// The process that asked for the fault.
    pub owner: Process,
    pub(crate) owner_is: Owner,
    /// The worker process that holds the fault. `None` until the worker has started.
    pub worker: Option<Process>,
    /// The network namespace of the `owner` process. For a fault in a container, this is still the
    /// owner's namespace. A process that cleans up after the fault must run in this namespace, or
    /// it skips the search for leftover nftables tables.
    pub namespace: String,
    /// The host's boot id at the time when the fault's processes were started.
    boot: String,
    /// The systemd unit that the fault stops, if any. If the fault's processes crash, another
    /// process uses this name to restart the unit.
    stopped_unit: Option<String>,
    /// The id of the fault in its game day. Empty if a person requested the fault outside a game
    /// day.
    pub label: String,
    /// The objects that no other fault may disturb while this fault lasts.
    claims: Vec<Claim>,
    container: Option<Container>,
}

/// The state of a recorded fault, as found on the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// The fault counts as active, because its owner is still alive. The owner is either `probity
    /// fault run` or the injector.
    Active,
    /// The fault's owner has died, but the fault is not fully undone: its worker still runs, its
    /// nftables tables still exist, or its systemd unit is still stopped.
    LeftOver,
    /// Nothing of the fault is left.
    Gone,
}

fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

fn path(directory: &Path, id: &str) -> PathBuf {
    directory.join(format!("{id}.json"))
}

fn draft(directory: &Path, id: &str) -> PathBuf {
    directory.join(format!("{id}.draft"))
}

impl Record {
    /// A record of a fault that this process is about to inject.
    pub(crate) fn new(plan: &Plan, owner_is: Owner) -> io::Result<Record> {
        let owner = find_process(std::process::id() as i32);
        let stopped_unit = match &plan.fault {
            Fault::StopUnit { unit } => Some(unit.clone()),
            _ => None,
        };
        Ok(Record {
            format: FORMAT,
            id: plan.id.clone(),
            kind: plan.kind.clone(),
            text: plan.text(),
            ends_at_ms: now_ms() + plan.length_us / 1_000,
            owner: owner.ok_or_else(|| io::Error::other("/proc does not show this process"))?,
            owner_is,
            worker: None,
            namespace: network_namespace(),
            boot: boot_id(),
            stopped_unit,
            label: plan.label.clone(),
            claims: plan.claims(),
            container: plan.container.clone(),
        })
    }

    /// Writes the record. It is on the disk, and complete, when this returns.
    pub(crate) fn write(&self, directory: &Path) -> io::Result<()> {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
        let draft = draft(directory, &self.id);
        let mut options = fs::OpenOptions::new();
        let mut file = options.write(true).create(true).truncate(true).mode(0o600).open(&draft)?;
        file.write_all(&serde_json::to_vec(self)?)?;
        file.sync_all()?;
        fs::rename(&draft, path(directory, &self.id))?;
        fs::File::open(directory)?.sync_all()
    }

    /// Deletes this record from the disk. The caller must first make sure that the fault is fully
    /// undone.
    pub(crate) fn remove(&self, directory: &Path) -> io::Result<()> {
        match fs::remove_file(path(directory, &self.id)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// All records in a directory.
    pub fn all(directory: &Path) -> io::Result<Vec<Record>> {
        Record::read_each(directory)?.into_iter().collect()
    }

    /// Reads the records in the order in which their faults end. Damaged ones come last.
    fn read_each(directory: &Path) -> io::Result<Vec<io::Result<Record>>> {
        let entries = match fs::read_dir(directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let mut records = Vec::new();
        for path in entries.map(|entry| entry.map(|e| e.path())) {
            let path = path?;
            if path.extension().is_some_and(|extension| extension == "json") {
                // Another process can remove its record at any time.
                let Ok(bytes) = fs::read(&path) else { continue };
                records.push(Record::parse(&path, &bytes));
            }
        }
        records.sort_by_key(|read: &io::Result<Record>| {
            read.as_ref().map_or(u64::MAX, |record| record.ends_at_ms)
        });
        Ok(records)
    }

    fn parse(path: &Path, bytes: &[u8]) -> io::Result<Record> {
        let path = path.display();
        let damaged = |error| {
            let hint = "check the host for leftovers of the fault, then delete it";
            io::Error::other(format!("{path} is damaged: {error}; {hint}"))
        };
        let Header { format } = serde_json::from_slice(bytes).map_err(damaged)?;
        if format > FORMAT {
            return Err(io::Error::other(format!(
                "{path} has format {format}, but this build reads formats up to {FORMAT}: end the \
                 fault with a newer build"
            )));
        }
        serde_json::from_slice(bytes).map_err(damaged)
    }

    /// Undoes the leftovers of faults whose owner has died, and removes their records. Returns the
    /// faults that had leftovers. If a record is damaged or its undo fails, the others are still
    /// undone.
    pub fn sweep(directory: &Path) -> io::Result<Vec<Record>> {
        let sweep_one = |read: io::Result<Record>| {
            let record = read?;
            let state = record.state()?;
            if state != State::Active {
                record.undo(directory)?;
            }
            Ok((state == State::LeftOver).then_some(record))
        };
        let results: Vec<_> = Record::read_each(directory)?.into_iter().map(sweep_one).collect();
        remove_old_drafts(directory);
        results.into_iter().filter_map(Result::transpose).collect()
    }

    /// Returns an error if the planned fault conflicts with an active fault on this host. For
    /// example, two faults cannot pause the same process. All recorded faults count, no matter
    /// which process requested them.
    pub fn check_conflicts(plan: &Plan, directory: &Path) -> io::Result<()> {
        let claims = plan.claims();
        for other in Record::all(directory)? {
            if other.id != plan.id && other.runs(other.owner) {
                check_conflict(&claims, &other.id, &other.claims).map_err(io::Error::other)?;
            }
        }
        Ok(())
    }

    /// The time that remains until the fault ends.
    pub fn left(&self) -> Duration {
        Duration::from_millis(self.ends_at_ms.saturating_sub(now_ms()))
    }

    /// Whether `process`, the fault's owner or worker, still runs. Always false after a reboot,
    /// because the recorded process id can then belong to another process.
    fn runs(&self, process: Process) -> bool {
        self.boot == boot_id() && is_alive(process)
    }

    fn worker_runs(&self) -> bool {
        self.worker.is_some_and(|worker| self.runs(worker))
    }

    /// Checks on the host whether the fault is active, left over or gone.
    pub fn state(&self) -> io::Result<State> {
        if self.runs(self.owner) {
            // An owner without a worker is about to start or to end the fault.
            return Ok(State::Active);
        }
        let is_left = self.worker_runs() || !self.tables()?.is_empty() || self.unit_is_stopped()?;
        Ok(if is_left { State::LeftOver } else { State::Gone })
    }

    fn unit_is_stopped(&self) -> io::Result<bool> {
        self.stopped_unit.as_ref().map_or(Ok(false), |name| Ok(!unit::is_running(name)?))
    }

    /// Returns the address family and name of each of the fault's nftables tables that still
    /// exists.
    ///
    /// Normally the kernel removes a table when the process that created it exits, so this search
    /// is only a safeguard. It covers only the caller's network namespace.
    fn tables(&self) -> io::Result<Vec<(u8, String)>> {
        if self.boot != boot_id() || self.namespace != network_namespace() {
            return Ok(Vec::new());
        }
        let mut tables = own_tables(&mut Netfilter::open()?)?;
        tables.retain(|(_, name)| name.strip_prefix(PREFIX) == Some(&self.id));
        Ok(tables)
    }

    /// Ends the fault, undoes its changes to the host, and deletes its record. Kills the Probity
    /// processes that run the fault if they do not exit in time. Returns an error if the fault
    /// cannot be fully undone.
    pub fn undo(&self, directory: &Path) -> io::Result<()> {
        // An injector is not signalled: it notices that the worker has ended, and keeps running.
        let owner = (self.owner_is == Owner::Command).then_some(self.owner);
        let processes: Vec<Process> = [owner, self.worker].into_iter().flatten().collect();
        let is_undone = || !processes.iter().any(|process| self.runs(*process));
        if let Some(first) = processes.iter().find(|process| self.runs(**process)) {
            send_signal(*first, Signal::SIGTERM);
        }
        wait_until(UNDO_TIMEOUT, is_undone);
        // A process that hangs cannot undo anything, but killing it ends the fault.
        for process in processes.iter().rev().filter(|process| self.runs(**process)) {
            send_signal(*process, Signal::SIGKILL);
        }
        if !wait_until(UNDO_TIMEOUT, is_undone) {
            return Err(io::Error::other(format!("a process of fault {} did not exit", self.id)));
        }
        self.undo_rest()?;
        self.remove(directory)
    }

    /// Removes the leftovers of a dead worker, and verifies that they are gone.
    pub(crate) fn undo_rest(&self) -> io::Result<()> {
        let tables = self.tables()?;
        if !tables.is_empty() {
            let mut netfilter = Netfilter::open()?;
            for (family, name) in tables {
                netfilter.change(&[delete_table(family, &name)])?;
            }
            if let Some((_, name)) = self.tables()?.first() {
                return Err(io::Error::other(format!("the nftables table {name} is still there")));
            }
        }
        if let Some(name) = &self.stopped_unit {
            unit::start(name)?;
        }
        self.forget_redirects()
    }

    /// Deletes the kernel's conntrack entries for connections that were redirected to the fault's
    /// proxy. The proxy has ended, and an old entry could still redirect a new connection to it.
    fn forget_redirects(&self) -> io::Result<()> {
        let has_proxy = self.claims.iter().any(|claim| matches!(claim, Claim::Connections { .. }));
        let container = self.container.as_ref();
        if !has_proxy || self.boot != boot_id() || container.is_some_and(|c| !is_alive(c.sandbox)) {
            return Ok(());
        }
        in_network_of(container, || {
            forget_connections(&mut Netfilter::open()?, connection_mark(&self.id))
        })
    }
}

/// Removes the draft files of processes that were killed while they wrote a record.
fn remove_old_drafts(directory: &Path) {
    for path in fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()) {
        let modified = fs::metadata(&path).and_then(|found| found.modified());
        let age = modified.ok().and_then(|modified| modified.elapsed().ok()).unwrap_or_default();
        if path.extension().is_some_and(|extension| extension == "draft") && age > DRAFT_AGE_MAX {
            let _ = fs::remove_file(path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record() -> Record {
        let plan = Plan::for_attempt("cpu.load", Fault::Load { ppm: 1 });
        Record::new(&plan, Owner::Command).expect("a record")
    }

    #[test]
    fn record_that_was_torn_at_any_byte_is_not_there_yet() {
        let directory = tempfile::tempdir().expect("a directory");
        let (old, new) = (record(), record());
        old.write(directory.path()).expect("it is written");
        let whole = serde_json::to_vec(&new).expect("JSON");
        for length in 0..whole.len() {
            let draft = draft(directory.path(), &new.id);
            fs::write(draft, &whole[..length]).expect("it is written");
            let found = Record::all(directory.path()).expect("the records can be read");
            assert_eq!(found, std::slice::from_ref(&old), "torn after {length} bytes");
        }
        new.write(directory.path()).expect("it replaces the torn draft");
        assert_eq!(Record::all(directory.path()).expect("records").len(), 2);
    }

    #[test]
    fn damaged_record_is_reported_with_its_path() {
        let directory = tempfile::tempdir().expect("a directory");
        let whole = serde_json::to_vec(&record()).expect("JSON");
        for length in 0..whole.len() {
            fs::write(path(directory.path(), "a1"), &whole[..length]).expect("it is written");
            let error = Record::all(directory.path()).expect_err("unknown is not undone");
            assert!(error.to_string().contains("a1.json is damaged"), "{error}");
        }
    }

    #[test]
    fn damaged_record_does_not_keep_the_others_from_being_swept() {
        let directory = tempfile::tempdir().expect("a directory");
        let old = Record { boot: "another".to_owned(), ..record() };
        old.write(directory.path()).expect("it is written");
        fs::write(path(directory.path(), "a1"), "{").expect("it is written");
        Record::sweep(directory.path()).expect_err("the damage is reported");
        assert!(!path(directory.path(), &old.id).exists());
    }

    #[test]
    fn record_without_a_format_number_is_read() {
        let record = record();
        let text = serde_json::to_string(&record).expect("JSON");
        let earlier = text.replace(r#""format":1,"#, "");
        assert_ne!(earlier, text);
        assert_eq!(Record::parse(Path::new("a1"), earlier.as_bytes()).expect("a record"), record);
    }

    #[test]
    fn record_of_a_newer_format_is_reported_and_kept() {
        let directory = tempfile::tempdir().expect("a directory");
        fs::write(path(directory.path(), "a1"), r#"{"format": 2}"#).expect("it is written");

        let said = Record::sweep(directory.path()).expect_err("unknown is not undone").to_string();

        assert!(said.contains("a1.json has format 2") && !said.contains("delete"), "{said}");
        assert!(path(directory.path(), "a1").exists());
    }

    #[test]
    fn processes_of_an_earlier_start_of_the_host_are_dead() {
        let mut record = record();
        assert_eq!(record.state().expect("a look at the host"), State::Active);
        record.boot = "another".to_owned();
        assert_eq!(record.state().expect("a look at the host"), State::Gone);
    }
}
