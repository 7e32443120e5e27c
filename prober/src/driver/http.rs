//! The HTTP server of a prober. It serves metrics, a health check and, if configured, the paths of
//! blackbox_exporter.
//!
//! The access rules are those of the coordinators' HTTP server, except that the prober does not
//! know the cluster's tokens or revocations. With `tls`, a client needs a certificate from the
//! cluster's authority, or the token from the prober's `httpToken` setting. Only the health checks
//! need no credential. Without `tls`, the server accepts loopback connections only.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use axum::Router;
use axum::extract::{Extension, Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use probity_rpc::access::{Caller, Credential, READ};
use probity_rpc::enrol::secret_hash;
use probity_rpc::pki::PROBER_HOST;
use probity_rpc::tls::{Certified, TlsError, format_time};
use probity_server::connections::{Connections, Owner};
use probity_server::descriptors::{self, ConnectionLimits};
use probity_server::listen::{Link, ServerTls, incoming};
use probity_server::web::{self, Guard};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::blackbox::{Exporter, probe_router};
use crate::config::ProberConfig;
use crate::config::scrape_token::ScrapeToken;
use crate::run::ProbeContext;
use crate::telemetry::health::Health;

/// Which clients may use the prober's HTTP server.
#[derive(Debug, Clone)]
enum Access {
    /// All clients. Only for plain text on loopback.
    Open,
    /// Clients with a certificate, or with the token if one is configured.
    Credential(Option<ScrapeToken>),
}

/// The HTTP server of a prober, ready to serve.
#[derive(Debug)]
pub(crate) struct Site {
    listener: TcpListener,
    tls: Option<ServerTls>,
    exporter: bool,
    router: Router,
}

impl Site {
    pub(crate) fn new(
        config: &ProberConfig,
        listener: TcpListener,
        health: Health,
        context: Arc<ProbeContext>,
        exporter: Option<Arc<Exporter>>,
    ) -> Result<Site, TlsError> {
        let tls = config.tls.clone().map(|files| ServerTls::load(files, &["http/1.1"]));
        let access = match &config.tls {
            Some(_) => Access::Credential(config.scrape_token()),
            None => Access::Open,
        };
        let names = config.http_names.iter().cloned().chain([PROBER_HOST.to_owned()]);
        // An exporter accepts POST requests, to reload its configuration.
        let guard = Guard::new(names, exporter.is_none());
        let readiness = get(answer_readiness).with_state(health.clone());
        let (has_exporter, routes) = (exporter.is_some(), routes(health, context, exporter));
        let routes = routes
            .layer(middleware::from_fn_with_state(access, admit))
            .route("/readyz", readiness)
            .route("/healthz", get(|| async { "ok\n" }));
        Ok(Site {
            listener,
            tls: tls.transpose()?,
            exporter: has_exporter,
            router: guard.protect(routes),
        })
    }

    /// Serves until `stop`.
    pub(crate) async fn serve(self, stop: CancellationToken) {
        let limit = descriptors::limit();
        let shares = if self.exporter {
            ConnectionLimits::of_exporter(limit)
        } else {
            ConnectionLimits::of_prober(limit)
        };
        let conns = incoming(self.listener, self.tls, Connections::new(shares), stop.clone());
        web::serve(conns, self.router, stop).await;
    }
}

fn routes(health: Health, context: Arc<ProbeContext>, exporter: Option<Arc<Exporter>>) -> Router {
    let own = exporter.clone();
    let text = move || {
        health.text(context.bodies.reserved_bytes(), &context.otel.span_report())
            + &own.map_or(String::new(), |exporter| exporter.own_metrics())
    };
    let metrics = get(move || async move {
        ([(header::CONTENT_TYPE, probity_server::metrics::CONTENT_TYPE)], text())
    });
    let router = Router::new().route("/metrics", metrics);
    match exporter {
        Some(exporter) => router.merge(probe_router(exporter)),
        None => router,
    }
}

async fn answer_readiness(State(health): State<Health>) -> Response {
    if health.is_connected() {
        return "ready\n".into_response();
    }
    let why = "this prober is not connected to a coordinator: see its log".to_owned();
    web::error(StatusCode::SERVICE_UNAVAILABLE, "unavailable", why)
}

/// Rejects requests without a valid credential.
async fn admit(
    State(access): State<Access>,
    Extension(link): Extension<Link>,
    request: Request,
    next: Next,
) -> Response {
    let owner = match access {
        Access::Open => Owner::Anybody,
        Access::Credential(token) => {
            let shown = web::authorization(request.headers()).and_then(web::bearer);
            let found = match &link.certified {
                Some(certified) => by_certificate(certified, now_s()),
                None => by_token(token.as_ref(), shown.as_deref()),
            };
            match found {
                Ok(owner) => owner,
                Err(Refused::Unauthenticated(why)) => return web::unauthenticated(&why),
                Err(Refused::Forbidden(why)) => {
                    return web::error(StatusCode::FORBIDDEN, "forbidden", why);
                }
            }
        }
    };
    link.on_admitted(|| owner);
    next.run(request).await
}

#[derive(Debug, PartialEq, Eq)]
enum Refused {
    Unauthenticated(String),
    Forbidden(String),
}

fn now_s() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() as i64
}

