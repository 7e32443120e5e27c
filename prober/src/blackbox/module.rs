//! Translates a module of `blackbox.yml` and a target into a check. Secrets of a module get
//! temporary names, because checks refer to secrets by name. The check has no dialogue and no rules
//! for HTTP answers: `procedures` applies those.

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use probity_error::Error;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;
use probity_resources::BODY_BYTES_DEFAULT;
use probity_resources::blackbox::{
    Authorization, Body, Dns, Grpc, HeaderValue, Http, Icmp, Ip, Module, OAuth2, Prober, Secret,
    Section, Tcp, Tls, Websocket, grpc_address, http_url,
};
use probity_rpc::redact::Redactor;
use tokio::io::AsyncReadExt;

use super::target;
use crate::secrets::Secrets;

/// The limit for a WebSocket message, and for a body that a module without `body_size_limit` reads.
pub(super) const BODY_BYTES_MAX: u64 = 64 << 20;
/// Maximum size of a file with a secret or a body.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The parameters of one probe request.
#[derive(Debug)]
pub(super) struct ProbeRequest<'a> {
    pub(super) name: &'a str,
    pub(super) module: &'a Module,
    pub(super) target: &'a str,
    pub(super) hostname: &'a str,
    pub(super) timeout_us: u64,
}

/// Builds the check for a probe request. An error, such as an unreadable secret, makes the probe
/// fail with that message.
pub(super) async fn build_check(
    secrets: &Secrets,
    asked: &ProbeRequest<'_>,
) -> Result<CheckSpec, Error> {
    let (kind, ip, source) = match &asked.module.prober {
        Prober::Http(module) => (Kind::Http(http(secrets, module, asked).await?), module.ip, ""),
        Prober::Tcp(module) => {
            let address = target::with_port_number(asked.target).await;
            let check = tcp(secrets, module, address, asked.hostname).await?;
            (Kind::Tcp(check), module.ip, module.source_address.as_str())
        }
        Prober::Unix(module) => {
            (Kind::Tcp(tcp(secrets, module, asked.target.to_owned(), "").await?), module.ip, "")
        }
        Prober::Websocket(module) => {
            (Kind::Websocket(websocket(secrets, module, asked).await?), module.ip, "")
        }
        Prober::Dns(module) => {
            let check = dns(secrets, module, asked).await?;
            (Kind::Dns(check), module.ip, module.source_address.as_str())
        }
        Prober::Icmp(module) => {
            (Kind::Icmp(icmp(module, asked)), module.ip, module.source_address.as_str())
        }
        Prober::Grpc(module) => (Kind::Grpc(grpc(secrets, module, asked).await?), module.ip, ""),
    };
    let net = NetOptions {
        family: family(ip) as i32,
        source_address: source.to_owned(),
        ..NetOptions::default()
    };
    Ok(CheckSpec {
        timeout_us: asked.timeout_us.max(1_000),
        kind: Some(CheckKind { kind: Some(kind) }),
        net: Some(Box::new(net)),
        ..CheckSpec::default()
    })
}

/// Returns a redactor for the values of a module's secret headers, which `spec` has as plain text.
/// Other secrets are looked up by name during a run, and are hidden automatically.
pub(super) fn secret_redactor(module: &Prober, spec: &CheckSpec) -> Redactor {
    let redactor = Redactor::default();
    let (secret, all) = match (module, spec.kind.as_ref().and_then(|k| k.kind.as_ref())) {
        (Prober::Http(module), Some(Kind::Http(check))) => (&module.http_headers, &check.headers),
        (Prober::Websocket(module), Some(Kind::Websocket(check))) => {
            (&module.headers, &check.headers)
        }
        _ => return redactor,
    };
    let is_secret = |h: &&Header| secret.iter().any(|(name, _)| name.eq_ignore_ascii_case(&h.name));
    all.iter().filter(is_secret).for_each(|header| redactor.add(&header.value));
    redactor
}

/// Chooses between IPv4 and IPv6, from the settings in `blackbox.yml`.
///
/// With `ip_protocol_fallback`, Probity falls back to the other IP version if a connection fails.
/// blackbox_exporter differs: it falls back only if DNS has no address of the preferred version.
fn family(ip: Ip) -> AddressFamily {
    match (ip.v4, ip.fallback) {
        (true, true) => AddressFamily::PreferV4,
        (true, false) => AddressFamily::V4,
        (false, true) => AddressFamily::PreferV6,
        (false, false) => AddressFamily::V6,
    }
}

