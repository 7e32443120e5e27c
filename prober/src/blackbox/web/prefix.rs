//! Serves the exporter below a path, such as `/blackbox/`.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use percent_encoding::percent_decode_str;
use url::Url;

/// Where the exporter's paths begin.
#[derive(Debug)]
pub(super) struct Prefix {
    /// Empty, or a path without a slash at its end.
    path: String,
    /// Where a request for `/` is sent.
    home: HeaderValue,
}

impl Prefix {
    pub(super) fn new(external_url: &str, route_prefix: &str) -> Result<Prefix, String> {
        let invalid = |why: &dyn std::fmt::Display| {
            let expected = "expected for example https://example.com/blackbox";
            format!("invalid --web.external-url {external_url:?}: {why} ({expected})")
        };
        if external_url.starts_with(['"', '\'']) || external_url.ends_with(['"', '\'']) {
            return Err(invalid(&"it is in quotes"));
        }
        // The base only serves to read a URL that is a bare path.
        let mut url = Url::parse("http://base.invalid/")
            .and_then(|base| base.join(external_url))
            .map_err(|e| invalid(&e))?;
        let is_absolute = external_url.contains("://");
        let home = if is_absolute { url.as_str() } else { url.path() }.to_owned();
        if !route_prefix.is_empty() {
            url.set_path(route_prefix);
        }
        let inner = if url.cannot_be_a_base() { "" } else { url.path().trim_matches('/') };
        let path = if inner.is_empty() { String::new() } else { format!("/{inner}") };
        let home = if external_url.is_empty() { &path } else { home.trim_end_matches('/') };
        let home = HeaderValue::try_from(format!("{home}/")).map_err(|e| invalid(&e))?;
        Ok(Prefix { path, home })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.path.is_empty()
    }

    /// The part of a request's path after the prefix.
    fn rest<'p>(&self, path: &'p str) -> Option<&'p str> {
        let segments = self.path.matches('/').count();
        let end = path.match_indices('/').nth(segments).map_or(path.len(), |(at, _)| at);
        percent_decode_str(&path[..end]).eq(percent_decode_str(&self.path)).then(|| &path[end..])
    }
}

/// Removes the prefix from a request. The index page needs a slash at its end, for its links.
pub(super) async fn remove(
    State(prefix): State<Arc<Prefix>>,
    mut request: Request,
    next: Next,
) -> Response {
    let uri = request.uri();
    let inner = match prefix.rest(uri.path()) {
        Some("") => {
            let location = [(header::LOCATION, format!("{}/", prefix.path))];
            return (StatusCode::TEMPORARY_REDIRECT, location).into_response();
        }
        Some(rest) => format!("{rest}?{}", uri.query().unwrap_or_default()).parse().ok(),
        None if uri.path() == "/" => {
            return (StatusCode::FOUND, [(header::LOCATION, prefix.home.clone())]).into_response();
        }
        None => None,
    };
    let Some(inner) = inner else {
        return (StatusCode::NOT_FOUND, "404 page not found\n").into_response();
    };
    *request.uri_mut() = inner;
    next.run(request).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_is_the_path_of_the_external_url_by_default() {
        for (url, route_prefix, path, home) in [
            ("", "", "", "/"),
            ("https://a.test/bb/", "", "/bb", "https://a.test/bb/"),
            ("https://a.test/bb", "/", "", "https://a.test/bb/"),
            ("https://a.test", "x/y/", "/x/y", "https://a.test/"),
            ("/bb", "", "/bb", "/bb/"),
            ("", "bb", "/bb", "/bb/"),
        ] {
            let prefix = Prefix::new(url, route_prefix).expect(url);
            assert_eq!((&*prefix.path, prefix.home.to_str().ok()), (path, Some(home)), "{url}");
        }
        assert!(Prefix::new("\"https://a.test\"", "").is_err());
    }
}
