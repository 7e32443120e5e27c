//! The runner of `probity up` and `probity probe -f`.
//!
//! Its server is a task of the calling process, so it can neither outlive that process nor die
//! alone. The runs have their cells, as with any runner.

use std::path::{Path, PathBuf};

use probity_error::Error;
use tokio::task::JoinHandle;

use crate::config::RunnerConfig;
use crate::server::Runner;

/// A runner for one person, on a private socket. Dropping it ends its runs.
#[derive(Debug)]
pub struct OwnRunner {
    socket: PathBuf,
    server: JoinHandle<()>,
}

impl OwnRunner {
    /// Starts a runner with this `runner.yaml`.
    pub async fn start(config_file: &Path) -> Result<OwnRunner, Error> {
        let runner = Runner::bind_privately(RunnerConfig::load(config_file)?).await?;
        Ok(OwnRunner { socket: runner.socket().to_owned(), server: tokio::spawn(runner.serve()) })
    }

    /// Where the runner listens.
    pub fn socket(&self) -> &Path {
        &self.socket
    }
}

impl Drop for OwnRunner {
    fn drop(&mut self) {
        self.server.abort();
    }
}