/// Reads a secret. The error names its file, never its content.
async fn read_secret(secret: &Secret) -> Result<String, Error> {
    match secret {
        Secret::Given(value) => Ok(value.clone()),
        Secret::File(path) => probity_input::text::decode(read_file(path).await?)
            .map_err(|e| Error::new(format!("cannot read {path:?}: it is not valid UTF-8"), e)),
    }
}

/// Reads a secret that may be missing, without the white space around it.
async fn read_trimmed(secret: Option<&Secret>) -> Result<String, Error> {
    let Some(secret) = secret else { return Ok(String::new()) };
    Ok(read_secret(secret).await?.trim().to_owned())
}

async fn read_file(path: &str) -> Result<Vec<u8>, Error> {
    let unreadable =
        |e: std::io::Error| Error::new(format!("cannot read {path:?}: {}", e.kind()), e);
    let file = tokio::fs::File::open(path).await.map_err(unreadable)?;
    let mut bytes = Vec::new();
    file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes).await.map_err(unreadable)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(format!("cannot read {path:?}: it has more than {FILE_BYTES_MAX} bytes").into());
    }
    Ok(bytes)
}

/// The body of a module's request.
pub(super) async fn body(module: &Http) -> Result<Bytes, Error> {
    Ok(match &module.body {
        Some(Body::Given(bytes)) => Bytes::copy_from_slice(bytes),
        Some(Body::File(path)) => read_file(path).await?.into(),
        None => Bytes::new(),
    })
}

/// The TLS options for the server of OAuth tokens. Its default authority is that of the module.
pub(super) async fn token_tls(secrets: &Secrets, module: &Http) -> Result<TlsOptions, Error> {
    let Some(Authorization::OAuth2(oauth2)) = &module.authorization else {
        return Ok(TlsOptions::default());
    };
    let ca = oauth2.tls.ca.clone().or_else(|| module.tls.ca.clone());
    tls(secrets, &Tls { ca, ..oauth2.tls.clone() }, "").await
}

/// Gives a secret of the module a temporary name, by which a run can read it. Returns an empty name
/// if there is no secret.
async fn lend_secret(secrets: &Secrets, secret: Option<&Secret>) -> Result<String, Error> {
    match secret {
        Some(secret) => Ok(secrets.store_temporarily(read_secret(secret).await?.trim())),
        None => Ok(String::new()),
    }
}

async fn tls(secrets: &Secrets, tls: &Tls, server_name: &str) -> Result<TlsOptions, Error> {
    let ca_pem = match &tls.ca {
        Some(ca) => read_secret(ca).await?,
        None => String::new(),
    };
    Ok(TlsOptions {
        server_name: if tls.server_name.is_empty() {
            server_name.to_owned()
        } else {
            tls.server_name.clone()
        },
        skip_verify: tls.insecure_skip_verify,
        ca_pem,
        min_version: tls.min_version.to_owned(),
        max_version: tls.max_version.to_owned(),
        client_certificate_secret_ref: lend_secret(secrets, tls.cert.as_ref()).await?,
        client_key_secret_ref: lend_secret(secrets, tls.key.as_ref()).await?,
        ..TlsOptions::default()
    })
}

