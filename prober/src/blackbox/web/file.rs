//! Reads the web configuration that all of Prometheus' exporters share. As they do, the server
//! reads the file for each request and handshake, so a change needs no restart.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use probity_error::{Context, Error};
use probity_resources::choose;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

/// The response headers that the file can set.
const HEADERS: [&str; 5] = [
    "Strict-Transport-Security",
    "X-Content-Type-Options",
    "X-Frame-Options",
    "X-XSS-Protection",
    "Content-Security-Policy",
];

/// The content of the file. A section can be null.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct WebConfig {
    pub(super) tls_server_config: Option<TlsSection>,
    pub(super) http_server_config: Option<HttpSection>,
    pub(super) basic_auth_users: Option<BTreeMap<String, PasswordHash>>,
    pub(super) rate_limit: Option<RateLimit>,
}

#[derive(Clone, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct TlsSection {
    pub(super) cert: Option<String>,
    pub(super) key: Option<String>,
    pub(super) client_ca: Option<String>,
    pub(super) cert_file: Option<String>,
    pub(super) key_file: Option<String>,
    pub(super) client_ca_file: Option<String>,
    pub(super) client_auth_type: Option<ClientAuth>,
    pub(super) client_allowed_sans: Option<Vec<String>>,
    pub(super) cipher_suites: Option<Vec<String>>,
    pub(super) curve_preferences: Option<Vec<Curve>>,
    pub(super) min_version: Option<Version>,
    pub(super) max_version: Option<Version>,
    pub(super) prefer_server_cipher_suites: Option<bool>,
}

/// What the server demands of a client's certificate.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum ClientAuth {
    None,
    Request,
    RequireAny,
    VerifyIfGiven,
    RequireAndVerify,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Curve {
    P256,
    P384,
    P521,
    X25519,
}

#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(super) enum Version {
    Tls10,
    Tls11,
    Tls12,
    Tls13,
}

/// Reads an enum from its words.
macro_rules! words {
    ($name:ident: $($word:literal => $variant:ident),+) => {
        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(file: D) -> Result<$name, D::Error> {
                let words = [$(($word, $name::$variant)),+];
                choose(&words, &String::deserialize(file)?).map_err(D::Error::custom)
            }
        }
    };
}

words!(ClientAuth: "NoClientCert" => None, "RequestClientCert" => Request,
    "RequireAnyClientCert" => RequireAny, "RequireClientCert" => RequireAny,
    "VerifyClientCertIfGiven" => VerifyIfGiven, "RequireAndVerifyClientCert" => RequireAndVerify,
    "" => None);
words!(Curve: "CurveP256" => P256, "CurveP384" => P384, "CurveP521" => P521, "X25519" => X25519);
words!(Version: "TLS10" => Tls10, "TLS11" => Tls11, "TLS12" => Tls12, "TLS13" => Tls13);

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct HttpSection {
    /// Allows HTTP/2. The server always chooses HTTP/1.1, which every client offers too.
    #[serde(rename = "http2")]
    _http2: Option<bool>,
    #[serde(deserialize_with = "headers")]
    pub(super) headers: HeaderMap,
}

/// One request for each `interval`, and up to `burst` at once.
#[derive(Default, Clone, Copy, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct RateLimit {
    pub(super) burst: u32,
    /// 0: no limit.
    #[serde(rename = "interval", deserialize_with = "duration_us")]
    pub(super) interval_us: u64,
}

/// A bcrypt hash.
#[derive(Deserialize)]
#[serde(try_from = "String")]
pub(super) struct PasswordHash(pub(super) String);

impl TryFrom<String> for PasswordHash {
    type Error = &'static str;

    fn try_from(text: String) -> Result<PasswordHash, &'static str> {
        let is_hash = text.parse::<bcrypt::HashParts>().is_ok();
        is_hash.then_some(PasswordHash(text)).ok_or("expected a bcrypt hash, as from htpasswd -B")
    }
}

fn duration_us<'de, D: Deserializer<'de>>(file: D) -> Result<u64, D::Error> {
    probity_resources::blackbox::duration(&String::deserialize(file)?).map_err(D::Error::custom)
}

fn headers<'de, D: Deserializer<'de>>(file: D) -> Result<HeaderMap, D::Error> {
    let given = Option::<BTreeMap<String, String>>::deserialize(file)?.unwrap_or_default();
    let header = |(name, value): (String, String)| {
        if !HEADERS.contains(&name.as_str()) {
            let expected = HEADERS.join(", ");
            return Err(D::Error::custom(format!("cannot set {name:?} (expected {expected})")));
        }
        let name = HeaderName::try_from(name).map_err(D::Error::custom)?;
        Ok((name, HeaderValue::from_bytes(value.as_bytes()).map_err(D::Error::custom)?))
    };
    given.into_iter().map(header).collect()
}

impl WebConfig {
    pub(super) fn parse(text: &str) -> Result<WebConfig, String> {
        probity_rpc::yaml::parse::<Option<WebConfig>>(text).map(Option::unwrap_or_default)
    }
}

type Parsed = Result<Arc<WebConfig>, Error>;

/// The file, with what its last text meant.
pub(super) struct WebFile {
    path: PathBuf,
    last: Mutex<Option<(Result<String, Error>, Parsed)>>,
}

impl fmt::Debug for WebFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("WebFile").field(&self.path).finish()
    }
}

impl WebFile {
    pub(super) fn new(path: PathBuf) -> WebFile {
        WebFile { path, last: Mutex::default() }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// The present content. A change that breaks the file is logged once.
    pub(super) fn current(&self) -> Parsed {
        let name = self.path.display();
        let text = probity_rpc::yaml::read(&self.path).context(format_args!("cannot read {name}"));
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, parsed)) = last.as_ref().filter(|(known, _)| *known == text) {
            return parsed.clone();
        }
        let parse =
            |text: String| WebConfig::parse(&text).map_err(|e| format!("{name}:{e}").into());
        let parsed = text.clone().and_then(parse).map(Arc::new);
        if let (Some(_), Err(error)) = (&*last, &parsed) {
            tracing::error!(
                error = error.to_string(),
                "the web configuration is broken; rejecting all requests"
            );
        }
        *last = Some((text, parsed.clone()));
        parsed
    }
}
