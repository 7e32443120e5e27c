//! Serves the status page, on a port of its own and without a credential.
//!
//! No other route exists on this port. All requests share one rendering of the page, so a crowd of
//! users causes no more reads of the state than a single one. Its connections have their own limit,
//! so a crowd cannot displace probers or operators.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use percent_encoding::percent_decode_str;
use probity_coordinator_node::Node;
use probity_pages::public::{badges, status_feed, status_page, unknown_public_address};
use probity_server::connections::Connections;
use probity_server::descriptors::{self, ConnectionLimits};
use probity_server::{listen, web};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::assets::{self, ASSETS};
use super::memo::Memo;
use super::packed::Packed;
use super::reader::is_live;
use crate::status_page::{self, Reading, StatusPageConfig};

/// The rendered status page stays in the cache for at least this long. If the page's data was slow
/// to read, the page stays longer: `REST_FACTOR` times as long as the read took, up to `AGE_MAX`.
/// This leaves the coordinator time for other work.
const AGE_MIN: Duration = Duration::from_secs(5);
const AGE_MAX: Duration = Duration::from_secs(30);
const REST_FACTOR: u32 = 20;
/// The `Cache-Control` header of the status page. A cache, such as a CDN, may also serve a stale
/// copy while no coordinator answers.
const CACHE_CONTROL: &str = "public, max-age=15, stale-if-error=86400";
const CONTENT_POLICY: &str =
    "default-src 'none'; style-src 'self'; form-action 'none'; base-uri 'none'";
/// Divide the limit on file descriptors by this number to get the connection limit of the public
/// status page. The result is capped at `CONNECTIONS_MAX`.
const DESCRIPTORS_PART: u64 = 16;
const CONNECTIONS_MAX: u64 = 512;

/// One rendering of all files of the page.
struct Files {
    /// The files by their paths, which are not percent-encoded.
    all: HashMap<String, File>,
    content_policy: String,
    cors_origins: Vec<String>,
}

struct File {
    content_type: &'static str,
    content: Packed,
    tag: String,
}

impl File {
    fn new(content_type: &'static str, text: String) -> File {
        let tag = format!("W/\"{:08x}\"", crc32c::crc32c(text.as_bytes()));
        File { content_type, content: Packed::new(text), tag }
    }
}

struct Public {
    node: Node,
    config: Arc<StatusPageConfig>,
    files: Memo<(), Option<Arc<Files>>>,
    /// How long the newest rendered page is reused.
    age: watch::Sender<Duration>,
}

/// Serves the status page until `stop`.
pub(crate) async fn serve(
    listener: TcpListener,
    config: Arc<StatusPageConfig>,
    node: Node,
    stop: CancellationToken,
) {
    let outsiders = (descriptors::limit() / DESCRIPTORS_PART).clamp(1, CONNECTIONS_MAX) as usize;
    let limits = ConnectionLimits { outsiders, known: 0, each_name: 0, members: 0 };
    let incoming = listen::incoming(listener, None, Connections::new(limits), stop.clone());
    let mut router = assets::router().fallback(unknown_address);
    for path in ["/", "/feed.atom", "/status.json", "/badge.svg", "/badges/{*name}"] {
        router = router.route(path, get(answer));
    }
    let public =
        Arc::new(Public { node, config, files: Memo::default(), age: watch::Sender::new(AGE_MIN) });
    web::serve(incoming, Router::with_state(router, public), stop).await;
}

async fn unknown_address() -> impl IntoResponse {
    let policy = format!("{CONTENT_POLICY}; img-src data:; frame-ancestors 'none'");
    let page = Html(unknown_public_address(&ASSETS[0]));
    (StatusCode::NOT_FOUND, [(header::CONTENT_SECURITY_POLICY, policy)], page)
}

async fn answer(State(public): State<Arc<Public>>, request: HeaderMap, uri: Uri) -> Response {
    let since = Instant::now().checked_sub(*public.age.borrow()).unwrap_or_else(Instant::now);
    // Rendering continues if its client disconnects. Otherwise each client could restart it.
    let files = tokio::spawn(async move { public.files.get(&(), since, public.draw()).await });
    let Ok(Some(files)) = files.await else {
        return (StatusCode::SERVICE_UNAVAILABLE, "The status is not known.\n").into_response();
    };
    let Some(file) = files.all.get(&*percent_decode_str(uri.path()).decode_utf8_lossy()) else {
        return (StatusCode::NOT_FOUND, "The status page has no such badge.\n").into_response();
    };
    let headers = [
        (header::CONTENT_TYPE, file.content_type),
        (header::CACHE_CONTROL, CACHE_CONTROL),
        (header::ETAG, &file.tag),
        (header::CONTENT_SECURITY_POLICY, &files.content_policy),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (
            header::VARY,
            if files.cors_origins.is_empty() {
                "accept-encoding"
            } else {
                "accept-encoding, origin"
            },
        ),
    ];
    let is_sender = |origin: &&String| {
        *origin == "*" || request.get(header::ORIGIN).is_some_and(|sent| sent == *origin)
    };
    let cors = files
        .cors_origins
        .iter()
        .find(is_sender)
        .map(|origin| [(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin)]);
    if request.get(header::IF_NONE_MATCH).is_some_and(|known| *known == file.tag) {
        return (StatusCode::NOT_MODIFIED, headers, cors, ()).into_response();
    }
    (headers, cors, file.content.response(&request)).into_response()
}

impl Public {
    async fn draw(&self) -> Option<Arc<Files>> {
        let is_live = is_live(&self.node).await;
        let began = Instant::now();
        let Reading { status, zone, frame_origins, cors_origins } =
            status_page::read(&self.node, self.config.source.clone(), is_live).await.ok()??;
        self.age.send_replace((began.elapsed() * REST_FACTOR).clamp(AGE_MIN, AGE_MAX));
        // Use a relative address, which also works if a proxy serves the page below a path prefix.
        let style = ASSETS[0].trim_start_matches('/');
        let zone = probity_pages::Zone::from(zone);
        let page = status_page(&status, &zone, style);
        let texts = [
            ("/", "text/html; charset=utf-8", page),
            ("/feed.atom", "application/atom+xml", status_feed(&status, &zone)),
            ("/status.json", "application/json", serde_json::to_string(&status).ok()?),
        ];
        let mut all =
            HashMap::from(texts.map(|(path, kind, text)| (path.to_owned(), File::new(kind, text))));
        for (path, badge) in badges(&status) {
            all.insert(path, File::new("image/svg+xml", badge));
        }
        let ancestors =
            if frame_origins.is_empty() { "'none'".to_owned() } else { frame_origins.join(" ") };
        let logo = url::Url::parse(&status.logo).ok().filter(url::Url::has_host);
        let logo = logo.map(|url| format!(" {}", url.origin().ascii_serialization()));
        let content_policy = format!(
            "{CONTENT_POLICY}; img-src data:{}; frame-ancestors {ancestors}",
            logo.unwrap_or_default()
        );
        Some(Arc::new(Files { all, content_policy, cors_origins }))
    }
}
