//! Accepts the connections of probers, and takes each order through the queue to a cell.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use probity_error::{Context, Error};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::Mutex;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{interval, sleep, timeout};

use crate::admit::admit;
use crate::config::{DEFAULT_SOCKET, RunnerConfig};
use crate::folder::Folder;
use crate::job::{Job, Task};
use crate::messages::{Miss, Offers, Order};
use crate::pool::{Cell, Pool};
use crate::queue::{Queue, Ticket};
use crate::separation::{Occupant, Permit, Separation};
use crate::wire::{self, Request};
use crate::{offers, system, text};

const CONNECTIONS_MAX: usize = 4096;
const TALK_TIME_MAX: Duration = Duration::from_secs(10);
const OFFERS_AGE_MAX: Duration = Duration::from_secs(10);
const REFUSAL_BYTES_MAX: usize = 2048;
const NOT_ISOLATED: &str = "the runner cannot isolate runs, so this one waited for another \
    namespace: allow user namespaces on its host, or give each team its own runner";

/// A runner that listens on its socket.
pub struct Runner {
    socket: Socket,
    shared: Arc<Shared>,
}

struct Shared {
    config: Arc<RunnerConfig>,
    is_own: bool,
    pool: Pool,
    commands: Queue,
    journeys: Queue,
    separation: Separation,
    offers: Mutex<Option<(Instant, Offers)>>,
}

impl Runner {
    /// Listens on the socket of the configuration. The program must call
    /// [`run_if_helper`](crate::run_if_helper) when it starts.
    pub async fn bind(config: RunnerConfig) -> Result<Runner, Error> {
        system::hide_memory();
        let socket = config.socket.clone().unwrap_or_else(|| DEFAULT_SOCKET.into());
        Runner::new(config, Some(socket)).await
    }

    /// Listens on a private socket instead, for the person who started this process.
    pub async fn bind_privately(config: RunnerConfig) -> Result<Runner, Error> {
        Runner::new(config, None).await
    }

    async fn new(config: RunnerConfig, public: Option<PathBuf>) -> Result<Runner, Error> {
        let folder = Folder::create().map_err(|error| {
            format!("cannot create a folder in {:?} (TMPDIR): {error}", std::env::temp_dir())
        })?;
        let path = public.clone().unwrap_or_else(|| folder.path.join("socket"));
        let socket = Socket::bind(&path)
            .await
            .context(format_args!("cannot listen on {}", path.display()))?;
        let is_own = public.is_none();
        let pool = Pool::new(folder, public).await;
        let shared = Shared {
            is_own,
            pool: pool.context("cannot start a process for runs")?,
            commands: Queue::new(config.limits.commands),
            journeys: Queue::new(config.limits.journeys),
            separation: Separation::new(),
            config: Arc::new(config),
            offers: Mutex::default(),
        };
        Ok(Runner { socket, shared: Arc::new(shared) })
    }

    /// Where the runner listens.
    pub fn socket(&self) -> &Path {
        &self.socket.path
    }

    /// What the runner can run.
    pub async fn offers(&self) -> io::Result<Offers> {
        self.shared.offers().await
    }

    /// Serves until the future is dropped, which ends all runs.
    pub async fn serve(self) {
        let mut connections = JoinSet::new();
        let mut minutes = interval(Duration::from_secs(60));
        loop {
            let has_room = connections.len() < CONNECTIONS_MAX;
            let accepted = tokio::select! {
                next = self.socket.listener.accept(), if has_room => next,
                Some(ended) = connections.join_next() => {
                    if let Ok(Err(error)) = ended {
                        tracing::warn!(%error, "could not serve a request");
                    }
                    continue;
                }
                _ = minutes.tick() => {
                    self.shared.pool.end_unused_cells();
                    continue;
                }
            };
            match accepted {
                Ok((client, _)) => {
                    connections.spawn(Arc::clone(&self.shared).answer(client));
                }
                Err(error) => {
                    tracing::warn!(%error, "could not accept a connection");
                    sleep(Duration::from_secs(1)).await;
                }
            }
        }
    }
}