/// Checks whether a client certificate gives access to the prober's HTTP server. The server's
/// metrics reveal probe names from all namespaces. So the client needs the viewer role for the
/// whole cluster.
fn by_certificate(certified: &Arc<Certified>, now_s: i64) -> Result<Owner, Refused> {
    if certified.not_after_s < now_s {
        return Err(Refused::Unauthenticated(format!(
            "the certificate of {:?} has expired at {}",
            certified.name,
            format_time(certified.not_after_s)
        )));
    }
    let caller = Caller {
        name: certified.name.clone(),
        grants: certified.grants.clone(),
        credential: Credential::certificate(&certified.serial),
        origin: String::new(),
    };
    if !caller.may_everywhere(READ) {
        return Err(Refused::Forbidden(format!(
            "{} may not read this: it needs viewer of the whole cluster",
            caller.described()
        )));
    }
    Ok(Owner::Certified(certified.clone()))
}

fn by_token(token: Option<&ScrapeToken>, shown: Option<&str>) -> Result<Owner, Refused> {
    const WANTED: &str = "send a client certificate, or the token that httpToken names in this \
        prober's configuration";
    let (Some(token), Some(shown)) = (token, shown) else {
        return Err(Refused::Unauthenticated(WANTED.to_owned()));
    };
    let held = token.read().map_err(|error| {
        tracing::warn!(error = error.to_string(), "could not read the scrape token");
        Refused::Unauthenticated("this prober cannot read its token".to_owned())
    })?;
    // Compare hashes, so that the time that it takes reveals nothing about the token.
    if secret_hash(&held) != secret_hash(shown) {
        return Err(Refused::Unauthenticated(
            "wrong token: want the one that httpToken names in this prober's configuration"
                .to_owned(),
        ));
    }
    Ok(Owner::Bearer("httpToken".to_owned()))
}

#[cfg(test)]
mod tests {
    use probity_rpc::access::Grant;

    use super::*;

    fn certified(grants: &[&str]) -> Arc<Certified> {
        Arc::new(Certified {
            name: "grafana".to_owned(),
            grants: grants.iter().map(|g| Grant::parse(g).expect("a grant")).collect(),
            hosts: Vec::new(),
            serial: "5f".to_owned(),
            issuer_serials: Vec::new(),
            not_before_s: 0,
            not_after_s: 100,
            lifetime_s: 100,
            invitation: None,
            revocation_id: 0,
        })
    }

    #[test]
    fn certificate_must_be_valid_and_of_a_cluster_viewer() {
        for (grants, now_s, allowed) in [
            (&["viewer"][..], 100, true),
            (&["admin"], 100, true),
            (&["viewer"], 101, false),
            (&["viewer:shop", "operator:shop"], 100, false),
            (&["prober"], 100, false),
            (&["coordinator"], 100, false),
            (&[], 100, false),
        ] {
            let found = by_certificate(&certified(grants), now_s);
            assert_eq!(found.is_ok(), allowed, "{grants:?} at {now_s}: {found:?}");
        }
    }

    #[test]
    fn token_must_match_completely_and_have_enough_characters() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("scrape");
        let token = ScrapeToken::new(file.clone());
        assert!(by_token(Some(&token), Some("")).is_err(), "there is no file");
        for (held, shown, allowed) in [
            ("0123456789abcdef\n", Some("0123456789abcdef"), true),
            ("0123456789abcdef", Some("0123456789abcde"), false),
            ("0123456789abcdef", None, false),
            ("", Some(""), false),
            ("short", Some("short"), false),
        ] {
            std::fs::write(&file, held).expect("a file");
            assert_eq!(by_token(Some(&token), shown).is_ok(), allowed, "{held:?}, {shown:?}");
        }
        assert!(by_token(None, Some("0123456789abcdef")).is_err(), "none is configured");
    }
}
