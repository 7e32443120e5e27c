//! Checks whether Probity knows which alerts can reach a receiver, and why the others cannot.

use probity_core::admission::Change;
use probity_core::alerting::Unnotified;
use probity_core::alerting::reach::{self, Answers, RuleReach};
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

fn route(name: &str, labels: &[(&str, &str)], receivers: &[&str]) -> Resource {
    let spec = RouteSpec {
        r#match: labels.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect(),
        receivers: receivers.iter().map(|r| (*r).to_owned()).collect(),
        ..RouteSpec::default()
    };
    resource("Route", name, Spec::Route(spec))
}

fn receiver(name: &str) -> Resource {
    resource("Receiver", name, Spec::Receiver(ReceiverSpec::default()))
}

fn world(resources: Vec<Resource>) -> World {
    let mut world = World::new();
    world.join("p0", "a");
    world.put(vec![probe("web", S), slo("web", "web", 0)]);
    world.put(resources);
    world
}

fn rules(world: &World) -> Vec<RuleReach> {
    let slo = world.state.resources.get("SLO/default/web").expect("there");
    reach::of_resource(&world.state, &Change::default(), slo, &Answers::of(&world.state))
}

fn silent(world: &World) -> Vec<String> {
    let slo = world.state.resources.get("SLO/default/web").expect("there");
    probity_core::notes::fold(&reach::silent_rules(slo, &rules(world)))
}

#[test]
fn alerts_that_reach_no_receiver_are_named_with_the_fix() {
    let page = ("severity", "page");
    for (resources, expected) in [
        (
            vec![],
            vec![
                "alerts page-1h, page-6h, ticket-3d, no-data of SLO web cannot notify anybody: \
                 namespace default has no Route; apply a Receiver and a Route that names it (see \
                 `probity explain route`)",
            ],
        ),
        (
            vec![receiver("pager"), route("pages", &[page], &["pager"])],
            vec![
                "alerts ticket-3d, no-data of SLO web cannot notify anybody: no Route in namespace \
                 default matches alerts with severity ticket; apply a Route with `match: \
                 {severity: ticket}` (see `probity explain route`)",
            ],
        ),
        (
            vec![
                receiver("pager"),
                route("slow", &[("rule", "page-6h")], &["gone"]),
                route("rest", &[("alertname", "ProbityNoData")], &["pager"]),
                route("long", &[("rule", "ticket-3d"), ("slo", "web")], &["pager", "gone"]),
                route("fast", &[("rule", "page-1h"), ("service", "shop")], &["pager"]),
            ],
            vec![
                "alert page-6h of SLO web cannot notify anybody: receiver gone does not exist; \
                 apply a Receiver with the name gone (see `probity explain receiver`)",
            ],
        ),
        (vec![receiver("pager"), route("all", &[], &["pager"])], vec![]),
    ] {
        assert_eq!(silent(&world(resources)), expected);
    }
}

/// A policy whose only rule has this severity.
fn policy(name: &str, severity: &str) -> Resource {
    let rule = BurnRateRule {
        name: "fast".to_owned(),
        severity_text: severity.to_owned(),
        burn_rate_milli: 14_400,
        long_us: 60 * S as u64,
        short_us: 5 * S as u64,
        ..BurnRateRule::default()
    };
    let spec = BurnRatePolicySpec { rules: vec![rule], ..BurnRatePolicySpec::default() };
    resource("BurnRatePolicy", name, Spec::BurnRatePolicy(spec))
}

#[test]
fn severity_of_a_policy_is_the_label_that_routes_match() {
    let mut slo = slo("web", "web", 0);
    if let Some(Spec::Slo(spec)) = &mut slo.spec {
        spec.policy = "own".to_owned();
    }
    let routed = route("urgent", &[("severity", "critical")], &["pager"]);
    let world = world(vec![policy("own", "critical"), slo, receiver("pager"), routed]);
    assert_eq!(rules(&world)[0].labels["severity"], "critical");
    assert_eq!(silent(&world), Vec::<String>::new());
}

#[test]
fn route_for_a_label_value_that_no_alert_has_is_reported() {
    let world = world(vec![policy("own", "warning")]);
    for (labels, expected) in [
        (
            [("severity", "critical")],
            Some(
                "route urgent matches no alert: no alert of namespace default has `severity: \
                 critical`; change it to `severity: page` or `severity: ticket` or `severity: \
                 warning`",
            ),
        ),
        (
            [("namespace", "shop")],
            Some(
                "route urgent matches no alert: no alert of namespace default has `namespace: \
                 shop`; change it to `namespace: default`",
            ),
        ),
        ([("severity", "page")], None),
        ([("severity", "warning")], None),
        (
            [("team", "payments")],
            Some(
                "route urgent matches no alert: no alert of namespace default has `team: payments`",
            ),
        ),
    ] {
        let urgent = route("urgent", &labels, &["pager"]);
        let problem = reach::dead_route(&world.state, &Change::default(), &urgent);
        assert_eq!(problem.as_deref(), expected);
    }
    // A policy of the same change is enough.
    let urgent = route("urgent", &[("severity", "critical")], &["pager"]);
    let change = Change::new(vec![policy("slow", "critical")], Vec::new());
    assert_eq!(reach::dead_route(&world.state, &change, &urgent), None);
}

