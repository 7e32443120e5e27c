//! The flags of `probe` and `add` for the connection, TLS and HTTP. Names and formats follow curl
//! where it has the same flag.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use clap::Args;
use probity_proto::units;
use probity_proto::v1::*;
use probity_resources::{
    CODINGS, FAMILIES, HTTP_VERSIONS, MIN_DAYS_MAX, REDIRECTS_MAX, STARTTLS, TLS_VERSIONS, choose,
    interface, pin, proxy_url, resolver_server, status_range,
};

const CONNECTION: &str = "Connection";
const TLS: &str = "TLS";
const HTTP: &str = "HTTP";

#[derive(Debug, Args)]
pub(super) struct NetArgs {
    /// Use IPv4 only
    #[arg(short = '4', conflicts_with_all = ["ipv6", "family"], help_heading = CONNECTION)]
    ipv4: bool,
    /// Use IPv6 only
    #[arg(short = '6', conflicts_with = "family", help_heading = CONNECTION)]
    ipv6: bool,
    /// Address family: any (Happy Eyeballs), 4, 6, prefer4, prefer6, or both (each is probed
    /// separately)
    #[arg(long, value_parser = family, value_name = "FAMILY", help_heading = CONNECTION)]
    family: Option<AddressFamily>,
    /// Source address, which must belong to this host
    #[arg(long, value_name = "ADDRESS", help_heading = CONNECTION)]
    source: Option<IpAddr>,
    /// Network interface to use
    #[arg(long, value_parser = interface, value_name = "NAME", help_heading = CONNECTION)]
    interface: Option<String>,
    /// DNS server to use instead of the host's: udp://10.0.0.53, tcp://10.0.0.53,
    /// tls://1.1.1.1#NAME or https://1.1.1.1/dns-query#NAME; repeatable
    #[arg(long, value_parser = resolver_server, value_name = "SERVER", help_heading = CONNECTION)]
    resolver: Vec<ResolverServer>,
    /// Use a fixed address for a name, as 'host:address' or curl's 'host:port:address'; repeatable
    #[arg(
        long,
        value_parser = host_address,
        value_name = "HOST:ADDRESS",
        help_heading = CONNECTION
    )]
    resolve: Vec<(String, IpAddr)>,
}

impl NetArgs {
    pub(super) fn options(&self) -> NetOptions {
        let family = match (self.ipv4, self.ipv6) {
            (true, _) => AddressFamily::V4,
            (_, true) => AddressFamily::V6,
            _ => self.family.unwrap_or_default(),
        };
        NetOptions {
            family: family as i32,
            source_address: self.source.map(|ip| ip.to_string()).unwrap_or_default(),
            source_interface: self.interface.clone().unwrap_or_default(),
            resolver_servers: self.resolver.clone(),
            hosts: self.resolve.iter().map(|(host, ip)| (host.clone(), ip.to_string())).collect(),
            ..NetOptions::default()
        }
    }
}

fn family(text: &str) -> Result<AddressFamily, String> {
    choose(FAMILIES, text)
}

/// Parses a host name and the fixed IP address to use for it, such as `example.com:10.0.0.7`. Also
/// accepts curl's form, `example.com:443:10.0.0.7`. The port is ignored: a run has only one target,
/// so it does not need a different address for each port.
fn host_address(text: &str) -> Result<(String, IpAddr), String> {
    let (host, rest) = text.split_once(':').unwrap_or((text, ""));
    let parse_ip = |t: &str| t.trim_matches(['[', ']']).parse::<IpAddr>().ok();
    let after_port = || {
        rest.split_once(':')
            .filter(|(port, _)| port.parse::<u16>().is_ok())
            .and_then(|(_, address)| parse_ip(address))
    };
    let found = after_port().or_else(|| parse_ip(rest)).filter(|_| !host.is_empty());
    found
        .map(|ip| (host.to_ascii_lowercase(), ip))
        .ok_or_else(|| "expected host:address, for example shop.example.com:10.0.0.7".to_owned())
}

