//! Serves the pages below the path of `externalUrl`, such as `https://example.com/probity`.
//!
//! Routes and pages know only paths from the root. The path is removed from each request before it
//! is routed, and added to the addresses in each finished page. So a new page cannot forget it, and
//! a proxy may pass the path on or remove it.

use axum::Router;
use axum::extract::Request;
use axum::http::Uri;
use tower::ServiceExt;

/// The attributes that hold addresses.
const ATTRIBUTES: [&str; 4] = [" href", " src", " action", " data-post"];
/// The first segments of the routes. A path that begins with one is ambiguous in a request, so only
/// the proxy can remove it. `alerting` is left out, because earlier releases served below it.
const ROUTES: &str = "api assets drills fleet gamedays healthz incidents login logout metrics \
                      probes push readyz slos webhooks";

/// The path of `externalUrl`, without a slash at its end. Empty for the root.
#[derive(Debug, Clone)]
pub(super) struct SubPath(String);

impl SubPath {
    pub(super) fn of(external_url: &str) -> SubPath {
        let url = url::Url::parse(external_url);
        SubPath(url.map(|url| url.path().trim_end_matches('/').to_owned()).unwrap_or_default())
    }

    pub(super) fn is_root(&self) -> bool {
        self.0.is_empty()
    }

    /// The address at which a browser finds the route `path`.
    pub(super) fn join(&self, path: &str) -> String {
        format!("{}{path}", self.0)
    }

    /// Adds the path to the local addresses in a page. Users' text stays as it is: its quotes are
    /// escaped, so it never looks like an attribute.
    pub(super) fn add_to_page(&self, html: String) -> String {
        const START: &str = "=\"/";
        if self.is_root() {
            return html;
        }
        let moved = format!("=\"{}/", self.0.replace('&', "&amp;"));
        let mut pieces = html.split(START);
        let mut page = pieces.next().unwrap_or_default().to_owned();
        for rest in pieces {
            let is_address = ATTRIBUTES.iter().any(|name| page.ends_with(name));
            page.push_str(if is_address && !rest.starts_with('/') { &moved } else { START });
            page.push_str(rest);
        }
        page
    }

    /// Lets `routes` answer below the path too.
    pub(super) fn serve(self, routes: Router) -> Router {
        let first = self.0.split('/').nth(1);
        if first.is_none_or(|first| ROUTES.split(' ').any(|route| route == first)) {
            return routes;
        }
        Router::new().fallback_service(routes.map_request(move |mut request: Request| {
            if let Some(uri) = self.remove_from(request.uri()) {
                *request.uri_mut() = uri;
            }
            request
        }))
    }

    fn remove_from(&self, uri: &Uri) -> Option<Uri> {
        let rest = uri.path_and_query()?.as_str().strip_prefix(&self.0)?;
        match rest.chars().next() {
            Some('/') => rest.parse().ok(),
            Some('?') | None => format!("/{rest}").parse().ok(),
            Some(_) => None,
        }
    }
}
