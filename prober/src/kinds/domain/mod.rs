//! Watches the registration of a domain.
//!
//! The prober asks the registry and the registrar once a day, and each run compares the last answer
//! with the clock.
//!
//! A registry that cannot be asked says nothing about the domain, so such a run is missed, not bad.

mod rdap;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use jiff::Timestamp;
use probity_proto::v1::*;
use probity_resources::registered_name;
use prost::Message;
use quick_cache::sync::Cache;
use tokio::time::timeout_at;

use super::http;
use super::runnable::{Protocol, Runnable};
use crate::run::{Attempt, Failure, Oddity, Procedure};
use crate::telemetry::trace::KindSpan;
use crate::tls::Effects;
use rdap::{Domain, Registration, Registries};

const HOUR_S: i64 = 3_600;
const DAY_S: i64 = 24 * HOUR_S;
/// The pause after the first failed question. It doubles up to an hour.
const RETRY_S: i64 = 60;
/// An answer outlasts a registry's outage of a weekend.
const ANSWER_AGE_S_MAX: i64 = 4 * DAY_S;
/// After a registry has added a year, the owner has up to 45 days to pay.
const LEFT_AFTER_GRACE_S: i64 = (365 - 45) * DAY_S;
/// IANA's list has less than a tenth of this size.
const BODY_BYTES_MAX: u64 = 1 << 20;
/// The limits of the two caches.
const DOMAINS_MAX: usize = 100_000;
const LISTS_MAX: usize = 8;
/// The requests end this long before the attempt, whose own time-out would make the run bad.
const TIMEOUT_MARGIN: Duration = Duration::from_millis(50);

/// What the runs of all domains share. The times are those of the wall clock, which also counts
/// while the host sleeps.
struct Memory {
    domains: Cache<Vec<u8>, Known>,
    lists: Cache<Vec<u8>, (i64, Arc<Registries>)>,
}

impl Default for Memory {
    fn default() -> Memory {
        Memory { domains: Cache::new(DOMAINS_MAX), lists: Cache::new(LISTS_MAX) }
    }
}

/// What the prober knows of one domain.
#[derive(Debug, Clone, Default)]
struct Known {
    asked_s: i64,
    /// The last answer, and its time.
    answer: Option<(i64, Registration)>,
    /// The failed questions since then, and the error of the last one.
    failures: u32,
    error: String,
}

impl Known {
    /// A domain in trouble is asked for each hour, so that its alert ends soon after a renewal.
    fn is_due(&self, now_s: i64, warn_s: i64) -> bool {
        let pause_s = match self.answer.map(|(_, registration)| registration) {
            _ if self.failures > 0 => HOUR_S.min(RETRY_S << (self.failures - 1).min(6)),
            None => 0,
            Some(Registration::Until(end)) if end.as_second() - now_s > warn_s => DAY_S,
            Some(Registration::Undated) => DAY_S,
            Some(
                Registration::Until(_)
                | Registration::InGrace(_)
                | Registration::OnHold(_)
                | Registration::Absent,
            ) => HOUR_S,
        };
        !(0..pause_s).contains(&(now_s - self.asked_s))
    }

    fn note(&mut self, now_s: i64, outcome: Result<Registration, Failure>) {
        self.asked_s = now_s;
        match outcome {
            Ok(registration) => {
                self.answer = Some((now_s, registration));
                self.failures = 0;
            }
            Err(failure) => {
                self.failures = self.failures.saturating_add(1);
                self.error = failure.message;
            }
        }
    }

    /// Judges the registry's answer while the registrar gives none. A year that was added after the
    /// last known end is not a sign of a payment.
    fn without_registrar(&self, new: Registration, now_s: i64) -> Registration {
        let had_ended = match self.answer {
            Some((_, Registration::Until(end))) => end.as_second() < now_s,
            other => matches!(other, Some((_, Registration::InGrace(_)))),
        };
        if let Registration::Until(end) = new
            && had_ended
            && (LEFT_AFTER_GRACE_S..=366 * DAY_S).contains(&(end.as_second() - now_s))
        {
            return Registration::InGrace(end);
        }
        new
    }

    /// The last answer, unless it is too old. The domain may have been renewed since, so only a
    /// registry that still answers can show that it has expired.
    fn usable(&self, now_s: i64) -> Option<Registration> {
        let (at_s, registration) = self.answer?;
        let since = at_s..=now_s;
        let has_passed =
            matches!(registration, Registration::Until(end) if since.contains(&end.as_second()));
        if now_s - at_s > ANSWER_AGE_S_MAX || has_passed && self.failures > 0 {
            return None;
        }
        Some(registration)
    }
}

impl Procedure for DomainCheck {
    fn run<'a>(&'a self, attempt: &'a mut Attempt<'_>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(run(attempt, self))
    }
}

