//! HTTP probes: one request, or several in order. They open their connections themselves, so that
//! each phase can be measured.

mod age;
pub(crate) mod assert;
mod auth;
mod body;
mod captured;
pub(crate) mod client;
mod coding;
mod connect;
mod cookies;
mod error;
mod error_page;
mod extract;
pub(super) mod http1;
#[cfg(feature = "http3")]
mod http3;
mod oauth;
mod page;
mod pool;
#[cfg(feature = "http3")]
mod quic;
mod request;
mod runnable;
mod step;
mod tokens;
pub(crate) mod url;

use http::{HeaderValue, Method, Uri};
use probity_proto::http_options::RUN_ID;
use probity_proto::lower;
use probity_proto::units::format_duration;
use probity_proto::v1::{
    Capture, HttpCheck, HttpExpect, HttpStep, Reason, TlsOptions, body_assertion,
};
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use crate::run::body_budget::FREE_BYTES;
use crate::run::capture::{Captured, Captures};
use crate::run::insert::Place;
use crate::run::memory::reserve_json;
use crate::run::patterns::Patterns;
use crate::run::{Attempt, Failure, Oddity};
pub(super) use error::{HEAD_BYTES_MAX, failure};
use extract::capture;
pub(crate) use page::Page;
pub(crate) use step::Answer;
use step::{Shared, Step, tls_for_another_host};
use tokens::{TokenKey, Tokens};

/// The largest body that is checked on the run's own thread. Larger ones use another thread.
const INLINE_BODY_BYTES_MAX: usize = FREE_BYTES as usize;

/// A probe can capture a string from one response to use in a later request. A string shorter than
/// this is never treated as a credential, so messages do not hide it.
const CAPTURED_SECRET_BYTES_MIN: usize = 8;

async fn run(attempt: &mut Attempt<'_>, check: &HttpCheck) -> Result<(), Failure> {
    let default = TlsOptions::default();
    let shared = Shared::of(check, check.tls.as_deref().unwrap_or(&default));
    let mut captures = Captures::default();
    if check.has_run_id {
        captures.store(RUN_ID, Value::from(format!("{:016x}", rand::random::<u64>())))?;
    }
    if check.steps.is_empty() {
        return run_step(attempt, shared, check.into(), &mut captures).await;
    }
    // A request that hangs must leave time for the clean-up.
    let start = Instant::now();
    let usual_end = start + attempt.deadline.duration_since(start) * 3 / 4;
    for (i, step) in check.steps.iter().enumerate() {
        let later = &check.steps[i + 1..];
        // If this request gets no answer, the run must not report that of the one before.
        attempt.facts.retain(|(name, _)| !name.starts_with("http.response."));
        let has_clean_up = later.iter().any(|step| step.always);
        let done = if has_clean_up {
            let end =
                if step.always { clean_up_end(attempt, &check.steps[i..]) } else { usual_end };
            Box::pin(run_until(attempt, shared, step, &mut captures, (start, end))).await
        } else {
            run_step(attempt, shared, step.into(), &mut captures).await
        };
        if let Err(mut failure) = done {
            failure.message = format!("{}: {}", step.name, failure.message);
            if has_clean_up {
                failure.message += &Box::pin(clean_up(attempt, shared, later, captures)).await;
            }
            return Err(failure);
        }
    }
    attempt.fact("http.requests", check.steps.len().to_string());
    Ok(())
}

/// When the first of these requests must end. Those with `always` share the remaining time, and
/// leave a little of it, so that the attempt's own timeout does not replace an earlier failure.
fn clean_up_end(attempt: &Attempt<'_>, steps: &[HttpStep]) -> Instant {
    let count = steps.iter().filter(|step| step.always).count().max(1) as u32;
    let now = Instant::now();
    now + attempt.deadline.duration_since(now) * 9 / 10 / count
}

/// Like [`run_step`], within a span of time.
async fn run_until(
    attempt: &mut Attempt<'_>,
    shared: Shared<'_>,
    step: &HttpStep,
    captures: &mut Captures,
    (start, end): (Instant, Instant),
) -> Result<(), Failure> {
    if let Ok(done) = timeout_at(end, run_step(attempt, shared, step.into(), captures)).await {
        return done;
    }
    let (reason, phase) = attempt.phases.timeout();
    attempt.phases.alias(None);
    let limit = format_duration(((end - start).as_millis() as u64).next_multiple_of(10) * 1_000);
    let timed_out = Failure::new(reason, format!("no response within {limit} in {phase}"));
    Err(attempt.overloaded_by_waiting().unwrap_or(timed_out))
}

