//! Sends one query to a source: with its credentials, compressed, and again after a brief failure.

use std::collections::HashMap;
use std::io::Read;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use probity_coordinator_node::dates;
use probity_coordinator_node::tasks::run_blocking;
use probity_core::slo::feed::REPAIR_US;
use probity_error::{Context, Error};
use probity_proto::text::printable;
use probity_proto::times::SECOND_US;
use probity_proto::v1::{DataSourceSpec, OAuth2ClientCredentials};
use probity_rpc::oauth;
use probity_rpc::redact::Redactor;
use reqwest::StatusCode;

use super::answer::{self, Failure, FailureKind, Found};
use super::grid::Grid;
use crate::egress::{attempt, cause, encode, host_of, read_limited, request_error};
use crate::notify::http_endpoint::{HttpEndpoint, asked_pause};
use crate::notify::mail_token::{TokenRequest, Tokens};
use crate::notify::receiver_secrets::Reader;
use crate::notify::receivers::{HttpAddress, Key, Url};

/// Limit for one unpacked answer: about a million samples. A range with more is read in parts.
const ANSWER_BYTES_MAX: usize = 32 << 20;
/// The server is asked to give up after this time, and the range is then read in parts.
const SERVER_TIMEOUT: Duration = Duration::from_secs(20);
const TIMEOUT: Duration = Duration::from_secs(25);
/// The waits before a query is sent again. A read has many queries, and needs them all.
const RETRIES: [Duration; 3] =
    [Duration::from_millis(50), Duration::from_millis(250), Duration::from_secs(1)];
/// Limit for the pause that a server can ask for. It ends before the SLOs are blind.
const PAUSE_MAX: Duration = Duration::from_secs(120);
/// A query waits for the end of a pause that is shorter than this, so that its read keeps the other
/// answers. Otherwise it fails.
const PAUSE_AWAITED_MAX: Duration = Duration::from_secs(60);

/// What is known about the servers for longer than they are open.
#[derive(Clone, Default)]
pub(super) struct Memory {
    tokens: Tokens,
    /// The ends of the pauses that servers have asked for, by namespace, URL and tenant.
    pauses: Arc<Mutex<HashMap<String, Instant>>>,
}

impl Memory {
    fn pauses(&self) -> MutexGuard<'_, HashMap<String, Instant>> {
        let mut pauses = self.pauses.lock().unwrap_or_else(PoisonError::into_inner);
        pauses.retain(|_, end| *end > Instant::now());
        pauses
    }
}

/// The host and port of a source, for messages.
pub(super) fn name_of(source: &DataSourceSpec) -> String {
    let url = reqwest::Url::parse(&source.url).ok();
    url.map_or_else(|| "the source".to_owned(), |url| url.origin().ascii_serialization())
}

/// A source whose secrets were read.
pub(super) struct Server {
    name: String,
    /// Its key among the pauses.
    key: String,
    endpoint: HttpEndpoint,
    http: reqwest::Client,
    headers: Vec<(String, String)>,
    /// The end of each form.
    parameters: String,
    login: Option<TokenRequest>,
    memory: Memory,
    hidden: Redactor,
}

struct Request {
    path: &'static str,
    form: String,
    /// A cache in front of the server would hide late samples.
    skips_cache: bool,
}

fn form<'a>(fields: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    fields.map(|(name, value)| format!("&{}={}", encode(name), encode(value))).collect()
}

/// Where the queries of a data source go.
fn address_of(source: &DataSourceSpec) -> HttpAddress<'_> {
    let url = Url::Open(format!("{}/api/v1/", source.url.trim_end_matches('/')));
    HttpAddress {
        key: Key::of(source.auth.as_ref()),
        tls: source.tls.as_ref(),
        ..HttpAddress::new(url, source.proxy.as_ref())
    }
}

