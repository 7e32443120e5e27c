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
        (true, true, "Prober fra-2 is unhealthy."),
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
    assert_eq!(head(["aborted", "failed"]), "outage failed the last time.");
    assert_eq!(head(["passed", "failed"]), "The latest game day passed.");
}

#[test]
fn status_page_begins_with_the_worst_service() {
    use ServiceState::*;
    for (states, expected) in [
        ([Working, Working], "All services are operational."),
        ([Working, Unknown], "There is no data for Search."),
        ([Partly, Maintenance], "Shop is degraded."),
        ([Down, Down], "Shop and Search are down."),
    ] {
        let service =
            |(name, state): (&str, _)| Service { name: name.into(), state, ..Service::default() };
        let services = ["Shop", "Search"].into_iter().zip(states).map(service).collect();
        let status = PublicStatus { services, ..PublicStatus::default() };
        assert_eq!(sentence(&status_page(&status, &Zone::default(), "a.css")), expected);
    }
}

fn outage(start_s: i64, seconds: u64) -> ServiceOutage {
    let at = |second| jiff::Timestamp::from_second(second).expect("a time");
    let end = at(start_s + seconds as i64);
    ServiceOutage { start: at(start_s), end, seconds, ..ServiceOutage::default() }
}

fn shop_status(state: ServiceState, outages: Vec<ServiceOutage>) -> PublicStatus {
    let services = vec![Service { name: "Shop".into(), state, outages, ..Service::default() }];
    PublicStatus { services, ..PublicStatus::default() }
}

#[test]
fn status_page_and_feed_list_only_finished_outages_as_past() {
    use ServiceState::*;
    for (state, shows_ongoing) in [(Down, true), (Partly, true), (Working, false)] {
        let ongoing = ServiceOutage { is_ongoing: true, ..outage(600, 720) };
        let status = shop_status(state, vec![ongoing, outage(60, 155)]);
        let zone = Zone::default();

        for page in [status_page(&status, &zone, "a.css"), status_feed(&status, &zone)] {
            let page = page.replace('\u{a0}', " ");
            assert_eq!(page.matches("Shop was down for").count(), 1, "{page}");
            assert!(page.contains("Shop was down for 2 min 35 s."), "{page}");
            assert!(page.contains("From 1 Jan 00:01:00 to 00:03:35 UTC."), "{page}");
            assert_eq!(page.contains("Since 1 Jan 00:10:00 UTC."), shows_ongoing, "{page}");
            assert!(!page.contains("uptime"), "{page}");
        }
    }
}

#[test]
fn outage_without_current_results_stays_listed_in_the_past_tense() {
    for state in [ServiceState::Unknown, ServiceState::Maintenance] {
        let ongoing = ServiceOutage { is_ongoing: true, ..outage(55, 61) };

        let page = status_page(&shop_status(state, vec![ongoing]), &Zone::default(), "a.css");

        let page = page.replace('\u{a0}', " ");
        assert!(page.contains("Ongoing incidents"), "{page}");
        assert!(page.contains("Shop was down for at least 1 min 1 s."), "{page}");
    }
}

#[test]
fn uptime_below_the_full_one_is_not_called_no_downtime() {
    let mut status = shop_status(ServiceState::Working, Vec::new());
    status.services[0].days =
        vec![crate::public::Day { down_seconds: Some(0), ..Default::default() }];
    status.services[0].uptime = Some(0.91);

    let page = status_page(&status, &Zone::default(), "a.css");

    assert!(page.contains("uptime, no outage"), "{page}");
}

#[test]
fn outage_says_why_it_is_shorter_than_its_times() {
    let one = ServiceOutage { seconds: 47, no_data_seconds: 14, ..outage(55, 61) };
    let status = shop_status(ServiceState::Working, vec![one]);
    let zone = Zone::default();

    for page in [status_page(&status, &zone, "a.css"), status_feed(&status, &zone)] {
        let page = page.replace('\u{a0}', " ");
        assert!(page.contains("Shop was down for at least 47 s."), "{page}");
        assert!(page.contains("00:00:55 to 00:01:56 UTC, including 14 s without data."), "{page}");
    }
}

