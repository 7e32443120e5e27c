//! Receives the reports of jobs: `/push/TOKEN`, also with `/start`, `/fail` or an exit status.
//!
//! A job has no cluster credential (rule R13). Its token allows nothing but reporting for one push
//! check. The token is in the path, so nothing here logs the path or repeats it in an answer. The
//! body is read only after the token is known.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Method, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use probity_coordinator_node::Node;
use probity_core::bounds::PUSH_MESSAGE_BYTES_MAX;
use probity_proto::credentials;
use probity_proto::text::is_active;
use probity_proto::v1::{JobSignal, PushReport};
use probity_rpc::redact::{self, HIDDEN};
use tokio::sync::Semaphore;
use tokio_stream::StreamExt;
use tonic::Code;

use crate::auth::forward::Forward;
use crate::push::call::{Call, is_preview};
use crate::push::commit::commit;
use crate::push::tokens::Tokens;

/// The prefix of all paths. The token follows it.
pub(super) const PATH: &str = "/push/";
/// Time limit for the body of a report, which usually is the output of the job.
const BODY_TIMEOUT: Duration = Duration::from_secs(5);
/// Only the end of a body is searched for secrets. It is much longer than the part that is kept.
const SEARCHED_BYTES: usize = 16 << 10;
/// The start of a long body is kept too, because a field there can report a failure.
const START_BYTES: usize = 4 << 10;
/// Maximum number of bodies that are read at the same time.
const BODIES_MAX: usize = 64;
/// Each report is a command in the log. A check may send `BURST` at once, and then one in `PAUSE`.
const BURST: u32 = 20;
const PAUSE: Duration = Duration::from_millis(500);

/// Limits the rate of requests for each check. All unknown tokens share one limit, so they cannot
/// use up that of a check.
#[derive(Debug, Default)]
struct Rates {
    /// For each check, when it may send a whole burst again. Older entries are removed.
    rested_at: HashMap<Option<String>, Instant>,
    /// The number of entries at which the older ones are removed next.
    sweep_at: usize,
}

impl Rates {
    fn admits(&mut self, check: Option<&str>, now: Instant) -> bool {
        if self.rested_at.len() >= self.sweep_at {
            self.rested_at.retain(|_, at| *at > now);
            self.sweep_at = 2 * self.rested_at.len() + 16;
        }
        let rested_at = self.rested_at.entry(check.map(str::to_owned)).or_insert(now);
        let next = (*rested_at).max(now) + PAUSE;
        if next > now + PAUSE * BURST {
            return false;
        }
        *rested_at = next;
        true
    }
}

#[derive(Debug, Clone)]
struct Inbox {
    node: Node,
    forward: Forward,
    tokens: Tokens,
    rates: Arc<Mutex<Rates>>,
    bodies: Arc<Semaphore>,
}

/// The routes for the reports of jobs. `get` also answers HEAD.
pub(super) fn router<S: Clone + Send + Sync + 'static>(
    node: Node,
    forward: Forward,
    tokens: Tokens,
) -> Router<S> {
    let bodies = Arc::new(Semaphore::new(BODIES_MAX));
    let inbox = Inbox { node, forward, tokens, rates: Arc::default(), bodies };
    Router::new().route("/push/{*rest}", get(receive).post(receive).put(receive)).with_state(inbox)
}

/// Why a report is not accepted.
#[derive(Debug)]
enum Rejection {
    UnknownToken,
    UnknownSignal,
    Preview,
    PostOnly,
    TooOften,
    Unavailable,
}

