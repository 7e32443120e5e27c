//! Starts this program again as a helper process of a runner.
//!
//! Only a process with one thread can enter a user namespace, and `fork` would need unsafe code.

use std::io;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde::{Deserialize, Serialize};

use crate::config::Isolation;
use crate::{system, tools};

/// The first argument of a helper. The second is its [`Role`], as JSON.
pub(crate) const ARGUMENT: &str = "runner-helper";

#[derive(Serialize, Deserialize)]
pub(crate) enum Role {
    /// Removes the runner's folder after the runner and its cells have ended.
    Janitor(PathBuf),
    /// Creates the namespaces for a cell, and cleans up if the cell is killed.
    Guard(CellPlan),
    /// Carries out runs.
    Cell(CellPlan),
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct CellPlan {
    pub runner_folder: PathBuf,
    pub number: u64,
    /// The runner's socket, which an isolated cell hides.
    pub socket: Option<PathBuf>,
    /// Whether the cell has namespaces.
    pub is_isolated: bool,
    /// What the entry in `runner.yaml` asks for.
    pub isolation: Isolation,
    pub is_for_journeys: bool,
    pub files_bytes_max: u64,
}

impl CellPlan {
    pub(crate) fn has_own_network(&self) -> bool {
        self.is_isolated && self.is_for_journeys && self.isolation == Isolation::Full
    }

    pub(crate) fn folder(&self) -> PathBuf {
        self.runner_folder.join(self.number.to_string())
    }
}

impl Role {
    /// The helper gets its own process group, so that it can clean up after Ctrl-C.
    pub(crate) fn command(&self) -> io::Result<Command> {
        let mut command = Command::new(system::own_program()?);
        command.arg0("probity").arg(ARGUMENT).arg(serde_json::to_string(self)?);
        command.env_clear().env("PATH", tools::search_path());
        // Huge pages would make each helper several megabytes larger.
        command.env("MIMALLOC_ALLOW_THP", "0");
        command.stdin(Stdio::null()).stdout(Stdio::null()).process_group(0);
        Ok(command)
    }
}
