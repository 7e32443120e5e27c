//! An HTTP client that obeys a collector's `Retry-After`.
//!
//! The SDK obeys it only within the time limit of one export, and does not pass it on. So during
//! the pause, this client repeats the collector's answer without sending a request.
//!
//! The SDK takes any 2xx for success, so this client gives a gateway's login page the status 511.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use opentelemetry_http::{Bytes, HttpClient, HttpError, Request, Response};
use reqwest::StatusCode;
use reqwest::header::{CONTENT_TYPE, RETRY_AFTER};

/// A wrong header must not stop the export for days.
const PAUSE_MAX: Duration = Duration::from_secs(300);

#[derive(Debug, Clone, Copy)]
struct Pause {
    status: StatusCode,
    until: Instant,
}

impl Pause {
    fn asked_by(response: &Response<Bytes>) -> Option<Pause> {
        let status = response.status();
        if !matches!(status.as_u16(), 429 | 502..=504) {
            return None;
        }
        let text = response.headers().get(RETRY_AFTER)?.to_str().ok()?.trim();
        let length = match text.parse() {
            Ok(seconds) => Duration::from_secs(seconds),
            Err(_) => {
                httpdate::parse_http_date(text).ok()?.duration_since(SystemTime::now()).ok()?
            }
        };
        Some(Pause { status, until: Instant::now() + length.min(PAUSE_MAX) })
    }
}

/// Whether a response is a web page, which no collector sends.
fn is_page(response: &Response<Bytes>) -> bool {
    let body = response.body();
    match response.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok()) {
        Some(kind) => kind.to_ascii_lowercase().contains("html") && body.contains(&b'<'),
        None => body.starts_with(b"<"),
    }
}

#[derive(Debug)]
pub(crate) struct PausingClient<C> {
    inner: C,
    pause: Mutex<Option<Pause>>,
}

impl<C> PausingClient<C> {
    pub(crate) fn new(inner: C) -> PausingClient<C> {
        PausingClient { inner, pause: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Pause>> {
        self.pause.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[async_trait::async_trait]
impl<C: HttpClient> HttpClient for PausingClient<C> {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let pause = *self.lock();
        if let Some(Pause { status, until }) = pause
            && let Some(left) = until.checked_duration_since(Instant::now())
        {
            let answer = Response::builder().status(status).header(RETRY_AFTER, left.as_secs() + 1);
            return Ok(answer.body(Bytes::new())?);
        }
        let mut response = self.inner.send_bytes(request).await?;
        if response.status().is_success() && is_page(&response) {
            *response.status_mut() = StatusCode::NETWORK_AUTHENTICATION_REQUIRED;
        }
        *self.lock() = Pause::asked_by(&response);
        Ok(response)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[derive(Debug)]
    struct Collector {
        status: u16,
        pause: &'static str,
        requests: AtomicUsize,
    }

    #[async_trait::async_trait]
    impl HttpClient for Collector {
        async fn send_bytes(&self, _: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
            self.requests.fetch_add(1, Ordering::Relaxed);
            let answer = Response::builder().status(self.status).header(RETRY_AFTER, self.pause);
            Ok(answer.body(Bytes::new())?)
        }
    }

    #[derive(Debug)]
    struct Gateway(&'static str, &'static str);

    #[async_trait::async_trait]
    impl HttpClient for Gateway {
        async fn send_bytes(&self, _: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
            let response = Response::builder().header(CONTENT_TYPE, self.0);
            Ok(response.body(Bytes::from_static(self.1.as_bytes()))?)
        }
    }

    #[test]
    fn login_page_is_not_a_success() {
        for (kind, body, expected) in [
            ("text/html; charset=utf-8", "\n<title>Sign in</title>", 511_u16),
            ("text/html", "OK", 200),
            ("application/x-protobuf", "\n<", 200),
            ("application/json", "{}", 200),
        ] {
            let client = PausingClient::new(Gateway(kind, body));

            let response = futures_executor::block_on(client.send_bytes(Request::default()));

            assert_eq!(response.expect("a response").status().as_u16(), expected, "{body}");
        }
    }

    #[test]
    fn collector_gets_no_request_during_its_pause() {
        for (status, pause, expected) in [
            (429, "300", 1),
            (503, "Fri, 31 Dec 9999 23:59:59 GMT", 1),
            (503, "Thu, 01 Jan 1970 00:00:00 GMT", 3),
            (429, "soon", 3),
            (200, "300", 3),
        ] {
            let client = PausingClient::new(Collector { status, pause, requests: 0.into() });

            for _ in 0..3 {
                let answer = futures_executor::block_on(client.send_bytes(Request::default()));
                assert_eq!(answer.expect("an answer").status(), status);
            }

            assert_eq!(client.inner.requests.into_inner(), expected, "{status} {pause}");
        }
    }
}
