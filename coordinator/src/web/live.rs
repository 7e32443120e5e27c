//! Delivers a web page, either once or as a stream of server-sent events.
//!
//! A request with `Accept: text/event-stream` gets a fresh copy of the page every 2 s. Each event
//! replaces the previous copy, so a slow client can skip updates. Viewers with the same URL, roles
//! and time zone share one drawing (a rendered page) and its compressed form.
//!
//! A probe's history charts are sent only every 30 s, and the browser keeps them in between. They
//! are the largest part of the probe's page, and their resolution is only 5 minutes. The main
//! chart of a short range shows individual runs, so each update has it.

use std::convert::Infallible;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{Extension, Request, State};
use axum::http::{HeaderName, Method, StatusCode, header, request};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use flate2::Crc;
use probity_api::ErrorCode;
use probity_server::listen::Link;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;

use super::cookies::credential;
use super::errors::error;
use super::packed::{GZIP_HEADER, Packed, accepts, accepts_gzip, gzip_end};
use super::shared::Shared;
use super::viewers::{Drawing, STREAMS_MAX, Viewer};

const PERIOD: Duration = Duration::from_secs(2);
/// A probe's web page is updated every 2 seconds, but only every 15th update includes the history
/// charts.
const HISTORY_PERIODS: u64 = 15;
const EVENT_STREAM: &str = "text/event-stream";
/// Size limit for a page. Real pages are far smaller, because their lists are limited.
const PAGE_BYTES_MAX: usize = 4 << 20;

/// A browser's request for a web page. The coordinator keeps the request, and runs it again to
/// render each live update.
struct Page {
    shared: Shared,
    viewer: Viewer,
    request: request::Parts,
    handler: Next,
}

/// The middleware for all pages. It delivers a page once, or as a stream of updates if the request
/// accepts server-sent events.
pub(super) async fn deliver(
    State(shared): State<Shared>,
    Extension(viewer): Extension<Viewer>,
    Extension(link): Extension<Link>,
    request: Request,
    handler: Next,
) -> Response {
    let (mut request, _) = request.into_parts();
    // Treat HEAD as GET: other requests may share this drawing, so it needs a body.
    request.method = Method::GET;
    let page = Page { shared, viewer, request, handler };
    if accepts(&page.request.headers, header::ACCEPT, EVENT_STREAM) {
        return stream(page, link);
    }
    // Later requests share this drawing, so it must include all commits up to its own start.
    let drawing = page.share(async { page.draw(Instant::now()).await }).await;
    let body = drawing.html.response(&page.request.headers);
    (drawing.status, drawing.headers.clone(), body).into_response()
}

fn stream(mut page: Page, link: Link) -> Response {
    let Ok(permit) = page.shared.viewers.streams.clone().try_acquire_owned() else {
        let why = format!("this coordinator has {STREAMS_MAX} live pages open: use another one");
        return error(ErrorCode::TooManyReads, why);
    };
    page.viewer.scope = page.viewer.scope.for_watches();
    let is_packed = accepts_gzip(&page.request.headers);
    // A slow client skips updates: its queue holds only one.
    let (client, events) = mpsc::channel(1);
    let stop = page.shared.operator.stop.clone();
    tokio::spawn(async move {
        tokio::select! {
            () = stop.cancelled() => {}
            () = client.closed() => {}
            _ = page.send_updates(&link, &client, is_packed) => {}
        }
        drop(permit);
    });
    // The second header keeps nginx from buffering events.
    let headers = [
        (header::CONTENT_TYPE, EVENT_STREAM),
        (HeaderName::from_static("x-accel-buffering"), "no"),
    ];
    let body = Body::from_stream(ReceiverStream::new(events).map(Ok::<_, Infallible>));
    (headers, is_packed.then_some([(header::CONTENT_ENCODING, "gzip")]), body).into_response()
}

impl Page {
    async fn share(&self, draw: impl Future<Output = Arc<Drawing>>) -> Arc<Drawing> {
        let key = self.viewer.key(self.request.uri.to_string());
        self.shared.viewers.pages.get(&key, self.viewer.since, draw).await
    }

    async fn draw(&self, since: Instant) -> Arc<Drawing> {
        let mut request = Request::from_parts(self.request.clone(), Body::empty());
        request.extensions_mut().insert(Viewer { since, ..self.viewer.clone() });
        let (mut head, body) = self.handler.clone().run(request).await.into_parts();
        head.headers.remove(header::CONTENT_LENGTH);
        let (status, html) = match to_bytes(body, PAGE_BYTES_MAX).await {
            Ok(html) => (head.status, html),
            Err(_) => (StatusCode::INTERNAL_SERVER_ERROR, "The page is too large.".into()),
        };
        let (html, event) = (Packed::new(html), OnceLock::new());
        Arc::new(Drawing { status, headers: head.headers, html, event })
    }

    /// Sends the page to the client once per `PERIOD`, until the viewer's credential expires or is
    /// revoked.
    async fn send_updates(
        &mut self,
        link: &Link,
        client: &mpsc::Sender<Bytes>,
        is_packed: bool,
    ) -> Result<(), mpsc::error::SendError<Bytes>> {
        let (credential, mut sum) = (credential(&self.request.headers), Crc::new());
        let began = self.shared.viewers.began;
        // The hash of the path staggers the updates that include the history. All viewers of one
        // page get the history in the same period, and viewers of other pages in other periods.
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(self.request.uri.path());
        let round_of = |period: u64| (period + hash % HISTORY_PERIODS) / HISTORY_PERIODS;
        let present_period = || began.elapsed().as_secs() / PERIOD.as_secs();
        let mut sent_round = round_of(present_period());
        if is_packed {
            client.send(GZIP_HEADER.into()).await?;
        }
        loop {
            let period = present_period() + 1;
            self.viewer.since = began + Duration::from_secs(period * PERIOD.as_secs());
            self.viewer.keeps_history = round_of(period) == sent_round;
            tokio::time::sleep_until(self.viewer.since).await;
            if !matches!(self.shared.gate.caller(link, credential.as_deref()).await, Ok(Some(_))) {
                break;
            }
            let draw = async {
                let _turn = self.shared.viewers.drawings.acquire().await;
                self.draw(self.viewer.since).await
            };
            let drawing = self.share(draw).await;
            // Send nothing after a temporary failure. The page keeps its content, and turns grey.
            if matches!(drawing.status.as_u16(), 200 | 403 | 404) {
                let event = drawing.event.get_or_init(|| Packed::new(event(&drawing.html.plain)));
                let bytes = if is_packed { event.part(&mut sum) } else { event.plain.clone() };
                client.send(bytes).await?;
                sent_round = round_of(period);
            }
        }
        if is_packed { client.send(gzip_end(&sum)).await } else { Ok(()) }
    }
}

/// Encodes a text as one server-sent event. Each line gets the prefix `data: `, so that the text
/// cannot end the event or begin another field.
fn event(text: &[u8]) -> Vec<u8> {
    let mut event = Vec::with_capacity(text.len() + 64);
    for line in text.split(|byte| matches!(byte, b'\n' | b'\r')) {
        event.extend_from_slice(b"data: ");
        event.extend_from_slice(line);
        event.push(b'\n');
    }
    event.push(b'\n');
    event
}

#[cfg(test)]
mod tests {
    #[test]
    fn text_cannot_end_its_event() {
        let event = super::event(b"a\n\nretry: 1\rb");
        assert_eq!(event, b"data: a\ndata: \ndata: retry: 1\ndata: b\n\n");
    }
}
