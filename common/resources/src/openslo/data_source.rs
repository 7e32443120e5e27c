//! Defines `kind: DataSource`, and the types of metric sources.

use probity_input::{Node, Value};
use probity_proto::v1::*;

use crate::define::*;
use crate::read::At;
use crate::receivers;
use crate::urls::service_url;

/// Limit for the bytes of a tenant, which each query sends in two headers.
const TENANT_BYTES_MAX: usize = 1_000;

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
pub(super) fn has_known_type(at: &At<'_>, mistakes: &mut Mistakes) -> bool {
    let written = at.node.get("type").filter(|node| !node.is_null()).and_then(Node::text);
    let Some(Err(message)) = written.map(SourceType::parse) else { return true };
    let (path, place) = at.locate("type");
    let hint = "expected Prometheus, which is also the type for Thanos, Mimir and VictoriaMetrics";
    mistakes.add_once(&path, place, &message, hint);
    false
}

fields! {
    struct DataSourceFields {
        /// What the server holds, for people.
        description: String = text(),
        /// Prometheus, in upper or lower case. It stands for each server with that query API.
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
    Type::new(object(connection).into_shape(), move |at, mistakes| match &*at.node.value {
        Value::Sequence(items) if items.len() == 1 => {
            let message = "is a list, and is read as its only item";
            mistakes.warn(&at.path, at.place(), message, "write a mapping");
            mapping.read(at.items(mistakes).first()?, mistakes)
        }
        Value::Sequence(_) | Value::Mapping(_) | Value::Scalar(..) => mapping.read(at, mistakes),
    })
}

fields! {
    struct ConnectionFields {
        /// The URL of the server, without /api/v1.
        url: String = url().required(),
        /// Authentication.
        auth: Option<ReceiverAuth> = receivers::auth(),
        /// TLS options.
        tls: Option<ReceiverTls> = receivers::tls_options(),
        /// An HTTP proxy for this source, instead of the one in coordinator.yaml.
        proxy: Option<HttpProxy> = receivers::proxy(),
        /// The tenant in Mimir, Cortex or Thanos. It is sent as X-Scope-OrgID and THANOS-TENANT.
        tenant: String = tenant(),
    }
}

fn connection(f: ConnectionFields, _: &mut Mistakes) -> DataSourceSpec {
    let ConnectionFields { url, auth, tls, proxy, tenant, .. } = f;
    DataSourceSpec { description: String::new(), url, auth, tls, proxy, tenant }
}

pub(super) fn url() -> Type<String> {
    service_url(receivers::url_without_api, "http://prometheus:9090")
}

pub(super) fn tenant() -> Type<String> {
    let parse = |text: &str| {
        if text.len() > TENANT_BYTES_MAX || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(format!(
                "invalid tenant {text:?}: expected at most {TENANT_BYTES_MAX} characters of \
                 ASCII, without spaces"
            ));
        }
        Ok(text.to_owned())
    };
    parsed(parse, "team-a")
}
