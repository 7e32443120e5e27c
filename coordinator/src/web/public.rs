//! Serves the status page, on a port of its own and without a credential.
//!
//! No other route exists on this port. All requests share one rendering of the page, so a crowd of
//! users causes no more reads of the state than a single one. Its connections have their own limit,
//! so a crowd cannot displace probers or operators.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use probity_pages::public::{status_feed, status_page};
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
use crate::node::Node;
use crate::status_page::{self, StatusPageConfig};

/// The rendered status page stays in the cache for at least this long. If the page's data was slow
/// to read, the page stays longer: `REST_FACTOR` times as long as the read took, up to `AGE_MAX`.
/// This leaves the coordinator time for other work.
const AGE_MIN: Duration = Duration::from_secs(5);
const AGE_MAX: Duration = Duration::from_secs(30);
const REST_FACTOR: u32 = 20;
/// The `Cache-Control` header of the status page. A cache, such as a CDN, may also serve a stale
/// copy while no coordinator answers.
const CACHE_CONTROL: &str = "public, max-age=15, stale-if-error=86400";
const CONTENT_POLICY: &str = "default-src 'none'; style-src 'self'; img-src data:; \
                              form-action 'none'; base-uri 'none'; frame-ancestors 'none'";
/// Divide the limit on file descriptors by this number to get the connection limit of the public
/// status page. The result is capped at `CONNECTIONS_MAX`.
const DESCRIPTORS_PART: u64 = 16;
const CONNECTIONS_MAX: u64 = 512;
/// The URL paths of the status page, with their content types.
const FILES: [(&str, &str); 3] = [
    ("/", "text/html; charset=utf-8"),
    ("/feed.atom", "application/atom+xml"),
    ("/status.json", "application/json"),
];

/// The content and the entity tag of each of the `FILES`.
type Files = Arc<[(Packed, String); 3]>;

struct Public {
    node: Node,
    config: Arc<StatusPageConfig>,
    files: Memo<(), Option<Files>>,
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
    let mut router = assets::router();
    for (file, (path, _)) in FILES.into_iter().enumerate() {
        router = router.route(path, get(move |public, request| answer(public, request, file)));
    }
    let public =
        Arc::new(Public { node, config, files: Memo::default(), age: watch::Sender::new(AGE_MIN) });
    web::serve(incoming, Router::with_state(router, public), stop).await;
}

async fn answer(State(public): State<Arc<Public>>, request: HeaderMap, file: usize) -> Response {
    let since = Instant::now().checked_sub(*public.age.borrow()).unwrap_or_else(Instant::now);
    // Rendering continues if its client disconnects. Otherwise each client could restart it.
    let files = tokio::spawn(async move { public.files.get(&(), since, public.draw()).await });
    let Ok(Some(files)) = files.await else {
        return (StatusCode::SERVICE_UNAVAILABLE, "The status is not known.\n").into_response();
    };
    let (content, tag) = &files[file];
    let headers = [
        (header::CONTENT_TYPE, FILES[file].1),
        (header::CACHE_CONTROL, CACHE_CONTROL),
        (header::ETAG, tag),
        (header::CONTENT_SECURITY_POLICY, CONTENT_POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    if request.get(header::IF_NONE_MATCH).is_some_and(|known| known == tag) {
        return (StatusCode::NOT_MODIFIED, headers).into_response();
    }
    (headers, content.response(&request)).into_response()
}

impl Public {
    async fn draw(&self) -> Option<Files> {
        let is_live = is_live(&self.node).await;
        let began = Instant::now();
        let (status, zone) = status_page::read(&self.node, &self.config, is_live).await.ok()??;
        self.age.send_replace((began.elapsed() * REST_FACTOR).clamp(AGE_MIN, AGE_MAX));
        // Use a relative address, which also works if a proxy serves the page below a path prefix.
        let style = ASSETS[0].trim_start_matches('/');
        let page = status_page(&status, &zone.into(), style);
        let texts = [page, status_feed(&status), serde_json::to_string(&status).ok()?];
        Some(Arc::new(texts.map(|text| {
            let tag = format!("W/\"{:08x}\"", crc32c::crc32c(text.as_bytes()));
            (Packed::new(text), tag)
        })))
    }
}
