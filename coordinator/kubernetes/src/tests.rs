//! Tests the operator's decisions, from objects and resources to plans, statuses and Events.

use std::collections::HashMap;
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use probity_api::{Discovery, HealthState, HeldTargets, Probe, Verdict};
use probity_proto::ResourceKind;
use probity_resources::manifests::Experiment;
use probity_rpc::v1::diagnosis::Reach;
use probity_rpc::v1::{Diagnosis, DownTarget};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::errands::{self, Errand};
use crate::experiments::Readiness;
use crate::model::{ACCEPT_TARGETS, Config, Health, Key, Stored};
use crate::status::{self, Evidence};
use crate::wanted::Wanted;
use crate::{conditions, events, plan};

fn config() -> Config {
    Config { name: "test".to_owned(), namespaces: [].into(), trusted: [].into() }
}

fn key() -> Key {
    Key { namespace: "shop".to_owned(), kind: ResourceKind::Probe, name: "web".to_owned() }
}

fn annotated(mut spec: Value, annotations: Value) -> Wanted {
    spec["target"] = json!("http://web/");
    let object = json!({"metadata": {"generation": 1, "annotations": annotations}, "spec": spec});
    Wanted::new(&config(), &key(), serde_json::from_value(object).expect("an object"), None)
}

fn probe(spec: Value) -> Wanted {
    annotated(spec, json!({}))
}

fn stored(verdict: Verdict, reach: Reach) -> Stored {
    let down = DownTarget { target: "http://web/".to_owned(), reason: "dns_nxdomain".to_owned() };
    let diagnosis =
        Diagnosis { reach: reach.into(), down: 3, first_down: vec![down], ..Default::default() };
    let state = if verdict == Verdict::Down { HealthState::Down } else { HealthState::Up };
    let health = probity_api::Health::of(state);
    Stored {
        content: probe(json!({})).document.expect("valid").content,
        updated_at: None,
        health: Health::Probe(Box::new(Probe { verdict, health, ..Probe::default() })),
        diagnosis: Some(diagnosis),
    }
}

fn read(stored: &Stored) -> Evidence<'_> {
    Evidence::Read { stored: Some(stored), failure: None }
}

/// Writes the status. Returns the reasons of its Events, or `None` if nothing is written.
fn report(wanted: &mut Wanted, evidence: Evidence<'_>) -> Option<String> {
    let before = wanted.object.clone();
    let status = status::update(&config(), &key(), wanted, evidence, Timestamp::now())?;
    wanted.object.data["status"] = json!(status);
    let news = events::news(&before, &wanted.object);
    Some(Vec::from_iter(news.into_iter().map(|event| event.reason)).join(" "))
}

#[test]
fn condition_is_true_only_with_evidence() {
    let good = stored(Verdict::Up, Reach::Routed);
    let unrouted = stored(Verdict::Up, Reach::NoRoute);
    let of_old_leader = Stored { diagnosis: None, ..stored(Verdict::Up, Reach::Routed) };
    for (spec, evidence, expected) in [
        (json!({}), read(&good), "Ready Up Notifies"),
        (json!({}), read(&unrouted), "Ready Up"),
        (json!({}), read(&of_old_leader), "Ready Up"),
        (json!({}), Evidence::Unreachable("no quorum"), ""),
        (json!({}), Evidence::Stopping, ""),
        (json!({"interval": "77s"}), read(&good), ""),
        (json!({"intervall": "5s"}), read(&good), "Stalled"),
        (json!({"dependsOn": "other/db"}), read(&good), "Stalled"),
    ] {
        let mut wanted = probe(spec.clone());
        report(&mut wanted, evidence);
        let holding = conditions::all(&wanted.object).into_iter().filter(|c| c.status == "True");
        assert_eq!(Vec::from_iter(holding.map(|c| c.type_)).join(" "), expected, "{spec}");
    }
}

#[test]
fn only_a_change_causes_a_write_and_only_failure_an_event() {
    let mut wanted = probe(json!({}));
    for (verdict, reach, expected) in [
        (Verdict::Up, Reach::NoAlert, Some("")),
        (Verdict::Up, Reach::NoAlert, None),
        (Verdict::Down, Reach::NoRoute, Some("Down NoRoute")),
        (Verdict::Down, Reach::NoRoute, None),
        (Verdict::Down, Reach::ReceiverFails, Some("ReceiverFails")),
        (Verdict::Up, Reach::Routed, Some("Up Routed")),
    ] {
        let written = report(&mut wanted, read(&stored(verdict, reach)));
        assert_eq!(written.as_deref(), expected, "{reach:?}");
    }
}

#[test]
fn failing_target_is_named_with_the_full_name_of_a_service() {
    let mut wanted = probe(json!({}));
    report(&mut wanted, read(&stored(Verdict::Down, Reach::Routed)));
    assert_eq!(
        conditions::find(&wanted.object, "Up").expect("a condition").message,
        "down: http://web/ (dns_nxdomain; for a Service, write web.shop.svc) and 2 more"
    );
}