/// Sends the requests with `always` after a failure. The run goes on describing that failure, so
/// this returns only an addition to its message.
async fn clean_up(
    attempt: &mut Attempt<'_>,
    shared: Shared<'_>,
    steps: &[HttpStep],
    mut captures: Captures,
) -> String {
    let phases = attempt.phases.mark();
    let found =
        (attempt.peer.clone(), attempt.facts.clone(), attempt.trail.clone(), attempt.needs.clone());
    let mut addition = String::new();
    for (i, step) in steps.iter().enumerate() {
        if !step.always || lacks_capture(step, &captures) {
            continue;
        }
        let span = (Instant::now(), clean_up_end(attempt, &steps[i..]));
        if let Err(failure) = run_until(attempt, shared, step, &mut captures, span).await {
            addition += &format!("; {} failed too: {}", step.name, failure.message);
        }
    }
    (attempt.peer, attempt.facts, attempt.trail, attempt.needs) = found;
    attempt.phases.rewind(&phases);
    addition
}

/// Whether a request would send a value that no earlier one has captured.
fn lacks_capture(step: &HttpStep, captures: &Captures) -> bool {
    let values = step.headers.iter().chain(&step.form).map(|pair| &pair.value);
    let texts = values.chain([&step.url, &step.body, &step.json_body]);
    texts.flat_map(|text| lower::references(text)).any(|reference| {
        reference.strip_prefix("captures.").is_some_and(|name| captures.get(name).is_none())
    })
}

/// Sends the only request of a check, follows its redirects, and checks only the status.
pub(crate) async fn fetch(attempt: &mut Attempt<'_>, check: &HttpCheck) -> Result<Answer, Failure> {
    let default = TlsOptions::default();
    let shared = Shared::of(check, check.tls.as_deref().unwrap_or(&default));
    send_with_redirects(attempt, shared, check.into(), &Captures::default()).await
}

/// Runs one request with its redirects, checks the response, and captures values.
async fn run_step(
    attempt: &mut Attempt<'_>,
    shared: Shared<'_>,
    step: Step<'_>,
    captures: &mut Captures,
) -> Result<(), Failure> {
    let tokens = attempt.context.states.get::<Tokens>();
    let key = TokenKey::of(attempt.namespace, shared.check, step);
    let mut old_token = key.filter(|key| tokens.get(key).is_some());
    let answer = loop {
        let sent = send_with_redirects(attempt, shared, step, captures).await;
        // A token can end early. Only the rejection of a new one is a failure.
        match (&sent, old_token.take()) {
            (Err(Failure { http_status: 401, .. }), Some(_)) => {}
            (Err(Failure { http_status: 403, .. }), Some(key)) if tokens.forget_forbidden(&key) => {
            }
            _ => break sent?,
        }
    };
    let is_html = !captures.is_empty() && Page::new(&answer.headers, &answer.body).is_html();
    let as_html = is_html.then(|| captures.as_html());
    let default = HttpExpect::default();
    let expect = step.expect.unwrap_or(&default);
    let expect = &*captured::expectations(expect, captures, as_html.as_ref().unwrap_or(captures))?;
    assert::version(expect, answer.version)?;
    assert::headers(&attempt.context.patterns, expect, &answer.headers)?;
    if assert::without_bom(&answer.body).len() < answer.body.len() && reads_json(step, expect) {
        attempt.note(Oddity::JsonByteOrderMark);
    }
    let mut answer = check_body(attempt, shared.check, expect, answer).await?;
    for capture in step.captures {
        let as_html = (is_html && capture.header.is_empty()).then(|| captures.as_html());
        let known = as_html.as_ref().unwrap_or(captures);
        let capture = &Capture {
            json_path: Place::JsonPath.fill(&capture.json_path, known, &[])?.into_owned(),
            pattern: Place::Pattern.fill(&capture.pattern, known, &[])?.into_owned(),
            ..capture.clone()
        };
        let value;
        (value, answer) = capture_value(attempt, capture, answer).await?;
        hide_captured_value(attempt, &value.value);
        if let Some(written) = &value.in_html {
            hide_captured_value(attempt, &written.as_str().into());
        }
        captures.store(&capture.name, value)?;
        if attempt.has_used_secret() {
            captures.mark_secret(&capture.name);
        }
    }
    Ok(())
}

