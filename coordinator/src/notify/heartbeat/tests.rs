use probity_error::Error;
use probity_proto::v1::*;
use probity_rpc::address::AddressPolicy;

use super::*;
use crate::egress::Policy;
use crate::secrets::Secrets;

fn switch(namespace: &str, receiver: &str) -> HeartbeatConfig {
    HeartbeatConfig {
        namespace: namespace.to_owned(),
        receiver: receiver.to_owned(),
        ..HeartbeatConfig::default()
    }
}

fn state(receivers: &[(&str, &str)], rows: &[(&str, &str, u32)]) -> State {
    let mut state = State::default();
    for (namespace, name) in receivers {
        let resource = |kind: &str, spec: Spec| Resource {
            kind: kind.to_owned(),
            namespace: (*namespace).to_owned(),
            name: (*name).to_owned(),
            spec: Some(spec),
            ..Resource::default()
        };
        let route = RouteSpec { receivers: vec![(*name).to_owned()], ..RouteSpec::default() };
        // A receiver whose secret is missing has the name of the secret.
        let url_secret_ref = if *name == "no-secret" { "absent" } else { "" }.to_owned();
        let url = "http://127.0.0.1:1/".to_owned();
        let webhook = WebhookReceiver { url, url_secret_ref, ..WebhookReceiver::default() };
        let receiver = Some(Receiver::Webhook(webhook));
        let receiver = ReceiverSpec { receiver, ..Default::default() };
        state.put_resource(resource("Receiver", Spec::Receiver(receiver)));
        state.put_resource(resource("Route", Spec::Route(route)));
    }
    for (n, (namespace, receiver, attempts)) in rows.iter().enumerate() {
        let (namespace, receiver) = ((*namespace).to_owned(), (*receiver).to_owned());
        state.outbox.put(OutboxRecord {
            episode: n.to_string(),
            namespace,
            receiver,
            attempts: *attempts,
            ..OutboxRecord::default()
        });
    }
    state
}

fn checked(state: &State, switch: &HeartbeatConfig) -> Result<(), Error> {
    let stuck = state.outbox.iter().filter_map(|row| stuck_receiver(state, row, 0)).collect();
    let endpoints = Endpoints::new(
        Secrets::default(),
        Policy(AddressPolicy::LoopbackToo).into(),
        "unused".as_ref(),
    );
    let covered = covered_receivers(state, switch, &UrgentReceivers::of(state), 0)?;
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
    runtime.block_on(check_receivers(&covered, switch, &stuck, &endpoints))
}

#[test]
fn receiver_without_its_secret_stops_its_switch() {
    let state = state(&[("shop", "no-secret"), ("shop", "pager")], &[]);
    for (namespace, receiver, calls) in
        [("shop", "no-secret", false), ("shop", "", false), ("shop", "pager", true), ("", "", true)]
    {
        let checked = checked(&state, &switch(namespace, receiver));
        assert_eq!(checked.is_ok(), calls, "{namespace}/{receiver}: {checked:?}");
    }
}

#[test]
fn cluster_switch_is_silent_if_every_secret_is_missing() {
    let state = state(&[("shop", "no-secret")], &[]);
    let checked = checked(&state, &switch("", ""));
    assert!(
        checked.as_ref().is_err_and(|why| why.to_string().contains("\"absent\"")),
        "{checked:?}"
    );
}

fn state_with_blind_shop() -> State {
    let mut state = State::new();
    state.meta_mut().time_us = 100;
    // The page about `search` is not due yet.
    for (namespace, tell_at_us) in [("shop", 50), ("search", 150)] {
        let check = format!("{namespace}/web");
        let namespace = namespace.to_owned();
        state.checks.put(CheckRecord {
            check: check.clone(),
            namespace: namespace.clone(),
            ..Default::default()
        });
        let cause = BlindCause::NoProber.into();
        state.blind_checks.put(BlindCheckRecord { check, cause, tell_at_us, ..Default::default() });
        state.blindness.put(BlindnessRecord { namespace, ..Default::default() });
    }
    state
}

#[test]
fn blind_namespace_stops_the_cluster_switch_only_if_no_other_is_monitored() {
    let mut state = state_with_blind_shop();
    state.probers.put(ProberRecord { name: "p0".to_owned(), alive: true, ..Default::default() });

    assert!(check_probers(&state, &switch("", "")).is_ok());
    assert!(check_probers(&state, &switch("shop", "")).is_err());

    state.meta_mut().time_us = 200;
    assert!(check_probers(&state, &switch("", "")).is_err());
}

#[test]
fn blindness_stops_the_switches_of_its_namespace_and_of_the_cluster() {
    let state = state_with_blind_shop();
    for (namespace, calls) in [("", false), ("shop", false), ("search", true), ("other", true)] {
        let checked = check_probers(&state, &switch(namespace, ""));
        assert_eq!(checked.is_ok(), calls, "{namespace}: {checked:?}");
    }
}

