//! Starts cells, and keeps the idle ones. Starting a cell costs more than most commands do.
//!
//! A cell serves either commands, or the journeys of one project, whose compiled files it keeps.
//! It ends when the runner closes its control socket.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::time::timeout;

use crate::config::Isolation;
use crate::folder::Folder;
use crate::helper::{CellPlan, Role};
use crate::job::{GRACE, Job};
use crate::{system, wire};

const IDLE_TIME_MAX: Duration = Duration::from_secs(20 * 60);
const IDLE_CELLS_MAX: usize = 32;
const START_TIME_MAX: Duration = Duration::from_secs(30);

pub(crate) struct Pool {
    folder: Folder,
    socket: Option<PathBuf>,
    /// Why cells cannot have namespaces here. This is decided once, so isolation never weakens.
    obstacle: Option<String>,
    started: AtomicU64,
    idle: Mutex<Vec<Cell>>,
}

pub(crate) struct Cell {
    control: UnixStream,
    project: Option<String>,
    isolation: Isolation,
    last_use: Instant,
}

impl Pool {
    /// Starts a cell to learn which isolation the host allows.
    pub(crate) async fn new(folder: Folder, socket: Option<PathBuf>) -> io::Result<Pool> {
        let mut pool =
            Pool { folder, socket, obstacle: None, started: 0.into(), idle: Mutex::default() };
        pool.obstacle = pool.start_cell(Some(""), Isolation::Full, 1 << 20).await?.err();
        Ok(pool)
    }

    /// Whether the host allows cells to have namespaces.
    pub(crate) fn can_isolate(&self) -> bool {
        self.obstacle.is_none()
    }

    pub(crate) fn isolation(&self) -> String {
        let mut text = match &self.obstacle {
            None => "namespaces".to_owned(),
            Some(obstacle) => format!("{} ({obstacle})", system::WEAK_ISOLATION),
        };
        if nix::unistd::geteuid().is_root() {
            text.push_str("; runs can use root's files");
        }
        text
    }

    /// The inner error says what the host has refused.
    async fn start_cell(
        &self,
        project: Option<&str>,
        isolation: Isolation,
        files_bytes_max: u64,
    ) -> io::Result<Result<Cell, String>> {
        let plan = CellPlan {
            runner_folder: self.folder.path.clone(),
            number: self.started.fetch_add(1, Ordering::Relaxed),
            socket: self.socket.clone(),
            is_isolated: self.obstacle.is_none() && isolation != Isolation::None,
            isolation,
            is_for_journeys: project.is_some(),
            files_bytes_max,
        };
        let (ours, theirs) = std::os::unix::net::UnixStream::pair()?;
        let guard = Role::Guard(plan).command()?;
        tokio::process::Command::from(guard).stdin(OwnedFd::from(theirs)).spawn()?;
        ours.set_nonblocking(true)?;
        let mut control = UnixStream::from_std(ours)?;
        let ready: Result<(), String> =
            timeout(START_TIME_MAX, wire::read_json(&mut control)).await??;
        let project = project.map(str::to_owned);
        Ok(ready.map(|()| Cell { control, project, isolation, last_use: Instant::now() }))
    }

    /// Gives a job and the prober's connection to a cell.
    pub(crate) async fn hand_over(&self, job: &Job, client: &UnixStream) -> io::Result<Cell> {
        let frame = wire::json_frame(job)?;
        while let Some(mut cell) = self.take_idle(job) {
            // An idle cell may have been killed.
            if cell.send(&frame, client).await.is_ok() {
                return Ok(cell);
            }
        }
        let started = self.start_cell(job.project(), job.isolation, job.memory_bytes_max).await?;
        let mut cell = started.map_err(io::Error::other)?;
        cell.send(&frame, client).await?;
        Ok(cell)
    }

    /// Waits until the cell has cleaned up, and keeps it for another job.
    pub(crate) async fn take_back(&self, mut cell: Cell, job: &Job) -> io::Result<()> {
        timeout(job.timeout + GRACE, cell.control.read_u8()).await??;
        cell.last_use = Instant::now();
        let mut idle = self.idle();
        if idle.len() == IDLE_CELLS_MAX {
            idle.remove(0);
        }
        idle.push(cell);
        Ok(())
    }

    pub(crate) fn end_unused_cells(&self) {
        self.idle().retain(|cell| cell.last_use.elapsed() < IDLE_TIME_MAX);
    }

    fn take_idle(&self, job: &Job) -> Option<Cell> {
        let mut idle = self.idle();
        let at = idle.iter().rposition(|cell| {
            cell.project.as_deref() == job.project() && cell.isolation == job.isolation
        })?;
        Some(idle.remove(at))
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Cell>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Cell {
    async fn send(&mut self, job: &[u8], client: &UnixStream) -> io::Result<()> {
        wire::send_mark(&self.control, Some(client.as_fd()))?;
        timeout(START_TIME_MAX, self.control.write_all(job)).await?
    }
}