/// Whether an assertion or a capture parses the body as JSON.
fn reads_json(step: Step<'_>, expect: &HttpExpect) -> bool {
    use body_assertion::Assertion::{JsonPath, JsonSchema};
    expect.body.iter().any(|a| matches!(a.assertion, Some(JsonPath(_) | JsonSchema(_))))
        || step.captures.iter().any(|capture| !capture.json_path.is_empty())
}

/// Checks the response body against `expect`, and hands `answer` back if the body passes.
///
/// A large body takes milliseconds or more, so it is checked on a separate thread. The current
/// thread serves many runs. Blocking it would delay them all, and this run's time-out would fire
/// late.
async fn check_body(
    attempt: &mut Attempt<'_>,
    check: &HttpCheck,
    expect: &HttpExpect,
    answer: Answer,
) -> Result<Answer, Failure> {
    let hides_title = check.no_excerpt;
    let check_page = move |patterns: &Patterns, expect: &HttpExpect, answer: &Answer| {
        let page = Page::new(&answer.headers, &answer.body);
        let checked = assert::body(patterns, expect, &page);
        checked.map_err(
            |failure| if hides_title { failure } else { error_page::add_title(&page, failure) },
        )
    };
    let context = attempt.context;
    if expect.body.is_empty() || answer.body.len() <= INLINE_BODY_BYTES_MAX {
        check_page(&context.patterns, expect, &answer)?;
        return Ok(answer);
    }
    let (patterns, expect) = (context.patterns.clone(), expect.clone());
    let memory = assert::parses_json(&expect).then(|| attempt.new_reservation());
    attempt
        .process_large_body(move || {
            let _tree = memory.map(|memory| reserve_json(memory, &answer.body)).transpose()?;
            check_page(&patterns, &expect, &answer)?;
            Ok(answer)
        })
        .await?
}

/// Extracts the value that `wanted` describes from a response, so that a later request can use it.
/// Returns the value and the response. As in [`check_body`], a large body is processed on a
/// separate thread.
async fn capture_value(
    attempt: &mut Attempt<'_>,
    wanted: &Capture,
    answer: Answer,
) -> Result<(Captured, Answer), Failure> {
    let context = attempt.context;
    if answer.body.len() <= INLINE_BODY_BYTES_MAX {
        return capture(&context.patterns, wanted, &answer).map(|value| (value, answer));
    }
    let (patterns, wanted) = (context.patterns.clone(), wanted.clone());
    let memory = (!wanted.json_path.is_empty()).then(|| attempt.new_reservation());
    attempt
        .process_large_body(move || {
            let _tree = memory.map(|memory| reserve_json(memory, &answer.body)).transpose()?;
            capture(&patterns, &wanted, &answer).map(|value| (value, answer))
        })
        .await?
}

/// Marks the strings in `value` as secret, so that messages hide them. `value` was taken from a
/// response. It may be a credential, such as a session id that the target issued in return for a
/// password.
///
/// Does nothing if the run has not used a secret yet. Never marks strings shorter than
/// `CAPTURED_SECRET_BYTES_MIN`.
fn hide_captured_value(attempt: &Attempt<'_>, value: &Value) {
    if attempt.hidden.is_empty() {
        return;
    }
    match value {
        Value::String(text) if text.len() >= CAPTURED_SECRET_BYTES_MIN => attempt.hidden.add(text),
        Value::Array(items) => items.iter().for_each(|item| hide_captured_value(attempt, item)),
        Value::Object(fields) => {
            fields.values().for_each(|field| hide_captured_value(attempt, field))
        }
        Value::String(_) | Value::Number(_) | Value::Bool(_) | Value::Null => {}
    }
}

/// Fills in the URL of a request. Its host decides which secrets the URL may have.
async fn first_url(
    attempt: &mut Attempt<'_>,
    written: &str,
    captures: &Captures,
) -> Result<Uri, Failure> {
    let parse =
        |text: &str| url::parse_http(text).map_err(|why| Failure::new(Reason::ProtocolError, why));
    let text = Place::Url.fill(written, captures, &[])?;
    let open = parse(&text)?;
    if url::is_unencoded(text.as_bytes()) {
        attempt.note(Oddity::UrlUnencoded);
    }
    if !attempt.names_secret(written) {
        return Ok(open);
    }
    let uri = parse(
        &attempt.fill(written, Place::Url, captures, open.host().unwrap_or_default()).await?,
    )?;
    if uri.authority() != open.authority() {
        return Err(Failure::new(
            Reason::SecretMissing,
            "a secret cannot stand in the host of a URL",
        ));
    }
    Ok(uri)
}

