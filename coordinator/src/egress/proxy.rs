//! An HTTP proxy, and the rule for which requests use it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper_util::client::proxy::matcher::Matcher;
use probity_error::{Context, Error};
use reqwest::Url;

/// An HTTP proxy.
pub(crate) struct Proxy {
    pub(crate) url: Url,
    /// The user's name and password, in base64.
    pub(crate) credentials: Option<String>,
    /// Whether the host's owner chose the proxy. The address policy then does not apply to the
    /// proxy's own address.
    pub(crate) is_trusted: bool,
    matcher: Matcher,
}

/// Debug output must not show the password.
impl std::fmt::Debug for Proxy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Proxy").field("url", &self.url.as_str()).finish_non_exhaustive()
    }
}

impl Proxy {
    /// `except` lists the hosts that are reached directly, in the syntax of `NO_PROXY`.
    pub(crate) fn new(
        url: &str,
        login: Option<(&str, &str)>,
        except: &[String],
    ) -> Result<Proxy, Error> {
        Ok(Proxy {
            url: url.parse().context(format_args!("invalid proxy URL {url:?}"))?,
            credentials: login
                .map(|(user, password)| STANDARD.encode(format!("{user}:{password}"))),
            is_trusted: false,
            matcher: Matcher::builder().all(url.to_owned()).no(except.join(",")).build_lossy(),
        })
    }

    /// Whether a request to `url` goes through the proxy. Requests to the proxy's own name always
    /// do, because the address policy lets a client connect to that name.
    pub(super) fn applies_to(&self, url: &Url) -> bool {
        if !matches!(url.scheme(), "http" | "https") {
            return false;
        }
        let origin = url.origin().ascii_serialization().parse();
        url.domain().is_some_and(|name| Some(name) == self.url.domain())
            || origin.is_ok_and(|origin| self.matcher.intercept(&origin).is_some())
    }
}