impl IntoResponse for Rejection {
    fn into_response(self) -> Response {
        let again = [(header::RETRY_AFTER, "1")];
        match self {
            Rejection::UnknownToken => {
                (StatusCode::NOT_FOUND, "no push check has this token\n").into_response()
            }
            Rejection::UnknownSignal => {
                let why = "expected /start, /fail or an exit status after the token\n";
                (StatusCode::BAD_REQUEST, why).into_response()
            }
            Rejection::Preview => {
                let why = "a link preview is not a report: use POST, or another User-Agent\n";
                (StatusCode::FORBIDDEN, why).into_response()
            }
            Rejection::PostOnly => {
                let why = "this push check has postOnly: use POST\n";
                (StatusCode::METHOD_NOT_ALLOWED, [(header::ALLOW, "POST, PUT")], why)
                    .into_response()
            }
            Rejection::TooOften => {
                (StatusCode::TOO_MANY_REQUESTS, again, "too many requests\n").into_response()
            }
            Rejection::Unavailable => {
                let why = "the cluster cannot store the report now: try again\n";
                (StatusCode::SERVICE_UNAVAILABLE, again, why).into_response()
            }
        }
    }
}

async fn receive(
    State(inbox): State<Inbox>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Body,
) -> Result<&'static str, Rejection> {
    let rest = uri.path().strip_prefix(PATH).unwrap_or_default().trim_end_matches('/');
    let (token, suffix) = rest.split_once('/').unwrap_or((rest, ""));
    let (signal, exit_status) = parse_signal(suffix).ok_or(Rejection::UnknownSignal)?;
    if method.is_safe() && is_preview(&headers) {
        return Err(Rejection::Preview);
    }
    let check = inbox.admit(token).await?;
    if method.is_safe() && inbox.is_post_only(check.clone()).await? {
        return Err(Rejection::PostOnly);
    }
    let mut output = inbox.read_end(body).await;
    let of_path = if suffix.is_empty() { None } else { Some(signal) };
    let Call { signal, text, run } = Call::read(of_path, uri.query().unwrap_or_default(), &output);
    output.extend(text.bytes());
    let message = message(exit_status, &output, token);
    let report = PushReport { check, id: rand::random(), signal: signal as i32, message, run };
    match commit(&inbox.node, &inbox.forward, report).await {
        Ok(()) => Ok("OK"),
        Err(status) if status.code() == Code::NotFound => Err(Rejection::UnknownToken),
        Err(_) => Err(Rejection::Unavailable),
    }
}

impl Inbox {
    /// Returns both ends of a body. If it breaks off or is too slow, the report still counts.
    async fn read_end(&self, body: Body) -> Vec<u8> {
        let mut end = Vec::new();
        let read = async {
            let _slot = self.bodies.acquire().await.ok()?;
            let mut chunks = body.into_data_stream();
            while let Some(chunk) = chunks.next().await {
                end.extend_from_slice(&chunk.ok()?);
                if end.len() > START_BYTES + SEARCHED_BYTES {
                    end.drain(START_BYTES..end.len() - SEARCHED_BYTES);
                }
            }
            Some(())
        };
        if tokio::time::timeout(BODY_TIMEOUT, read).await != Ok(Some(())) {
            // The last word may be half of a secret, which would not be recognised.
            end.truncate(end.iter().rposition(u8::is_ascii_whitespace).unwrap_or(0));
        }
        end
    }

    async fn is_post_only(&self, check: String) -> Result<bool, Rejection> {
        let found = self.node.query(move |state, _| {
            let spec = state.checks.get(&check).and_then(probity_core::push::spec_of);
            spec.is_some_and(|spec| spec.post_only)
        });
        found.await.map_err(|_| Rejection::Unavailable)
    }

    /// Returns the check of a token, if its rate allows another request.
    async fn admit(&self, token: &str) -> Result<String, Rejection> {
        let check = self.find(token).await?;
        let admits = |rates: &mut Rates| rates.admits(check.as_deref(), Instant::now());
        if !admits(&mut self.rates.lock().unwrap_or_else(PoisonError::into_inner)) {
            return Err(Rejection::TooOften);
        }
        if let Some(check) = check {
            return Ok(check);
        }
        // This member may not have applied a new probe yet, or may have just started.
        self.node.read_index().await.map_err(|_| Rejection::Unavailable)?;
        self.find(token).await?.ok_or(Rejection::UnknownToken)
    }

