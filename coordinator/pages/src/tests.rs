//! Tests of whole pages: what the top of a page says in each state, and that untrusted text is
//! harmless.

mod charts;
mod drill_map;
mod probe_chart;
mod probe_rows;
mod samples;
mod site;
mod slos;
mod truth;

use std::collections::BTreeSet;

use probity_api::{HealthState, List};
use serde_json::{Value, json};

use crate::*;
use samples::{alert, fill_with, of, probe, site, slo, view};

/// Extracts four texts from a page: the CSS class of `<body>`, the title, the headline, and the
/// paragraph below the headline.
fn head(page: &str) -> [String; 4] {
    let part = |before: &str, after: &str| {
        let rest = page.split(before).nth(1).unwrap_or_default();
        let html = rest.split(after).next().unwrap_or_default();
        let texts = html.split('<').map(|part| part.split_once('>').map_or(part, |(_, text)| text));
        texts.collect::<String>().replace('\u{a0}', " ").trim().to_owned()
    };
    [
        part("<body class=\"", "\""),
        part("<title>", " – Probity</title>"),
        part("<h1>", "</h1>"),
        part("<p class=\"more\">", "</p>"),
    ]
}

/// Builds the overview page from `probes` and `alerts`, and asserts that the page matches
/// `expected`. The three expected texts are:
///
/// - The CSS class of `<body>`.
/// - The title of the page.
/// - The headline and the paragraph after it, joined by a space.
fn check(probes: &[(usize, &str)], alerts: &[&Value], expected: [&str; 3]) {
    let page = overview(&site(), &view(probes, alerts));
    let [class, title, sentence, more] = head(&page);
    assert_eq!([class, title, format!("{sentence} {more}").trim().to_owned()], expected);
    // Only an alert that is not yet handled can be acknowledged.
    assert_eq!(page.contains("class=\"btn one ack\""), expected[0] == "bad", "{page}");
}

const UP: (usize, &str) = (4, "up");
const DOWN: (usize, &str) = (1, "down");

#[test]
fn overview_is_quiet_while_nobody_is_needed() {
    check(&[], &[], ["ok", "no probes", "There are no probes yet."]);
    check(&[UP], &[], ["ok", "all up", "All 4 probes are up."]);
    check(&[(1, "up")], &[], ["ok", "all up", "web-0 is up."]);
    let down = "checkout has been down for 8 min in all 2 zones. Nobody was paged. 4 of 5 probes \
                are up.";
    check(&[UP, DOWN], &[], ["warn", "checkout is down", down]);
    let unknown = "It is not known whether checkout is up. 4 of 5 probes are up.";
    check(&[UP, (1, "unknown")], &[], ["warn", "checkout unknown", unknown]);
    let ticket = alert("invoices/ticket-3d", "ticket");
    check(&[UP], &[&ticket], ["warn", "a finding", "Invoices/ticket-3d is in danger."]);
}

#[test]
fn overview_is_red_until_somebody_takes_care() {
    let page = alert("probe:checkout/down", "page");
    let red = "checkout has been down for 8 min in all 2 zones. Nobody has acknowledged it. 4 of \
               5 probes are up.";
    check(&[UP, DOWN], &[&page], ["bad", "checkout is failing", red]);
    let mut taken = page.clone();
    taken["status"]["acknowledged"] = json!({"by": "anna", "at": "2026-12-23T03:05:00Z"});
    let pale = red.replace("Nobody has acknowledged it.", "anna acknowledged it at 03:05.");
    check(&[UP, DOWN], &[&taken], ["taken", "checkout is failing", &pale]);
}

#[test]
fn head_names_the_probe_that_is_down_before_older_alerts() {
    let (down, mut older) = (alert("probe:checkout/down", "page"), alert("search/page-1h", "page"));
    older["status"]["incident"] = json!(3);
    older["status"]["since"] = json!("2026-12-23T02:00:00Z");
    let both = "checkout and search are failing. 0 of these 2 incidents are acknowledged. 4 of 5 \
                probes are up.";
    check(&[UP, DOWN], &[&older, &down], ["bad", "checkout and search are failing", both]);
    older["status"]["outage"] = Value::Null;
    let outage = "checkout has been down for 8 min in all 2 zones. Nobody has acknowledged it. An \
                  alert also fires for search. 4 of 5 probes are up.";
    check(&[UP, DOWN], &[&older, &down], ["bad", "checkout is failing", outage]);
}

