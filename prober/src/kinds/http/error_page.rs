//! Reads the start of the page that comes with an error status, for notifications. Other bodies can
//! hold private data, so only their title is shown, and only if they fail an assertion.

use std::time::Duration;

use http::HeaderMap;
use http::header::CONTENT_ENCODING;
use probity_proto::v1::{HttpCheck, Reason};
use tokio::time::{Instant, timeout};

use super::body::Received;
use super::page::Page;
use crate::run::{Attempt, Failure, excerpt};

/// Enough for an excerpt, even if the page begins with its styles.
const BYTES_MAX: usize = 16 << 10;
/// The run is bad already, so it waits only briefly for the page.
const WAIT_MAX: Duration = Duration::from_millis(100);

/// Adds the start of an error page to the failure that its status caused.
pub(super) async fn add_start(
    attempt: &mut Attempt<'_>,
    check: &HttpCheck,
    (headers, mut body): (&HeaderMap, Received<'_>),
    failure: Failure,
) -> Failure {
    if check.no_excerpt || failure.http_status < 400 || headers.contains_key(CONTENT_ENCODING) {
        return failure;
    }
    // The wait must not turn the status into a timeout.
    let wait = WAIT_MAX.min(attempt.deadline.duration_since(Instant::now()) / 2);
    let mut start = Vec::new();
    let read = async {
        while start.len() < BYTES_MAX {
            match body.chunk(attempt).await {
                Ok(Some(data)) => start.extend(data.iter().take(BYTES_MAX - start.len())),
                Err(_) => return false,
                Ok(None) => return true,
            }
        }
        false
    };
    let is_whole = timeout(wait, read).await == Ok(true);
    // The mark lets the redactor find a secret of which only the beginning has arrived.
    let mark = if is_whole || start.is_empty() { "" } else { "\u{2026}" };
    let page = Page::new(headers, &start);
    Failure { body_start: format!("{}{mark}", String::from_utf8_lossy(page.data())), ..failure }
}

/// Puts the title of a page in front of the assertion that it has failed.
pub(super) fn add_title(page: &Page<'_>, mut failure: Failure) -> Failure {
    let text = page.text();
    let start = String::from_utf8_lossy(&text[..text.len().min(BYTES_MAX)]);
    if failure.reason == Reason::BodyMismatch
        && let Some(title) = excerpt::title(&start)
    {
        failure.message = format!("the page's title is {title:?}; {}", failure.message);
    }
    failure
}