#[derive(Debug, Args)]
pub(super) struct TlsArgs {
    /// Additional certificate authorities, in PEM
    #[arg(long, value_name = "FILE", help_heading = TLS)]
    cacert: Option<PathBuf>,
    /// Client certificate in PEM; the file may also contain the key
    #[arg(long, value_name = "FILE", help_heading = TLS)]
    cert: Option<PathBuf>,
    /// Client key in PEM, if --cert does not contain it
    #[arg(long, requires = "cert", value_name = "FILE", help_heading = TLS)]
    key: Option<PathBuf>,
    /// Host name to send as SNI and to verify in the certificate, instead of the target's host
    #[arg(long, value_name = "NAME", help_heading = TLS)]
    server_name: Option<String>,
    /// Lowest TLS version to accept: 1.0 to 1.3 [default: 1.2]
    #[arg(long, value_parser = TLS_VERSIONS.to_vec(), value_name = "VERSION", help_heading = TLS)]
    tls_min: Option<String>,
    /// Highest TLS version to offer: 1.0 to 1.3
    #[arg(long, value_parser = TLS_VERSIONS.to_vec(), value_name = "VERSION", help_heading = TLS)]
    tls_max: Option<String>,
    /// Minimum remaining validity of every certificate in the chain, in days
    #[arg(
        long,
        value_parser = clap::value_parser!(u32).range(0..=i64::from(MIN_DAYS_MAX)),
        value_name = "DAYS",
        help_heading = TLS
    )]
    pub(super) min_days: Option<u32>,
    /// Public key that the chain must contain, as sha256/BASE64; repeatable, one match is enough
    #[arg(long, value_parser = pin, value_name = "PIN", help_heading = TLS)]
    pin: Vec<String>,
    /// Require a valid stapled OCSP response
    #[arg(long, help_heading = TLS)]
    cert_status: bool,
    /// Use TLS for a tcp target
    #[arg(long, help_heading = TLS)]
    tls: bool,
    /// Switch to TLS with this protocol, for tcp and tls targets: smtp, imap, pop3, ftp, ldap or
    /// postgres
    #[arg(long, value_parser = starttls, value_name = "PROTOCOL", help_heading = TLS)]
    starttls: Option<String>,
}

fn starttls(text: &str) -> Result<String, String> {
    if STARTTLS.contains(&text) {
        Ok(text.to_owned())
    } else {
        Err(format!("expected one of {}", STARTTLS.join(", ")))
    }
}

/// Reads a certificate or a key that a flag names.
fn read_pem(path: &Path) -> Result<String, String> {
    const PEM_BYTES_MAX: u64 = 16 << 20;
    probity_input::text::read_file(path, PEM_BYTES_MAX)
        .map_err(|e| format!("cannot read {}: {e}", path.display()))
}

/// Reads a request body that a flag names. It is sent as it is.
fn read_file(path: &Path) -> Result<String, String> {
    std::fs::read_to_string(path).map_err(|e| format!("cannot read {}: {e}", path.display()))
}

impl TlsArgs {
    /// Returns three values: the TLS options, a flag that turns on TLS for TCP targets, and the
    /// STARTTLS protocol. Also reads the client's certificate and key into `secrets`.
    pub(super) fn options(
        &self,
        secrets: &mut BTreeMap<String, String>,
    ) -> Result<(TlsOptions, bool, String), String> {
        let mut secret = |path: &Option<PathBuf>, name: &str| -> Result<String, String> {
            let Some(path) = path else { return Ok(String::new()) };
            secrets.insert(name.to_owned(), read_pem(path)?);
            Ok(name.to_owned())
        };
        let lowest = self.tls_min.as_deref().unwrap_or("1.2");
        if let Some(max) = self.tls_max.as_deref().filter(|max| *max < lowest) {
            return Err(format!("--tls-max {max} is below --tls-min, {lowest}"));
        }
        let options = TlsOptions {
            server_name: self.server_name.clone().unwrap_or_default(),
            // `probe` and `add` each have their own -k.
            skip_verify: false,
            client_certificate_secret_ref: secret(&self.cert, "--cert")?,
            client_key_secret_ref: secret(&self.key, "--key")?,
            ca_pem: self.cacert.as_deref().map(read_pem).transpose()?.unwrap_or_default(),
            min_version: self.tls_min.clone().unwrap_or_default(),
            max_version: self.tls_max.clone().unwrap_or_default(),
            min_days: self.min_days.unwrap_or(0),
            pins: self.pin.clone(),
            require_staple: self.cert_status,
            old_versions: lowest < "1.2",
        };
        Ok((options, self.tls, self.starttls.clone().unwrap_or_default()))
    }
}