#[test]
fn failed_game_day_says_what_it_missed_and_how_to_page_sooner() {
    let mut day = samples::game_day();
    day["status"]["reason"] = json!("cart did not stay up");
    let events = [(0, "injected"), (5, "down"), (52, "firing"), (53, "delivered")];
    day["status"]["timeline"] =
        events.map(|(at, what)| json!({"offsetSeconds": at, "what": what})).into();

    let page = gameday(&site(), &of(day), &List::default());

    let [_, _, sentence, _] = head(&page);
    assert_eq!(sentence, "FAILED: cart did not stay up.");
    assert!(page.contains("On-call was paged 53\u{a0}s after the fault began."), "{page}");
    assert!(page.contains("37\u{a0}s less if the probe pages too"), "{page}");
}

#[test]
fn search_does_not_hide_that_somebody_is_needed_elsewhere() {
    let mut searched = view(&[(4, "up")], &[&alert("search/page-1h", "page")]);
    searched.search.words = "web".to_owned();
    let [class, _, sentence, more] = head(&overview(&site(), &searched));
    assert_eq!(class, "ok");
    assert_eq!(sentence, "All 4 probes that match “web” are up.");
    assert_eq!(more, "1 urgent alert outside this search.");
    searched.search.words = "SEARCH".to_owned();
    assert_eq!(head(&overview(&site(), &searched))[0], "bad");
}

#[test]
fn overview_repeats_only_the_problems_that_it_does_not_show() {
    let problems = json!([
        {"message": "first", "probe": "shop/checkout"},
        {"message": "second", "probe": "shop/checkout-2"},
        {"message": "third", "alert": "shop/search/page-1h"},
        {"message": "fourth", "alert": "other/search/page-1h"},
        {"message": "fifth"},
    ]);
    let site = Site { status: of(json!({"problems": problems})), ..site() };
    let shown = view(&[DOWN], &[&alert("search/page-1h", "page")]);
    assert_eq!(overview::page::remarks(&site, &shown), ["second", "fourth", "fifth"]);
}

#[test]
fn missing_route_is_one_notice_for_all_its_warnings() {
    let problems = json!([
        {"message": "first line", "unrouted": "shop"},
        {"message": "second line", "unrouted": "shop"},
        {"message": "a disk is full"},
    ]);
    let site = Site { status: of(json!({"problems": problems})), ..site() };

    let page = overview(&site, &view(&[(4, "up")], &[]));

    assert!(page.contains("<b>Alerts reach nobody</b> in shop,"), "{page}");
    assert!(page.contains("a disk is full") && !page.contains("first line"), "{page}");
}

#[test]
fn page_without_a_quorum_says_since_when() {
    let site = Site { is_live: false, ..site() };
    let page = overview(&site, &view(&[(4, "up")], &[]));
    assert_eq!(head(&page)[0], "warn old");
    assert!(
        page.contains("Not live since <time title=\"2026-12-23 03:12:00 UTC\">03:12:00<"),
        "{page}"
    );
}

#[test]
fn incident_answers_the_questions_of_a_person_on_call() {
    let view = Incident {
        probe: Some(of(probe("checkout", "down"))),
        links: vec![Link {
            name: "Runbook".to_owned(),
            url: "https://wiki.example.com/a".to_owned(),
        }],
        ..samples::page_of(&samples::whole())
    };
    let page = incident(&site(), &view);
    assert_eq!(
        head(&page),
        [
            "bad",
            "checkout is down",
            "checkout has been down for 8 min in all 2 zones.",
            "HTTP 502 now; failing since 03:04:00. Nobody has acknowledged it.",
        ]
    );
    for part in [
        "<code>undo a &amp; b</code>",
        "<dt>Response</dt><dd><code>pool exhausted</code>",
        "2 of 2 counted zones failing",
        "<dt>Last change</dt><dd>checkout v2 was deployed, 28\u{a0}s before</dd>",
        "oncall: delivered at <time title=\"2026-12-23 03:04:",
        "<li><b>TCP</b><span>14\u{a0}ms</span></li>",
        "href=\"https://wiki.example.com/a\">Runbook</a>",
        "data-namespace=\"shop\" data-alert=\"checkout/down\"",
    ] {
        assert!(page.contains(part), "{part} is not in {page}");
    }
}