impl Runnable for DomainCheck {
    fn effects(&self) -> Effects {
        Effects::None
    }

    fn uses_datagrams(&self) -> bool {
        false
    }

    fn span(&self) -> KindSpan {
        KindSpan::default()
    }

    fn stand_in_protocol(&self) -> Protocol {
        Protocol::Silence
    }

    fn adapt_copy(&mut self, _: DrillMode) -> Option<&mut Option<Box<TlsOptions>>> {
        None
    }
}

fn unknown(message: impl Into<String>) -> Failure {
    Failure::new(Reason::RegistrationUnknown, message)
}

/// A probe can send a URL to a server of its own choice, so its answers are not shared with others.
fn cache_key(attempt: &Attempt<'_>, what: &[&str]) -> Vec<u8> {
    let mut key = format!("{} {what:?}", attempt.namespace).into_bytes();
    key.extend(attempt.net.encode_to_vec());
    key
}

async fn run(attempt: &mut Attempt<'_>, check: &DomainCheck) -> Result<(), Failure> {
    let name = registered_name(&check.name)
        .ok_or_else(|| unknown(format!("invalid domain {:?}", check.name)))?;
    let domains = &attempt.context.states.get::<Memory>().domains;
    let key = cache_key(attempt, &[&name, &check.server_url, &check.bootstrap_url]);
    let mut known = domains.get(&key).unwrap_or_default();
    let now_s = Timestamp::now().as_second();
    let warn_s = (check.warn_within_us / 1_000_000) as i64;
    if known.is_due(now_s, warn_s) {
        let outcome = ask_registry(attempt, check, &name, &known, now_s).await;
        known.note(now_s, outcome);
        domains.insert(key, known.clone());
    }
    let name = &check.name;
    let registration = known.usable(now_s).ok_or_else(|| unknown(&known.error))?;
    let end = match registration {
        Registration::Until(end) | Registration::InGrace(end) => end,
        Registration::Undated => {
            return Err(unknown(format!("the registry gives no end date for {name}")));
        }
        Registration::OnHold(state) => {
            let message = format!("{name} is on hold: its registry says {state:?}");
            return Err(Failure::new(Reason::DomainOnHold, message));
        }
        Registration::Absent => {
            let message = format!("{name} is not registered, or is a subdomain");
            return Err(Failure::new(Reason::DomainNotRegistered, message));
        }
    };
    let left_s = end.as_second() - now_s;
    let date = end.strftime("%Y-%m-%d");
    attempt.fact("domain.not_after", end.as_second().to_string());
    attempt.fact("domain.days_left", left_s.div_euclid(DAY_S).to_string());
    if left_s < 0 {
        let message = format!("the registration of {name} ended on {date}");
        return Err(Failure::new(Reason::DomainExpired, message));
    }
    attempt.good_message = format!("the registration of {name} ends on {date}");
    let is_in_grace = matches!(registration, Registration::InGrace(_));
    if is_in_grace {
        attempt.good_message = format!(
            "{name} is in its grace period: the registry has extended it until {date}, paid or \
             not; check the payment at the registrar"
        );
    }
    if left_s <= warn_s || is_in_grace {
        attempt.note(Oddity::DomainEndsSoon);
    }
    if known.failures > 0 {
        attempt.good_message += &format!(", from an earlier response; {}", known.error);
    }
    Ok(())
}

async fn ask_registry(
    attempt: &Attempt<'_>,
    check: &DomainCheck,
    name: &str,
    known: &Known,
    now_s: i64,
) -> Result<Registration, Failure> {
    let server = match check.server_url.as_str() {
        "" => {
            let list = registries(attempt, &check.bootstrap_url, now_s).await?;
            let missing = || {
                unknown(format!(
                    "no RDAP server is known for {name}: if its registry has one, set \
                     domain.server to its URL, such as https://rdap.example.net/"
                ))
            };
            list.server_of(name).ok_or_else(missing)?.to_owned()
        }
        server => server.to_owned(),
    };
    let url = format!("{}/domain/{name}", server.trim_end_matches('/'));
    let answer = fetch(attempt, &url).await?;
    // A web page with this status comes from a wrong URL or a broken server.
    if answer.status == 404 && !answer.body.trim_ascii_start().starts_with(b"<") {
        return Ok(Registration::Absent);
    }
    let domain = Domain::parse(&answer.body)
        .ok_or_else(|| unknown(format!("the response of {url} is not RDAP")))?;
    let Some(link) = domain.registrar_url().filter(|link| !link.eq_ignore_ascii_case(&url)) else {
        return Ok(domain.registration(None, now_s));
    };
    Ok(match fetch(attempt, link).await.ok().and_then(|answer| Domain::parse(&answer.body)) {
        Some(registrar) => domain.registration(Some(&registrar), now_s),
        None => known.without_registrar(domain.registration(None, now_s), now_s),
    })
}

