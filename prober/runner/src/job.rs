//! A job is an order that the configuration allows, with all that a cell needs to carry it out.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::config::Isolation;
use crate::messages::Choice;
use crate::tools::Tools;

/// How much longer than its time limit a run can take, to start Playwright and to clean up.
pub const GRACE: Duration = Duration::from_secs(45);

#[derive(Serialize, Deserialize)]
pub(crate) struct Job {
    pub task: Task,
    pub isolation: Isolation,
    pub env: BTreeMap<String, String>,
    pub secrets: BTreeMap<String, String>,
    pub timeout: Duration,
    pub memory_bytes_max: u64,
    pub traceparent: String,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Task {
    Command { program: PathBuf, arguments: Vec<String>, is_nagios: bool },
    Journey(Box<Journey>),
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Journey {
    pub project: String,
    pub dir: PathBuf,
    /// The test file, relative to `dir`.
    pub file: PathBuf,
    /// Playwright's configuration, relative to `dir`.
    pub config: Option<PathBuf>,
    pub exclude: Vec<String>,
    pub target_env: Vec<String>,
    pub choice: Choice,
    pub base_url: String,
    pub own_hosts: Vec<String>,
    pub trace: bool,
    pub tools: Tools,
}

impl Job {
    /// The name of a journey's project.
    pub(crate) fn project(&self) -> Option<&str> {
        match &self.task {
            Task::Command { .. } => None,
            Task::Journey(journey) => Some(&journey.project),
        }
    }
}