#[derive(Debug, Args)]
pub(super) struct HttpArgs {
    /// HTTP method [default: GET, or POST with a body]
    #[arg(short = 'X', long, value_name = "METHOD", help_heading = HTTP)]
    method: Option<String>,
    /// Header to send, as 'Name: value', also for grpc and ws targets; repeatable
    #[arg(short = 'H', long, value_parser = header, value_name = "HEADER", help_heading = HTTP)]
    header: Vec<(String, String)>,
    /// Body to send, or @FILE to read it from a file
    #[arg(
        short = 'd',
        long,
        conflicts_with_all = ["json", "form"],
        value_name = "BODY",
        help_heading = HTTP
    )]
    data: Option<String>,
    /// JSON body to send, or @FILE to read it from a file
    #[arg(long, conflicts_with = "form", value_name = "JSON", help_heading = HTTP)]
    json: Option<String>,
    /// Form field to send, as name=value; repeatable
    #[arg(short = 'F', long, value_parser = field, value_name = "FIELD", help_heading = HTTP)]
    form: Vec<Header>,
    /// Credentials for Basic authentication, as user:password
    #[arg(short = 'u', long, value_parser = user, value_name = "USER", help_heading = HTTP)]
    user: Option<(String, String)>,
    /// Follow redirects
    #[arg(short = 'L', long, help_heading = HTTP)]
    location: bool,
    /// Maximum number of redirects that -L follows [default: 10]
    #[arg(
        long,
        value_parser = clap::value_parser!(u32).range(1..=i64::from(REDIRECTS_MAX)),
        value_name = "N",
        help_heading = HTTP
    )]
    pub(super) max_redirs: Option<u32>,
    /// HTTP version: auto, 1.1, 2 or 3; 3 uses QUIC, and does not work with --proxy
    #[arg(long, value_parser = http_version, value_name = "VERSION", help_heading = HTTP)]
    http: Option<HttpVersion>,
    /// Request compressed responses, and decode them
    #[arg(long, help_heading = HTTP)]
    compressed: bool,
    /// Proxy to use: http://host:port or socks5://host:port
    #[arg(short = 'x', long, value_parser = proxy_url, value_name = "URL", help_heading = HTTP)]
    proxy: Option<String>,
    /// Credentials for the proxy, as user:password
    #[arg(
        short = 'U',
        long,
        value_parser = user,
        requires = "proxy",
        value_name = "USER",
        help_heading = HTTP
    )]
    proxy_user: Option<(String, String)>,
    /// Reuse the connection for the next run
    #[arg(long, help_heading = HTTP)]
    reuse: bool,
    /// Accepted statuses, as 2xx, 200-204 or 301 [default: 2xx,3xx]
    #[arg(
        long,
        value_parser = status_range,
        value_delimiter = ',',
        value_name = "STATUS",
        help_heading = HTTP
    )]
    pub(super) expect_status: Vec<StatusRange>,
    /// Text that the body must contain; repeatable
    #[arg(long, value_name = "TEXT", help_heading = HTTP)]
    expect_body: Vec<String>,
    /// Regular expression that the body must match; repeatable
    #[arg(long, value_parser = regex, value_name = "REGEX", help_heading = HTTP)]
    expect_match: Vec<String>,
    /// Value that a JSON body must contain, as '$.status=ok'; repeatable
    #[arg(long, value_parser = json_path, value_name = "PATH=VALUE", help_heading = HTTP)]
    expect_json: Vec<JsonPathAssertion>,
    /// Header that the response must have, as 'name: value' or 'name'; repeatable
    #[arg(long, value_name = "HEADER", help_heading = HTTP)]
    expect_header: Vec<String>,
}