    async fn find(&self, token: &str) -> Result<Option<String>, Rejection> {
        let table = self.tokens.current(&self.node).await.map_err(|_| Rejection::Unavailable)?;
        Ok(table.find(token).map(str::to_owned))
    }
}

/// Reads what follows the token. Returns the signal, and the exit status if it is a failure.
fn parse_signal(suffix: &str) -> Option<(JobSignal, Option<i64>)> {
    match suffix {
        "" => Some((JobSignal::Success, None)),
        "start" => Some((JobSignal::Start, None)),
        "fail" => Some((JobSignal::Failure, None)),
        digits => match digits.parse().ok()? {
            0 => Some((JobSignal::Success, None)),
            status => Some((JobSignal::Failure, Some(status))),
        },
    }
}

/// Returns the exit status and the end of the body as one line, without secrets. The end of a job's
/// output usually has its error.
fn message(exit_status: Option<i64>, body: &[u8], token: &str) -> String {
    let end = String::from_utf8_lossy(&body[body.len().saturating_sub(SEARCHED_BYTES)..]);
    let end = redact::for_log(&without_colours(&end)).replace(token, HIDDEN);
    let end = credentials::hide(&end, credentials::Scope::Text);
    let words = end.split(|c: char| c.is_whitespace() || is_active(c)).filter(|w| !w.is_empty());
    let line = words.collect::<Vec<_>>().join(" ");
    let mut message = exit_status.map(|status| format!("exit status {status}")).unwrap_or_default();
    if !message.is_empty() && !line.is_empty() {
        message.push_str(": ");
    }
    if message.len() + line.len() <= PUSH_MESSAGE_BYTES_MAX {
        return message + &line;
    }
    message.push('…');
    let cut = line.len() - (PUSH_MESSAGE_BYTES_MAX - message.len());
    message + &line[line.ceil_char_boundary(cut)..]
}

/// Removes the control sequences of a terminal, such as `ESC [1;31m`.
fn without_colours(text: &str) -> String {
    let mut parts = text.split("\x1b[");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|c| (' '..='?').contains(&c));
        plain += rest.strip_prefix(|c| ('@'..='~').contains(&c)).unwrap_or(rest);
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_status_0_is_the_only_success() {
        use JobSignal::*;
        for (suffix, wanted) in [
            ("", Some((Success, None))),
            ("0", Some((Success, None))),
            ("start", Some((Start, None))),
            ("fail", Some((Failure, None))),
            ("255", Some((Failure, Some(255)))),
            ("3221225477", Some((Failure, Some(3_221_225_477)))),
            ("-1", Some((Failure, Some(-1)))),
            ("1.5", None),
            ("start/1", None),
        ] {
            assert_eq!(parse_signal(suffix), wanted, "{suffix}");
        }
    }

    #[test]
    fn message_is_one_line_with_the_end_of_the_output_and_without_the_token() {
        let token = "0123456789abcdef";
        let body = format!("+ curl /push/{token}/start\n\x1b \x1b[1;31mdisk\x1b[0m full\r\n");
        let wanted = "exit status 2: + curl /push/[secret]/start disk full";
        assert_eq!(message(Some(2), body.as_bytes(), token), wanted);
        let long = message(Some(2), ("ä".repeat(20_000) + " end").as_bytes(), token);
        assert!(long.starts_with("exit status 2: …ää") && long.ends_with("ä end"), "{long}");
        assert!(long.len() <= PUSH_MESSAGE_BYTES_MAX, "{}", long.len());
    }

    #[test]
    fn each_check_has_its_own_rate() {
        let (mut rates, now) = (Rates::default(), Instant::now());
        let mut admitted = |check, now| (0..100).filter(|_| rates.admits(check, now)).count();
        assert_eq!(admitted(None, now), BURST as usize);
        assert_eq!(admitted(Some("a"), now), BURST as usize);
        assert_eq!(admitted(Some("a"), now + 3 * PAUSE), 3);
    }
}
