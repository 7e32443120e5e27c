//! All proxies of a server, and the answers to requests about them. One task owns this state.

use std::collections::BTreeMap;

use axum::body::Bytes;
use axum::http::{Method, StatusCode};
use probity_server::metrics::{self, Scrape};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::managed_proxy::{ManagedProxy, Settings};
use super::messages::{ApiError, NamedToxic, ProxyChange, ProxyInput, read};
use crate::proxy::{Proxy, Stream};

/// Limit for the proxies of one server. A client that needs more has a bug, such as a test that
/// never removes its proxies.
const PROXIES_MAX: usize = 1_000;
/// The Toxiproxy version that this API implements. Some clients check it.
const VERSION: &str = concat!("2.11.0+probity-", env!("CARGO_PKG_VERSION"));

probity_server::metrics! {
    /// The metrics of Toxiproxy's API.
    pub const METRICS;
    RECEIVED: Counter "toxiproxy_proxy_received_bytes_total" [direction, listener, proxy, upstream]
        "Bytes that a proxy has received, by direction.";
    SENT: Counter "toxiproxy_proxy_sent_bytes_total" [direction, listener, proxy, upstream]
        "Bytes that a proxy has sent, by direction.";
}

/// A request to the API.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) method: Method,
    /// The decoded parts of the path.
    pub(super) path: Vec<String>,
    pub(super) body: Bytes,
}

/// A successful answer.
#[derive(Debug, PartialEq)]
pub(super) enum Answer {
    Json(StatusCode, Value),
    /// A content type and a text.
    Text(&'static str, String),
    Empty,
}

type Answered = Result<Answer, ApiError>;

/// All proxies of a server.
#[derive(Debug)]
pub(crate) struct Registry {
    settings: Settings,
    proxies: BTreeMap<String, ManagedProxy>,
}

fn ok(value: impl Serialize) -> Answered {
    json_answer(StatusCode::OK, value)
}

fn json_answer(status: StatusCode, value: impl Serialize) -> Answered {
    let value = serde_json::to_value(value);
    let failed = |e| ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, format!("{e}"));
    Ok(Answer::Json(status, value.map_err(failed)?))
}

/// A new proxy that was checked, but does not listen yet.
struct NewProxy {
    name: String,
    listen: String,
    upstream: String,
    enabled: bool,
    toxics: Vec<NamedToxic>,
}

impl NewProxy {
    /// Validates the input. `place` is added to errors, to say which proxy of a list is meant.
    fn check(input: ProxyInput, place: &str) -> Result<NewProxy, ApiError> {
        let required = |value: Option<String>, field: &str| {
            let value = value.filter(|value| !value.is_empty());
            value.ok_or_else(|| ApiError::missing(&format!("{field}{place}")))
        };
        let toxics = input.toxics.unwrap_or_default().into_iter().map(NamedToxic::new);
        Ok(NewProxy {
            name: required(input.name, "name")?,
            listen: input.listen.unwrap_or_default(),
            upstream: required(input.upstream, "upstream")?,
            enabled: input.enabled.unwrap_or(true),
            toxics: toxics.collect::<Result<_, _>>()?,
        })
    }
}

impl Registry {
    pub(crate) fn new(settings: Settings) -> Registry {
        Registry { settings, proxies: BTreeMap::new() }
    }

    /// Adds a proxy that is defined in the prober's configuration. API clients can add toxics to
    /// this proxy and disable it, but cannot delete it.
    pub(crate) fn add_configured(&mut self, proxy: Proxy) {
        let name = proxy.config().name.clone();
        self.proxies.insert(name, ManagedProxy::configured(self.settings, proxy));
    }

    pub(crate) fn get(&self, name: &str) -> Option<&ManagedProxy> {
        self.proxies.get(name)
    }

    pub(crate) fn get_mut(&mut self, name: &str) -> Option<&mut ManagedProxy> {
        self.proxies.get_mut(name)
    }

    /// Answers a request.
    pub(super) async fn answer(&mut self, request: &Request) -> Answered {
        let path: Vec<&str> = request.path.iter().map(String::as_str).collect();
        let body = &request.body;
        match (request.method.as_str(), path.as_slice()) {
            ("GET", ["version"]) => {
                let version = json!({"version": VERSION}).to_string();
                Ok(Answer::Text("application/json;charset=utf-8", version))
            }
            ("GET", ["metrics"]) => Ok(Answer::Text(metrics::CONTENT_TYPE, self.metrics())),
            ("GET", ["proxies"]) => {
                let all = self.proxies.iter().map(|(name, proxy)| (name, proxy.output()));
                ok(all.collect::<BTreeMap<_, _>>())
            }
            ("POST", ["proxies"]) => self.create(body).await,
            ("POST", ["populate"]) => self.populate(read(body)?).await,
            ("POST", ["reset"]) => {
                let mut done = Ok(Answer::Empty);
                for proxy in self.proxies.values_mut() {
                    // Reset the others even if one proxy fails because its port is in use.
                    done = proxy.reset().await.and(done);
                }
                done
            }
            ("GET", ["proxies", name]) => ok(self.proxy(name)?.output()),
            ("POST" | "PATCH", ["proxies", name]) => {
                let proxy = self.proxy(name)?;
                let input: ProxyChange = read(body)?;
                proxy.change(input.listen, input.upstream, input.enabled).await?;
                ok(proxy.output())
            }
            ("DELETE", ["proxies", name]) => {
                self.proxy(name)?.check_replaceable()?;
                self.remove(name).await;
                Ok(Answer::Empty)
            }
            ("GET", ["proxies", name, "toxics"]) => {
                ok(self.proxy(name)?.toxics().map(NamedToxic::output).collect::<Vec<_>>())
            }
            ("POST", ["proxies", name, "toxics"]) => {
                ok(self.proxy(name)?.add_toxic(NamedToxic::new(read(body)?)?)?.output())
            }
            ("GET", ["proxies", name, "toxics", toxic]) => {
                ok(self.proxy(name)?.toxic(toxic)?.output())
            }
            ("POST" | "PATCH", ["proxies", name, "toxics", toxic]) => {
                ok(self.proxy(name)?.change_toxic(toxic, read(body)?)?.output())
            }
            ("DELETE", ["proxies", name, "toxics", toxic]) => {
                self.proxy(name)?.remove_toxic(toxic)?;
                Ok(Answer::Empty)
            }
            (method, path) => {
                let message = format!("the API has no {method} /{}", path.join("/"));
                Err(ApiError::new(StatusCode::NOT_FOUND, message))
            }
        }
    }

