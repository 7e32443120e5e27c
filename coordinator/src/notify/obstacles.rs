//! Finds out now whether this member could send to each receiver and heartbeat. It reads their
//! secrets and connects, but sends no message.

use probity_coordinator_node::{Node, ProposeError};
use probity_rpc::address::AddressPolicy;
use tokio::task::JoinSet;

use super::endpoints::{Endpoints, receivers};
use super::http_endpoint::parse_url;
use super::reachability;
use crate::config::HeartbeatConfig;
use crate::egress::{Egress, Policy, TlsTexts};

/// How many receivers are tried at a time. The search ends with the first batch that has a failure.
const BATCH: usize = 16;

/// Returns a line for each obstacle.
pub(crate) async fn find(
    node: &Node,
    endpoints: &Endpoints,
    heartbeats: &[HeartbeatConfig],
) -> Result<Vec<String>, ProposeError> {
    let mut found = Vec::new();
    for batch in receivers(node).await?.chunks(BATCH) {
        let tries = batch.iter().cloned().map(|((namespace, name), receiver)| {
            let endpoints = endpoints.clone();
            async move {
                let checked = endpoints.check(&namespace, &receiver).await;
                let error = checked.and(endpoints.connect(&namespace, &receiver).await).err()?;
                Some(format!("receiver {namespace}/{name}: {error}"))
            }
        });
        found.extend(JoinSet::from_iter(tries).join_all().await.into_iter().flatten());
        if !found.is_empty() {
            break;
        }
    }
    // A heartbeat may go to any address, and obeys `HTTPS_PROXY`, which this test cannot use.
    let egress =
        Egress { policy: Policy(AddressPolicy::of(true, true)), ..endpoints.egress.clone() };
    let proxies = hyper_util::client::proxy::matcher::Matcher::from_env();
    for heartbeat in heartbeats {
        let connect = async {
            let url = parse_url(endpoints.secrets.read(&heartbeat.url_secret_ref).await?.trim())?;
            let is_proxied =
                url.as_str().parse().is_ok_and(|uri| proxies.intercept(&uri).is_some());
            if is_proxied && egress.proxy.is_none() {
                return Ok(());
            }
            reachability::connect(&egress, &url, &TlsTexts::default()).await
        };
        found.extend(connect.await.err().map(|error| format!("heartbeat: {error}")));
    }
    Ok(found)
}