/// Sends a request and follows its redirects.
async fn send_with_redirects(
    attempt: &mut Attempt<'_>,
    shared: Shared<'_>,
    step: Step<'_>,
    captures: &Captures,
) -> Result<Answer, Failure> {
    let mut uri = first_url(attempt, step.url, captures).await?;
    let mut draft =
        auth::build_request(attempt, shared, step, captures, uri.host().unwrap_or_default())
            .await?;
    // The requests so far, to detect loops. Each includes its cookies, because a page may redirect
    // to itself after it has set a cookie.
    let mut seen: Vec<(Method, Uri, Option<HeaderValue>)> = Vec::new();
    let mut first_host: Option<String> = None;
    let mut other_host_tls: Option<TlsOptions> = None;
    loop {
        let host = uri.host().unwrap_or_default();
        let shared = match &first_host {
            Some(first) if !first.eq_ignore_ascii_case(host) => Shared {
                tls: other_host_tls.get_or_insert_with(|| tls_for_another_host(shared.tls)),
                ..shared
            },
            _ => shared,
        };
        let answer = connect::exchange(attempt, shared, &uri, &mut draft, Some(step)).await?;
        let Some(location) = step.location_to_follow(&answer) else {
            attempt.fact("http.redirects", seen.len().to_string());
            return Ok(Answer { redirect_cookies: draft.cookies.into_headers(), ..answer });
        };
        if seen.len() as u32 >= step.follow_redirects {
            return Err(Failure::new(
                Reason::RedirectLimit,
                format!("more than {} redirects", step.follow_redirects),
            ));
        }
        let next = url::resolve(&uri, location.as_bytes()).ok_or_else(|| {
            Failure::new(
                Reason::ProtocolError,
                format!("redirect to {location:?}, which is not an HTTP URL"),
            )
        })?;
        if uri.scheme_str() == Some("https") && next.scheme_str() == Some("http") {
            attempt.note(Oddity::RedirectDowngrade);
        }
        if url::is_odd_location(location.as_bytes()) {
            attempt.note(Oddity::RedirectLocation);
        }
        if !matches!(answer.status.as_u16(), 301..=303 | 307 | 308) {
            attempt.note(Oddity::RedirectStatus);
        }
        first_host.get_or_insert_with(|| host.to_owned());
        seen.push((draft.method.clone(), uri.clone(), draft.cookie(&uri)));
        for value in draft.cookies.store(&uri, &answer.headers) {
            hide_captured_value(attempt, &Value::String(value));
        }
        draft.redirected(answer.status, &uri, &next);
        uri = next;
        let request = (draft.method.clone(), uri.clone(), draft.cookie(&uri));
        if seen.contains(&request) {
            return Err(Failure::new(Reason::RedirectLoop, format!("redirected to {uri} again")));
        }
    }
}

/// Entry point for tests/fuzz: decompresses the bytes as a response body. The first byte selects
/// the compression format.
#[cfg(feature = "fuzz")]
pub(crate) fn fuzz_coding(bytes: &[u8]) {
    coding::fuzz(bytes);
}

/// Entry point for tests/fuzz: parses the bytes as an HTTP/1 answer.
#[cfg(feature = "fuzz")]
pub(crate) fn fuzz_http1(bytes: &[u8]) {
    http1::fuzz(bytes);
}

/// Entry point for tests/fuzz. The input is a line with the requested URL, then the `Location`
/// header of the redirect.
#[cfg(feature = "fuzz")]
pub(crate) fn fuzz_redirect(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let (base, location) = text.split_once('\n').unwrap_or(("https://a.test/b/c?d", &text));
    let Ok(base) = url::parse_http(base) else { return };
    let Some(next) = url::resolve(&base, location.as_bytes()) else { return };
    assert!(matches!(next.scheme_str(), Some("http" | "https")), "{next} is not an HTTP URL");
    assert!(next.host().is_some_and(|host| !host.is_empty()), "{next} has no host");
    request::fuzz_redirected(&base, &next);
    let _ = url::resolve(&next, location.as_bytes());
}
