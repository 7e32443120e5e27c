//! The real servers and notifications of a coordinator, for a state that a test has simulated.
//! `tests/oracle/` compares their output with what has really happened.

use std::net::SocketAddr;
use std::pin::Pin;

use probity_coordinator_node::assembly::{Parts, Settings};
pub use probity_coordinator_node::fixed::MEMBER;
pub use probity_coordinator_node::history_files::HistoryFiles;
use probity_core::State;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::{Common, Listeners, Member, StartError, bind, own_record};
use crate::config::CoordinatorConfig;
pub use crate::notify::preview::{Preview, due_messages};
use crate::web::public;

/// Where the servers listen.
#[derive(Debug, Clone, Copy)]
pub struct Addresses {
    /// The web pages and the read API.
    pub http: SocketAddr,
    /// The service for commands.
    pub grpc: SocketAddr,
    /// The status page, if one is configured.
    pub public: Option<SocketAddr>,
}

/// Serves reads of `state` until `stop` is cancelled. No task of a leader runs.
pub fn serve(
    config: CoordinatorConfig,
    state: State,
    stop: CancellationToken,
) -> Pin<Box<dyn Future<Output = Result<Addresses, StartError>> + Send>> {
    Box::pin(async move {
        probity_rpc::crypto::install();
        let common = Common::new(&config).await.map_err(StartError::Client)?;
        let listeners = Listeners::open(&config).await?;
        let mut addresses =
            Addresses { http: listeners.http_addr, grpc: listeners.grpc_addr, public: None };
        let CoordinatorConfig { data_dir, otel, links, .. } = &config;
        let settings = Settings { data_dir, otel, links, tls: None };
        let tasks = TaskTracker::new();
        let Parts { node, peers, driver } =
            probity_coordinator_node::fixed::assemble(state, settings, tasks.clone(), stop.clone());
        let own = own_record(&config, &listeners, MEMBER);
        let member = Member { node, own, peers, driver, tasks, stop };
        if let Some(page) = config.status_page.clone() {
            let (listener, address) = bind(page.listen).await?;
            addresses.public = Some(address);
            member.spawn(public::serve(listener, page, member.node.clone(), member.stop.clone()));
        }
        member.serve(&config, listeners, common).await?;
        Ok(addresses)
    })
}