#[test]
fn incident_that_no_longer_fires_does_not_claim_an_outage() {
    for (state, outage, resolved_at, verdict, expected) in [
        (
            "cooling down",
            "recovered",
            None,
            "up",
            "checkout is recovering: no failure since 03:06, after a problem of 2 min.",
        ),
        ("cooling down", "recovered", None, "down", "checkout failed for 2 min, until 03:06."),
        (
            "resolved",
            "ended",
            Some("2026-12-23T03:10:00Z"),
            "down",
            "checkout failed for 2 min, until 03:06.",
        ),
    ] {
        let mut whole = samples::whole();
        whole["status"]["state"] = json!(state);
        whole["status"]["outage"] = samples::outage(outage, 120);
        whole["status"]["resolvedAt"] = json!(resolved_at);

        // If the probe is down again, that is a later incident.
        let probe = Some(of(probe("checkout", verdict)));
        let page = incident(&site(), &Incident { probe, ..samples::page_of(&whole) });

        let [class, _, sentence, _] = head(&page);
        assert_eq!([class, sentence], ["ok", expected]);
        for part in ["roll back", "Latest bad runs", "of 15 bad", "pool exhausted", "Threshold"] {
            assert!(!page.contains(part), "{part} is in {page}");
        }
    }
}

#[test]
fn incident_says_who_has_it_and_why_a_receiver_was_not_notified() {
    let mut whole = samples::whole();
    let receivers = json!([{"receiver": "oncall", "suppressed": true}]);
    whole["status"]["alerts"][0]["status"]["receivers"] = receivers;
    whole["status"]["heldBy"] = json!([{"what": "silence s-1 of anna"}]);
    let page = incident(&site(), &samples::page_of(&whole));
    assert_eq!(head(&page)[0], "taken");
    assert!(page.contains("oncall is not notified: silence s-1 of anna."), "{page}");

    let by = json!({"by": "otto", "at": "2026-12-23T03:05:00Z"});
    whole["status"]["alerts"][0]["status"]["acknowledged"] = by.clone();
    whole["status"]["acknowledged"] = by;
    let page = incident(&site(), &samples::page_of(&whole));
    let taken = "otto acknowledged it at <time title=\"2026-12-23 03:05:00 UTC\">03:05</time>.";
    assert!(page.contains(taken) && !page.contains("ack\""), "{page}");
}

/// Builds every page from the samples. `change` can edit each sample first.
fn pages(change: impl Fn(&mut Value)) -> Vec<(&'static str, String)> {
    pages_for(site(), change)
}

fn pages_for(site: Site, change: impl Fn(&mut Value)) -> Vec<(&'static str, String)> {
    let changed = |mut sample: Value| {
        change(&mut sample);
        sample
    };
    let list = |sample: &Value| json!({"items": [sample]});
    let site = Site { status: of(changed(samples::status())), ..site };
    let affected = changed(probe("checkout", "down"));
    let (firing, budget) = (changed(alert("shop/page", "page")), changed(slo("shop", "checkout")));
    let (mut whole, day) = (changed(samples::whole()), changed(samples::game_day()));
    let (change, window) = (changed(samples::annotation()), changed(samples::maintenance()));
    let text = budget["status"]["probe"].as_str().expect("a text");
    whole["status"]["heldBy"] = json!([{"what": text}]);
    let group =
        Group { count: 1, first: vec![(text.to_owned(), text.to_owned())], ..Group::default() };
    let first = Overview {
        search: Search { words: text.to_owned(), by: Grouping::Team },
        total: 2,
        affected: vec![of(affected.clone())],
        table: samples::table(vec![samples::row(&affected, HealthState::Down)]),
        groups: [(text.to_owned(), group)].into(),
        alerts: of(list(&firing)),
        slos: of(list(&budget)),
        incidents: of(list(&whole)),
        game_days: of(list(&day)),
        changes: of(list(&change)),
        maintenances: of(list(&window)),
        ..Overview::default()
    };
    let one = ProbePage {
        target: None,
        source: ProbeSource::LostFile,
        version: 1,
        episodes: List::default(),
        keeps_history: false,
        probe: of(affected.clone()),
        definition: text.to_owned(),
        slos: of(list(&budget)),
        alerts: of(list(&firing)),
        around: samples::around(text),
        hours: samples::history(text),
        chosen: samples::history(text),
        range: "",
        zoom: None,
        slo_rules: Vec::new(),
        uptimes: Default::default(),
    };
    let objective = SloPage { slo: of(budget.clone()), ..samples::slo_page(text) };
    let case = Incident {
        whole: of(whole.clone()),
        episode: of(whole["status"]["alerts"][0].clone()),
        probe: Some(of(affected)),
        links: vec![Link { name: text.to_owned(), url: text.to_owned() }],
        ..samples::incident(text)
    };
    vec![
        ("overview", overview(&site, &first)),
        ("probe", super::probe(&site, &one)),
        ("slo", super::slo(&site, &objective)),
        ("slos", slos(&site, &of(list(&budget)), &of(list(&firing)), "")),
        ("incident", incident(&site, &case)),
        ("incidents", incidents(&site, &of(list(&whole)), "")),
        ("gameday", gameday(&site, &of(day.clone()), &of(json!({"items": [day, day]})))),
        ("gamedays", gamedays(&site, &of(list(&day)), &Default::default(), "")),
        ("message", message(&site, text)),
    ]
}

