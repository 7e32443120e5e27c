//! The addresses to which notifications, pages and reports link. They come from `externalUrl` and
//! `traceUrl` in `coordinator.yaml`.

use probity_rpc::config::TRACE_ID_MARK;

/// The addresses of web pages that notifications link to. Without an address, there is no link.
#[derive(Debug, Clone, Default)]
pub struct LinkConfig {
    /// The URL by which people reach the web page of the cluster, without a slash at its end.
    pub external_url: String,
    /// The URL of a trace, with `{traceId}` in the place of its id.
    pub trace_url: String,
}

impl LinkConfig {
    /// The link to a trace. `None` without `trace_url`, or for an invalid id.
    pub fn trace(&self, id: &str) -> Option<String> {
        // The id can come from a prober and may be any text, so check it before it goes into a URL.
        let is_id = !id.is_empty() && id.bytes().all(|b| b.is_ascii_hexdigit());
        (is_id && !self.trace_url.is_empty()).then(|| self.trace_url.replace(TRACE_ID_MARK, id))
    }

    /// The host of `external_url`, as browsers send it in the `Host` header.
    pub fn host(&self) -> Option<String> {
        url::Url::parse(&self.external_url).ok()?.host_str().map(str::to_owned)
    }
}
