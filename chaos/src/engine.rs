//! The fault engine of a prober. One task owns the fault proxies, the active faults and the
//! journal. The prober sends orders to the task and receives events from it. Clients of Toxiproxy's
//! API can also disturb a proxy, but not while the engine has a fault on that proxy.
//!
//! The engine ends each fault when its lease expires, without an order from the prober.

mod announcement;
mod command_fault;
#[cfg(test)]
mod command_tests;
mod helper;
mod host_fault;
mod interface;
mod last_lines;
mod proxy_fault;
mod senders;
mod task;
#[cfg(test)]
mod tests;
mod verify;

use std::path::PathBuf;
use std::time::Duration;

use probity_error::Error;
use probity_proto::commands::is_command;
use probity_proto::v1::{FaultState, ProxyInfo};
use probity_scenario::{AnyKind, undo_class};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;

use crate::journal::{Entry, Journal, Step};
use crate::proxy::{Proxy, ProxyAddress};
use crate::toxiproxy::{Api, Registry, Settings};
pub use announcement::Announcement;
use interface::Order;
pub use interface::{ControlPath, EngineConfig, FaultEvent, FaultOrder};
use task::Task;

/// How long a starting engine waits for the injector to undo a fault of the previous prober
/// process.
const LEFTOVER_WAIT: Duration = Duration::from_secs(1);
/// Capacity of the queue of orders.
const ORDERS: usize = 256;
/// Capacity of the queue of events. When it is full, the engine waits.
const EVENTS: usize = 1_024;
/// The reason why an engine cannot start.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// The journal cannot be opened or written.
    #[error("cannot open the fault journal in {}", dir.display())]
    Journal {
        /// The directory of the journal.
        dir: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// The listen address of a proxy is in use, or does not belong to this host.
    #[error("fault proxy {name:?} cannot listen on {listen}")]
    Listen {
        /// The name of the proxy.
        name: String,
        /// Its listen address.
        listen: ProxyAddress,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
}

/// A handle on the engine's task.
#[derive(Debug)]
pub struct Engine {
    orders: mpsc::Sender<Order>,
    announcement: watch::Receiver<Announcement>,
    proxies: Vec<ProxyInfo>,
    api: Api,
    task: JoinHandle<()>,
}

/// Verifies that the fault in a journal entry has ended. An earlier prober process injected this
/// fault, but did not record its end.
async fn verify_leftover(
    entry: &Entry,
    journal: &Journal,
    config: &EngineConfig,
) -> Result<(), Error> {
    if let Some(process) = journal.holder(entry) {
        return Err(
            format!("process {} injected the fault, and still runs: end it", process.pid).into()
        );
    }
    if let Some(AnyKind::Proxy(_)) = AnyKind::find(&entry.kind) {
        return Ok(());
    }
    let (socket, id) = (config.injector.clone(), entry.fault.clone());
    let verify = move || host_fault::wait_until_undone(&socket, &id, LEFTOVER_WAIT);
    tokio::task::spawn_blocking(verify).await.map_err(Error::from_source)?
}

impl Engine {
    /// Starts the proxies and the engine's task. The journal can still contain open faults from an
    /// earlier process. The engine checks whether each of these faults has ended, and reports the
    /// result.
    pub async fn open(
        config: EngineConfig,
    ) -> Result<(Engine, mpsc::Receiver<FaultEvent>), EngineError> {
        if !config.allow.is_empty() {
            probity_os::own_traffic::start_tagging();
        }
        let dir = config.journal_dir.clone();
        let unusable = |source| EngineError::Journal { dir: dir.clone(), source };
        let (mut journal, left, ago) = Journal::open(&dir).map_err(unusable)?;
        let (commands, left): (Vec<_>, Vec<_>) =
            left.into_iter().partition(|entry| is_command(&entry.kind));
        let undos = command_fault::undo_leftovers(commands, &journal).await.map_err(unusable)?;
        let settings = Settings { seed: rand::random(), age_max: config.toxic_age_max };
        let mut proxies = Registry::new(settings);
        let mut infos = Vec::new();
        for proxy in config.proxies.clone() {
            let (name, listen) = (proxy.name.clone(), proxy.listen);
            let proxy = Proxy::start(proxy, rand::random())
                .await
                .map_err(|source| EngineError::Listen { name: name.clone(), listen, source })?;
            let (listen, upstream) =
                (proxy.local_addr().to_string(), proxy.config().upstream.clone());
            infos.push(ProxyInfo { name, listen, upstream });
            proxies.add_configured(proxy);
        }
        let announcement = announcement::start(config.clone()).await;
        let (events_tx, events) = mpsc::channel(EVENTS);
        for entry in &left {
            let undo = undo_class(&entry.kind);
            let (state, detail) = match verify_leftover(entry, &journal, &config).await {
                Ok(()) => (
                    FaultState::Undone,
                    "the fault ended with the process that injected it".to_owned(),
                ),
                Err(finding) => (FaultState::Unknown, finding.to_string()),
            };
            let _ = events_tx.try_send(FaultEvent {
                contacts: Vec::new(),
                met_only_prober: false,
                helper_end: None,
                fault_id: entry.fault.clone(),
                state,
                detail,
                undo,
                ago,
            });
        }
        if undos.is_empty() {
            journal.clear().map_err(unusable)?;
        } else {
            // An undo that still runs must stay in the journal.
            let forget = |entry: &Entry| journal.write(&entry.fault, &entry.kind, Step::Undone);
            left.iter().try_for_each(forget).map_err(unusable)?;
        }
        for event in undos {
            let _ = events_tx.try_send(event);
        }
        let (orders, inbox) = mpsc::channel(ORDERS);
        let (api, questions) = Api::new();
        let task = tokio::spawn(Task::run(config, journal, proxies, events_tx, inbox, questions));
        Ok((Engine { orders, announcement, proxies: infos, api, task }, events))
    }

    /// Starts a fault. The result arrives as an event.
    pub async fn start(&self, order: FaultOrder) {
        let _ = self.orders.send(Order::Start(order)).await;
    }

    /// Extends the lease of a fault to this long from now, but never past its `not_after`.
    pub async fn renew(&self, fault_id: &str, lease: Duration) {
        let _ = self.orders.send(Order::Renew(fault_id.to_owned(), lease)).await;
    }

    /// Ends a fault. Does nothing if the fault has already ended.
    pub async fn end(&self, fault_id: &str, reason: &str) {
        let _ = self.orders.send(Order::End(fault_id.to_owned(), reason.to_owned())).await;
    }

    /// Ends all faults.
    pub async fn end_all(&self, reason: &str) {
        let _ = self.orders.send(Order::EndAll(reason.to_owned())).await;
    }

    /// Returns a watch channel that says which faults this host supports and allows. The value also
    /// lists the host's pods. If host faults are allowed, the engine asks the injector regularly
    /// and keeps the value up to date.
    pub fn announcement(&self) -> watch::Receiver<Announcement> {
        self.announcement.clone()
    }

    /// The fault proxies with their actual listen addresses.
    pub fn proxies(&self) -> Vec<ProxyInfo> {
        self.proxies.clone()
    }

    /// Returns a handle that serves a Toxiproxy-compatible API. Clients of this API can control the
    /// engine's fault proxies.
    pub fn api(&self) -> Api {
        self.api.clone()
    }

    /// Ends all faults, verifies each undo, and stops the proxies. The last events are in the
    /// channel when this returns.
    pub async fn shutdown(&mut self) {
        let (tx, rx) = oneshot::channel();
        if self.orders.send(Order::Shutdown(tx)).await.is_ok() {
            let _ = rx.await;
            let _ = (&mut self.task).await;
        }
    }
}
