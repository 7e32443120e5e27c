//! Domain probes against a registry on loopback. Each probe names its own list of registries.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use jiff::{SignedDuration, Timestamp};
use probity_proto::v1::Reason;
use serde_json::json;
use tokio::io::AsyncWriteExt;

use crate::common::*;

fn domain(state: &str, action: &str, days: i64) -> String {
    let date = (Timestamp::now() + SignedDuration::from_hours(24 * days)).to_string();
    let events = [json!({"eventAction": action, "eventDate": date})];
    json!({"objectClassName": "domain", "status": [state], "events": events}).to_string()
}

/// Returns a probe, and the count of the questions for its domain. Status 0 never answers.
async fn registry(status: u16, body: String) -> (String, Arc<AtomicU32>) {
    let questions = Arc::new(AtomicU32::new(0));
    let shared = (questions.clone(), body);
    let server = serve(move |mut stream, _| {
        let (questions, body) = shared.clone();
        async move {
            let own = stream.local_addr().expect("an address");
            let service = |zone: &str| json!([[zone], [format!("http://{own}/{zone}/")]]);
            let list = json!({"services": [service("test"), service("co.test")]});
            let request = read_request(&mut stream).await;
            let mut answer = (200, list.to_string());
            if request.starts_with("GET /co.test/domain/xn--bckerei-5wa.co.test ") {
                questions.fetch_add(1, Ordering::Relaxed);
                answer = (status, body);
            }
            let (status @ 1.., body) = answer else { return std::future::pending().await };
            let head = format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n", body.len());
            let _ = stream.write_all((head + &body).as_bytes()).await;
        }
    })
    .await;
    (format!("target: domain://Bäckerei.co.test?bootstrap=http://{server}/"), questions)
}

#[tokio::test]
async fn registry_is_asked_once_and_its_answer_decides() {
    use Reason::*;
    for (status, body, reason, oddities) in [
        (200, domain("active", "expiration", 300), Good, ""),
        (200, domain("active", "expiration", 10), Good, "domain-ends-soon"),
        (200, domain("active", "registrar expiration", -1), DomainExpired, ""),
        (200, domain("client hold", "expiration", 300), DomainOnHold, ""),
        (200, domain("serverHold", "registration", -9), DomainOnHold, ""),
        (404, String::new(), DomainNotRegistered, ""),
        (200, domain("active", "registration", -9), RegistrationUnknown, ""),
        (404, "<html>".to_owned(), RegistrationUnknown, ""),
        (200, "[".repeat(2 << 20), RegistrationUnknown, ""),
        (429, String::new(), RegistrationUnknown, ""),
    ] {
        let (spec, questions) = registry(status, body).await;
        let context = context();

        for _ in 0..2 {
            let result = probe_in(&context, &spec).await;
            assert_eq!(
                (result.reason, fact(&result, "oddities")),
                (reason, oddities),
                "{result:?}"
            );
        }

        assert_eq!(questions.load(Ordering::Relaxed), 1, "{reason:?}");
    }
}

#[tokio::test]
async fn silent_or_unlisted_registry_makes_no_run_bad() {
    let (spec, _) = registry(0, String::new()).await;
    for spec in [format!("{spec}\ntimeout: 500ms"), spec.replace("co.test", "example")] {
        assert_eq!(probe(&spec).await.reason, Reason::RegistrationUnknown, "{spec}");
    }
}

#[tokio::test]
async fn registrar_knows_whether_the_added_year_is_paid() {
    use Reason::*;
    let grace = "auto renew period";
    for (state, status, action, days, reason, oddities) in [
        ("active", 200, "registrar expiration", -5, DomainExpired, ""),
        ("active", 200, "expiration", -5, DomainExpired, ""),
        ("active", 503, "expiration", -5, Good, ""),
        (grace, 200, "registrar expiration", 360, Good, ""),
        (grace, 200, "expiration", 360, Good, "domain-ends-soon"),
        (grace, 503, "expiration", 360, Good, "domain-ends-soon"),
    ] {
        let (registrar, _) = registry(status, domain("active", action, days)).await;
        let (_, base) = registrar.split_once('=').expect("a URL");
        let link = format!("{base}co.test/domain/xn--bckerei-5wa.co.test");
        let mut record: serde_json::Value = domain(state, "expiration", 360).parse().expect("JSON");
        record["links"] = json!([base, &link].map(|url| json!({"rel": "related", "href": url})));

        let result = probe(&registry(200, record.to_string()).await.0).await;

        assert_eq!((result.reason, fact(&result, "oddities")), (reason, oddities), "{result:?}");
    }
}

#[tokio::test]
async fn record_of_a_registrar_counts_only_for_its_own_domain() {
    let record = |name: &str, days| {
        let mut record: serde_json::Value = domain("active", "expiration", days).parse().unwrap();
        record["ldhName"] = json!(name);
        record
    };
    for (name, reason) in
        [("XN--BCKEREI-5WA.co.test.", Reason::DomainExpired), ("other.test", Reason::Good)]
    {
        let (registrar, _) = registry(200, record(name, -5).to_string()).await;
        let (_, base) = registrar.split_once('=').expect("a URL");
        let link = format!("{base}co.test/domain/xn--bckerei-5wa.co.test");
        let mut own = record("xn--bckerei-5wa.co.test", 360);
        own["links"] = json!([{"rel": "related", "href": link}]);

        let result = probe(&registry(200, own.to_string()).await.0).await;

        assert_eq!(result.reason, reason, "{name}: {result:?}");
    }
}