#[test]
fn outage_with_an_unseen_end_has_a_least_length() {
    let one = ServiceOutage { end_unseen: true, ..outage(55, 61) };
    let status = shop_status(ServiceState::Working, vec![one]);
    let zone = Zone::default();

    for page in [status_page(&status, &zone, "a.css"), status_feed(&status, &zone)] {
        let page = page.replace('\u{a0}', " ");
        assert!(page.contains("Shop was down for at least 1 min 1 s."), "{page}");
        assert!(page.contains("00:00:55 to at least 00:01:56 UTC."), "{page}");
    }
}

#[test]
fn recurring_errors_have_their_rate_and_one_length() {
    let one = ServiceOutage { is_partial: true, error_percent: Some(30), ..outage(0, 480) };
    let status = shop_status(ServiceState::Working, vec![one]);

    let page = status_page(&status, &Zone::default(), "a.css").replace('\u{a0}', " ");

    assert!(page.contains("Shop had errors for 8 min, with an error rate of 30 %."), "{page}");
}

#[test]
fn service_lacks_data_only_from_its_silent_region() {
    let ongoing = ServiceOutage { is_ongoing: true, is_partial: true, ..outage(0, 120) };
    let mut status = shop_status(ServiceState::Working, vec![ongoing]);
    status.services[0].regions_without_data = Some(vec!["Europe".to_owned()]);

    let page = status_page(&status, &Zone::default(), "a.css").replace('\u{a0}', " ");

    assert_eq!(sentence(&page), "There is no data for Shop from some regions.");
    assert!(page.contains("Operational; no data from Europe"), "{page}");
    assert!(page.contains("Shop was degraded for at least 2 min."), "{page}");
}

#[test]
fn outage_keeps_its_id_in_the_feed_when_it_ends() {
    for one in [ServiceOutage { is_ongoing: true, ..outage(60, 10) }, outage(60, 155)] {
        let feed = status_feed(&shop_status(ServiceState::Down, vec![one]), &Zone::default());

        assert!(feed.contains(":outage:53686f70:60000</id>"), "{feed}");
    }
}

#[test]
fn past_news_does_not_replace_the_length_of_its_outage() {
    let services = shop_status(ServiceState::Working, vec![outage(0, 120)]).services;
    let news =
        vec![News { service: "Shop".into(), headline: "We look.".into(), ..News::default() }];
    let status = PublicStatus { services, news, ..PublicStatus::default() };

    let page = status_page(&status, &Zone::default(), "a.css").replace('\u{a0}', " ");

    let (_, below) = page.split_once("Shop was down for 2 min.").expect(&page);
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
    view.affected[0].status.health.since = None;
    let text = digest(&site(), &view);
    assert_eq!(text.tables[1].1[0][..3], ["shop/checkout", "no data", "-"]);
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
    let check = of(json!({"probers": [{"lastReason": HOSTILE, "lastAt": "2026-12-23T03:00:00Z"}]}));
    let table =
        samples::table(vec![ProbeRow { metadata, check, targets: 1, ..ProbeRow::default() }]);
    let news = vec![News { service: bad(), headline: bad(), text: bad(), ..News::default() }];
    let state = ServiceState::Partly;
    let status = PublicStatus {
        title: bad(),
        home_url: bad(),
        services: vec![Service {
            name: bad(),
            state,
            regions: vec![bad()],
            outages: vec![outage(0, 1)],
            ..Service::default()
        }],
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
        overview(&site, &Overview { table, total: 1, ..Overview::default() }),
        status_page(&status, &Zone::default(), "a.css"),
        status_feed(&status, &Zone::default()),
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
    for (is_live, expected) in [(true, "&lt;a&gt;: Operational"), (false, "&lt;a&gt;: No data")] {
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

#[test]
fn demo_offers_its_button_only_to_a_viewer_who_may_start_faults() {
    for (may, expected) in [(site().may, true), (Permissions::default(), false)] {
        let page = overview(&Site { is_demo: true, may, ..site() }, &Overview::default());

        assert_eq!(page.contains(demo::START_PATH), expected, "{page}");
    }
}
