//! What a run notes on its way, so that a second look can compare it with other runs.

use http::header::{LOCATION, RETRY_AFTER, SERVER};
use http::{HeaderMap, StatusCode};
use probity_proto::credentials::bare_url;

/// Enough for a product and its version.
const SERVER_BYTES_MAX: usize = 24;

/// Where a run went, and who answered.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Trail {
    /// The host that the run has looked up last.
    pub(crate) host: String,
    /// Whether this is the IPv6 half of a run that tests both families.
    pub(crate) is_v6_half: bool,
    /// Whether the run has connected to a later address, because the first one failed.
    pub(crate) fell_back: bool,
    /// The size of a full packet on the last connection, if the run has opened that with TCP.
    pub(crate) tcp_packet_bytes: Option<u32>,
    /// The TTL of the first reply to a ping, if the system tells it.
    pub(crate) reply_ttl: Option<u8>,
    /// The status of the last response, or 0.
    pub(crate) http_status: u16,
    /// Whether that response had `Retry-After`.
    pub(crate) has_retry_after: bool,
    /// Its value, if that is a number of seconds.
    pub(crate) retry_after_s: Option<u32>,
    /// The start of its `Server` header, filled with zeros. An array saves each run an allocation.
    pub(crate) server: [u8; SERVER_BYTES_MAX],
    /// The `Location` of the last redirect, without user and query.
    pub(crate) redirect: String,
}

impl Trail {
    /// Notes the head of a response.
    pub(crate) fn note_response(&mut self, status: StatusCode, headers: &HeaderMap) {
        self.http_status = status.as_u16();
        self.has_retry_after = headers.contains_key(RETRY_AFTER);
        self.retry_after_s =
            headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.trim().parse().ok());
        self.server = [0; SERVER_BYTES_MAX];
        let server = headers.get(SERVER).map_or(&[][..], |value| value.as_bytes());
        self.server.iter_mut().zip(server).for_each(|(to, from)| *to = *from);
        if let Some(location) = headers.get(LOCATION).filter(|_| status.is_redirection()) {
            self.redirect = bare_url(&String::from_utf8_lossy(location.as_bytes()));
        }
    }

    /// Whether the server does not want further requests.
    pub(crate) fn asks_to_stop(&self) -> bool {
        self.has_retry_after || matches!(self.http_status, 401 | 403 | 429)
    }

    /// The pause that the server asks for, or 0. Without a number of seconds, it has no end.
    pub(crate) fn pause_us(&self) -> u64 {
        match self.retry_after_s {
            Some(seconds) => u64::from(seconds) * 1_000_000,
            None if self.has_retry_after || self.http_status == 429 => u64::MAX,
            None => 0,
        }
    }

    /// The `Server` header as text.
    pub(crate) fn server_text(&self) -> String {
        String::from_utf8_lossy(&self.server).trim_end_matches('\0').to_owned()
    }
}