impl Shared {
    async fn offers(&self) -> io::Result<Offers> {
        let mut last = self.offers.lock().await;
        if let Some((time, offers)) = &*last
            && time.elapsed() < OFFERS_AGE_MAX
        {
            return Ok(offers.clone());
        }
        let config = Arc::clone(&self.config);
        let isolation = self.pool.isolation();
        let offers = spawn_blocking(move || offers::survey(&config, isolation)).await?;
        *last = Some((Instant::now(), offers.clone()));
        Ok(offers)
    }

    async fn answer(self: Arc<Self>, mut client: UnixStream) -> io::Result<()> {
        let peer = client.peer_cred()?;
        let is_own_user = peer.uid() == nix::unistd::geteuid().as_raw();
        if is_own_user && peer.pid().is_some_and(system::may_be_descendant) {
            return Err(io::Error::other("a run must not use the runner's socket"));
        }
        let answer = match timeout(TALK_TIME_MAX, wire::read_json(&mut client)).await?? {
            Request::Offers => wire::json_frame(&self.offers().await?)?,
            Request::Run(order) | Request::RunChosen(order) => {
                match self.start(&order, &mut client).await {
                    Ok((job, cell, _ticket, _permit)) => {
                        drop(client);
                        if let Err(error) = self.pool.take_back(cell, &job).await {
                            tracing::warn!(%error, "lost the process that watches a run");
                        }
                        return Ok(());
                    }
                    Err(mut miss) => {
                        let (Miss::Refused(why) | Miss::Busy(why) | Miss::Broken(why)) = &mut miss;
                        *why = text::cut(why, REFUSAL_BYTES_MAX, &order.secrets);
                        if wire::send_mark(&client, None).is_err() {
                            // The prober has withdrawn the order.
                            return Ok(());
                        }
                        wire::json_frame(&Err::<(), _>(miss))?
                    }
                }
            }
        };
        timeout(TALK_TIME_MAX, client.write_all(&answer)).await?
    }

    async fn start(
        &self,
        order: &Order,
        client: &mut UnixStream,
    ) -> Result<(Job, Cell, Ticket<'_>, Option<Permit<'_>>), Miss> {
        let job = admit(&self.config, order, self.is_own)?;
        let (queue, kind) = match job.task {
            Task::Command { .. } => (&self.commands, "commands"),
            Task::Journey(_) => (&self.journeys, "journeys"),
        };
        let busy = || {
            Miss::Busy(format!(
                "the runner is busy with other {kind}: lengthen their intervals, or raise \
                 limits.{kind} in runner.yaml"
            ))
        };
        let ticket = queue.join(&order.check, order.is_extra).ok_or_else(busy)?;
        let mut time_up = pin!(sleep(Duration::from_micros(order.wait_us_max)));
        tokio::select! {
            biased;
            _ = client.read_u8() => return Err(busy()),
            () = ticket.wait_for_turn() => {}
            () = &mut time_up => return Err(busy()),
        }
        let permit = if self.pool.can_isolate() {
            None
        } else {
            let has_secrets = !job.secrets.is_empty();
            let occupant = Occupant { namespace: order.namespace.clone(), has_secrets };
            tokio::select! {
                biased;
                _ = client.read_u8() => return Err(Miss::Busy(NOT_ISOLATED.to_owned())),
                permit = self.separation.enter(occupant) => Some(permit),
                () = &mut time_up => return Err(Miss::Busy(NOT_ISOLATED.to_owned())),
            }
        };
        match self.pool.hand_over(&job, client).await {
            Ok(cell) => Ok((job, cell, ticket, permit)),
            Err(error) => Err(Miss::Broken(format!("the runner cannot start a run: {error}"))),
        }
    }
}

/// A listener that removes its file at the end.
struct Socket {
    listener: UnixListener,
    path: PathBuf,
}

impl Socket {
    async fn bind(path: &Path) -> io::Result<Socket> {
        fs::create_dir_all(path.parent().unwrap_or(path))?;
        if path.symlink_metadata().is_ok_and(|file| file.file_type().is_socket()) {
            match UnixStream::connect(path).await {
                Err(e) if e.kind() == io::ErrorKind::ConnectionRefused => fs::remove_file(path)?,
                _ => return Err(io::Error::other("it is in use: stop the other runner")),
            }
        }
        let socket = tokio::net::UnixSocket::new_stream()?;
        socket.bind(path)?;
        fs::set_permissions(path, Permissions::from_mode(0o660))?;
        Ok(Socket { listener: socket.listen(1024)?, path: path.to_owned() })
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}
