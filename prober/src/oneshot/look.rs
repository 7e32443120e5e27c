//! Looks at a target a few times, so that `probity_resources::proposal` can propose a probe for it.
//!
//! The runs are ordinary ones, and obey the address policy of their context. Only a description of
//! each body leaves this module.

use std::hash::{DefaultHasher, Hasher};
use std::sync::OnceLock;
use std::time::Duration;

use futures_util::future::BoxFuture;
use probity_proto::check::CheckName;
use probity_proto::probe_kind::ProbeKind;
use probity_proto::reason::Class;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;
use probity_resources::proposal::{Content, Sample, Subject, is_only_script};
use tokio::time::Instant;

use crate::kinds::{self, http};
use crate::run::{Attempt, Failure, ProbeContext, Procedure, REJECTION, RunInfo, RunResult};

/// Enough to see, nine times in ten, a variant of the page that one visitor in five gets.
const RUNS: usize = 12;
/// A target whose first runs all fail is down.
const FAILURES_MAX: usize = 2;
/// The runs span two seconds, so that a clock on the page changes.
const PAUSE: Duration = Duration::from_millis(200);
/// No run begins after this time.
const TIME_MAX: Duration = Duration::from_secs(9);
/// A port that is not a web server may never answer a request.
const GUESS_TIMEOUT_US: u64 = 1_500_000;

/// Finds out what a typed target means, and runs its check a few times. Takes 2 s, and with a slow
/// target up to 23 s. The runs may use the secrets of `namespace`.
pub fn look<'a>(
    context: &'a ProbeContext,
    namespace: &'a str,
    typed: &'a Subject,
) -> BoxFuture<'a, (Subject, Vec<Sample>)> {
    Box::pin(async move {
        let check = CheckName { namespace, probe: "new", target: "" }.to_string();
        let info = &RunInfo { check: &check, ..RunInfo::default() };
        let mut subject = choose_reading(context, info, typed).await;
        let mut samples = take_samples(context, info, &subject).await;
        if samples.iter().any(|sample| sample.is_untrusted)
            && let Some(unverified) = subject.unverified()
        {
            subject = unverified;
            samples = take_samples(context, info, &subject).await;
        }
        (subject, samples)
    })
}

/// Returns the first reading of a target that gets a good answer in HTTP, or else the usual one.
async fn choose_reading(context: &ProbeContext, info: &RunInfo<'_>, typed: &Subject) -> Subject {
    let mut readings = typed.other_readings();
    let is_web = typed.kind() == ProbeKind::Http;
    if is_web && !readings.is_empty() {
        readings.insert(0, typed.clone());
    }
    for reading in readings {
        let check = CheckSpec { timeout_us: GUESS_TIMEOUT_US, ..reading.check().clone() };
        let result = kinds::run_boxed(context, &check, info).await;
        let status = result.trail.http_status;
        let is_meant = if is_untrusted(&result) {
            is_web || reading.unverified().is_some()
        } else {
            result.reason == Reason::Good || matches!(status, 401 | 403) || is_web && status != 0
        };
        if is_meant {
            return reading;
        }
        // The server speaks TLS, so plain HTTP would only get an error page.
        if result.certificate_expires_s.is_some() {
            break;
        }
    }
    typed.clone()
}

fn is_untrusted(result: &RunResult) -> bool {
    matches!(result.reason, Reason::TlsUntrusted | Reason::TlsNameMismatch | Reason::TlsExpired)
}

async fn take_samples(
    context: &ProbeContext,
    info: &RunInfo<'_>,
    subject: &Subject,
) -> Vec<Sample> {
    let runs = if subject.allows_only_one_sample() { 1 } else { RUNS };
    let began = Instant::now();
    let mut samples = Vec::new();
    let mut reads_body = true;
    while samples.len() < runs && (samples.is_empty() || began.elapsed() < TIME_MAX) {
        if !samples.is_empty() {
            tokio::time::sleep(PAUSE).await;
        }
        let reader = Reader::of(subject, reads_body);
        let procedure = reader.as_ref().map(|reader| reader as &dyn Procedure);
        let result = kinds::run_with(context, subject.check(), info, procedure).await;
        if reads_body
            && matches!(result.reason, Reason::BodyTooLarge | Reason::DecompressedTooLarge)
        {
            reads_body = false;
            continue;
        }
        let answer = reader.and_then(|reader| reader.answer.into_inner());
        samples.push(sample(&result, describe(answer).await));
        let is_down = samples.len() == FAILURES_MAX && samples.iter().all(|s| s.failure.is_some());
        // A server may log each rejection.
        if is_down || samples.iter().any(|sample| sample.rejection.is_some()) {
            break;
        }
    }
    samples
}

