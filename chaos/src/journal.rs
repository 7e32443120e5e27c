//! The write-ahead journal of faults (rule R6). The engine writes each fault to the disk before it
//! touches anything, so a restarted prober knows which faults its predecessor left behind.
//!
//! The journal is in the prober's data directory, whose format number also covers the journal.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

use probity_proto::commands::Commands;
use probity_scenario::Process;
use serde::{Deserialize, Serialize};

/// The name of the journal in its directory.
pub const JOURNAL_FILE: &str = "faults.journal";

/// One line of the journal.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) fault: String,
    pub(crate) kind: String,
    pub(crate) step: Step,
    /// The kernel's boot id when the line was written. A different id shows that the host has
    /// rebooted, which ends every fault that lived in the kernel or in a process.
    pub(crate) boot: String,
    /// The process that injected the fault, and holds it. For a command, the command's process.
    #[serde(default)]
    pub(crate) process: Option<Process>,
    /// The command that undoes the fault, if a command made it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) undo_by: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Step {
    Intent,
    /// The fault was injected. Only journals from older Probity versions contain this step.
    Applied,
    Undone,
}

/// Finds a process by its id.
pub(crate) fn find_process(pid: i32) -> Option<Process> {
    Some(Process { pid, started: probity_os::process_start(pid)? })
}

/// The journal of one process.
#[derive(Debug)]
pub(crate) struct Journal {
    file: File,
    boot: String,
}

impl Journal {
    /// Opens the journal. Also returns the faults that an earlier process did not end, and the time
    /// since that process last updated the file.
    pub(crate) fn open(dir: &Path) -> io::Result<(Journal, Vec<Entry>, Duration)> {
        std::fs::create_dir_all(dir)?;
        let mut file = OpenOptions::new()
            .create(true)
            .read(true)
            .append(true)
            .mode(0o600)
            .open(dir.join(JOURNAL_FILE))?;
        // A new file survives a loss of power only with its directory.
        File::open(dir)?.sync_all()?;
        let ago = file.metadata()?.modified()?.elapsed().unwrap_or_default();
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        if bytes.last().is_some_and(|last| *last != b'\n') {
            // End a partly written last line, so that the next entry starts on its own line.
            file.write_all(b"\n")?;
        }
        let text = String::from_utf8_lossy(&bytes);
        let mut open: BTreeMap<String, Entry> = BTreeMap::new();
        // Partly written and damaged lines can be skipped: the engine applies a fault only after
        // its `Intent` line is completely on disk.
        for entry in text.lines().filter_map(|line| serde_json::from_str::<Entry>(line).ok()) {
            match entry.step {
                Step::Undone => {
                    open.remove(&entry.fault);
                }
                Step::Intent | Step::Applied => {
                    open.insert(entry.fault.clone(), entry);
                }
            }
        }
        let boot = probity_os::boot_id();
        Ok((Journal { file, boot }, open.into_values().collect(), ago))
    }

    /// Returns the process that injected the fault in `entry`, if that process is still alive. In
    /// that case the fault might still be active. Never returns the current process.
    pub(crate) fn holder(&self, entry: &Entry) -> Option<Process> {
        let is_other = |process: &Process| process.pid != std::process::id() as i32;
        let is_alive = |process: &Process| find_process(process.pid) == Some(*process);
        entry.process.filter(|p| entry.boot == self.boot && is_other(p) && is_alive(p))
    }

    /// Appends a step to the journal, and waits until the step is on the disk.
    pub(crate) fn write(&mut self, fault: &str, kind: &str, step: Step) -> io::Result<()> {
        let entry = Entry {
            fault: fault.to_owned(),
            kind: kind.to_owned(),
            step,
            boot: self.boot.clone(),
            process: find_process(std::process::id() as i32),
            undo_by: Vec::new(),
        };
        self.append(&entry)
    }

    /// Like `write`, for the intent to run a command. `pid` is known once the command runs.
    pub(crate) fn write_command(
        &mut self,
        fault: &str,
        commands: &Commands,
        pid: Option<i32>,
    ) -> io::Result<()> {
        self.append(&Entry {
            fault: fault.to_owned(),
            kind: commands.kind().to_owned(),
            step: Step::Intent,
            boot: self.boot.clone(),
            process: pid.and_then(find_process),
            undo_by: commands.undo_by.clone(),
        })
    }

    /// Returns a second handle that appends to the same file.
    pub(crate) fn try_clone(&self) -> io::Result<Journal> {
        Ok(Journal { file: self.file.try_clone()?, boot: self.boot.clone() })
    }

    fn append(&mut self, entry: &Entry) -> io::Result<()> {
        let mut line = serde_json::to_vec(entry)?;
        line.push(b'\n');
        self.file.write_all(&line)?;
        self.file.sync_data()
    }

    /// Sets the journal file's modification time to now, and ignores errors. After a crash, this
    /// time tells the next prober process when the recorded faults were last active.
    pub(crate) fn record_alive(&self) {
        let _ = self.file.set_modified(SystemTime::now());
    }

    /// Empties the journal, so that it does not grow without limit. Call this only when no fault in
    /// the journal still needs an undo.
    pub(crate) fn clear(&mut self) -> io::Result<()> {
        self.file.set_len(0)?;
        self.file.rewind()?;
        self.file.sync_data()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_lines_hide_no_other_fault() {
        let dir = tempfile::tempdir().expect("a directory");
        let open = || Journal::open(dir.path()).expect("a journal");
        let (mut journal, ..) = open();
        journal.write("first", "proxy.cut", Step::Intent).expect("written");
        let mut bytes = std::fs::read(dir.path().join("faults.journal")).expect("its bytes");
        bytes.extend([0xff, 0xfe, b'\n', b'{', b'"']);
        std::fs::write(dir.path().join("faults.journal"), bytes).expect("damaged");
        let (mut journal, ..) = open();
        journal.write("second", "proxy.cut", Step::Applied).expect("written");

        let faults: Vec<String> = open().1.into_iter().map(|entry| entry.fault).collect();

        assert_eq!(faults, ["first", "second"]);
    }
}
