//! The coordinator's HTTP server. It serves the read API, the web pages and the metrics.
//!
//! Architecture invariant: the server is read-only, except for these modules:
//!
//! - [`changes`] handles annotations, and the buttons on the web pages.
//! - [`resources`] applies and deletes resources.
//! - [`webhooks`] handles calls from receivers, which have their own credentials.
//! - [`push`] handles the reports of jobs, which have their own tokens.
//! - [`tunnel`] passes connections to a gRPC port, which checks their credentials.
//!
//! If TLS files are configured, the server uses the certificate that `http_tls` chooses, and
//! requires a credential. It accepts three kinds: client certificates, Probity tokens and OpenID
//! tokens. An OpenID token arrives as a bearer token, or in the cookie that [`login`] sets. Without
//! TLS files, the server listens on loopback, and `auth/without_login.rs` identifies callers.
//!
//! The server has time-outs, and limits on connections, headers and bodies. It validates the Host
//! header to prevent DNS rebinding.

mod alerting_changes;
mod assets;
mod change_route;
mod changes;
mod cookies;
mod demo;
mod errors;
mod forms;
mod game_day_start;
mod lists;
mod live;
mod login;
mod memo;
pub(crate) mod metrics;
pub(crate) mod openapi;
mod packed;
mod pages;
mod past;
mod probe_changes;
pub(crate) mod public;
mod push;
mod reader;
mod readiness;
mod recordings;
mod resources;
mod secret_changes;
mod shared;
mod status_pages;
mod sub_path;
mod surveys;
mod tunnel;
mod uptime;
mod viewers;
pub(crate) mod webhooks;

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use axum::Router;
use axum::extract::{Extension, Request, State};
use axum::http::{Method, StatusCode, Uri, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, options};
use errors::error;
use probity_api::ErrorCode;
use probity_coordinator_api as api;
use probity_rpc::access::READ;
use probity_server::connections::Connections;
use probity_server::listen::Link;
use probity_server::web::Guard;
use shared::Shared;
use sub_path::SubPath;
use tower_http::limit::RequestBodyLimitLayer;
use tower_http::timeout::TimeoutLayer;
use viewers::Viewer;
use webhooks::Webhooks;

use crate::auth::admin_key::LINK_PATH;
use crate::auth::{Authorizer, outside_pages};
use crate::grpc::OperatorService;
use crate::notify::endpoints::Endpoints;
use crate::push::tokens::Tokens;

/// The body size limit for requests that only read. They need no body.
const BODY_BYTES_MAX: usize = 1_024;

/// The paths that accept POST.
static WRITABLE: LazyLock<Vec<&str>> = LazyLock::new(|| {
    let changes = changes::all().map(|change| change.path);
    changes.chain([login::LOGIN, login::LOGOUT]).collect()
});

/// The same in the demo.
static DEMO_WRITABLE: LazyLock<Vec<&str>> =
    LazyLock::new(|| WRITABLE.iter().copied().chain([probity_pages::demo::START_PATH]).collect());

/// Builds the router. `names` are additional host names of this server.
pub(crate) fn router(
    operator: OperatorService,
    gate: Authorizer,
    connections: Arc<Connections>,
    endpoints: Endpoints,
    tokens: Tokens,
    names: &[String],
) -> Router {
    let names: Vec<String> = names.iter().cloned().chain([operator.own.address.clone()]).collect();
    let node = operator.node.clone();
    let secrets = endpoints.secrets.clone();
    let webhooks = Webhooks::new(node.clone(), endpoints, operator.forward.clone());
    let reports = push::router(node.clone(), operator.forward.clone(), tokens);
    let sub_path = SubPath::of(&operator.config.links.external_url);
    let demo = if operator.config.is_demo { Some(demo::start_route()) } else { None };
    let writable = if demo.is_some() { DEMO_WRITABLE.as_slice() } else { WRITABLE.as_slice() };
    let shared = Shared {
        sub_path: sub_path.clone(),
        node,
        gate,
        connections,
        operator,
        secrets,
        viewers: Arc::default(),
    };
    let routes = Router::new()
        .merge(pages::router())
        .merge(lists::router())
        .merge(uptime::router())
        .merge(forms::router())
        .merge(status_pages::router())
        .route_layer(middleware::from_fn_with_state(shared.clone(), live::deliver))
        .route("/metrics", get(prometheus))
        .route("/api/v1/{*path}", get(api))
        .route(openapi::PATH, get(openapi::serve))
        .route(changes::ANNOTATIONS, get(api))
        .route(changes::SILENCES, get(api))
        .route(changes::DRILLS, get(api))
        .fallback(unknown_address)
        .layer(middleware::from_fn_with_state(shared.clone(), admit))
        // `/healthz` and `/readyz` need no credential. They reveal only that a coordinator is here,
        // and whether it is ready.
        .route("/healthz", get(readiness::health).options(readiness::health))
        .route("/readyz", get(readiness::answer).options(readiness::answer))
        .route("/", options(readiness::answer))
        .route(probity_rpc::tunnel::PATH, get(tunnel::open))
        .merge(assets::router())
        .layer(RequestBodyLimitLayer::new(BODY_BYTES_MAX))
        .merge(login::router())
        .layer(middleware::from_fn(changes::refuse_foreign))
        .merge(webhooks::router(webhooks))
        .merge(reports)
        .layer(TimeoutLayer::with_status_code(StatusCode::GATEWAY_TIMEOUT, Duration::from_secs(10)))
        // A large apply or a trial can take longer, so these routes have their own time limits.
        .merge(resources::router())
        .merge(recordings::router())
        .merge(changes::router(demo).layer(middleware::from_fn(changes::refuse_foreign)))
        .layer(middleware::from_fn_with_state(shared.gate.clone(), screen))
        .with_state(shared);
    let guard =
        Guard::new(names, true).with_writable(writable).except(&[webhooks::PATH, push::PATH]);
    sub_path.serve(guard.except_if(resources::handles).with_public(is_public).protect(routes))
}