/// The probe `web`, whose alert `down` has this severity.
fn probe_with_alert(severity: &str) -> Resource {
    let mut probe = probe("web", S);
    if let Some(Spec::Probe(spec)) = &mut probe.spec {
        let condition = Some(probe_alert::Condition::DownForUs(5 * S as u64));
        let (name, severity) = ("down".to_owned(), severity.to_owned());
        spec.alerts.push(ProbeAlert { name, severity, condition });
    }
    probe
}

#[test]
fn alerts_of_probes_need_a_route_too() {
    let world = world(vec![receiver("pager"), route("pages", &[("severity", "page")], &["pager"])]);
    let change = Change::new(vec![probe_with_alert("critical")], Vec::new());
    let probe = &change.puts[0];
    let rules = reach::of_resource(&world.state, &change, probe, &Answers::default());
    assert_eq!(
        probity_core::notes::fold(&reach::silent_rules(probe, &rules)),
        ["alert down of probe web cannot notify anybody: no Route in namespace default matches \
          alerts with severity critical; apply a Route with `match: {severity: critical}` (see \
          `probity explain route`)"]
    );
    let urgent = route("urgent", &[("severity", "critical")], &["pager"]);
    assert_eq!(reach::dead_route(&world.state, &change, &urgent), None);
}

#[test]
fn probes_that_no_alert_covers_are_named_on_one_line() {
    let world = world(vec![]);
    let note = |puts: Vec<Resource>| {
        let change = Change::new(puts, vec![]);
        let mut unnotified = Unnotified::default();
        change.puts.iter().for_each(|put| unnotified.add(&world.state, &change, put));
        unnotified.note()
    };
    let with_slo = vec![probe("new", S), slo("new", "new", 0)];
    assert_eq!(note(with_slo), None, "an SLO of the same change covers it");
    assert_eq!(note(vec![probe("web", S)]), None, "so does one of the state");
    assert_eq!(note(vec![probe_with_alert("page")]), None);
    assert_eq!(
        note(vec![probe("a", S)]).as_deref(),
        Some("nobody will be notified when a is down: add `alerts: [{downFor: 5m}]` to the probe")
    );
    assert_eq!(
        note(["a", "b", "c", "d"].map(|name| probe(name, S)).into()).as_deref(),
        Some(
            "nobody will be notified when a, b or 2 more are down: add `alerts: [{downFor: 5m}]` \
             to the probes"
        )
    );
}

#[test]
fn change_is_read_as_if_it_were_applied() {
    let world = world(vec![]);
    let of_slo = |change: &Change<'_>| {
        let slo = world.state.resources.get("SLO/default/web").expect("there");
        let rules = reach::of_resource(&world.state, change, slo, &Answers::default());
        reach::silent_rules(slo, &rules).len()
    };
    let pager = receiver("pager");
    let alone = Change::new(vec![pager.clone()], Vec::new());
    let routed = Change::new(vec![pager.clone(), route("all", &[], &["pager"])], Vec::new());

    assert_eq!((of_slo(&alone), of_slo(&routed)), (1, 0));
    assert!(reach::unused_receiver(&world.state, &alone, &pager).is_some());
    assert_eq!(reach::unused_receiver(&world.state, &routed, &pager), None);
}

/// The receiver answers all notifications with this status.
fn answer(world: &mut World, status: u32) {
    let answered = |row: &OutboxRecord| EffectDone {
        episode: row.episode.clone(),
        receiver: row.receiver.clone(),
        revision: row.revision,
        delivered: status == 200,
        status,
        error: if status == 200 { String::new() } else { format!("HTTP {status}") },
        at_us: world.time_us,
        next_at_us: world.time_us + S,
        ..EffectDone::default()
    };
    let done = world.state.outbox.iter().map(answered).collect();
    world.apply(Op::EffectsDone(EffectsDone { done }));
}

#[test]
fn last_answer_of_a_receiver_decides_whether_it_can_be_notified() {
    let mut world = world(vec![receiver("pager"), route("all", &[], &["pager"])]);
    world.pass(2 * S);
    // A full outage pages after 518 s at 99 %.
    for _ in 0..600 {
        world.pass(S);
        world.report("default/web", "p0", Reason::ConnectRefused);
    }
    assert!(!world.state.outbox.is_empty(), "an alert fires");
    assert_eq!(silent(&world), Vec::<String>::new(), "no answer is not a refusal");

    answer(&mut world, 404);
    let refused = silent(&world);
    assert!(
        refused.len() == 1
            && refused[0].contains("receiver pager did not accept the last notification: HTTP 404"),
        "{refused:?}"
    );

    world.pass(S);
    answer(&mut world, 200);
    assert_eq!(silent(&world), Vec::<String>::new());
    let last = rules(&world)[0].receivers[0].last.clone().expect("an answer");
    assert_eq!((last.status, last.at_us, last.error), (200, world.time_us, String::new()));
}