async fn http(
    secrets: &Secrets,
    module: &Http,
    asked: &ProbeRequest<'_>,
) -> Result<HttpCheck, Error> {
    let headers = http_headers(module, asked).await?;
    let host = headers.iter().find(|h| h.name.eq_ignore_ascii_case("host"));
    let server_name = without_port(host.map_or("", |h| &h.value));
    let is_compressed = !module.compression.is_empty();
    let max_body_bytes = match module.body_size_limit {
        limit if limit > 0 && !is_compressed => Some(limit),
        _ if is_compressed || module.has_body_patterns() || module.has_cel() => {
            Some(BODY_BYTES_MAX.max(module.body_size_limit))
        }
        // The run only counts such a body.
        _ => None,
    };
    Ok(HttpCheck {
        url: http_url(asked.target, module.enable_http3),
        method: module.method.clone(),
        expect: Some(HttpExpect {
            // Every status passes here, because the metrics need the body of a wrong answer too.
            status: vec![StatusRange { from: 100, to: 999 }],
            body_max_bytes: max_body_bytes.unwrap_or(0),
            ..HttpExpect::default()
        }),
        tls: Some(Box::new(tls(secrets, &module.tls, server_name).await?)),
        headers,
        max_body_bytes: max_body_bytes.unwrap_or(BODY_BYTES_DEFAULT),
        max_decompressed_bytes: max_body_bytes.unwrap_or(BODY_BYTES_MAX),
        auth: match &module.authorization {
            Some(Authorization::OAuth2(oauth2)) => Some(Box::new(HttpAuth {
                auth: Some(http_auth::Auth::Oauth2(credentials(secrets, oauth2).await?)),
            })),
            // `http_headers` sends these credentials.
            Some(Authorization::Basic { .. } | Authorization::Scheme { .. }) | None => None,
        },
        version: match (module.enable_http3, module.enable_http2) {
            (true, _) => HttpVersion::HttpVersion3,
            (false, true) => HttpVersion::Auto,
            (false, false) => HttpVersion::HttpVersion11,
        } as i32,
        ..HttpCheck::default()
    })
}

fn header(name: &str, value: &str) -> Header {
    Header { name: name.to_owned(), value: value.to_owned() }
}

/// A header whose name has the case that Go sends, as in `X-Api-Key`.
fn go_header(name: &str, value: &str) -> Header {
    let mut name = name.to_ascii_lowercase();
    let starts: Vec<usize> = name.match_indices('-').map(|(at, _)| at + 1).chain([0]).collect();
    for at in starts {
        if let Some(first) = name.get_mut(at..=at) {
            first.make_ascii_uppercase();
        }
    }
    Header { name, value: value.to_owned() }
}

/// The headers of a request. If the module sets no `Host` header, the `hostname` parameter supplies
/// it.
async fn http_headers(module: &Http, asked: &ProbeRequest<'_>) -> Result<Vec<Header>, Error> {
    let mut headers: Vec<Header> =
        module.headers.iter().map(|(name, value)| go_header(name, value)).collect();
    add_secret_headers(&mut headers, &module.http_headers, module.authorization.as_ref()).await?;
    if !headers.iter().any(|h| h.name == "Host") && !asked.hostname.is_empty() {
        headers.push(header("Host", asked.hostname));
    }
    Ok(headers)
}

/// Adds headers that can come from files. The credentials yield to a header `Authorization`.
async fn add_secret_headers(
    headers: &mut Vec<Header>,
    further: &[(String, HeaderValue)],
    credentials: Option<&Authorization>,
) -> Result<(), Error> {
    for (name, value) in further {
        let value = match value {
            HeaderValue::Plain(value) => value.trim().to_owned(),
            HeaderValue::Secret(secret) => read_trimmed(Some(secret)).await?,
        };
        headers.push(go_header(name, &value));
    }
    if !headers.iter().any(|h| h.name == "Authorization")
        && let Some(value) = authorization(credentials).await?
    {
        headers.push(header("Authorization", &value));
    }
    Ok(())
}

async fn credentials(secrets: &Secrets, oauth2: &OAuth2) -> Result<OAuth2ClientCredentials, Error> {
    Ok(OAuth2ClientCredentials {
        token_url: oauth2.token_url.clone(),
        client_id: oauth2.client_id.clone(),
        client_secret_ref: lend_secret(
            secrets,
            Some(oauth2.client_secret.as_ref().unwrap_or(&Secret::Given(String::new()))),
        )
        .await?,
        scopes: oauth2.scopes.clone(),
        tls: None,
        parameters: oauth2
            .endpoint_params
            .iter()
            .map(|(name, value)| header(name, value))
            .collect(),
    })
}

fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if !port.is_empty() && port.bytes().all(|b| b.is_ascii_digit()) => name,
        _ => host,
    }
}

async fn authorization(credentials: Option<&Authorization>) -> Result<Option<String>, Error> {
    Ok(match credentials {
        // The run fetches the token.
        None | Some(Authorization::OAuth2(_)) => None,
        Some(Authorization::Basic { username, password }) => {
            let username = read_trimmed(username.as_ref()).await?;
            let password = read_trimmed(password.as_ref()).await?;
            Some(format!("Basic {}", BASE64_STANDARD.encode(format!("{username}:{password}"))))
        }
        Some(Authorization::Scheme { scheme, credentials }) => {
            Some(format!("{scheme} {}", read_trimmed(Some(credentials)).await?))
        }
    })
}