async fn login(
    reader: &Reader<'_>,
    source: &DataSourceSpec,
    oauth2: &OAuth2ClientCredentials,
) -> Result<TokenRequest, Error> {
    // The token is as good as the secret, so the source must be allowed for it too.
    reader.token(&oauth2.client_secret_ref, Some(&host_of(&source.url))).await?;
    let secret = reader.token(&oauth2.client_secret_ref, Some(&host_of(&oauth2.token_url))).await?;
    reader.hidden.add(&encode(&secret));
    let address = HttpAddress::new(Url::Open(oauth2.token_url.clone()), source.proxy.as_ref());
    let endpoint = reader.http(address).await?;
    Ok(TokenRequest {
        endpoint,
        form: oauth::form("client_credentials", &oauth2.scopes, &oauth2.parameters),
        client_id: oauth2.client_id.clone(),
        client_secret: secret,
        account: format!("{} {}", oauth2.token_url, oauth2.client_id),
        refresh_token: String::new(),
    })
}

impl Server {
    pub(super) async fn open(
        reader: &Reader<'_>,
        source: &DataSourceSpec,
        memory: &Memory,
        connections_max: usize,
    ) -> Result<Server, Error> {
        let endpoint = reader.http(address_of(source)).await?;
        let url: reqwest::Url = endpoint.url.parse().context("invalid URL")?;
        endpoint.egress.check(&url).await?;
        let http = endpoint.egress.client(0, &endpoint.tls)?.timeout(TIMEOUT);
        let http = http.pool_max_idle_per_host(connections_max).build().map_err(request_error)?;
        let mut headers: Vec<_> =
            source.headers.iter().map(|h| (h.name.clone(), h.value.clone())).collect();
        for header in &source.secret_headers {
            let secret = reader.token(&header.secret_ref, Some(&host_of(&source.url))).await?;
            headers.push((header.name.clone(), format!("{}{secret}", header.prefix)));
        }
        if !source.tenant.is_empty() {
            let names = ["x-scope-orgid", "thanos-tenant"];
            headers.extend(names.map(|name| (name.to_owned(), source.tenant.clone())));
        }
        let login = match &source.oauth2 {
            Some(oauth2) => Some(login(reader, source, oauth2).await?),
            None => None,
        };
        let own = form(source.parameters.iter().map(|(name, value)| (&**name, &**value)));
        Ok(Server {
            name: name_of(source),
            key: format!("{} {} {}", reader.namespace, source.url, source.tenant),
            endpoint,
            http,
            headers,
            parameters: format!("&timeout={}{own}", SERVER_TIMEOUT.as_secs()),
            login,
            memory: memory.clone(),
            hidden: reader.hidden.clone(),
        })
    }

    /// Evaluates a query at the server's present time.
    pub(super) async fn now(&self, query: &str) -> Result<Found, Failure> {
        let form = format!("query={}", encode(query));
        self.ask(Request { path: "query", form, skips_cache: true }, 0).await
    }

    /// Evaluates a query at one time.
    pub(super) async fn at(&self, query: &str, at_us: i64) -> Result<Found, Failure> {
        let ahead_us = dates::ahead_us();
        let form = format!("query={}&time={}", encode(query), (at_us - ahead_us) / SECOND_US);
        self.ask(Request { path: "query", form, skips_cache: true }, ahead_us).await
    }

    /// Evaluates a query at the end of each step.
    pub(super) async fn over(&self, query: &str, grid: Grid) -> Result<Found, Failure> {
        let ahead_us = dates::ahead_us();
        let [start, end, step] = [grid.start(1) - ahead_us, grid.until_us - ahead_us, grid.step_us]
            .map(|t| t / SECOND_US);
        let form = format!("query={}&start={start}&end={end}&step={step}", encode(query));
        let skips_cache = jiff::Timestamp::now().as_second() - end < REPAIR_US / SECOND_US;
        self.ask(Request { path: "query_range", form, skips_cache }, ahead_us).await
    }

    /// `ahead_us` converts the dates of samples to the log times of a ledger.
    async fn ask(&self, request: Request, ahead_us: i64) -> Result<Found, Failure> {
        let fetched = attempt("data source", self.fetch(&request)).await;
        let mut found = fetched.map_err(|Failure { kind, text }| {
            let text = format!("{}: {}", self.name, printable(&self.hidden.text(text)));
            Failure { kind, text }
        })?;
        for sample in found.series.iter_mut().flat_map(|series| &mut series.samples) {
            sample.at_us = sample.at_us.saturating_add(ahead_us);
        }
        found.partial = printable(&found.partial).to_string();
        Ok(found)
    }

