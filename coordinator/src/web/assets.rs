//! The style sheet and the script. They need no credential, because the login page uses them.

use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::http::{HeaderMap, header};
use axum::response::{Html, IntoResponse};
use axum::routing::{MethodRouter, get};
use probity_pages::{CONTENT_POLICY, SCRIPT, STYLE};

use super::packed::Packed;
use super::sub_path::SubPath;

/// The URL paths of the style sheet and the script. A path changes when its file's content changes,
/// so browsers can cache the files for ever.
pub(super) static ASSETS: LazyLock<[String; 2]> = LazyLock::new(|| {
    let name = |kind: &str, content: &str| {
        format!("/assets/{:08x}.{kind}", crc32c::crc32c(content.as_bytes()))
    };
    [name("css", STYLE), name("js", SCRIPT)]
});

pub(super) fn router<S: Clone + Send + Sync + 'static>() -> Router<S> {
    let [style, script] = &*ASSETS;
    Router::new()
        .route(style, asset("text/css", STYLE))
        .route(script, asset("text/javascript", SCRIPT))
}

fn asset<S: Clone + Send + Sync + 'static>(
    kind: &'static str,
    content: &'static str,
) -> MethodRouter<S> {
    let packed = Arc::new(Packed::new(content));
    let headers = [
        (header::CONTENT_TYPE, kind),
        (header::CACHE_CONTROL, "public, max-age=31536000, immutable"),
    ];
    get(move |request: HeaderMap| async move { (headers, packed.response(&request)) })
}

/// Builds the HTTP response for a web page. Its content security policy lets the browser load only
/// Probity's own assets, such as the style sheet and the script.
pub(super) fn document(sub_path: &SubPath, html: String) -> impl IntoResponse + use<> {
    ([(header::CONTENT_SECURITY_POLICY, CONTENT_POLICY)], Html(sub_path.add_to_page(html)))
}
