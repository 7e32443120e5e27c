//! Namespaces that share the probers and the stored records of one cluster.

use probity_proto::v1::*;

use super::places::*;
use crate::common::*;

fn tills(count: usize) -> Vec<Resource> {
    let till =
        |n| Resource { namespace: "retail".to_owned(), ..site(&format!("n{n}-till"), |_| {}) };
    (0..count).map(till).collect()
}

#[test]
fn alert_storm_keeps_the_past_incident_of_another_namespace() {
    let mut places = Places::healthy(&["home"], shop());
    places.fail(&[""]);
    places.run(60);
    places.fail(&[]);
    places.run(900);
    places.world.is_unchecked = true;
    places.world.put(tills(520));

    places.set("", "till", Reason::ConnectRefused);
    for _ in 0..8 {
        places.step(10 * S);
    }

    let episodes = &places.world.state.episodes;
    assert!(episodes.len() > 500, "{} episodes", episodes.len());
    assert_eq!(episodes.prefix("default/").filter(|e| e.rule == "down").count(), 1);
}

fn overload_tickets(mut headings: Vec<String>) -> Vec<String> {
    headings.retain(|heading| heading.contains("is overloaded"));
    headings
}

#[test]
fn lasting_overload_is_one_ticket_that_names_the_namespace() {
    let mut places = Places::healthy(&["home"], [shop(), tills(20)].concat());

    places.set("", "", Reason::Overloaded);
    let ticket = "NOTICE: prober home is overloaded: namespace retail has";
    assert_notified(overload_tickets(places.run(120)), &[ticket]);

    places.fail(&[]);
    assert_notified(overload_tickets(places.run(660)), &["RESOLVED"]);
}

#[test]
fn one_stall_opens_no_overload_ticket() {
    let mut places = Places::healthy(&["home"], tills(20));

    places.set("", "", Reason::Overloaded);
    let mut headings = places.step(300 * S);
    places.fail(&[]);
    headings.extend(places.run(60));

    assert_eq!(overload_tickets(headings), NOTHING);
}
