//! Runs a module with `prober: http`: chooses proxies, and follows redirects as Go's client does.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::header::LOCATION;
use http::{HeaderName, HeaderValue, Uri};
use probity_proto::v1::{Header, HttpCheck, Reason, TlsOptions};
use probity_resources::blackbox::{Authorization, Http, Proxy};

use super::http_rules::Rules;
use crate::blackbox::cel::Program;
use crate::blackbox::findings::{Address, Findings, Notes, fact, peer_address};
use crate::blackbox::proxy::{self, Destination};
use crate::kinds::http::Answer;
use crate::kinds::http::client::{Client, Route};
use crate::kinds::http::url::{self, Endpoint};
use crate::net::proxy::Tunnel;
use crate::run::{Attempt, Failure, Procedure, RunResult};

/// The facts that describe one answer begin with one of these.
const FACTS_OF_ANSWER: [&str; 3] = ["http.response.", "network.protocol.", "tls."];

pub(in crate::blackbox) struct HttpProcedure<'p> {
    pub(in crate::blackbox) module: &'p Http,
    pub(in crate::blackbox) check: &'p HttpCheck,
    pub(in crate::blackbox) body: Bytes,
    /// TLS options for the server of OAuth tokens.
    pub(in crate::blackbox) token_tls: TlsOptions,
    pub(in crate::blackbox) programs: &'p BTreeMap<String, Arc<Program>>,
    pub(in crate::blackbox) notes: &'p Notes,
}

impl Procedure for HttpProcedure<'_> {
    fn run<'a>(&'a self, attempt: &'a mut Attempt<'_>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let mut rules = Rules {
                module: self.module,
                programs: self.programs,
                notes: self.notes,
                context: attempt.context,
                hidden: attempt.hidden.clone(),
                redirects: 0,
            };
            let (answer, is_secure) = self.fetch(attempt, &mut rules).await?;
            rules.check(attempt, answer, is_secure).await
        })
    }
}

impl HttpProcedure<'_> {
    /// Returns the last answer, and whether it came over TLS.
    async fn fetch(
        &self,
        attempt: &mut Attempt<'_>,
        rules: &mut Rules<'_>,
    ) -> Result<(Answer, bool), Failure> {
        let uri = url::parse_http(&self.check.url)
            .map_err(|message| Failure::new(Reason::ProtocolError, message))?;
        let mut address = self.look_up(attempt, &uri).await?;
        let token = (&self.token_route(attempt)?, &self.token_tls);
        let mut client = Client::new(attempt, self.check, (uri, self.body.clone()), token).await?;
        loop {
            let route = route(attempt, self.module.proxy.as_ref(), client.uri(), address.take())?;
            let answer = client.send(attempt, &route, rules).await?;
            if !rules.follows(&answer) {
                attempt.fact("http.redirects", rules.redirects.to_string());
                return Ok((answer, Endpoint::of(client.uri()).secure));
            }
            let mut findings = self.notes.get();
            if findings.address == Address::Peer {
                findings.address =
                    peer_address(&attempt.peer).map_or(Address::Peer, Address::Target);
            }
            attempt.facts.retain(|(name, _)| !FACTS_OF_ANSWER.iter().any(|p| name.starts_with(p)));
            if let Err(failure) = client.follow(&answer) {
                // Go counts a redirect to another scheme, but not one to an invalid URL.
                let location = answer.headers.get(LOCATION).and_then(|value| value.to_str().ok());
                if location.is_none_or(|text| ::url::Url::parse(text).is_err()) {
                    findings.redirects = rules.redirects;
                }
                return Err(failure);
            }
            rules.redirects += 1;
        }
    }

    /// Looks up the target first if the run begins with another server: a proxy, or one for tokens.
    async fn look_up(
        &self,
        attempt: &mut Attempt<'_>,
        uri: &Uri,
    ) -> Result<Option<IpAddr>, Failure> {
        let has_proxy = self.module.proxy.is_some();
        if has_proxy && self.module.skip_resolve_phase_with_proxy {
            self.notes.get().address = Address::Unknown;
            return Ok(None);
        }
        if !has_proxy && self.check.auth.is_none() {
            return Ok(None);
        }
        let found = match attempt.resolve(&Endpoint::of(uri).host).await {
            Ok(addresses) => addresses.first().map(|address| address.ip()),
            // The proxy may know a name that this host does not know.
            Err(failure) if has_proxy && failure.reason != Reason::AddressForbidden => None,
            Err(failure) => return Err(failure),
        };
        self.notes.get().address = found.map_or(Address::Unknown, Address::Target);
        Ok(found)
    }

    /// The token server is reached through its own proxy, or else through that of the module.
    fn token_route(&self, attempt: &Attempt<'_>) -> Result<Route, Failure> {
        let Some(Authorization::OAuth2(oauth2)) = &self.module.authorization else {
            return Ok(Route::default());
        };
        let uri = url::parse_http(&oauth2.token_url)
            .map_err(|message| Failure::new(Reason::AuthError, message))?;
        route(attempt, oauth2.proxy.as_ref().or(self.module.proxy.as_ref()), &uri, None)
    }
}

fn route(
    attempt: &Attempt<'_>,
    options: Option<&Proxy>,
    uri: &Uri,
    address: Option<IpAddr>,
) -> Result<Route, Failure> {
    let Some(options) = options else { return Ok(Route::default()) };
    let failure = |message| Failure::new(Reason::ProxyError, message);
    let Endpoint { secure: is_secure, host, port } = Endpoint::of(uri);
    let to = Destination { is_secure, host: &host, port, address };
    let proxy = proxy::choose(attempt.context.secrets(), options, to).map_err(failure)?;
    let mut headers = Vec::new();
    for (name, value) in &options.connect_headers {
        attempt.hidden.add(value);
        if HeaderName::try_from(name).is_err() || HeaderValue::from_bytes(value.as_bytes()).is_err()
        {
            return Err(failure(format!("proxy_connect_header {name:?} is not a valid header")));
        }
        headers.push(Header { name: name.clone(), value: value.clone() });
    }
    Ok(Route { proxy, tunnel: Tunnel { address, headers } })
}

/// Completes the findings of a run, which may have ended before its answer was judged.
pub(in crate::blackbox) fn conclude(module: &Http, result: &RunResult, findings: &mut Findings) {
    findings.failed_rule = findings.failed_rule.or(findings.body_rule);
    if matches!(result.reason, Reason::BodyTooLarge | Reason::DecompressedTooLarge) {
        findings.body_bytes.get_or_insert(module.body_size_limit);
    } else if !module.compression.is_empty() && fact(result, "http.response.decoded.size").is_none()
    {
        findings.body_bytes = Some(0);
    }
}
