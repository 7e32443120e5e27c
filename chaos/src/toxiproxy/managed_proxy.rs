//! A fault proxy that is controlled through the Toxiproxy API. This module keeps the proxy's
//! addresses and toxics. After a time limit, it removes each toxic and re-enables a disabled proxy.

use std::hash::{Hash, Hasher};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use axum::http::StatusCode;
use siphasher::sip::SipHasher13;
use tokio::time::Instant;

use super::messages::{ApiError, NamedToxic, ProxyOutput, ToxicInput};
use crate::proxy::{Protocol, Proxy, ProxyAddress, ProxyConfig, Stream, Toxic, Traffic};

/// Limit for the toxics of one proxy. A client that needs more has a bug, such as a test that never
/// removes its toxics.
const TOXICS_MAX: usize = 100;
/// Time-out for resolving the host name of a listen address. One task manages all proxies, and
/// cannot remove expired toxics while it waits for the lookup. So the time-out is short.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);
/// The pause before another attempt to re-enable a disabled proxy. An attempt fails if another
/// program uses the proxy's port.
const ENABLE_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The settings that all proxies of a server share.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Settings {
    pub(crate) seed: u64,
    /// How long a disturbance lasts if the client does not end it:
    ///
    /// - A toxic is removed this long after it was added or last changed.
    /// - A disabled proxy is enabled again after this long.
    pub(crate) age_max: Duration,
}

#[derive(Debug)]
struct HeldToxic {
    id: u64,
    toxic: NamedToxic,
    ends_at: Instant,
}

/// A proxy with its toxics.
#[derive(Debug)]
pub(crate) struct ManagedProxy {
    settings: Settings,
    name: String,
    /// The address that the proxy listens on, or will listen on once it is enabled.
    listen: String,
    upstream: String,
    /// The running proxy, or `None` while it is disabled.
    running: Option<Proxy>,
    /// The time at which the proxy is re-enabled automatically, if a client has disabled it.
    enable_at: Option<Instant>,
    toxics: Vec<HeldToxic>,
    /// The number of toxics added so far, which is also the id of the next toxic.
    toxics_ever: u64,
    /// The number of attempts to start the proxy. Each start derives its random seed from this.
    starts: u64,
    /// The number of bytes that the proxy moved before it was last disabled. There is one entry for
    /// each direction.
    earlier: [Traffic; 2],
    /// Whether a prober's configuration defines the proxy. If so, clients cannot change its
    /// addresses or delete it.
    is_configured: bool,
    /// A game day's fault is active on the proxy, so clients cannot change it.
    has_fault: bool,
}

/// Resolves a listen address such as `127.0.0.1:0`, `localhost:80`, `:80` or the empty string. As
/// in Go, a missing host means all addresses, and IPv4 is preferred for a host name.
async fn listen_address(text: &str) -> io::Result<ProxyAddress> {
    let (protocol, text) = Protocol::split(text);
    let socket = socket_address(if text.is_empty() { ":0" } else { text }).await?;
    Ok(ProxyAddress { protocol, socket })
}

async fn socket_address(text: &str) -> io::Result<SocketAddr> {
    if let Some(address) = probity_rpc::config::listen_address(text) {
        return Ok(address);
    }
    let found = tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host(text)).await??;
    let found: Vec<SocketAddr> = found.collect();
    let first = found.iter().find(|address| address.is_ipv4()).or(found.first());
    first.copied().ok_or_else(|| io::Error::other("the name has no address"))
}

impl ManagedProxy {
    /// Creates a proxy that is disabled.
    pub(super) fn new(
        settings: Settings,
        name: String,
        listen: String,
        upstream: String,
    ) -> ManagedProxy {
        ManagedProxy {
            settings,
            name,
            listen,
            upstream,
            running: None,
            enable_at: None,
            toxics: Vec::new(),
            toxics_ever: 0,
            starts: 0,
            earlier: [Traffic::default(); 2],
            is_configured: false,
            has_fault: false,
        }
    }

    /// Takes over a proxy that a prober's configuration describes.
    pub(super) fn configured(settings: Settings, proxy: Proxy) -> ManagedProxy {
        let ProxyConfig { name, upstream, .. } = proxy.config().clone();
        let listen = proxy.local_addr().to_string();
        ManagedProxy {
            running: Some(proxy),
            is_configured: true,
            ..ManagedProxy::new(settings, name, listen, upstream)
        }
    }

