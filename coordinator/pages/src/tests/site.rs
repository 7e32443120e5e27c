//! Tests of the lists, the fleet, the login, the status page and the text for terminals.

use serde_json::{Value, json};

use super::samples::{self, fill_with, of, site};
use crate::public::*;
use crate::*;

fn sentence(page: &str) -> String {
    page.split("h1>").nth(1).unwrap_or_default().replace("</", "").replace('\u{a0}', " ")
}

fn prober(name: &str, alive: bool, sick: bool) -> Value {
    let capabilities = json!([
        {"name": "fault/network.loss", "available": true},
        {"name": "fault/process.kill", "available": false},
        {"name": "probe/icmp", "available": true},
    ]);
    json!({"metadata": {"name": name}, "status": {
        "alive": alive, "sick": sick, "sickReason": "no route", "zone": "fra", "version": "1",
        "capabilities": capabilities,
    }})
}

#[test]
fn fleet_names_its_problem_and_only_allowed_faults() {
    for (alive, sick, expected) in [
        (true, false, "All 2 probers are healthy."),
        (true, true, "Prober fra-2 is sick."),
        (false, false, "Prober fra-2 is silent."),
    ] {
        let items = [prober("fra-1", true, false), prober("fra-2", alive, sick)];
        let page =
            fleet(&site(), &Fleet { probers: of(json!({"items": items})), ..Fleet::default() });
        assert_eq!(sentence(&page), expected);
        assert!(page.contains("network <small>loss<"), "{page}");
        assert!(!page.contains("kill") && !page.contains("icmp"), "{page}");
    }
}

#[test]
fn failed_scenario_is_a_finding_until_it_passes() {
    let head = |results: [&str; 2]| {
        let days = results.map(|result| {
            let mut day = samples::game_day();
            day["status"]["result"] = result.into();
            day
        });
        sentence(&gamedays(&site(), &of(json!({"items": days})), &Default::default(), ""))
    };
    assert_eq!(head(["aborted", "failed"]), "Outage failed the last time.");
    assert_eq!(head(["passed", "failed"]), "The newest game day passed.");
}

#[test]
fn status_page_begins_with_the_worst_service() {
    use ServiceState::*;
    for (states, expected) in [
        ([Working, Working], "Everything is working."),
        ([Working, Unknown], "We cannot tell whether Search is working."),
        ([Partly, Maintenance], "Shop is only partly working."),
        ([Down, Down], "Shop and Search are not working at the moment."),
    ] {
        let service =
            |(name, state): (&str, _)| Service { name: name.into(), state, ..Service::default() };
        let services = ["Shop", "Search"].into_iter().zip(states).map(service).collect();
        let status = PublicStatus { services, ..PublicStatus::default() };
        assert_eq!(sentence(&status_page(&status, &Zone::default(), "a.css")), expected);
    }
}

#[test]
fn status_page_lists_only_finished_outages_as_earlier() {
    let at = |text: &str| format!("2026-12-{text}:00Z").parse().expect("a time");
    let day =
        |(start, seconds)| Day { start: at(start), down_seconds: Some(seconds), ..Day::default() };
    let days = [("21T00:00", 155), ("22T00:00", 600), ("23T00:00", 120)].map(day).to_vec();
    for state in [ServiceState::Down, ServiceState::Partly, ServiceState::Unknown] {
        let (name, troubled_since, days) = ("Shop".into(), Some(at("22T23:50")), days.clone());
        let services = vec![Service { name, state, troubled_since, days, ..Service::default() }];
        let status = PublicStatus { as_of: at("23T00:02"), services, ..PublicStatus::default() };

        let page = status_page(&status, &Zone::default(), "a.css").replace('\u{a0}', " ");

        assert_eq!(page.matches("Shop did not work for").count(), 1, "{page}");
        assert!(page.contains("Shop did not work for 2 min 35 s."), "{page}");
        assert!(!page.contains("uptime"), "{page}");
    }
}