/// Whether a request may have any `Host` header. Load balancers send none, or the name of their
/// pool, and HAProxy's default check is `OPTIONS /`. The tunnel rejects web pages itself.
fn is_public(method: &Method, path: &str) -> bool {
    match path {
        "/healthz" | "/readyz" => [Method::GET, Method::HEAD, Method::OPTIONS].contains(method),
        "/" => *method == Method::OPTIONS,
        probity_rpc::tunnel::PATH => *method == Method::GET,
        _ => false,
    }
}

/// Whether a server without a login serves a request from any client of a proxy.
fn is_open_to_proxies(method: &Method, path: &str) -> bool {
    let has_own_token = [webhooks::PATH, push::PATH].iter().any(|start| path.starts_with(*start));
    has_own_token || path == LINK_PATH || is_public(method, path)
}

/// Notes the client's certificate. Without a login, rejects requests that come through a proxy.
async fn screen(State(gate): State<Authorizer>, request: Request, next: Next) -> Response {
    if let Some(link) = request.extensions().get::<Link>() {
        gate.observe_http(link);
    }
    if let Some(rules) = &gate.without_login
        && !is_open_to_proxies(request.method(), request.uri().path())
    {
        let credential = cookies::credential(request.headers());
        if let Some(why) = rules.proxy_refusal(request.headers(), credential.as_deref()) {
            return error(ErrorCode::Forbidden, why);
        }
    }
    next.run(request).await
}

/// Admits requests with a valid credential.
async fn admit(
    State(shared): State<Shared>,
    Extension(link): Extension<Link>,
    mut request: Request,
    next: Next,
) -> Response {
    let credential = cookies::credential(request.headers());
    let actor = match shared.gate.page_caller(&link, credential.as_deref()).await {
        Ok(Some(actor)) => actor,
        refused => {
            let address = request.uri().to_string();
            let why = refused.err().map(|error| error.to_string());
            return login::ask(&shared, request.headers(), &address, why.as_deref());
        }
    };
    let caller = outside_pages(actor.clone());
    // Metrics name objects of all namespaces, so they need a role in the whole cluster.
    let whole = request.uri().path() == "/metrics";
    if !caller.grants.iter().any(|g| READ.contains(&g.role))
        || whole && !caller.may_everywhere(READ)
    {
        let place = if whole { " of the whole cluster" } else { "" };
        return error(
            ErrorCode::Forbidden,
            format!("{} may not read this: it needs viewer{place}", caller.described()),
        );
    }
    request.extensions_mut().insert(api::Scope::of(&caller));
    let viewer = Viewer::new(
        &caller,
        &actor,
        shared.gate.lets_edit(&actor),
        cookies::zone(request.headers()),
    );
    request.extensions_mut().insert(viewer);
    next.run(request).await
}

async fn unknown_address(
    State(shared): State<Shared>,
    Extension(viewer): Extension<Viewer>,
) -> Response {
    match reader::Reader::begin(shared, viewer).await {
        Ok(reader) => {
            let page = probity_pages::unknown_address(&reader.site);
            (StatusCode::NOT_FOUND, reader.answer(Ok(page))).into_response()
        }
        Err(response) => response,
    }
}

async fn api(
    State(shared): State<Shared>,
    Extension(scope): Extension<api::Scope>,
    uri: Uri,
) -> Response {
    let path = uri.path_and_query().map_or("", |p| p.as_str()).to_owned();
    let stale = uri.query().is_some_and(|q| q.contains("stale=true"));
    // Without `stale=true`, the answer contains everything that was committed before the request.
    // If this is not possible, the reader gets an error.
    if !stale && shared.node.read_index().await.is_err() {
        return error(
            ErrorCode::NoQuorum,
            "no quorum now (add ?stale=true to read this member's last known state)".to_owned(),
        );
    }
    match api::answer(&shared.node, Some(&shared.operator), &path, &scope, api::PageSize::HTTP)
        .await
    {
        Ok(Ok(answer)) => match api::count_until_sent(answer.json().into(), &scope) {
            Ok(body) => ([(header::CONTENT_TYPE, "application/json")], body).into_response(),
            Err(refused) => refusal(refused),
        },
        Ok(Err(refused)) => refusal(refused),
        Err(e) => error(ErrorCode::NoQuorum, e.to_string()),
    }
}

fn refusal(refused: api::ViewError) -> Response {
    error(refused.code, refused.message)
}

async fn prometheus(
    State(shared): State<Shared>,
    Extension(scope): Extension<api::Scope>,
) -> Response {
    let _slot = match api::slot(&scope).await {
        Ok(slot) => slot,
        Err(refused) => return refusal(refused),
    };
    match metrics::scrape(&shared.node, &shared.connections).await {
        Ok(text) => {
            ([(header::CONTENT_TYPE, probity_server::metrics::CONTENT_TYPE)], text).into_response()
        }
        Err(e) => error(ErrorCode::NoQuorum, e.to_string()),
    }
}
