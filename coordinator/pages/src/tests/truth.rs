//! Tests that the pages say only what the runs show: after a repair, without probers, and when one
//! outage sets off many alerts.

use serde_json::{Value, json};

use super::head;
use super::samples::{self, alert, alert_in, of, outage, site, view};
use crate::ui::surroundings::{Event, Surroundings};
use crate::*;

const UP: (usize, &str) = (21, "up");

/// The text of a page, without markup.
pub(super) fn words(page: &str) -> String {
    let texts = page.split('<').map(|part| part.split_once('>').map_or(part, |(_, text)| text));
    texts.collect::<String>().replace('\u{a0}', " ")
}

fn list<S: serde::de::DeserializeOwned + schemars::JsonSchema>(item: &Value) -> S {
    of(json!({"items": [item]}))
}

/// The pages about checkout, whose burn-rate alert fires for an outage of 2 min 35 s. The page is
/// drawn 8 min after the outage began.
fn pages(state: &str, verdict: &str) -> [(&'static str, String); 6] {
    let outage = outage(state, 155);
    let (mut burn, mut whole) = (alert("shop/page-1h", "page"), samples::whole());
    let (mut probe, budget) =
        (samples::probe("checkout", verdict), samples::slo("shop", "checkout"));
    burn["status"]["outage"] = outage.clone();
    whole["status"]["outage"] = outage.clone();
    if verdict == "down" {
        probe["status"]["health"]["outage"] = outage.clone();
        probe["status"]["checks"][0]["health"]["outage"] = outage.clone();
    }
    let mut first =
        Overview { slos: list(&budget), incidents: list(&whole), ..view(&[UP], &[&burn]) };
    if verdict != "up" {
        first.total += 1;
        first.affected.push(of(probe.clone()));
    }
    let events = vec![Event { outage: Some(of(outage)), ..Event::default() }];
    let one = ProbePage {
        probe: of(probe.clone()),
        slos: list(&budget),
        alerts: list(&burn),
        around: Surroundings { events, ..Surroundings::default() },
        ..ProbePage::default()
    };
    let case = Incident { probe: Some(of(probe)), ..samples::page_of(&whole) };
    let (site, objective) = (site(), SloPage { alerts: list(&burn), ..samples::slo_page("x") });
    [
        ("overview", overview(&site, &first)),
        ("incident", incident(&site, &case)),
        ("incidents", incidents(&site, &list(&whole), "")),
        ("probe", crate::probe(&site, &one)),
        ("slos", slos(&site, &list(&budget), &list(&burn), "")),
        ("slo", slo(&site, &objective)),
    ]
}

#[test]
fn burn_alert_of_a_repaired_service_says_that_it_is_recovering() {
    let all = pages("recovered", "up");
    for (name, page) in &all {
        assert_eq!(head(page)[0], "warn", "{name}");
        for claim in ["is failing", "has been down", "too fast", "Unacknowledged", "roll back"] {
            assert!(!page.contains(claim), "{name} says {claim:?}: {page}");
        }
    }
    for (name, page) in &all[..2] {
        let expected =
            "checkout is recovering: no failure since 03:06, after a problem of 2 min 35 s.";
        assert_eq!(head(page)[2], expected, "{name}");
    }
}

#[test]
fn outage_has_one_length_which_does_not_follow_the_clock() {
    for (state, verdict) in [("failing", "down"), ("unknown", "unknown"), ("recovered", "up")] {
        for (name, page) in &pages(state, verdict)[..4] {
            let text = words(page).replace("Up for 8 min", "");
            assert!(text.contains("2 min 35 s"), "{name}, {state}: {text}");
            assert!(!text.contains("8 min") && !text.contains("7 min"), "{name}, {state}: {text}");
        }
    }
}

#[test]
fn outage_without_runs_is_neither_failing_nor_over() {
    let all = pages("unknown", "unknown");
    let expected =
        "checkout failed for at least 2 min 35 s, and its state is not known since 03:06.";
    assert_eq!(head(&all[0].1)[2], expected);
    assert_eq!(head(&all[1].1)[2], expected);
    assert!(words(&all[2].1).contains("at least 2 min 35 s"), "{}", all[2].1);
    assert_eq!(head(&all[4].1)[2], "Too much data is missing or wrong to evaluate shop.");
}

#[test]
fn alerts_of_one_incident_are_one_problem() {
    let (down, mut dependent) =
        (alert("probe:checkout/down", "page"), alert("probe:cart/down", "page"));
    dependent["status"]["episode"] = json!("shop/probe:cart/down#8");
    let alerts = [&dependent, &alert("shop/ticket-3d", "ticket"), &down];

    let page = overview(&site(), &view(&[UP, (1, "down")], &alerts));

    let [_, _, sentence, more] = head(&page);
    assert_eq!(sentence, "checkout has been down for 8 min in all 2 zones.");
    assert!(more.contains("Failing in the same incident: cart."), "{more}");
    assert_eq!(page.matches("data-row").count(), 1, "{page}");
    assert_eq!(page.matches(" ack\"").count(), 1, "{page}");
}

#[test]
fn fifty_failures_are_a_short_table_and_none_can_wait() {
    let name = |i: u64| format!("web-{i:02}");
    let alerts: Vec<Value> =
        (0..50).map(|i| alert_in(i + 1, &format!("probe:{}/down", name(i)), "page")).collect();
    let affected = (30..50).map(|i| of(samples::probe(&name(i), "down"))).collect();
    let shown = view(&[(50, "down")], &alerts.iter().collect::<Vec<_>>());
    let shown = Overview { affected, affected_more: 30, ..shown };

    let page = overview(&site(), &shown);

    let [_, _, sentence, more] = head(&page);
    assert_eq!(sentence, "web-30, web-31 and 48 more are failing.");
    assert_eq!(more, "0 of these 50 incidents are acknowledged. 0 of 50 probes are up.");
    assert_eq!(page.matches("data-row").count(), 12, "{page}");
    assert!(page.contains("And 38 more.") && !page.contains("can wait"), "{page}");
}

#[test]
fn probe_that_is_down_comes_before_an_incident_that_has_recovered() {
    let mut old = alert("search/page-1h", "page");
    old["status"]["outage"] = outage("recovered", 155);

    let [_, _, sentence, more] = head(&overview(&site(), &view(&[UP, (1, "down")], &[&old])));

    assert_eq!(sentence, "checkout has been down for 8 min in all 2 zones.");
    assert!(more.starts_with("search is recovering."), "{more}");
}

#[test]
fn incident_advises_only_the_rollback_of_its_notification() {
    let mut case = samples::incident("undo checkout");
    assert!(!incident(&site(), &case).contains("<pre class=\"command\"><code>undo checkout"));

    case.episode.status.incident = 3;
    assert!(!incident(&site(), &case).contains("roll back"), "the alert is from an older incident");

    case.episode.status.incident = 7;
    case.episode.status.explanation.as_mut().expect("words").rollback = None;
    assert!(!incident(&site(), &case).contains("roll back"), "other deploys have rollbacks");
}

#[test]
fn game_day_is_the_last_failure_only_if_it_caused_an_incident() {
    let mut case = samples::incident("v2");
    assert!(!words(&incident(&site(), &case)).contains("The last time"));

    let game_day = case.around.events.last_mut().expect("the game day");
    game_day.incidents.push(3);

    assert!(words(&incident(&site(), &case)).contains("The last time"));
}

#[test]
fn time_of_the_first_delivery_does_not_move() {
    let mut whole = samples::whole();
    let mut later = whole["status"]["alerts"][0].clone();
    later["status"]["receivers"] = json!([{"receiver": "oncall", "covered": true}]);
    whole["status"]["alerts"][0]["status"]["receivers"] = json!([{
        "receiver": "oncall", "delivered": true,
        "firstDeliveredAt": "2026-12-23T03:05:00Z", "deliveredAt": "2026-12-23T03:11:00Z",
    }]);
    whole["status"]["alerts"].as_array_mut().expect("a list").push(later);

    let text = words(&incident(&site(), &samples::page_of(&whole)));

    assert_eq!(text.matches("oncall").count(), 1, "{text}");
    assert!(text.contains("oncall: delivered at 03:05."), "{text}");
}

#[test]
fn one_delivered_alert_does_not_hide_a_rejected_one() {
    let mut whole = samples::whole();
    let mut later = whole["status"]["alerts"][0].clone();
    later["status"]["receivers"] = json!([{"receiver": "oncall", "lastError": "status 500"}]);
    whole["status"]["alerts"].as_array_mut().expect("a list").push(later);

    let text = words(&incident(&site(), &samples::page_of(&whole)));

    assert!(text.contains(", but not each alert: status 500."), "{text}");
}

#[test]
fn probe_counts_each_prober_once() {
    let mut probe = samples::probe("checkout", "up");
    probe["status"]["target"] = json!("3 targets");
    probe["status"]["checkCount"] = json!(3);
    let shown = ProbePage { probe: of(probe), around: samples::around("v2"), ..Default::default() };

    assert_eq!(
        head(&crate::probe(&site(), &shown))[3],
        "http 3 targets, every 30 s from 2 probers."
    );
}

fn site_with(status: Value) -> Site {
    Site { status: of(status), ..site() }
}

#[test]
fn blindness_is_the_headline_and_cannot_wait() {
    let site = site_with(json!({"checks": {"blind": 20, "blindSince": "2026-12-23T03:10:00Z"}}));
    let (mut blind, mut old) = (alert_in(9, "fleet:probers/blind", "page"), alert("a/b", "page"));
    blind["status"]["outage"] = Value::Null;
    old["status"]["outage"] = outage("unknown", 155);
    let ticket = alert_in(10, "prober:fra-1/silent", "ticket");
    // The alert fires a minute after the probers fell silent.
    for (alerts, tone) in [(&[&ticket][..], "warn"), (&[&old, &ticket, &blind], "bad")] {
        let page = overview(&site, &view(&[(20, "unknown")], alerts));

        let [class, _, sentence, more] = head(&page);
        assert_eq!(
            [class, sentence],
            [tone, "Probity has no data: it gets no results of 20 checks."]
        );
        assert!(more.ends_with("since 03:10. 0 of 20 probes are known to be up."), "{more}");
        assert!(!more.contains("can wait") && !more.contains("not paging"), "{page}");
    }
    assert!(head(&fleet(&site, &Fleet::default()))[2].starts_with("Probity has no data"));
}

#[test]
fn outage_that_a_prober_sees_comes_before_blind_checks() {
    let site = site_with(json!({"checks": {"blind": 1}}));
    let shown = view(&[UP, (1, "down")], &[&alert("probe:checkout/down", "page")]);

    let [_, _, sentence, more] = head(&overview(&site, &shown));

    assert_eq!(sentence, "checkout has been down for 8 min in all 2 zones.");
    assert!(more.contains("Probity has no data: it gets no results of 1 check."), "{more}");

    let mut shown = shown;
    shown.affected[0].status.kind = "push".to_owned();
    assert!(
        head(&overview(&site, &shown))[2].starts_with("Probity has no data"),
        "no prober sees it"
    );
}

#[test]
fn dead_coordinator_is_named_and_not_counted() {
    let members = [("a", true), ("b", true), ("c", false)];
    let members = members.map(|(name, is_up)| json!({"name": name, "reachable": is_up}));
    let site = site_with(json!({"members": members}));

    let quiet = overview(&site, &view(&[UP], &[]));
    let down = view(&[UP, (1, "down")], &[&alert("probe:checkout/down", "page")]);

    assert_eq!(
        head(&quiet)[..3],
        ["warn", "a coordinator is silent", "Coordinator c is unreachable."]
    );
    assert!(words(&quiet).contains("2 of 3 coordinators"), "{quiet}");
    assert!(head(&overview(&site, &down))[3].contains("Coordinator c is unreachable."));
}

#[test]
fn push_check_has_reports_instead_of_probers() {
    for (verdict, last, expected) in [
        ("unknown", None, "It has not reported yet."),
        ("up", Some("good"), "Last report02:03"),
        ("down", Some("job_silent"), "backupDown since 03:04"),
    ] {
        let mut job = samples::probe("backup", verdict);
        let last_report = last.map(|_| "2026-12-23T02:03:00Z");
        job["status"]["kind"] = json!("push");
        job["status"]["lastReason"] = json!(last);
        job["status"]["push"] =
            json!({"lastReportAt": last_report, "lateAt": "2026-12-23T04:30:00Z"});

        let page = crate::probe(&site(), &ProbePage { probe: of(job), ..ProbePage::default() });

        assert!(words(&page).contains(expected), "{page}");
        assert!(words(&page).contains("Late after04:30 in 1 h 18 min"), "{page}");
        assert!(!page.contains("Probers") && !head(&page)[3].contains("prober"), "{page}");
    }
}

#[test]
fn delivery_about_an_earlier_outage_is_not_shown_for_a_new_incident() {
    let accepted = |at| json!([{"receiver": "oncall", "delivered": true, "firstDeliveredAt": at}]);
    let mut whole = samples::whole();
    let mut old = whole["status"]["alerts"][0].clone();
    old["status"]["receivers"] = accepted("2026-12-23T02:40:00Z");
    whole["status"]["alerts"][0]["status"]["receivers"] = accepted("2026-12-23T03:05:00Z");
    whole["status"]["alerts"].as_array_mut().expect("a list").push(old);

    let text = words(&incident(&site(), &samples::page_of(&whole)));

    assert!(text.contains("oncall: delivered at 03:05.") && !text.contains("02:40"), "{text}");
}

#[test]
fn cause_is_named_with_its_own_outage() {
    let (mut whole, mut own) = (samples::whole(), outage("recovered", 120));
    (own["seconds"], own["relapses"]) = (json!(65), json!(1));
    whole["status"]["probes"] = json!(["shop/checkout", "shop/cart"]);
    whole["status"]["outage"] = outage("recovered", 300);
    whole["status"]["probeOutages"] =
        json!({"shop/checkout": own, "shop/cart": outage("ended", 300)});
    let probe = Some(of(samples::probe("checkout", "up")));
    let mut firing = alert("probe:checkout/slow", "page");
    firing["status"]["outage"] = own;

    let one = head(&incident(&site(), &Incident { probe, ..samples::page_of(&whole) }));
    let first = Overview { incidents: list(&whole), ..view(&[UP], &[&firing]) };

    assert!(one[2].ends_with("since 03:06, after a problem of 2 min, on and off."), "{}", one[2]);
    assert!(one[3].contains("Together they failed for 5 min."), "{}", one[3]);
    assert_eq!(head(&overview(&site(), &first))[2], one[2]);
}

#[test]
fn overview_shows_how_the_new_outage_of_an_old_alert_is_handled() {
    let accepted = |at| json!([{"receiver": "oncall", "delivered": true, "firstDeliveredAt": at}]);
    let (mut old, mut new) = (alert("shop/page-1h", "page"), alert("probe:checkout/down", "page"));
    old["status"]["receivers"] = accepted("2026-12-23T02:40:00Z");
    new["status"]["receivers"] = json!([{"receiver": "oncall", "suppressed": true}]);
    new["status"]["heldBy"] = json!([{"what": "maintenance db"}]);
    let held = words(&overview(&site(), &view(&[UP, (1, "down")], &[&old, &new])));
    assert!(held.contains("Notifications are suppressed by maintenance db."), "{held}");

    let unsent = json!([{"receiver": "oncall", "suppressed": true, "resolved": true}]);
    for (receivers, expected) in [
        (accepted("2026-12-23T03:05:00Z"), "Delivered to oncall at 03:05."),
        (unsent, "No receiver was notified."),
    ] {
        let mut whole = samples::whole();
        whole["status"]["alerts"][0]["status"]["state"] = json!("resolved");
        whole["status"]["alerts"][0]["status"]["receivers"] = receivers;
        let shown = Overview { incidents: list(&whole), ..view(&[UP], &[&old]) };
        let text = words(&overview(&site(), &shown));
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn incident_shows_each_probe_with_its_own_error() {
    let mut shown = samples::incident("v2");
    shown.whole.status.probes.push("shop/cart".to_owned());
    for (probe, error) in [("checkout", "refused"), ("cart", "status 503")] {
        let mut episode = shown.episode.status.clone();
        episode.explanation.as_mut().expect("an explanation").facts[0].text = error.to_owned();
        shown.affected.push(Affected {
            namespace: "shop".to_owned(),
            probe: probe.to_owned(),
            shown_name: probe.to_uppercase(),
            episode,
            ..Affected::default()
        });
    }

    let text = words(&incident(&site(), &shown));

    for part in ["CHECKOUT: refused", "CART: status 503", "Its probes: CHECKOUT and CART."] {
        assert!(text.contains(part), "{part} is not in {text}");
    }
}

#[test]
fn incident_of_slow_runs_has_no_failed_runs() {
    let (mut whole, mut slow) = (samples::whole(), outage("ended", 120));
    slow["kind"] = json!("slow");
    slow["slowRuns"] = json!(3);
    whole["status"]["outage"] = slow;

    let text = words(&incident(&site(), &samples::page_of(&whole)));

    assert!(text.contains("heckout was slow for 2 min") && text.contains("Slow runs"), "{text}");
    assert!(!text.contains("Failed runs"), "{text}");
}

#[test]
fn overview_gives_the_delivery_of_a_recurrence() {
    let accepted = |at| json!([{"receiver": "oncall", "delivered": true, "firstDeliveredAt": at}]);
    let (mut whole, mut again) = (samples::whole(), alert("probe:checkout/down", "page"));
    whole["status"]["alerts"][0]["status"]["state"] = json!("resolved");
    whole["status"]["alerts"][0]["status"]["receivers"] = accepted("2026-12-23T03:05:00Z");
    again["status"]["receivers"] = accepted("2026-12-23T03:10:00Z");
    again["status"]["outage"] = outage("failing", 480);
    again["status"]["outage"]["recurredAt"] = json!("2026-12-23T03:09:00Z");

    let shown = Overview { incidents: list(&whole), ..view(&[UP], &[&again]) };

    let text = words(&overview(&site(), &shown));
    assert!(text.contains("Delivered to oncall at 03:10."), "{text}");
}