    /// Starts to listen. Does nothing if the proxy is enabled.
    pub(super) async fn enable(&mut self) -> Result<(), ApiError> {
        if self.running.is_some() {
            return Ok(());
        }
        self.starts += 1;
        let mut hasher = SipHasher13::new_with_keys(self.settings.seed, self.starts);
        self.name.hash(&mut hasher);
        let started = async {
            let listen = listen_address(&self.listen).await?;
            let upstream = self.upstream.clone();
            let config = ProxyConfig { name: self.name.clone(), listen, upstream };
            Proxy::start(config, hasher.finish()).await
        };
        let proxy = started.await.map_err(|e| {
            let message = format!("cannot listen on {:?}: {e}", self.listen);
            ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, message)
        })?;
        self.listen = proxy.local_addr().to_string();
        self.running = Some(proxy);
        self.enable_at = None;
        self.apply_toxics();
        let (proxy, listen, upstream) = (&self.name, &self.listen, &self.upstream);
        tracing::info!(proxy, listen, upstream, "proxy started");
        Ok(())
    }

    /// Stops listening, and closes all connections. The proxy is enabled again automatically after
    /// the time `Settings::age_max`.
    pub(super) async fn disable(&mut self) {
        let Some(proxy) = self.running.take() else { return };
        for stream in [Stream::Upstream, Stream::Downstream] {
            let traffic = proxy.traffic(stream);
            self.earlier[stream as usize].received += traffic.received;
            self.earlier[stream as usize].sent += traffic.sent;
        }
        proxy.shutdown().await;
        self.enable_at = Some(Instant::now() + self.settings.age_max);
        tracing::info!(proxy = self.name, listen = self.listen, "proxy stopped");
    }

    /// Changes the addresses, and then enables or disables the proxy. A new address closes all
    /// connections, but keeps the toxics.
    pub(super) async fn change(
        &mut self,
        listen: Option<String>,
        upstream: Option<String>,
        enabled: Option<bool>,
    ) -> Result<(), ApiError> {
        let enabled = enabled.unwrap_or(self.running.is_some());
        let listen = listen.unwrap_or_else(|| self.listen.clone());
        let upstream = upstream.unwrap_or_else(|| self.upstream.clone());
        self.check_free()?;
        if Protocol::split(&listen).0 != self.protocol() {
            let message = "a proxy cannot change between TCP and UDP";
            return Err(ApiError::new(StatusCode::BAD_REQUEST, message));
        }
        if !self.has_addresses(&listen, &upstream).await {
            self.check_replaceable()?;
            self.disable().await;
            self.earlier = [Traffic::default(); 2];
            self.listen = listen;
            self.upstream = upstream;
        }
        if enabled {
            return self.enable().await;
        }
        self.disable().await;
        Ok(())
    }

    /// Whether the proxy already uses these addresses.
    pub(super) async fn has_addresses(&self, listen: &str, upstream: &str) -> bool {
        if self.upstream != upstream {
            return false;
        }
        self.listen == listen
            || listen_address(listen).await.is_ok_and(|found| found.to_string() == self.listen)
    }

    /// The protocol that the proxy forwards: TCP or UDP.
    pub(crate) fn protocol(&self) -> Protocol {
        Protocol::split(&self.listen).0
    }

    /// Returns an error for the API client if a game day's fault is active on the proxy.
    fn check_free(&self) -> Result<(), ApiError> {
        if self.has_fault {
            let message = "a game day disturbs this proxy: try again when it has ended";
            return Err(ApiError::new(StatusCode::CONFLICT, message));
        }
        Ok(())
    }

    /// Checks that a client may delete the proxy or change its addresses. Fails if the prober's
    /// configuration defines the proxy, or if a game day's fault is active on the proxy.
    pub(super) fn check_replaceable(&self) -> Result<(), ApiError> {
        if self.is_configured {
            let message = "the prober's configuration defines this proxy, so it cannot be moved \
                 or deleted";
            return Err(ApiError::new(StatusCode::CONFLICT, message));
        }
        self.check_free()
    }

    pub(super) fn is_enabled(&self) -> bool {
        self.running.is_some()
    }

    /// Adds a toxic after those that exist.
    pub(super) fn add_toxic(&mut self, toxic: NamedToxic) -> Result<&NamedToxic, ApiError> {
        self.check_free()?;
        toxic.effect.check(self.protocol()).map_err(ApiError::bad_body)?;
        if self.toxics.iter().any(|held| held.toxic.name == toxic.name) {
            return Err(ApiError::new(StatusCode::CONFLICT, "toxic already exists"));
        }
        if self.toxics.len() >= TOXICS_MAX {
            let message = format!("the proxy already has {TOXICS_MAX} toxics");
            return Err(ApiError::new(StatusCode::CONFLICT, message));
        }
        tracing::info!(proxy = self.name, toxic = toxic.name, "toxic added");
        let ends_at = Instant::now() + self.settings.age_max;
        let at = self.toxics.len();
        self.toxics.push(HeldToxic { id: self.toxics_ever, toxic, ends_at });
        self.toxics_ever += 1;
        self.apply_toxics();
        Ok(&self.toxics[at].toxic)
    }

    fn position(&self, name: &str) -> Result<usize, ApiError> {
        let found = self.toxics.iter().position(|held| held.toxic.name == name);
        found.ok_or_else(|| ApiError::new(StatusCode::NOT_FOUND, "toxic not found"))
    }

    pub(super) fn toxic(&self, name: &str) -> Result<&NamedToxic, ApiError> {
        Ok(&self.toxics[self.position(name)?].toxic)
    }

    pub(super) fn toxics(&self) -> impl Iterator<Item = &NamedToxic> {
        self.toxics.iter().map(|held| &held.toxic)
    }

    /// Changes a toxic, and restarts its expiry timer.
    pub(super) fn change_toxic(
        &mut self,
        name: &str,
        input: ToxicInput,
    ) -> Result<&NamedToxic, ApiError> {
        let at = self.position(name)?;
        let changed = self.toxics[at].toxic.changed(input)?;
        changed.effect.check(self.protocol()).map_err(ApiError::bad_body)?;
        self.toxics[at].toxic = changed;
        self.toxics[at].ends_at = Instant::now() + self.settings.age_max;
        self.apply_toxics();
        Ok(&self.toxics[at].toxic)
    }

    pub(super) fn remove_toxic(&mut self, name: &str) -> Result<(), ApiError> {
        let at = self.position(name)?;
        self.toxics.remove(at);
        self.apply_toxics();
        tracing::info!(proxy = self.name, toxic = name, "toxic removed");
        Ok(())
    }

    /// Removes all toxics, and enables the proxy. Does nothing while a game day's fault is active.
    pub(super) async fn reset(&mut self) -> Result<(), ApiError> {
        if self.has_fault {
            return Ok(());
        }
        self.toxics.clear();
        self.apply_toxics();
        self.enable().await
    }

    /// When the next disturbance ends.
    pub(super) fn next_end(&self) -> Option<Instant> {
        self.toxics.iter().map(|held| held.ends_at).chain(self.enable_at).min()
    }

    /// Ends the disturbances whose time is over.
    pub(super) async fn end_expired(&mut self, now: Instant) {
        let expired = self.toxics.extract_if(.., |held| held.ends_at <= now).collect::<Vec<_>>();
        for held in &expired {
            let (proxy, toxic) = (&self.name, &held.toxic.name);
            tracing::warn!(proxy, toxic, "removed a toxic that reached its maximum age");
        }
        if !expired.is_empty() {
            self.apply_toxics();
        }
        if self.enable_at.is_some_and(|at| at <= now) {
            let proxy = &self.name;
            tracing::warn!(proxy, "enabling a proxy that was disabled for the maximum age");
            if let Err(e) = self.enable().await {
                tracing::warn!(proxy = self.name, error = e.message, "could not enable the proxy");
                self.enable_at = Some(now + ENABLE_RETRY_DELAY);
            }
        }
    }

    fn apply_toxics(&self) {
        let Some(proxy) = &self.running else { return };
        let toxics = self.toxics.iter().map(|HeldToxic { id, toxic, .. }| Toxic {
            id: *id,
            stream: toxic.stream,
            toxicity: toxic.toxicity,
            effect: toxic.effect,
        });
        proxy.set_toxics(toxics.collect());
    }

    /// The proxy, unless a client has disabled it.
    pub(crate) fn running(&self) -> Option<&Proxy> {
        self.running.as_ref()
    }

    /// Checks that a game day can add these toxics. The error says why it cannot.
    pub(crate) fn check_fault(&self, toxics: &[Toxic]) -> Result<(), String> {
        let name = &self.name;
        if self.running.is_none() || !self.toxics.is_empty() {
            return Err(format!("a client of Toxiproxy's API disturbs fault proxy {name:?}"));
        }
        let problem = toxics.iter().find_map(|toxic| toxic.effect.check(self.protocol()).err());
        problem.map_or(Ok(()), |why| Err(format!("fault proxy {name:?}: {why}")))
    }

    /// Adds the toxics of a game day. Clients cannot change the proxy until the fault ends.
    pub(crate) fn begin_fault(&mut self, toxics: Vec<Toxic>) {
        self.has_fault = true;
        if let Some(proxy) = &self.running {
            proxy.set_toxics(toxics);
        }
    }

    /// Removes the toxics of a game day.
    pub(crate) fn end_fault(&mut self) {
        self.has_fault = false;
        self.apply_toxics();
    }

    /// The bytes that the proxy has moved in a direction. Disabling the proxy does not reset them.
    pub(super) fn traffic(&self, stream: Stream) -> Traffic {
        let earlier = self.earlier[stream as usize];
        let now = self.running.as_ref().map(|proxy| proxy.traffic(stream)).unwrap_or_default();
        Traffic { received: earlier.received + now.received, sent: earlier.sent + now.sent }
    }

    /// The metric labels for one direction of the proxy.
    pub(super) fn labels(&self, stream: Stream) -> [&str; 4] {
        [stream.name(), &self.listen, &self.name, &self.upstream]
    }

    pub(super) fn output(&self) -> ProxyOutput<'_> {
        ProxyOutput {
            name: &self.name,
            listen: &self.listen,
            upstream: &self.upstream,
            enabled: self.is_enabled(),
            toxics: self.toxics().map(NamedToxic::output).collect(),
        }
    }
}
