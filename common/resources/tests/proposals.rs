//! A proposed probe is valid, and expects only what will stay the same.

use probity_proto::v1::body_assertion::Assertion;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::resource::Spec;
use probity_resources::proposal::{
    Audience, Content, Options, Proposal, Sample, Subject, is_only_script, propose,
};

use crate::short_forms::{parse_text, probe_in};

fn proposed(samples: &[Sample]) -> Proposal {
    let subject = Subject::parse("www.acme.test").unwrap();
    let options = Options {
        name: "007".into(),
        slo: Some("99.9%".into()),
        one_prober: true,
        ..Options::default()
    };
    let proposal = propose(&subject, samples, &options);
    assert!(probe_in(&proposal.yaml).secrets.is_empty());
    proposal
}

fn good(body: &str) -> Sample {
    Sample { status: 200, duration_us: 84_000, content: Content::of(body), ..Sample::default() }
}

fn expectation(first: &str, later: &str) -> String {
    let summary = proposed(&[good(first), good(later), good(later)]).summary;
    summary["200 in 84 ms".len()..summary.find("; alerts").unwrap()].replacen("; must ", "", 1)
}

#[test]
fn only_names_in_a_title_are_expected() {
    for (first, later, expected) in [
        ("Example Shop", "", r#"contain "Example Shop""#),
        ("Rain ahead | ACME", "", r#"contain "ACME""#),
        ("Rain ahead &ndash; The Post", "", r#"contain "Rain ahead" or "The Post""#),
        ("Rain - The Post", "Sun - The Post", r#"contain "The Post""#),
        ("\n (3) Inbox\n", "", r#"contain "Inbox""#),
        ("Channel 4 - Storm", "", r#"contain "Channel 4" or "Storm""#),
        ("The Old Town Daily Post | Storm", "", r#"contain "The Old Town Daily Post" or "Storm""#),
        ("Storm hits coast", "", "not be empty"),
        ("Bank of England", "", r#"contain "Bank of England""#),
        ("Storm | X", "", "not be empty"),
        ("Rain", "Sun", "not be empty"),
        ("Menu for Tuesday", "", "not be empty"),
        ("12 new offers", "", "not be empty"),
        ("Council votes on the new bridge", "", "not be empty"),
        ("Down for maintenance", "", ""),
        (r#"a"} #\ &amp; b"#, "", r#"contain "a\"} #\\ & b""#),
        ("Baker&#039;s&nbsp; Corner", "", r#"contain "Baker's Corner""#),
        ("$&#40;secrets.key&#41;", "", r#"contain "secrets.key""#),
        ("$(secrets.key)", "", r#"contain "secrets.key""#),
        ("a\u{1b}b\u{2028}c", "", "not be empty"),
    ] {
        let later = if later.is_empty() { first } else { later };
        let [first, later] = [first, later].map(|title| format!("<TITLE>{title}</TITLE>"));
        assert_eq!(expectation(&first, &later), expected, "{first}");
    }
}

/// Whether the probe that is proposed for the title `first` accepts a page with the title `later`.
fn accepts(first: &str, later: &str) -> bool {
    let page = |title: &str| format!("<title>{title}</title><p class=shop>Text</p>");
    let probe = probe_in(&proposed(&vec![good(&page(first)); 3]).yaml);
    let Some(Kind::Http(check)) = probe.kind.unwrap().kind else { panic!("not HTTP") };
    let finds = |pattern: &str| regex::Regex::new(pattern).unwrap().is_match(&page(later));
    check.expect.unwrap().body.iter().all(|one| match &one.assertion {
        Some(Assertion::Matches(pattern)) => finds(pattern),
        Some(Assertion::NotMatches(pattern)) => !finds(pattern),
        other => panic!("{other:?}"),
    })
}

#[test]
fn small_change_of_a_title_is_accepted() {
    for (first, later) in [
        ("Acme Docs", "ACME docs"),
        ("Acme Docs", "\n  Start | acme docs\n"),
        ("Über Uns", "ÜBER UNS"),
        ("Rain ahead - The Post", "Sun - THE POST"),
        ("Acme Blog", "How to fix a database error | Acme Blog"),
        ("Acme Blog", "Acme Blog: Server error handling in Go"),
        ("Acme Blog", "What Service Unavailable means - Acme Blog"),
        ("Acme Blog", "Bridge under maintenance until May - Acme Blog"),
        ("Acme", "Houses for sale | Acme"),
    ] {
        assert!(accepts(first, later), "{first} to {later}");
    }
}

#[test]
fn error_page_and_page_of_another_site_are_refused() {
    for (first, later) in [
        ("Acme Docs", "Welcome to nginx!"),
        ("Shop", "Apache2 Debian Default Page: It works"),
        ("Acme", "acme.test"),
        ("Acme", "www.acme.test - parked"),
        ("Acme", "Acme.test is for sale"),
        ("Acme", "Acme &rsaquo; Database Error"),
        ("Acme", "Acme Server Error (500)"),
        ("Acme", "500 Internal Server Error - Acme"),
        ("Acme", "Acme | 503 Service Temporarily Unavailable"),
        ("Acme Docs", "Acme Docs is down for maintenance"),
    ] {
        assert!(!accepts(first, later), "{first} to {later}");
    }
}

#[test]
fn other_bodies_are_expected_to_keep_their_form() {
    for (first, later, expected) in [
        (r#"{"status":"UP","n":1}"#, r#"{"status":"UP","n":2}"#, r#"; status must be "UP""#),
        (r#"{"status":"busy"}"#, r#"{"status":"busy"}"#, "be JSON"),
        (r#"{"ok":true}"#, "[]", "be JSON"),
        ("pong\n", "pong\n", r#"contain "pong""#),
        ("v1.2", "v1.2", "not be empty"),
        ("ok", "", ""),
    ] {
        assert_eq!(expectation(first, later), expected, "{first}");
    }
}

#[test]
fn limits_follow_what_was_seen() {
    for (sample, line) in [
        (good(""), "certificateExpiresWithin: auto"),
        (good("<title>Acme</title>"), "errorPage: false"),
        (Sample { failure: Some("down".into()), ..good("") }, "certificateExpiresWithin: auto"),
        (Sample { cache_header: Some("age: 9".into()), ..good("") }, "?fresh=$(run.id)"),
        (Sample { duration_us: 9_000_000, ..good("") }, "slowerThan: 25s"),
        (Sample { body_bytes: 900_000, ..good("x") }, "maxBodyBytes: 9MiB"),
        (Sample { status: 401, ..good("x") }, "status: [2xx, 401]"),
    ] {
        let yaml = proposed(&vec![sample; 3]).yaml;
        assert!(yaml.contains(line), "{yaml}");
    }
}

#[test]
fn slo_pages_only_after_ten_bad_runs_of_each_prober() {
    for (target, one_prober, bad_runs) in
        [("nas.lan", true, 10), ("nas.lan", false, 30), ("shop.test", true, 10)]
    {
        let options = Options {
            name: "shop".into(),
            slo: Some("99.9%".into()),
            one_prober,
            ..Options::default()
        };

        let yaml = propose(&Subject::parse(target).unwrap(), &[good("")], &options).yaml;

        let all = parse_text(&yaml).resources;
        let specs: Vec<_> = all.iter().filter_map(|one| one.resource.spec.as_ref()).collect();
        let [Spec::Probe(_), Spec::BurnRatePolicy(policy), Spec::Slo(slo)] = specs[..] else {
            panic!("{yaml}")
        };
        assert_eq!(slo.policy, all[1].resource.name);
        assert_eq!(policy.evidence.unwrap().bad_runs, bad_runs);
        assert_eq!(policy.no_data.as_ref().unwrap().for_us, 86_400_000_000);
        let severities: Vec<_> = policy.rules.iter().map(|rule| &rule.severity_text).collect();
        assert_eq!(severities, ["page", "ticket", "ticket"]);
    }
}

#[test]
fn target_that_is_down_gets_a_plain_probe_and_a_note() {
    let failure = Some("refused\nkind: Route\u{85}a: \u{ffff}".to_owned());

    let proposal = proposed(&[Sample { failure, ..Sample::default() }]);

    assert!(!proposal.is_up && !proposal.yaml.contains("expect"), "{proposal:?}");
    assert!(proposal.note.unwrap().contains("refused"));
}

#[test]
fn page_is_announced_only_for_a_target_that_fails() {
    let bad = Sample { failure: Some("refused".to_owned()), ..Sample::default() };
    let missed = Sample { is_missed: true, ..bad.clone() };
    for (samples, will_page) in
        [(vec![bad.clone()], true), (vec![missed], false), (vec![bad, good("")], false)]
    {
        let summary = proposed(&samples).summary;
        assert_eq!(summary.contains("will page"), will_page, "{summary}");
    }
}

#[test]
fn names_are_short_and_differ() {
    let mut taken = Vec::new();
    for (target, expected) in [
        ("https://www.shop.test", "shop"),
        ("https://shop.other.test", "shop-other-test"),
        ("http://shop.other.test", "shop-2"),
        ("shop.test/Cart/?id=1", "shop-cart"),
        ("shop.test:22", "shop-22"),
        ("ping://shop.test", "shop-ping"),
        ("http://[::1]:80", "localhost"),
        ("Bäckerei.test/caf%C3%A9", "baeckerei-cafe"),
        ("domain://shop.test", "shop-domain"),
        ("10.0.0.7:22", "10-0-0-7"),
    ] {
        assert_eq!(Subject::parse(target).unwrap().name(|name| taken.contains(&name)), expected);
        taken.push(expected);
    }
}

#[test]
fn lone_title_of_an_inner_page_that_moves_is_not_expected() {
    let page = good("<title>Rain Ahead</title>");
    for (target, last, is_expected) in [
        ("a.test/latest", page.clone(), true),
        ("a.test/latest", Sample { is_redirected: true, ..page.clone() }, false),
        ("a.test/latest", Sample { body_hash: 1, ..page.clone() }, false),
        ("a.test/rain", Sample { body_hash: 1, ..page.clone() }, true),
    ] {
        let samples = [page.clone(), page.clone(), last];
        let proposal = propose(&Subject::parse(target).unwrap(), &samples, &Options::default());
        assert_eq!(proposal.yaml.contains("Rain Ahead"), is_expected, "{}", proposal.yaml);
    }
}

#[test]
fn bad_state_of_health_does_not_count_as_good() {
    let down = r#"{"status":"DOWN"}"#;
    for (first, later, line) in [
        (down, down, r#"notEquals: "DOWN""#),
        (down, r#"{"status":"UP"}"#, r#"equals: "UP""#),
        ("FAIL", "FAIL", r#"notContains: "FAIL""#),
    ] {
        let proposal = proposed(&[good(first), good(later), good(later)]);
        assert!(proposal.yaml.contains(line), "{}", proposal.yaml);
        assert_eq!(proposal.summary.contains("will page"), first == later);
    }
}

#[test]
fn note_says_what_the_probe_does_not_see() {
    let at = |host: &str| Sample { is_redirected: true, last_host: host.into(), ..good("") };
    let page = |body: &str| Sample {
        is_only_script: is_only_script(&format!("<script src=a.js></script>{body}")),
        ..good("")
    };
    let long = "You need to enable JavaScript to run this application.";
    for (sample, expected) in [
        (at("sso.test"), Some("It redirects to sso.test")),
        (at("acme.test"), None),
        (page(&format!("<noscript>{long}</noscript>")), Some("The page is only a script")),
        (page(long), None),
    ] {
        let note = proposed(&[sample]).note;
        assert_eq!(note.as_ref().and_then(|note| note.split(',').next()), expected);
    }
}

#[test]
fn mistyped_target_names_the_way() {
    for (typed, way) in [
        ("https//a.test", "mean https://a.test?"),
        ("https:/a.test", "mean https://a.test?"),
        ("http:a.test", "mean http://a.test?"),
        ("htp://a.test", "mean http://?"),
        ("“a.test”", "quotes"),
        ("mysql://a.test", "tcp://HOST:PORT"),
        ("postgres://me:s3cret@a.test/shop", "postgres://HOST"),
        ("domain://www.a.test", "domain://a.test"),
        ("domain://10.0.0.1", "such as example.com"),
    ] {
        let error = Subject::parse(typed).expect_err(typed);
        assert!(error.contains(way) && !error.contains("s3cret"), "{error}");
    }
    assert_eq!(Subject::parse("redis:6379").unwrap().url(), "tcp://redis:6379");
}

#[test]
fn each_kind_with_tls_can_accept_any_certificate() {
    for scheme in ["https", "tls", "wss", "grpcs", "rediss"] {
        let mut subject = Subject::parse(&format!("{scheme}://a.test:1")).unwrap();
        assert!(subject.unverified().is_none());
        subject.allow_any_certificate();
        let options = Options { name: "a".into(), ..Options::default() };

        let yaml = propose(&subject.unverified().expect(scheme), &[good("")], &options).yaml;

        let kind = probe_in(&yaml).kind.unwrap().kind.unwrap();
        assert!(kind.description().tls_use().options.unwrap().skip_verify, "{yaml}");
    }
}

#[test]
fn credentials_beside_an_accepted_denial_get_a_warning() {
    let yaml = proposed(&[Sample { status: 401, ..good("") }]).yaml;
    let half = yaml.replace("  http:\n", "  http:\n    auth: {bearer: {secretRef: token}}\n");
    let whole = half.replace("[2xx, 401]", "[2xx]");

    let warns = |text: String| parse_text(&text).warnings.iter().any(|w| w.message.contains("401"));

    assert_eq!([yaml, half, whole].map(warns), [false, true, false]);
}

#[test]
fn port_of_mysql_gets_one_sample_and_a_warning() {
    let subject = Subject::parse("db.test:3306").unwrap();

    let note = propose(&subject, &[good("")], &Options::default()).note.unwrap();

    assert!(note.contains("max_connect_errors"), "{note}");
    assert!(subject.allows_only_one_sample());
}

#[test]
fn note_about_a_denial_advises_what_its_audience_can_use() {
    let subject = Subject::parse("a.test").unwrap();
    for (audience, advice) in [(Audience::Terminal, "-u USER"), (Audience::Browser, "Credentials")]
    {
        let options = Options { audience, ..Options::default() };

        let note = propose(&subject, &[Sample { status: 401, ..good("") }], &options).note.unwrap();

        assert!(note.contains(advice), "{note}");
    }
}

#[test]
fn proposal_is_valid_with_any_interval() {
    let options = Options { name: "a".into(), ..Options::default() };
    for interval in ["100ms", "1s", "9s", "1h", "1d"] {
        let fields = serde_json::json!({"interval": interval});
        let subject = Subject::parse("a.test").unwrap().with_fields(fields).unwrap();
        for duration_us in [1_000, 2_000_000] {
            let yaml = propose(&subject, &[Sample { duration_us, ..good("") }], &options).yaml;

            assert!(parse_text(&yaml).problems.is_empty(), "{yaml}");
        }
    }
}

#[test]
fn ping_pages_when_dead_and_raises_a_ticket_when_lossy() {
    let probe_for = |target: &str| {
        let options = Options { name: "db".into(), ..Options::default() };
        probe_in(&propose(&Subject::parse(target).unwrap(), &[good("")], &options).yaml)
    };

    let probe = probe_for("ping://db.test");

    let alerts = Vec::from_iter(probe.alerts.iter().map(|a| (&*a.name, &*a.severity)));
    assert_eq!(alerts, [("down", "page"), ("loss", "ticket")]);
    let Some(Kind::Icmp(check)) = probe.kind.unwrap().kind else { panic!("not a ping") };
    assert_eq!((probe.interval_us, check.count, check.max_loss_ppm), (10_000_000, 20, 990_000));
    for own in ["ping://db.test?count=2", "trace://db.test"] {
        assert_eq!(probe_for(own).alerts.len(), 1, "{own}");
    }
}