#[test]
fn past_news_does_not_replace_the_length_of_its_outage() {
    let days = vec![Day { down_seconds: Some(120), ..Day::default() }];
    let services = vec![Service { name: "Shop".into(), days, ..Service::default() }];
    let news =
        vec![News { service: "Shop".into(), headline: "We look.".into(), ..News::default() }];
    let status = PublicStatus { services, news, ..PublicStatus::default() };

    let page = status_page(&status, &Zone::default(), "a.css").replace('\u{a0}', " ");

    let (_, below) = page.split_once("Shop did not work for 2 min.").expect(&page);
    assert!(below.contains("00:00</time> we wrote: <q>We look.</q>"), "{below}");
}

#[test]
fn terminal_has_the_sentence_of_the_overview() {
    let alert = samples::alert("probe:checkout/down", "page");
    let view = samples::view(&[(4, "up"), (1, "down")], &[&alert]);
    let text = digest(&site(), &view);
    assert_eq!(text.sentence.replace('\u{a0}', " "), sentence(&overview(&site(), &view)));
    assert_eq!(text.tables[0].1[0][..3], ["shop/checkout", "8\u{a0}min", "nobody"]);
}

#[test]
fn terminal_gives_no_age_for_a_probe_that_never_had_a_verdict() {
    let mut view = samples::view(&[(1, "unknown")], &[]);
    view.troubled[0].status.since = None;
    let text = digest(&site(), &view);
    assert_eq!(text.tables[1].1[0][..3], ["shop/checkout", "unknown", "-"]);
}

#[test]
fn hostile_text_does_nothing() {
    const HOSTILE: &str = "fault/\"'></textarea><img src=x>\u{202e}\u{1b}[2J";
    let bad = || HOSTILE.to_owned();
    let mut objects = json!({"items": [prober("a", true, true), {"status": {
        "address": "", "role": "", "condition": "",
    }}]});
    fill_with(&mut objects, HOSTILE, false);
    let (probers, members) = (of(objects.clone()), of(objects));
    let metadata = of(json!({"name": HOSTILE, "namespace": HOSTILE}));
    let voter = Some(of(json!({"prober": HOSTILE, "lastReason": HOSTILE})));
    let rows = vec![ProbeRow { metadata, target: bad(), voter, ..ProbeRow::default() }];
    let news = vec![News { service: bad(), headline: bad(), text: bad(), ..News::default() }];
    let state = ServiceState::Partly;
    let status = PublicStatus {
        title: bad(),
        home_url: bad(),
        services: vec![Service { name: bad(), state, regions: vec![bad()], ..Service::default() }],
        news: news.clone(),
        planned: vec![PlannedWork { services: vec![bad()], ..PlannedWork::default() }],
        ..PublicStatus::default()
    };
    let editor = NewsEditor { namespace: bad(), service: bad(), news, ..NewsEditor::default() };
    let form =
        Login { person: Some(bad()), problem: bad(), provider: Some(bad()), has_session: true };
    let site = site();
    for page in [
        fleet(&site, &Fleet { words: bad(), probers, members, ..Fleet::default() }),
        probes(&site, &ProbeList { words: bad(), total: 999, rows, ..ProbeList::default() }),
        status_page(&status, &Zone::default(), "a.css"),
        status_feed(&status),
        news_editor(&site, &editor),
        login(&site.assets, &form),
    ] {
        assert!(page.contains("&lt;img src=x&gt;"), "{page}");
        for part in ["<img", "\"'", "\u{202e}", "\u{1b}", " style="] {
            assert!(!page.contains(part), "{part:?} is in {page}");
        }
    }
}

#[test]
fn badge_is_not_green_without_a_quorum_and_keeps_the_uptime_private() {
    for (is_live, expected) in [(true, "&lt;a&gt;: Working"), (false, "&lt;a&gt;: Not known")] {
        let services = vec![Service { name: "<a>".into(), ..Service::default() }];
        let all = badges(&PublicStatus { is_live, services, ..PublicStatus::default() });
        assert_eq!(all.len(), 2, "{all:?}");
        assert!(all[1].1.contains(expected), "{all:?}");
    }
}

#[test]
fn news_without_an_incident_claims_no_problem() {
    let until = Some(jiff::Timestamp::MAX);
    let news = vec![News {
        headline: "We have moved.".into(),
        is_current: true,
        until,
        ..News::default()
    }];
    let page = status_page(&PublicStatus { news, ..PublicStatus::default() }, &Zone::default(), "");
    assert_eq!(sentence(&page), "We have moved.");
    assert!(!page.contains("working on it"), "{page}");
}
