//! Translates a module of `blackbox.yml` and a target into a check. Secrets of a module get
//! temporary names, because checks refer to secrets by name.

use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;
use probity_resources::blackbox::{
    Authorization, Dns, Grpc, Http, Icmp, Ip, Module, OAuth2, Prober, QueryResponse, Secret,
    Section, Tcp, Tls,
};
use probity_rpc::redact::Redactor;

use crate::secret::Secrets;

/// The redirect limit of blackbox_exporter, which is that of Go's HTTP client.
const REDIRECTS_MAX: u32 = 10;
/// The body size limit for modules without `body_size_limit`.
const BODY_BYTES_MAX: u64 = 64 << 20;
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
) -> Result<CheckSpec, String> {
    let (kind, ip, source) = match &asked.module.prober {
        Prober::Http(module) => (Kind::Http(http(secrets, module, asked).await?), module.ip, ""),
        Prober::Tcp(module) => (
            Kind::Tcp(tcp(secrets, module, asked).await?),
            module.ip,
            module.source_address.as_str(),
        ),
        Prober::Dns(module) => (
            Kind::Dns(dns(secrets, module, asked).await?),
            module.ip,
            module.source_address.as_str(),
        ),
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
        net: Some(net),
        ..CheckSpec::default()
    })
}

/// Returns a redactor for a module in `blackbox.yml`. The redactor hides two kinds of secrets:
///
/// - the values of secret headers
/// - a request body that comes from a file
///
/// Most secrets are looked up by name during a run, and are hidden automatically. These two kinds
/// are copied into `spec` as plain text, so they need this redactor.
pub(super) fn secret_redactor(module: &Prober, spec: &CheckSpec) -> Redactor {
    let redactor = Redactor::default();
    let kind = spec.kind.as_ref().and_then(|k| k.kind.as_ref());
    if let (Prober::Http(module), Some(Kind::Http(check))) = (module, kind) {
        let secret = |name: &str| module.http_headers.iter().any(|(secret, _)| secret == name);
        let headers = check.headers.iter().filter(|h| secret(&h.name));
        headers.for_each(|h| redactor.add(&h.value));
        if let Some(Secret::File(_)) = module.body {
            redactor.add(&check.body);
        }
    }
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
async fn read_secret(secret: &Secret) -> Result<String, String> {
    read_value(secret, |bytes| probity_input::text::decode(bytes).ok()).await
}

/// Reads a request body. It keeps a byte order mark.
async fn read_body(body: &Secret) -> Result<String, String> {
    read_value(body, |bytes| String::from_utf8(bytes).ok()).await
}

async fn read_value(
    secret: &Secret,
    decode: fn(Vec<u8>) -> Option<String>,
) -> Result<String, String> {
    let path = match secret {
        Secret::Given(value) => return Ok(value.clone()),
        Secret::File(path) => path,
    };
    let unreadable = |e: &dyn std::fmt::Display| format!("cannot read {path:?}: {e}");
    let size = tokio::fs::metadata(path).await.map_err(|e| unreadable(&e.kind()))?.len();
    if size > FILE_BYTES_MAX {
        return Err(unreadable(&format!(
            "it has {size} bytes, but at most {FILE_BYTES_MAX} are allowed"
        )));
    }
    let bytes = tokio::fs::read(path).await.map_err(|e| unreadable(&e.kind()))?;
    decode(bytes).ok_or_else(|| unreadable(&"it is not valid UTF-8"))
}

/// Gives a secret of the module a temporary name, by which a run can read it. Returns an empty name
/// if there is no secret.
async fn lend_secret(secrets: &Secrets, secret: Option<&Secret>) -> Result<String, String> {
    match secret {
        Some(secret) => Ok(secrets.store_temporarily(read_secret(secret).await?.trim())),
        None => Ok(String::new()),
    }
}

async fn tls(secrets: &Secrets, tls: &Tls, server_name: &str) -> Result<TlsOptions, String> {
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

/// The URL of a target. Prepends `http://` unless the target starts with `http://` or `https://`.
pub(super) fn url(target: &str) -> String {
    let lower = target.to_ascii_lowercase();
    if lower.starts_with("http://") || lower.starts_with("https://") {
        target.to_owned()
    } else {
        format!("http://{target}")
    }
}

async fn http(
    secrets: &Secrets,
    module: &Http,
    asked: &ProbeRequest<'_>,
) -> Result<HttpCheck, String> {
    let headers = http_headers(module, asked).await?;
    let host = headers.iter().find(|h| h.name.eq_ignore_ascii_case("host"));
    let server_name = without_port(host.map_or("", |h| &h.value));
    let max_body_bytes =
        if module.body_size_limit == 0 { BODY_BYTES_MAX } else { module.body_size_limit };
    let body = match &module.body {
        Some(body) => read_body(body).await?,
        None => String::new(),
    };
    Ok(HttpCheck {
        url: url(asked.target),
        method: module.method.clone(),
        body,
        expect: Some(http_expect(module)),
        tls: Some(tls(secrets, &module.tls, server_name).await?),
        headers,
        follow_redirects: if module.follow_redirects { REDIRECTS_MAX } else { 0 },
        max_body_bytes,
        max_decompressed_bytes: max_body_bytes,
        compression: Some(module.compression.clone())
            .filter(|c| !c.is_empty() && c != "identity")
            .into_iter()
            .collect(),
        proxy: match &module.proxy_url {
            Some(url) => Some(proxy(secrets, &read_secret(url).await?)),
            None => None,
        },
        auth: match &module.authorization {
            Some(Authorization::OAuth2(oauth2)) => Some(HttpAuth {
                auth: Some(http_auth::Auth::Oauth2(credentials(secrets, oauth2).await?)),
            }),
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

/// The headers of a request. If the module sets no `Host` header, the `hostname` parameter supplies
/// it.
async fn http_headers(module: &Http, asked: &ProbeRequest<'_>) -> Result<Vec<Header>, String> {
    let mut headers: Vec<Header> =
        module.headers.iter().map(|(name, value)| header(name, value)).collect();
    for (name, secret) in &module.http_headers {
        headers.push(header(name, read_secret(secret).await?.trim()));
    }
    let has_host = headers.iter().any(|h| h.name.eq_ignore_ascii_case("host"));
    if !has_host && !asked.hostname.is_empty() {
        headers.push(header("Host", asked.hostname));
    }
    if let Some(value) = authorization(module).await? {
        headers.push(header("Authorization", &value));
    }
    Ok(headers)
}

fn http_expect(module: &Http) -> HttpExpect {
    use body_assertion::Assertion as Body;
    use header_assertion::Assertion as Head;
    let unwanted = module.fail_if_body_matches.iter().cloned().map(Body::NotMatches);
    let wanted = module.fail_if_body_not_matches.iter().cloned().map(Body::Matches);
    let body = unwanted
        .chain(wanted)
        .map(|assertion| BodyAssertion { assertion: Some(assertion) })
        .collect();
    let header = |name: &str, assertion| HeaderAssertion {
        name: name.to_owned(),
        assertion: Some(assertion),
    };
    let present = module
        .fail_if_header_matches
        .iter()
        .filter(|m| !m.allow_missing)
        .map(|m| header(&m.header, Head::Present(true)));
    let unwanted = module
        .fail_if_header_matches
        .iter()
        .map(|m| header(&m.header, Head::NotMatches(m.pattern.clone())));
    let wanted = module.fail_if_header_not_matches.iter().map(|m| {
        let pattern = m.pattern.clone();
        let assertion =
            if m.allow_missing { Head::MatchesIfPresent(pattern) } else { Head::Matches(pattern) };
        header(&m.header, assertion)
    });
    HttpExpect {
        // Every status passes here. The verdict checks it afterwards.
        status: vec![StatusRange { from: 100, to: 999 }],
        body,
        headers: present.chain(unwanted).chain(wanted).collect(),
        versions: module.valid_http_versions.clone(),
        ..HttpExpect::default()
    }
}

/// Parses the URL of a proxy, which may contain a user name and a password.
fn proxy(secrets: &Secrets, url: &str) -> HttpProxy {
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    let (user, address) = rest.rsplit_once('@').unwrap_or(("", rest));
    let (name, password) = user.split_once(':').unwrap_or((user, ""));
    let decoded =
        |text: &str| percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned();
    HttpProxy {
        url: format!("{scheme}://{address}"),
        username: decoded(name),
        password_secret_ref: if name.is_empty() {
            String::new()
        } else {
            secrets.store_temporarily(&decoded(password))
        },
    }
}

async fn credentials(
    secrets: &Secrets,
    oauth2: &OAuth2,
) -> Result<OAuth2ClientCredentials, String> {
    Ok(OAuth2ClientCredentials {
        token_url: oauth2.token_url.clone(),
        client_id: oauth2.client_id.clone(),
        client_secret_ref: lend_secret(
            secrets,
            Some(oauth2.client_secret.as_ref().unwrap_or(&Secret::Given(String::new()))),
        )
        .await?,
        scopes: oauth2.scopes.clone(),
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

async fn authorization(module: &Http) -> Result<Option<String>, String> {
    use base64::Engine;
    Ok(match &module.authorization {
        // The run fetches the token.
        None | Some(Authorization::OAuth2(_)) => None,
        Some(Authorization::Basic { username, password }) => {
            let password = match password {
                Some(password) => read_secret(password).await?,
                None => String::new(),
            };
            Some(format!(
                "Basic {}",
                base64::engine::general_purpose::STANDARD
                    .encode(format!("{username}:{}", password.trim()))
            ))
        }
        Some(Authorization::Scheme { scheme, credentials }) => {
            Some(format!("{scheme} {}", read_secret(credentials).await?.trim()))
        }
    })
}

async fn tcp(
    secrets: &Secrets,
    module: &Tcp,
    asked: &ProbeRequest<'_>,
) -> Result<TcpCheck, String> {
    let step = |q: &QueryResponse| LineStep {
        expect: q.expect.clone(),
        send: q.send.clone(),
        start_tls: q.starttls,
        labels: q.labels.iter().map(|(name, value)| header(name, value)).collect(),
    };
    let secure = module.tls || module.query_response.iter().any(|q| q.starttls);
    Ok(TcpCheck {
        address: asked.target.to_owned(),
        tls: if secure {
            Some(tls(secrets, &module.tls_config, asked.hostname).await?)
        } else {
            None
        },
        lines: module.query_response.iter().map(step).collect(),
        ..TcpCheck::default()
    })
}

async fn dns(
    secrets: &Secrets,
    module: &Dns,
    asked: &ProbeRequest<'_>,
) -> Result<DnsCheck, String> {
    let transport = match (module.dns_over_tls, module.tcp) {
        (true, _) => DnsTransport::Tls,
        (_, true) => DnsTransport::Tcp,
        _ => DnsTransport::Udp,
    };
    Ok(DnsCheck {
        server: asked.target.to_owned(),
        name: module.query_name.clone(),
        record_type: module.query_type.clone(),
        transport: transport as i32,
        class: module.query_class,
        no_recursion: !module.recursion_desired,
        tls: if module.dns_over_tls {
            Some(tls(secrets, &module.tls_config, "").await?)
        } else {
            None
        },
        expect: Some(DnsExpect {
            rcodes: module.valid_rcodes.clone(),
            answer: section(&module.answer),
            authority: section(&module.authority),
            additional: section(&module.additional),
            ..DnsExpect::default()
        }),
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
) -> Result<GrpcCheck, String> {
    Ok(GrpcCheck {
        address: asked.target.to_owned(),
        service: module.service.clone(),
        tls: if module.tls { Some(tls(secrets, &module.tls_config, "").await?) } else { None },
        metadata: module.metadata.iter().map(|(name, value)| header(name, value)).collect(),
        ..GrpcCheck::default()
    })
}

fn icmp(module: &Icmp, asked: &ProbeRequest<'_>) -> IcmpCheck {
    IcmpCheck {
        host: asked.target.trim_matches(['[', ']']).to_owned(),
        count: 1,
        packet_interval_us: 1_000_000,
        payload_bytes: module.payload_bytes,
        ttl: module.ttl,
        dont_fragment: module.dont_fragment,
        ..IcmpCheck::default()
    }
}