    fn proxy(&mut self, name: &str) -> Result<&mut ManagedProxy, ApiError> {
        let found = self.proxies.get_mut(name);
        found.ok_or_else(|| ApiError::new(StatusCode::NOT_FOUND, "proxy not found"))
    }

    async fn create(&mut self, body: &[u8]) -> Answered {
        let new = NewProxy::check(read(body)?, "")?;
        if self.proxies.contains_key(&new.name) {
            return Err(ApiError::new(StatusCode::CONFLICT, "proxy already exists"));
        }
        let name = new.name.clone();
        self.add(new).await?;
        json_answer(StatusCode::CREATED, self.proxy(&name)?.output())
    }

    /// Adds a proxy. The caller has checked that its name is unused.
    async fn add(&mut self, new: NewProxy) -> Result<(), ApiError> {
        if self.proxies.len() >= PROXIES_MAX {
            let message = format!("there are already {PROXIES_MAX} proxies");
            return Err(ApiError::new(StatusCode::CONFLICT, message));
        }
        let name = new.name.clone();
        let mut proxy = ManagedProxy::new(self.settings, new.name, new.listen, new.upstream);
        for toxic in new.toxics {
            proxy.add_toxic(toxic)?;
        }
        if new.enabled {
            proxy.enable().await?;
        }
        self.proxies.insert(name, proxy);
        Ok(())
    }

    /// Creates all proxies of a JSON list. A proxy that already exists with the same addresses is
    /// left unchanged.
    pub(super) async fn populate(&mut self, inputs: Vec<ProxyInput>) -> Answered {
        let places = (1..).map(|place| format!(" at proxy {place}"));
        let checked = inputs.into_iter().zip(places).map(|(i, place)| NewProxy::check(i, &place));
        let checked = checked.collect::<Result<Vec<_>, _>>()?;
        let mut names = Vec::new();
        let mut failed = None;
        for new in checked {
            let name = new.name.clone();
            if let Err(e) = self.add_or_replace(new).await {
                failed = Some(e);
                break;
            }
            names.push(name);
        }
        let proxies: Vec<_> = names.iter().filter_map(|name| self.proxies.get(name)).collect();
        let proxies: Vec<_> = proxies.into_iter().map(ManagedProxy::output).collect();
        let mut value = json!({"proxies": proxies});
        let mut status = StatusCode::CREATED;
        if let Some(failed) = failed {
            status = failed.status;
            value["error"] = failed.message.into();
            value["status"] = status.as_u16().into();
        }
        Ok(Answer::Json(status, value))
    }

    async fn add_or_replace(&mut self, new: NewProxy) -> Result<(), ApiError> {
        if let Some(existing) = self.proxies.get_mut(&new.name) {
            if existing.has_addresses(&new.listen, &new.upstream).await {
                return Ok(());
            }
            existing.check_replaceable()?;
            self.remove(&new.name).await;
        }
        self.add(new).await
    }

    async fn remove(&mut self, name: &str) {
        if let Some(mut proxy) = self.proxies.remove(name) {
            proxy.disable().await;
        }
    }

    fn metrics(&self) -> String {
        let directions = self.proxies.values().flat_map(|proxy| {
            [Stream::Upstream, Stream::Downstream].map(|s| (proxy.labels(s), proxy.traffic(s)))
        });
        let mut out = Scrape::default();
        out.add(&RECEIVED, directions.clone().map(|(labels, bytes)| (labels, bytes.received)));
        out.add(&SENT, directions.map(|(labels, bytes)| (labels, bytes.sent)));
        out.into_text()
    }

    /// Returns the earliest time at which a toxic expires or a disabled proxy must be enabled
    /// again. Returns `None` if neither is scheduled.
    pub(crate) fn next_end(&self) -> Option<Instant> {
        self.proxies.values().filter_map(ManagedProxy::next_end).min()
    }

    /// Removes expired toxics, and re-enables the proxies that have been disabled for too long.
    /// `Settings::age_max` is the time limit for both.
    pub(crate) async fn end_expired(&mut self, now: Instant) {
        for proxy in self.proxies.values_mut() {
            proxy.end_expired(now).await;
        }
    }

    /// Stops all proxies.
    pub(crate) async fn stop(&mut self) {
        for proxy in self.proxies.values_mut() {
            proxy.disable().await;
        }
    }
}