async fn tcp(
    secrets: &Secrets,
    module: &Tcp,
    address: String,
    server_name: &str,
) -> Result<TcpCheck, Error> {
    let secure = module.tls || module.query_response.iter().any(|q| q.starttls);
    let tls = if secure {
        Some(Box::new(tls(secrets, &module.tls_config, server_name).await?))
    } else {
        None
    };
    Ok(TcpCheck { address, tls, ..TcpCheck::default() })
}

async fn websocket(
    secrets: &Secrets,
    module: &Websocket,
    asked: &ProbeRequest<'_>,
) -> Result<WebSocketCheck, Error> {
    let mut headers = Vec::new();
    add_secret_headers(&mut headers, &module.headers, module.authorization.as_ref()).await?;
    // These steps only tell the run that it must not repeat the dialogue.
    let sent = module.query_response.iter().filter(|step| !step.send.is_empty());
    let sent = sent.map(|step| web_socket_step::Step::SendBinary(step.send.clone()));
    Ok(WebSocketCheck {
        url: asked.target.to_owned(),
        headers,
        tls: Some(Box::new(tls(secrets, &module.tls, "").await?)),
        dialogue: sent.map(|step| WebSocketStep { step: Some(step) }).collect(),
        max_message_bytes: BODY_BYTES_MAX,
        ..WebSocketCheck::default()
    })
}

async fn dns(secrets: &Secrets, module: &Dns, asked: &ProbeRequest<'_>) -> Result<DnsCheck, Error> {
    let transport = match (module.dns_over_tls, module.tcp) {
        (true, _) => DnsTransport::Tls,
        (_, true) => DnsTransport::Tcp,
        _ => DnsTransport::Udp,
    };
    let server = target::with_port_number(asked.target).await;
    if let Some((_, port)) = target::split_port(&server)
        && port.parse::<u16>().is_err()
    {
        return Err(
            format!("invalid port {port:?}: expected a number up to 65535, or a service").into()
        );
    }
    Ok(DnsCheck {
        server,
        name: module.query_name.clone(),
        record_type: module.query_type.clone(),
        transport: transport as i32,
        class: module.query_class,
        no_recursion: !module.recursion_desired,
        tls: if module.dns_over_tls {
            Some(Box::new(tls(secrets, &module.tls_config, "").await?))
        } else {
            None
        },
        expect: Some(Box::new(DnsExpect {
            rcodes: module.valid_rcodes.clone(),
            answer: section(&module.answer),
            authority: section(&module.authority),
            additional: section(&module.additional),
            ..DnsExpect::default()
        })),
        ..DnsCheck::default()
    })
}

fn section(section: &Section) -> Option<DnsSectionExpect> {
    let records = RecordPatterns {
        fail_if_matches: section.fail_if_matches.clone(),
        fail_if_all_match: section.fail_if_all_match.clone(),
        fail_if_not_matches: section.fail_if_not_matches.clone(),
        fail_if_none_matches: section.fail_if_none_matches.clone(),
    };
    (records != RecordPatterns::default())
        .then(|| DnsSectionExpect { records: Some(records), ..DnsSectionExpect::default() })
}

async fn grpc(
    secrets: &Secrets,
    module: &Grpc,
    asked: &ProbeRequest<'_>,
) -> Result<GrpcCheck, Error> {
    Ok(GrpcCheck {
        address: grpc_address(asked.target, module.tls),
        service: module.service.clone(),
        tls: if module.tls {
            Some(Box::new(tls(secrets, &module.tls_config, "").await?))
        } else {
            None
        },
        metadata: module.metadata.iter().map(|(name, value)| header(name, value)).collect(),
        ..GrpcCheck::default()
    })
}

fn icmp(module: &Icmp, asked: &ProbeRequest<'_>) -> IcmpCheck {
    IcmpCheck {
        host: target::without_brackets(asked.target).unwrap_or(asked.target).to_owned(),
        count: 1,
        packet_interval_us: 1_000_000,
        payload_bytes: module.payload_bytes,
        ttl: module.ttl,
        dont_fragment: module.dont_fragment,
        ..IcmpCheck::default()
    }
}