fn header(text: &str) -> Result<(String, String), String> {
    match text.split_once(':') {
        Some((name, value)) if !name.trim().is_empty() => {
            Ok((name.trim().to_owned(), value.trim().to_owned()))
        }
        _ => Err("expected 'Name: value'".to_owned()),
    }
}

fn field(text: &str) -> Result<Header, String> {
    let (name, value) = text.split_once('=').ok_or("expected name=value")?;
    Ok(Header { name: name.to_owned(), value: value.to_owned() })
}

fn user(text: &str) -> Result<(String, String), String> {
    text.split_once(':')
        .map(|(name, password)| (name.to_owned(), password.to_owned()))
        .ok_or_else(|| "expected user:password".to_owned())
}

fn http_version(text: &str) -> Result<HttpVersion, String> {
    choose(HTTP_VERSIONS, text)
}

fn regex(text: &str) -> Result<String, String> {
    probity_resources::regex(text)
}

/// Parses `$.status=ok`. The value is read as JSON if possible, otherwise as text.
fn json_path(text: &str) -> Result<JsonPathAssertion, String> {
    // A filter in the path may contain equals signs, so the last one separates the value.
    let (path, value) =
        text.rsplit_once('=').ok_or("expected PATH=VALUE, for example '$.status=ok'")?;
    let path = probity_resources::json_path(path)?;
    let value: serde_json::Value = serde_json::from_str(value).unwrap_or_else(|_| value.into());
    Ok(JsonPathAssertion {
        path,
        equals_json: value.to_string(),
        comparison: JsonComparison::Equals as i32,
    })
}

impl HttpArgs {
    /// Builds the request. Its secrets are added to `secrets`.
    pub(super) fn request(
        &self,
        secrets: &mut BTreeMap<String, String>,
    ) -> Result<HttpCheck, String> {
        let content =
            |text: &Option<String>| match text.as_deref().map(|t| (t, t.strip_prefix('@'))) {
                Some((_, Some(path))) => read_file(Path::new(path)),
                Some((text, None)) => Ok(text.to_owned()),
                None => Ok(String::new()),
            };
        let (body, json_body) = (content(&self.data)?, content(&self.json)?);
        if !json_body.is_empty() && serde_json::from_str::<serde_json::Value>(&json_body).is_err() {
            return Err(
                "--json is not valid JSON: expected for example '{\"a\": 1}' (-d sends any text)"
                    .to_owned(),
            );
        }
        if self.http == Some(HttpVersion::HttpVersion3) && self.proxy.is_some() {
            return Err("--http 3 cannot be used with --proxy".to_owned());
        }
        let mut secret = |name: &str, value: &str| {
            secrets.insert(name.to_owned(), value.to_owned());
            name.to_owned()
        };
        let auth = self.user.as_ref().map(|(username, password)| HttpAuth {
            auth: Some(http_auth::Auth::Basic(BasicAuth {
                username: username.clone(),
                password_secret_ref: secret("--user", password),
            })),
        });
        let proxy = self.proxy.as_ref().map(|url| {
            let (username, password) = self.proxy_user.clone().unwrap_or_default();
            HttpProxy {
                url: url.clone(),
                password_secret_ref: secret("--proxy-user", &password),
                username,
            }
        });
        let has_body = self.data.is_some() || self.json.is_some() || !self.form.is_empty();
        let default = if has_body { "POST" } else { "GET" };
        Ok(HttpCheck {
            method: self.method.clone().unwrap_or_else(|| default.to_owned()),
            headers: self
                .header
                .iter()
                .map(|(name, value)| Header { name: name.clone(), value: value.clone() })
                .collect(),
            body,
            json_body,
            form: self.form.clone(),
            auth: auth.map(Box::new),
            follow_redirects: if self.location { self.max_redirs.unwrap_or(10) } else { 0 },
            version: self.http.unwrap_or_default() as i32,
            compression: if self.compressed {
                CODINGS.iter().map(ToString::to_string).collect()
            } else {
                Vec::new()
            },
            proxy: proxy.map(Box::new),
            reuse: self.reuse,
            ..HttpCheck::default()
        })
    }

