//! Defines `kind: DataSource`, and the types of metric sources.

use std::collections::BTreeMap;

use probity_input::{Node, Value};
use probity_proto::v1::receiver_auth::Auth;
use probity_proto::v1::*;

use crate::credentials::{basic, secret, tenant};
use crate::define::*;
use crate::kinds::probe::fields::headers_with_secrets;
use crate::kinds::probe::http_request::pairs;
use crate::kinds::receiver;
use crate::read::At;
use crate::urls::{http_url, service_url};

/// The parameters and the headers that each query sets itself.
const OWN_PARAMETERS: [&str; 6] = ["query", "time", "start", "end", "step", "timeout"];
const OWN_HEADERS: [&str; 5] =
    ["accept-encoding", "content-length", "content-type", "host", "transfer-encoding"];

/// Where an indicator gets its numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SourceType {
    Prometheus,
    Probe,
}

impl SourceType {
    pub(super) fn parse(text: &str) -> Result<SourceType, String> {
        match text.to_ascii_lowercase().as_str() {
            "prometheus" => Ok(SourceType::Prometheus),
            "probity" => Ok(SourceType::Probe),
            _ => Err(format!("metrics of the type {text:?} cannot be read")),
        }
    }
}

/// Refuses a mapping whose `type` is that of another vendor. The caller then skips the other keys,
/// which have that vendor's meaning.
pub(super) fn has_known_type(at: &At<'_>, errors: &mut ValidationErrors) -> bool {
    let written = at.node.get("type").filter(|node| !node.is_null()).and_then(Node::text);
    let Some(Err(message)) = written.map(SourceType::parse) else { return true };
    let (path, place) = at.locate("type");
    let hint = "expected Prometheus, which is also the type for Thanos, Mimir and VictoriaMetrics";
    errors.add_once(&path, place, &message, hint);
    false
}

fields! {
    struct DataSourceFields {
        /// A description of the data source.
        description: String = text(),
        /// Must be Prometheus, in upper or lower case. Use it for any server with Prometheus's
        /// query API.
        _type: () = string(prometheus, "Prometheus").required(),
        /// How the coordinators reach the server.
        connection_details: DataSourceSpec = connection_details().required(),
    }
}

/// The `spec` of a data source.
pub(crate) fn spec() -> Type<DataSourceSpec> {
    object(|f: DataSourceFields, _| DataSourceSpec {
        description: f.description,
        ..f.connection_details
    })
    .guard(has_known_type)
}

fn prometheus(text: &str) -> Result<(), String> {
    match SourceType::parse(text)? {
        SourceType::Prometheus => Ok(()),
        SourceType::Probe => Err("probes need no DataSource: expected Prometheus".to_owned()),
    }
}

/// The examples of OpenSLO's SDK write the mapping as the only item of a list.
fn connection_details() -> Type<DataSourceSpec> {
    let mapping = object(connection);
    Type::new(object(connection).into_shape(), move |at, errors| match &*at.node.value {
        Value::Sequence(items) if items.len() == 1 => {
            let message = "is a list, and is read as its only item";
            errors.warn(&at.path, at.place(), message, "write a mapping");
            mapping.read(at.items(errors).first()?, errors)
        }
        Value::Sequence(_) | Value::Mapping(_) | Value::Scalar(..) => mapping.read(at, errors),
    })
}

fields! {
    struct ConnectionFields {
        /// The URL of the server, without /api/v1.
        url: String = url().required(),
        /// Authentication.
        auth: Option<AuthFields> = object(as_written::<AuthFields>),
        /// TLS options.
        tls: Option<ReceiverTls> = receiver::tls_options(),
        /// An HTTP proxy for this source, instead of the one in coordinator.yaml.
        proxy: Option<HttpProxy> = receiver::proxy(),
        /// The tenant in Mimir, Cortex or Thanos. It is sent as X-Scope-OrgID and THANOS-TENANT.
        tenant: String = tenant(),
        /// Additional headers of each query, as NAME: VALUE or NAME: {secretRef, prefix}.
        headers: (Vec<Header>, Vec<SecretHeader>) = headers_with_secrets(),
        /// Additional parameters of each query, such as partial_response for Thanos.
        parameters: BTreeMap<String, String> = text_map(),
        /// Let the server sum the rates of counters. The responses are then small, and the counts
        /// are estimates.
        aggregate: bool = flag().or("false"),
    }
}

fields! {
    struct AuthFields {
        /// A bearer token.
        bearer: Option<Auth> = secret().map(Auth::BearerSecretRef),
        /// Basic authentication.
        basic: Option<Auth> = basic().map(Auth::Basic),
        /// OAuth 2 with the client's credentials.
        oauth2: Option<OAuth2ClientCredentials> = object(oauth2),
    }
    rules [Rule::one_of("way to authenticate", &["bearer", "basic", "oauth2"])]
}

fn connection(f: ConnectionFields, errors: &mut ValidationErrors) -> DataSourceSpec {
    let (headers, secret_headers) = f.headers;
    let mut own_headers = OWN_HEADERS.to_vec();
    if f.auth.is_some() {
        own_headers.push("authorization");
    }
    if !f.tenant.is_empty() {
        own_headers.extend(["x-scope-orgid", "thanos-tenant"]);
    }
    let names = headers.iter().map(|h| &h.name).chain(secret_headers.iter().map(|h| &h.name));
    for name in names.filter(|name| own_headers.contains(&name.as_str())) {
        f.here.reject(errors, "headers", format!("Probity sets {name} itself"), "remove it");
    }
    for name in f.parameters.keys().filter(|name| OWN_PARAMETERS.contains(&name.as_str())) {
        f.here.reject(errors, "parameters", format!("Probity sets {name} itself"), "remove it");
    }
    let (auth, oauth2) = f.auth.map(|f| (f.bearer.or(f.basic), f.oauth2)).unwrap_or_default();
    DataSourceSpec {
        description: String::new(),
        url: f.url,
        auth: auth.map(|auth| ReceiverAuth { auth: Some(auth) }),
        tls: f.tls,
        proxy: f.proxy,
        tenant: f.tenant,
        oauth2,
        headers,
        secret_headers,
        parameters: f.parameters,
        aggregate: f.aggregate,
    }
}

pub(super) fn url() -> Type<String> {
    service_url(receiver::url_without_api, "http://prometheus:9090")
}

fields! {
    /// Unlike in a probe, only `clientSecret` can be a secret.
    struct OAuth2Fields {
        /// URL that issues the tokens.
        token_url: String = string(http_url, "https://login.example.com/token").required(),
        /// The client's id.
        client_id: String = text().required(),
        /// The client's secret.
        client_secret: String = secret().required(),
        /// Scopes to request.
        scopes: Vec<String> = list(text()),
        /// Additional parameters of the token request, such as audience.
        parameters: Vec<Header> = text_map().map(pairs),
    }
}

fn oauth2(f: OAuth2Fields, _: &mut ValidationErrors) -> OAuth2ClientCredentials {
    OAuth2ClientCredentials {
        token_url: f.token_url,
        client_id: f.client_id,
        client_secret_ref: f.client_secret,
        scopes: f.scopes,
        parameters: f.parameters,
        tls: None,
    }
}