#[test]
fn condition_follows_the_status_and_not_the_verdict() {
    for (verdict, state, expected) in [
        (Verdict::Up, HealthState::Degraded, (Some(true), "Degraded")),
        (Verdict::Down, HealthState::NoData, (None, "NoVerdict")),
    ] {
        let probe = Probe { verdict, health: probity_api::Health::of(state), ..Probe::default() };

        let (holds, reason, _) = crate::health::verdict(&key(), &probe, None);

        assert_eq!((holds, reason), expected);
    }
}

#[test]
fn annotation_accepts_only_the_set_that_it_names() {
    let held = Some(HeldTargets { revision: 2, ..HeldTargets::default() });
    let discovery = Some(Discovery { held, ..Discovery::default() });
    let health = Health::Probe(Box::new(Probe { discovery, ..Probe::default() }));
    let stored = Stored { health, ..stored(Verdict::Up, Reach::Routed) };
    let accept = Some(Errand::AcceptTargets { revision: 2 });
    for (value, expected) in [("2-0", accept), ("1-0", None), ("2-7", None), ("true", None)] {
        let wanted = annotated(json!({}), json!({ACCEPT_TARGETS: value}));
        assert_eq!(errands::find(&key(), &wanted, &stored), expected, "{value}");
    }
}

#[test]
fn plan_touches_only_own_resources_of_complete_lists() {
    for (spec, is_own, is_listed, expected) in [
        (Some(json!({"interval": "77s"})), true, true, Some((1, 0))),
        (Some(json!({"interval": "77s"})), false, true, None),
        (Some(json!({"intervall": "5s"})), true, true, None),
        (None, true, true, Some((0, 1))),
        (None, true, false, None),
        (None, false, true, None),
    ] {
        let wanted = HashMap::from_iter(spec.clone().map(|spec| (key(), probe(spec))));
        let mut old = stored(Verdict::Up, Reach::Routed);
        if !is_own {
            old.content.annotations = Value::Null;
        }
        let plans = plan::plans(&config(), &wanted, &[(key(), old)].into(), |_| is_listed);
        let counts = plans.get("shop").map(|plan| (plan.puts.len(), plan.deletes.len()));
        assert_eq!(counts, expected, "{spec:?}, own {is_own}, listed {is_listed}");
    }
}

#[test]
fn former_name_must_be_in_the_own_namespace() {
    for (former, is_valid) in [("old", true), ("shop/old", true), ("bank/old", false)] {
        let wanted = annotated(json!({}), json!({"probity/formerly": former}));

        assert_eq!(wanted.document.is_ok(), is_valid, "{former}");
    }
}

#[test]
fn rename_waits_until_the_former_object_is_deleted_and_takes_only_an_own_resource() {
    let former = Key { name: "old".to_owned(), ..key() };
    for (has_object, is_own, is_renamed) in
        [(false, true, true), (true, true, false), (false, false, false)]
    {
        let new = annotated(json!({}), json!({"probity/formerly": "old"}));
        let mut wanted = HashMap::from([(key(), new)]);
        wanted.extend(has_object.then(|| (former.clone(), probe(json!({})))));
        let mut old = stored(Verdict::Up, Reach::Routed);
        if is_own {
            old.content.annotations = json!({"probity.dev/owner": config().mark(&former)});
        }

        let plans = plan::plans(&config(), &wanted, &[(former.clone(), old)].into(), |_| true);

        let plan = plans.get("shop").cloned().unwrap_or_default();
        assert_eq!(plan.puts.contains_key(&key()), is_renamed, "{has_object}, {is_own}");
        assert!(plan.deletes.is_empty(), "{plan:?}");
    }
}

#[test]
fn experiment_waits_for_the_version_that_was_applied_with_it() {
    let seen = Instant::now();
    for (spec, name, round_after_s, may_start) in [
        (json!({}), "web", 5, true),
        (json!({}), "web", 0, false),
        (json!({}), "other", 5, false),
        (json!({"interval": "77s"}), "web", 5, false),
        (json!({"intervall": "5s"}), "web", 5, false),
    ] {
        let mut wanted = probe(spec.clone());
        report(&mut wanted, read(&stored(Verdict::Up, Reach::Routed)));
        let began = seen + Duration::from_secs(round_after_s);
        let probes = vec![name.to_owned()];
        let drill = Experiment::Drill { probes, quick: true, deliver: String::new() };

        let why = Readiness::of(&[(key(), wanted)].into(), began).obstacle("shop", &drill, seen);

        assert_eq!(why.is_none(), may_start, "{spec}, {name}: {why:?}");
    }
}

#[test]
fn resource_that_is_not_served_has_a_warning() {
    let mut wanted = probe(json!({}));
    let mut stored = stored(Verdict::Up, Reach::NoAlert);
    stored.diagnosis.get_or_insert_default().is_unserved = true;

    report(&mut wanted, read(&stored));

    let warnings = wanted.object.data["status"]["warnings"].to_string();
    assert!(warnings.contains("set statusPage.resource to shop/web"), "{warnings}");
}