#[test]
fn new_leader_calls_at_once_and_keeps_its_interval() {
    let now = Instant::now();
    let later = now + Duration::from_secs(30);
    for (next, leading, wanted) in [
        (NextCall::Never, true, NextCall::At(now)),
        (NextCall::At(later), true, NextCall::At(later)),
        (NextCall::At(later), false, NextCall::Never),
        (NextCall::Never, false, NextCall::Never),
    ] {
        assert_eq!(next.follow(leading, now), wanted, "{next:?}, leading: {leading}");
    }
}

#[test]
fn broken_receiver_of_a_team_stops_only_its_own_switch() {
    let state = state(
        &[("shop", "pager"), ("search", "chat"), ("search", "pager")],
        &[("search", "chat", 5), ("search", "pager", 1), ("shop", "pager", 4)],
    );
    for (namespace, receiver, calls) in [
        ("", "", true),
        ("shop", "", true),
        ("search", "", false),
        ("search", "chat", false),
        ("search", "pager", true),
        ("shop", "pager", true),
    ] {
        assert_eq!(
            checked(&state, &switch(namespace, receiver)).is_ok(),
            calls,
            "{namespace} {receiver}"
        );
    }
}

#[test]
fn receiver_that_never_answers_is_stuck_after_the_time_of_five_usual_attempts() {
    let state = state(&[("shop", "pager")], &[("shop", "pager", 2)]);
    for (last_status, seconds, is_stuck) in [(0, 134, false), (0, 135, true), (429, 500, false)] {
        let row =
            OutboxRecord { last_status, ..state.outbox.iter().next().cloned().unwrap_or_default() };
        let stuck = stuck_receiver(&state, &row, seconds * 1_000_000);
        assert_eq!(stuck.is_some(), is_stuck, "status {last_status} after {seconds} s");
    }
}

#[test]
fn switch_of_a_missing_receiver_is_silent() {
    let state = state(&[("shop", "pager")], &[]);
    assert!(checked(&state, &switch("shop", "pager")).is_ok());
    assert!(checked(&state, &switch("shop", "pagr")).is_err_and(|why| {
        why.to_string().contains("receiver pagr does not exist in namespace shop")
    }));
}

#[test]
fn cluster_switch_is_silent_if_no_receiver_can_be_notified() {
    let both = [("shop", "pager"), ("search", "chat")];
    assert!(
        checked(&state(&both, &[("shop", "pager", 5), ("search", "chat", 9)]), &switch("", ""))
            .is_err()
    );
    assert!(checked(&state(&both[..1], &[("shop", "pager", 5)]), &switch("", "")).is_err());
    assert!(
        checked(&state(&[], &[]), &switch("", "")).is_ok(),
        "without receivers nothing is stuck"
    );
    // Stuck deliveries to a deleted receiver do not count.
    assert!(checked(&state(&both[..1], &[("search", "chat", 9)]), &switch("", "")).is_ok());
}

#[test]
fn cluster_switch_stops_with_the_last_route() {
    let mut state = state(&[("shop", "pager"), ("search", "chat")], &[]);
    state.put_resource(Resource {
        kind: "SLO".to_owned(),
        namespace: "shop".to_owned(),
        name: "web".to_owned(),
        spec: Some(Spec::Slo(Default::default())),
        ..Resource::default()
    });
    let covered = |state: &State| {
        covered_receivers(state, &switch("", ""), &UrgentReceivers::of(state), 0).is_ok()
    };

    state.remove_resource(&resource_key("Route", "shop", "pager"));
    assert!(covered(&state), "another namespace can be notified");

    state.remove_resource(&resource_key("Route", "search", "chat"));
    assert!(!covered(&state));
}

#[test]
fn namespace_without_a_route_stops_its_switch_unless_it_is_only_scraped() {
    let mut state = state(&[("shop", "pager")], &[]);
    let calls = |state: &State| checked(state, &switch("shop", "")).is_ok();
    state.remove_resource(&resource_key("Route", "shop", "pager"));
    assert!(calls(&state), "it has no alert rules");

    state.put_resource(Resource {
        kind: "SLO".to_owned(),
        namespace: "shop".to_owned(),
        name: "web".to_owned(),
        spec: Some(Spec::Slo(Default::default())),
        ..Resource::default()
    });
    assert!(!calls(&state), "its receiver gets nothing");

    state.remove_resource(&resource_key("Receiver", "shop", "pager"));
    assert!(calls(&state), "Prometheus may scrape its alerts");

    for resolved in [false, true] {
        let episode = "shop/web/fast#1".to_owned();
        state.outbox.put(OutboxRecord { episode, resolved, ..OutboxRecord::default() });
        assert_eq!(calls(&state), resolved, "an alert has lost its receiver");
    }
}