async fn registries(
    attempt: &Attempt<'_>,
    url: &str,
    now_s: i64,
) -> Result<Arc<Registries>, Failure> {
    let lists = &attempt.context.states.get::<Memory>().lists;
    let key = cache_key(attempt, &[url]);
    if let Some((at_s, list)) = lists.get(&key)
        && (0..DAY_S).contains(&(now_s - at_s))
    {
        return Ok(list);
    }
    let list = serde_json::from_slice::<Registries>(&fetch(attempt, url).await?.body);
    let list = Arc::new(list.map_err(|_| unknown(format!("{url} is not a list of registries")))?);
    lists.insert(key, (now_s, list.clone()));
    Ok(list)
}

/// Requests a document in an attempt of its own: the address, the certificate and the oddities of a
/// registry are not those of the domain.
async fn fetch(outer: &Attempt<'_>, url: &str) -> Result<http::Answer, Failure> {
    let deadline = outer.deadline.checked_sub(TIMEOUT_MARGIN).unwrap_or(outer.deadline);
    let mut attempt = Attempt::new(outer.context, outer.net, deadline, outer.span);
    attempt.family = outer.family;
    attempt.holder = outer.holder.clone();
    let any_text = Some(body_assertion::Assertion::Contains(String::new()));
    let accept = "application/rdap+json, application/json".to_owned();
    let request = HttpCheck {
        url: url.to_owned(),
        method: "GET".to_owned(),
        headers: vec![Header { name: "accept".to_owned(), value: accept }],
        follow_redirects: 5,
        max_body_bytes: BODY_BYTES_MAX,
        max_decompressed_bytes: BODY_BYTES_MAX,
        expect: Some(HttpExpect {
            status: [200, 404].map(|status| StatusRange { from: status, to: status }).into(),
            body: vec![BodyAssertion { assertion: any_text }],
            ..HttpExpect::default()
        }),
        ..HttpCheck::default()
    };
    let why = match timeout_at(deadline, http::fetch(&mut attempt, &request)).await {
        Ok(Ok(answer)) => return Ok(answer),
        Ok(Err(Failure { http_status: 0, message, .. })) => message,
        Ok(Err(Failure { http_status, .. })) => format!("status {http_status}"),
        Err(_) => "no response in time".to_owned(),
    };
    Err(unknown(format!("cannot ask {url}: {why}")))
}

/// Entry point for tests/fuzz: reads the bytes as each of the two documents.
#[cfg(feature = "fuzz")]
pub(crate) fn fuzz(bytes: &[u8]) {
    if let Some(domain) = Domain::parse(bytes) {
        let _ = domain.registrar_url();
        let _ = domain.registration(Some(&domain), 0);
    }
    if let Ok(list) = serde_json::from_slice::<Registries>(bytes) {
        let _ = list.server_of("shop.test");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WARN_S: i64 = 21 * DAY_S;

    fn ending_in(days: i64) -> Known {
        let mut known = Known::default();
        let end = Timestamp::from_second(days * DAY_S).expect("a time");
        known.note(0, Ok(Registration::Until(end)));
        known
    }

    #[test]
    fn silent_registrar_does_not_make_an_ended_domain_look_paid() {
        let end = Timestamp::from_second(375 * DAY_S).expect("a time");
        let on_day = |day| ending_in(10).without_registrar(Registration::Until(end), day * DAY_S);

        assert_eq!(on_day(9), Registration::Until(end), "renewed in time");
        assert_eq!(on_day(11), Registration::InGrace(end));
        assert_eq!(on_day(60), Registration::Until(end), "not deleted after the grace period");
    }

    #[test]
    fn list_wins_over_the_built_in_servers() {
        let list = r#"{"services": [[["me"], ["https://listed.test/"]]]}"#;
        let list: Registries = serde_json::from_str(list).expect("a list");

        assert_eq!(list.server_of("shop.me"), Some("https://listed.test/"));
        assert_eq!(list.server_of("shop.de"), Some("https://rdap.denic.de/"));
        assert_eq!(list.server_of("shop.test"), None);
    }

    #[test]
    fn registry_is_asked_daily_and_near_the_end_hourly() {
        for (days, pause_s) in [(300, DAY_S), (10, HOUR_S)] {
            assert!(!ending_in(days).is_due(pause_s - 1, WARN_S), "{days}");
            assert!(ending_in(days).is_due(pause_s, WARN_S), "{days}");
        }
    }

    #[test]
    fn answer_outlasts_a_short_outage_but_never_shows_an_expiry() {
        for (days, now_days, is_usable) in [(300, 3, true), (300, 5, false), (2, 3, false)] {
            let mut known = ending_in(days);

            known.note(DAY_S, Err(unknown("status 503")));

            assert_eq!(known.usable(now_days * DAY_S).is_some(), is_usable, "{days} {now_days}");
        }
    }
}