#[test]
fn viewer_gets_no_control_that_would_be_refused() {
    let running = |sample: &mut Value| {
        if sample["status"]["scenario"].is_string() {
            sample["status"]["phase"] = json!("running");
        }
    };
    let controls = |may: Permissions| -> usize {
        let all = pages_for(Site { may, ..site() }, running).into_iter();
        all.map(|(_, page)| page.matches("data-post").count() + page.matches(" ack\"").count())
            .sum()
    };
    let elsewhere = || Namespaces(Some(["other".to_owned()].into()));

    assert_eq!(controls(Permissions::default()), 0);
    let other = Permissions { publish: elsewhere(), annotate: elsewhere(), ..Default::default() };
    assert_eq!(controls(other), 0);
    assert_eq!(
        controls(site().may),
        11,
        "three to acknowledge; note, silence, abort, halt, run, pause, end, delete"
    );
}

#[test]
fn hostile_text_does_nothing() {
    const HOSTILE: &str =
        "\"'></title><script>alert(1)</script><img src=x onerror=alert(1)>\u{202e}\u{1b}[2J&lt;";
    let elements = |pages: &[(&str, String)]| -> BTreeSet<String> {
        let tags = pages.iter().flat_map(|(_, page)| page.split('<').skip(1));
        tags.map(|tag| tag.split([' ', '>']).next().unwrap_or_default().to_owned()).collect()
    };
    // The words that decide what a page draws are kept in the first round.
    for keeps_words in [true, false] {
        let hostile = pages(|sample| fill_with(sample, HOSTILE, keeps_words));
        for (name, page) in &hostile {
            assert!(page.contains("&lt;script&gt;alert(1)"), "{name} does not show it: {page}");
            assert_eq!(page.matches("<script").count(), 1, "{name}: {page}");
            assert!(!page.contains(['\u{202e}', '\u{1b}']), "{name}: {page}");
            assert!(!page.contains("\"'>"), "{name} has a quote that ends an attribute: {page}");
        }
        let harmless = elements(&pages(|_| {}));
        let added: Vec<_> = elements(&hostile).difference(&harmless).cloned().collect();
        assert!(added.is_empty(), "the text added elements: {added:?}");
    }
    for (name, page) in pages(|_| {}) {
        assert!(!page.contains(" style="), "{name}: {page}");
    }
    assert!(!CONTENT_POLICY.contains("unsafe"), "{CONTENT_POLICY}");
}

#[test]
fn one_host_shows_its_fleet_only_if_a_prober_is_missing() {
    for (is_one_host, alive, is_shown) in [(true, 3, false), (true, 2, true), (false, 3, true)] {
        let status = of(json!({"probers": {"total": 3, "alive": alive}}));
        let page = overview(&Site { status, is_one_host, ..site() }, &view(&[(9, "up")], &[]));
        assert_eq!(page.contains("/fleet"), is_shown, "{page}");
        assert_eq!(page.contains("probers healthy"), is_shown, "{page}");
        assert_eq!(page.contains("by=zone"), !is_one_host, "{page}");
    }
}