    pub(super) fn body_assertions(&self) -> Vec<BodyAssertion> {
        use body_assertion::Assertion;
        let contains = self.expect_body.iter().cloned().map(Assertion::Contains);
        let matches = self.expect_match.iter().cloned().map(Assertion::Matches);
        let json = self.expect_json.iter().cloned().map(Assertion::JsonPath);
        contains
            .chain(matches)
            .chain(json)
            .map(|assertion| BodyAssertion { assertion: Some(assertion) })
            .collect()
    }

    pub(super) fn header_assertions(&self) -> Vec<HeaderAssertion> {
        use header_assertion::Assertion;
        let assertion = |text: &String| match header(text) {
            Ok((name, value)) if !value.is_empty() => {
                HeaderAssertion { name, assertion: Some(Assertion::Equals(value)) }
            }
            _ => HeaderAssertion {
                name: text.trim().trim_end_matches(':').to_owned(),
                assertion: Some(Assertion::Present(true)),
            },
        };
        self.expect_header.iter().map(assertion).collect()
    }
}

/// Parses a limit: `800ms` for the whole run, or `connect=100ms` for a phase.
pub(super) fn limit(text: &str) -> Result<PhaseLimit, String> {
    let (phase, duration) = text.split_once('=').unwrap_or(("total", text));
    if phase.is_empty() || !phase.chars().all(|c| c.is_ascii_lowercase() || c == '_') {
        return Err(format!(
            "unknown phase {phase:?}: expected total, resolve, connect, tls, request, first_byte, \
             transfer or rtt"
        ));
    }
    Ok(PhaseLimit { phase: phase.to_owned(), max_us: units::parse_duration(duration)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fixed_addresses_have_the_format_of_curl() {
        let parsed = |text: &str| host_address(text).ok().map(|(host, ip)| format!("{host} {ip}"));
        assert_eq!(parsed("Shop.test:10.0.0.7").as_deref(), Some("shop.test 10.0.0.7"));
        assert_eq!(parsed("shop.test:443:10.0.0.7").as_deref(), Some("shop.test 10.0.0.7"));
        assert_eq!(parsed("shop.test:443:[::1]").as_deref(), Some("shop.test ::1"));
        assert_eq!(parsed("shop.test:[2001:db8::1]").as_deref(), Some("shop.test 2001:db8::1"));
        assert!(["shop.test", ":1.1.1.1", "shop.test:x"].iter().all(|t| host_address(t).is_err()));
    }

    #[test]
    fn json_values_and_phase_limits_are_parsed() {
        let json = |text: &str| json_path(text).map(|a| (a.path, a.equals_json));
        assert_eq!(json("$.a=ok"), Ok(("$.a".to_owned(), "\"ok\"".to_owned())));
        assert_eq!(json("$.a[?@.b==1].c=5"), Ok(("$.a[?@.b==1].c".to_owned(), "5".to_owned())));
        assert!(json("a=1").is_err() && json("$.a").is_err());
        assert_eq!(limit("800ms").map(|l| (l.phase, l.max_us)), Ok(("total".to_owned(), 800_000)));
        assert_eq!(
            limit("first_byte=1s").map(|l| (l.phase, l.max_us)),
            Ok(("first_byte".to_owned(), 1_000_000))
        );
        assert!(limit("Connect=1s").is_err() && limit("connect=soon").is_err());
    }
}
