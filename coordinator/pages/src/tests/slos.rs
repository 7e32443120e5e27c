//! Tests that the pages about an SLO on metrics speak of neither runs nor probes, and never show an
//! unknown budget as a number.

use serde_json::{Value, json};

use super::head;
use super::samples::{self, of, site};
use super::truth::words;
use crate::ui::surroundings::{Event, EventKind, Spending, Surroundings};
use crate::*;

fn on_metrics() -> Value {
    let mut slo = samples::slo("shop", "");
    slo["status"]["unit"] = json!("events");
    slo["status"]["period"] = json!({
        "start": "2026-12-01T00:00:00Z", "end": "2027-01-01T00:00:00Z",
        "timeZone": "Europe/London", "name": "2026-12",
    });
    slo
}

/// The page of an SLO, and the list that has it.
fn pages(sample: &Value) -> [String; 2] {
    let view = SloPage { slo: of(sample.clone()), ..samples::slo_page("outage") };
    let all = of(json!({"items": [sample]}));
    [slo(&site(), &view), slos(&site(), &all, &Default::default(), "")]
}

#[test]
fn slo_on_metrics_has_events_and_its_period() {
    for page in pages(&on_metrics()) {
        let main = words(page.split("<footer").next().unwrap_or_default());
        assert!(main.contains("events") && main.contains("in 2026-12 (Europe/London)"), "{main}");
        assert!(!main.contains(" run"), "{main}");
        assert!(!page.contains("/probes/shop/"), "{page}");
    }
}

#[test]
fn unknown_budget_is_neither_left_nor_spent() {
    let mut sample = on_metrics();
    sample["status"]["budget"] = json!({"unknown": true});
    sample["status"]["sourceError"] = json!("connection refused");

    let [page, list] = pages(&sample);

    assert_eq!(head(&page)[2], "The budget of shop is not known.");
    assert!(head(&page)[3].contains("No data: connection refused."), "{page}");
    assert!(!page.contains("Budget left"), "{page}");
    assert!(words(&list).contains("no data: connection refusedunknown"), "{}", words(&list));
}

#[test]
fn incident_pays_before_an_older_maintenance_and_an_hour_pays_once() {
    let minute = |minute: i64| jiff::Timestamp::from_second(60 * minute).expect("a time");
    let event = |kind, from, to, counted| Event {
        kind,
        from: minute(from),
        to: Some(minute(to)),
        counted: Some(counted),
        ..Event::default()
    };
    let events =
        vec![event(EventKind::Incident, 70, 80, 30), event(EventKind::Maintenance, 60, 90, 25)];
    let around = Surroundings { events, ..Surroundings::default() };
    let spending = Spending { hours: vec![(1, 40)], window_hours: 24, ..Spending::default() };

    let costs = spending.costs(&around, minute(600));

    assert_eq!(costs.iter().map(|(_, bad)| bad.round()).collect::<Vec<_>>(), [30.0, 10.0]);
}

#[test]
fn remaining_budget_is_explained_only_below_the_objective() {
    for (bad, is_explained) in [(70.0, true), (0.0, false)] {
        let mut sample = samples::slo("shop", "web");
        sample["status"]["amounts"]["bad"] = json!(bad);

        let [page, _] = pages(&sample);

        assert_eq!(page.contains("sized for the whole window"), is_explained, "{page}");
    }
}
