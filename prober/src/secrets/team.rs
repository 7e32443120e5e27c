//! Asks the coordinators for the Secrets of Kubernetes that this prober's checks name. So a prober
//! needs no right in Kubernetes, and can run outside of it.

use std::time::Duration;

use probity_rpc::client::{cause, channel};
use probity_rpc::kept_secrets::{NoValue, Reading, Source};
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::ReadSecretRequest;
use probity_rpc::v1::peer_client::PeerClient;
use tonic::Code;

use crate::connection::known_members::KnownMembers;

/// Longer than a coordinator waits for the API server.
const CALL_TIMEOUT: Duration = Duration::from_secs(8);

/// The coordinators of a prober.
#[derive(Debug, Clone)]
pub struct Coordinators {
    pub(crate) prober: String,
    pub(crate) members: KnownMembers,
    pub(crate) tls: Option<TlsFiles>,
}

impl Source for Coordinators {
    /// The wait is a part of a run, which should rather be missed than time out.
    const PATIENCE: Duration = Duration::from_millis(500);

    /// Asks all coordinators, so that each has the value when the API server fails.
    async fn fetch(&self, namespace: &str, name: &str) -> Reading {
        let request = ReadSecretRequest {
            prober: self.prober.clone(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        };
        let mut calls = tokio::task::JoinSet::new();
        for address in &self.members.all() {
            let Ok(channel) = channel(address, self.tls.as_ref()) else { continue };
            let request = request.clone();
            let call = async move { PeerClient::new(channel).read_secret(request).await };
            calls.spawn(tokio::time::timeout(CALL_TIMEOUT, call));
        }
        let mut error = NoValue::Unavailable("no coordinator can read it now".to_owned());
        while let Some(answer) = calls.join_next().await {
            let Ok(Ok(answer)) = answer else { continue };
            match answer {
                Ok(reply) => {
                    calls.detach_all();
                    return Ok(reply.into_inner().value);
                }
                Err(status) if status.code() == Code::NotFound => {
                    error = NoValue::Refused(status.message().to_owned());
                }
                Err(status) => {
                    tracing::debug!(error = cause(&status), "could not ask for a Secret")
                }
            }
        }
        Err(error)
    }
}