/// Makes the request of an HTTP check, and keeps the answer.
struct Reader {
    check: HttpCheck,
    answer: OnceLock<http::Answer>,
}

impl Reader {
    fn of(subject: &Subject, reads_body: bool) -> Option<Reader> {
        let Some(Kind::Http(mut check)) = subject.check().kind.clone()?.kind else { return None };
        let expect = check.expect.get_or_insert_default();
        if subject.accepts_denial() {
            expect.status.extend([401, 403].map(|status| StatusRange { from: status, to: status }));
        }
        if reads_body {
            // The body is then decoded as it will be for the proposed assertion.
            let assertion = Some(body_assertion::Assertion::Contains(String::new()));
            expect.body.push(BodyAssertion { assertion });
        }
        Some(Reader { check, answer: OnceLock::new() })
    }
}

impl Procedure for Reader {
    fn run<'a>(&'a self, attempt: &'a mut Attempt<'_>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let _ = self.answer.set(http::fetch(attempt, &self.check).await?);
            Ok(())
        })
    }
}

/// A large body takes milliseconds, so this work leaves the thread of the runs.
async fn describe(answer: Option<http::Answer>) -> Sample {
    let Some(answer) = answer else { return Sample::default() };
    let work = move || {
        let page = http::Page::new(&answer.headers, &answer.body);
        let mut hasher = DefaultHasher::new();
        hasher.write(&answer.body);
        let text = String::from_utf8_lossy(page.text());
        Sample {
            content: Content::of(&text),
            is_only_script: is_only_script(&text),
            cache_header: cache_header(&answer),
            body_hash: hasher.finish() as u32,
            ..Sample::default()
        }
    };
    tokio::task::spawn_blocking(work).await.unwrap_or_default()
}

/// The header which shows that a cache has sent a response without asking the origin.
fn cache_header(answer: &http::Answer) -> Option<String> {
    let mut texts = answer.headers.iter().filter_map(|(n, v)| Some((n.as_str(), v.to_str().ok()?)));
    let (name, value) = texts.find(|(name, value)| {
        let value = value.to_ascii_lowercase();
        let mut words = value.split(|letter: char| !letter.is_ascii_alphabetic());
        let is_hit = words.any(|word| matches!(word, "hit" | "stale" | "updating"));
        name.contains("cache") && !name.contains("control") && is_hit
            || *name == "age" && value.parse::<u64>().is_ok_and(|seconds| seconds > 0)
    })?;
    Some(format!("{name}: {value}"))
}

fn sample(result: &RunResult, of_body: Sample) -> Sample {
    let fact = |name: &str| Some(&result.facts.iter().find(|(known, _)| *known == name)?.1);
    let number = |name: &str| -> Option<i64> { fact(name)?.parse().ok() };
    let failure = match result.reason {
        Reason::Good => None,
        reason if result.message.is_empty() => Some(reason.label().to_string()),
        _ => Some(result.message.clone()),
    };
    let size = number("http.response.decoded.size").or(number("http.response.body.size"));
    // Without a connection, the last phase is one of these.
    let last_phase = result.phases.last().map(|phase| phase.name);
    let is_unreachable = failure.is_some() && matches!(last_phase, Some("resolve" | "connect"));
    Sample {
        failure,
        last_host: result.trail.host.clone(),
        is_untrusted: is_untrusted(result),
        remark: result.message.clone(),
        is_missed: result.reason.class() == Class::Missed,
        duration_us: result.duration.as_micros() as u64,
        status: number("http.response.status_code").unwrap_or(0) as u16,
        body_bytes: size.unwrap_or(0) as u64,
        is_redirected: number("http.redirects").is_some_and(|count| count > 0),
        is_unreachable,
        rejection: fact(REJECTION).cloned(),
        ..of_body
    }
}