    async fn fetch(&self, request: &Request) -> Result<Found, Failure> {
        let mut post = self.prepare(request).await?;
        let mut began = Instant::now();
        let mut sent = post.send().await;
        for wait in RETRIES {
            if !self.note_failure(&sent).await || began.elapsed() > SERVER_TIMEOUT / 2 {
                break;
            }
            tokio::time::sleep(wait).await;
            post = self.prepare(request).await?;
            began = Instant::now();
            sent = post.send().await;
        }
        self.note_failure(&sent).await;
        let describe = |error: reqwest::Error| {
            if error.is_timeout() {
                return "no response in time".to_owned();
            }
            cause(&error.without_url())
        };
        let mut response = sent.map_err(describe)?;
        let body = read_limited(&mut response, ANSWER_BYTES_MAX).await.map_err(describe)?;
        let body = body.ok_or_else(too_large)?;
        let is_packed = response.headers().get("content-encoding").is_some_and(|v| v == "gzip");
        let status = response.status();
        let hidden = self.hidden.clone();
        let parse = move || {
            let body = if is_packed { unpack(&body)? } else { body };
            answer::parse(status, &body, &|text| hidden.text(text))
        };
        run_blocking(parse).await.map_err(|e| e.to_string())?
    }

    /// Notes what a failure says about the next request. Returns whether that one may succeed.
    async fn note_failure(&self, sent: &reqwest::Result<reqwest::Response>) -> bool {
        let response = match sent {
            Ok(response) => response,
            Err(error) => return error.is_request() && !error.is_connect() && !error.is_timeout(),
        };
        let status = response.status();
        if status == StatusCode::UNAUTHORIZED
            && let Some(login) = &self.login
        {
            self.memory.tokens.forget(login).await;
            return true;
        }
        if !status.is_success()
            && let Some(pause) = asked_pause(response)
        {
            self.memory.pauses().insert(self.key.clone(), Instant::now() + pause.min(PAUSE_MAX));
            return pause <= PAUSE_AWAITED_MAX;
        }
        status.is_server_error()
    }

    /// Waits until the server may be asked, and makes the request.
    async fn prepare(&self, request: &Request) -> Result<reqwest::RequestBuilder, String> {
        let end = self.memory.pauses().get(&self.key).copied();
        if let Some(pause) = end.map(|end| end.saturating_duration_since(Instant::now())) {
            if pause > PAUSE_AWAITED_MAX {
                return Err("has asked for a pause with Retry-After".to_owned());
            }
            tokio::time::sleep(pause).await;
        }
        let post = self.http.post(format!("{}{}", self.endpoint.url, request.path));
        let mut post = self.endpoint.authorize(post);
        if let Some(login) = &self.login {
            let token =
                tokio::time::timeout(TIMEOUT, self.memory.tokens.get(login, &self.hidden)).await;
            let token = token.map_err(|_| "tokenUrl did not respond in time")??;
            post = post.bearer_auth(token);
        }
        for (name, value) in &self.headers {
            post = post.header(name, value.as_bytes());
        }
        if request.skips_cache {
            post = post.header("cache-control", "no-store");
        }
        let post = post.header("content-type", "application/x-www-form-urlencoded");
        Ok(post
            .header("accept-encoding", "gzip")
            .body(format!("{}{}", request.form, self.parameters)))
    }
}

fn too_large() -> Failure {
    let text = format!("the response is larger than {} MiB", ANSWER_BYTES_MAX >> 20);
    Failure { kind: FailureKind::TooLarge, text }
}

pub(super) fn unpack(packed: &[u8]) -> Result<Vec<u8>, Failure> {
    let mut body = Vec::new();
    let mut limited = flate2::read::MultiGzDecoder::new(packed).take(ANSWER_BYTES_MAX as u64 + 1);
    limited.read_to_end(&mut body).map_err(|error| format!("the response is not gzip: {error}"))?;
    if body.len() > ANSWER_BYTES_MAX { Err(too_large()) } else { Ok(body) }
}
