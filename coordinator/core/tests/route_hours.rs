//! Routes with hours: what waits for the morning, and what does not.

use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;
use crate::on_call::*;

const NOTHING: [&str; 0] = [];

/// A probe that has just broken, and a closed route to `chat` that escalates after 30 s.
fn night(severity: &str, always: &[&str]) -> OnCall {
    let mut probe = watched("web", "shop", 1, &[]);
    if let Some(Spec::Probe(spec)) = &mut probe.spec {
        spec.alerts[0].severity = severity.to_owned();
    }
    let escalate = vec![Escalation { after_us: 30 * S as u64, receivers: names(&["second"]) }];
    let route = RouteSpec { hours: Some(RouteHours::default()), escalate, ..to(&["chat"]) };
    let always = resource("Route", "always", Spec::Route(to(always)));
    let mut shop = OnCall::new(route, vec![probe, always]);
    switch(&mut shop, false);
    shop.break_(&["web"]);
    shop
}

fn switch(shop: &mut OnCall, is_open: bool) {
    let route = RouteHoursRecord {
        namespace: "default".to_owned(),
        route: "all".to_owned(),
        hours: Some(RouteHours::default()),
        is_open,
        until_us: shop.world.time_us + HOUR,
        since_us: 0,
    };
    shop.world.apply(Op::SwitchRoutes(SwitchRoutes { routes: vec![route] }));
}

#[test]
fn ticket_and_its_escalation_wait_for_the_morning() {
    let mut shop = night("ticket", &[]);
    assert_eq!(shop.run(60), NOTHING);

    switch(&mut shop, true);

    assert_eq!(shop.run(25), ["chat firing web"]);
    assert_eq!(shop.run(10), ["second escalated web"]);
}

#[test]
fn ticket_that_ends_in_the_night_is_not_sent() {
    let mut shop = night("ticket", &[]);
    shop.run(10);
    shop.break_(&[]);
    shop.run(10);

    switch(&mut shop, true);

    assert_eq!(shop.run(10), NOTHING);
}

#[test]
fn page_without_another_receiver_goes_at_once_and_escalates() {
    assert_eq!(night("page", &[]).run(40), ["chat firing web", "second escalated web"]);
}

#[test]
fn page_waits_only_while_another_receiver_works() {
    assert_eq!(night("page", &["pager"]).run(60), ["pager firing web"]);

    let mut shop = night("page", &["pager"]);
    shop.is_unreachable = true;
    shop.run(10);
    shop.is_unreachable = false;

    assert_eq!(shop.run(2), ["chat firing web", "pager firing web"]);
}

#[test]
fn only_a_page_still_escalates_after_the_route_has_closed() {
    for (severity, wanted) in [("page", &["second escalated web"][..]), ("ticket", &[])] {
        let mut shop = night(severity, &["hook"]);
        switch(&mut shop, true);
        shop.run(10);

        switch(&mut shop, false);

        assert_eq!(shop.run(40), wanted, "{severity}");
        shop.break_(&[]);
        assert!(shop.run(35).contains(&"chat resolved web".to_owned()), "{severity}");
    }
}

#[test]
fn ticket_whose_hold_ends_in_the_night_waits() {
    let mut shop = night("ticket", &[]);
    switch(&mut shop, true);
    let work = MaintenanceSpec {
        names: names(&["web"]),
        suppress_notifications: true,
        duration_us: 20 * S as u64,
        ..MaintenanceSpec::default()
    };
    shop.world.put(vec![resource("Maintenance", "work", Spec::Maintenance(work))]);
    shop.run(10);

    switch(&mut shop, false);

    assert_eq!(shop.run(60), NOTHING);
    switch(&mut shop, true);
    assert_eq!(shop.run(5), ["chat firing web"]);
}

#[test]
fn removing_the_hours_sends_what_has_waited() {
    let mut shop = night("ticket", &[]);
    shop.run(10);

    shop.world.put(vec![resource("Route", "all", Spec::Route(to(&["chat"])))]);

    assert_eq!(shop.run(2), ["chat firing web"]);
    assert!(shop.world.state.route_hours.is_empty());
}

#[test]
fn page_does_not_wait_behind_an_unconfirmed_message_of_the_last_release() {
    let mut shop = night("page", &["hook"]);
    assert_eq!(shop.run(10), ["hook firing web"]);
    let row = shop.world.state.outbox.iter().find(|row| row.receiver == "hook").expect("a row");
    let done = vec![EffectDone {
        episode: row.episode.clone(),
        receiver: row.receiver.clone(),
        revision: row.revision,
        delivered: true,
        at_us: shop.world.time_us,
        error: "unconfirmed: a login page".to_owned(),
        ..EffectDone::default()
    }];

    shop.world.apply(Op::EffectsDone(EffectsDone { done }));

    assert_eq!(shop.run(2), ["chat firing web"]);
}
