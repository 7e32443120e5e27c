//! Reasons to reject a change of resources.

use probity_core::admission::problems;
use probity_core::capacity::{CLUSTER_RESOURCES_MAX, NAMESPACE_BYTES_MAX, NAMESPACE_RESOURCES_MAX};
use probity_core::{Record, State, apply};
use probity_proto::v1::command::Op;
use probity_proto::v1::command_result::Result::{Applied, Refused};
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

fn resource(kind: &str, name: &str, spec: Spec) -> Resource {
    Resource {
        kind: kind.to_owned(),
        namespace: "shop".to_owned(),
        name: name.to_owned(),
        spec: Some(spec),
        ..Resource::default()
    }
}

fn slo(name: &str, target_ppm: u32) -> Resource {
    let spec = SloSpec {
        probe: "web".to_owned(),
        policy: "fast".to_owned(),
        target_ppm,
        ..SloSpec::default()
    };
    resource("SLO", name, Spec::Slo(spec))
}

fn policy(burn_rate_milli: u64) -> Resource {
    let rule = BurnRateRule { burn_rate_milli, ..BurnRateRule::default() };
    let spec = BurnRatePolicySpec { rules: vec![rule], ..BurnRatePolicySpec::default() };
    resource("BurnRatePolicy", "fast", Spec::BurnRatePolicy(spec))
}

#[test]
fn policy_must_be_able_to_fire_for_slos_that_stay_and_for_new_ones() {
    let mut state = State::new();
    state.resources.put(resource("Probe", "web", Spec::Probe(ProbeSpec::default())));
    state.resources.put(policy(2_000));
    state.resources.put(slo("loose", 900_000));
    let of_policy = |puts: &[Resource]| {
        let all = problems(&state, puts, &[]).into_iter();
        let all = all.filter(|p| p.key.kind == "BurnRatePolicy");
        all.map(|p| (p.path, p.message)).collect::<Vec<_>>()
    };

    // 90% leaves 10% for errors, so a burn rate of 10 is the largest.
    assert_eq!(of_policy(&[policy(10_000)]), []);
    let found = of_policy(&[policy(20_000)]);
    assert_eq!(found.len(), 1, "{found:?}");
    assert_eq!(found[0].0, "spec.rules[0].burnRate");
    assert!(found[0].1.starts_with("SLO \"loose\": can never fire"), "{found:?}");
    // An SLO in the same change is validated with its new spec.
    assert_eq!(of_policy(&[policy(20_000), slo("loose", 990_000)]), []);
    assert_eq!(of_policy(&[policy(20_000), slo("new", 900_000)]).len(), 2);
}

#[test]
fn scenario_can_expect_the_alert_of_a_probe() {
    let alert = |name: &str| {
        let expect = AlertExpectation { alert: name.to_owned(), ..AlertExpectation::default() };
        let expect =
            Expectation { expect: Some(expectation::Expect::Alert(expect)), step: String::new() };
        resource(
            "Scenario",
            "day",
            Spec::Scenario(ScenarioSpec { expect: vec![expect], ..ScenarioSpec::default() }),
        )
    };
    let probe = |alerts: Vec<ProbeAlert>| {
        resource("Probe", "web", Spec::Probe(ProbeSpec { alerts, ..ProbeSpec::default() }))
    };
    let messages = |state: &State, puts: &[Resource], deletes: &[ResourceKey]| {
        let found = problems(state, puts, deletes).into_iter();
        found.map(|problem| problem.message).collect::<Vec<_>>()
    };
    let with_alert = probe(vec![ProbeAlert::default()]);
    assert_eq!(messages(&State::new(), &[with_alert.clone(), alert("web/down")], &[]), [""; 0]);
    assert_eq!(
        messages(&State::new(), &[probe(vec![]), alert("web/down")], &[]),
        ["no SLO \"web\" is defined"]
    );
    let mut state = State::new();
    state.resources.put(with_alert);
    state.resources.put(alert("web/down"));
    let key = |kind: &str, name: &str| ResourceKey {
        kind: kind.to_owned(),
        namespace: "shop".to_owned(),
        name: name.to_owned(),
    };
    assert_eq!(
        messages(&state, &[], &[key("Probe", "web")]),
        ["Scenario \"day\" still refers to it at spec.expect[0].alert"]
    );
}

fn receiver(namespace: &str, n: usize) -> Resource {
    let spec = Spec::Receiver(ReceiverSpec::default());
    Resource { namespace: namespace.to_owned(), ..resource("Receiver", &format!("r{n}"), spec) }
}

/// A state of an initialised cluster with these resources, as after a restart.
fn stored(resources: impl Iterator<Item = Resource>) -> State {
    let mut state = State::new();
    state.meta_mut().cluster_id = "c1".to_owned();
    for r in resources {
        state.load(Resource::TABLE, &r.key(), &prost::Message::encode_to_vec(&r)).expect("loads");
    }
    state
}

/// Puts and deletes resources; returns the message of a refusal.
fn change(state: &mut State, put: Vec<Resource>, delete: Vec<ResourceKey>) -> Option<String> {
    let base_revision = state.meta().resource_revision;
    let op = ApplyResources { base_revision, put, delete, ..ApplyResources::default() };
    let command = Command { op: Some(Op::ApplyResources(op)), ..Command::default() };
    match apply(state, 1, &command).result {
        Some(Applied(_)) => None,
        Some(Refused(refused)) => Some(refused.message),
        None => panic!("apply always answers"),
    }
}

#[test]
fn namespace_and_cluster_have_a_limit_of_resources() {
    let full = (0..NAMESPACE_RESOURCES_MAX).map(|n| receiver("shop", n));
    let mut state = stored(full);
    let (old, new) = (receiver("shop", 0), receiver("shop", NAMESPACE_RESOURCES_MAX));
    let found = problems(&state, std::slice::from_ref(&new), &[]);
    let wanted = "namespace \"shop\" would have 20001 resources, at most 20000 are allowed";
    assert_eq!(found.iter().map(|p| p.message.as_str()).collect::<Vec<_>>(), [wanted]);
    let refused = change(&mut state, vec![new.clone()], vec![]).expect("a refusal");
    assert!(refused.starts_with(wanted), "{refused}");
    // Changes that add no resource are allowed: updating one, or replacing one with another.
    let longer = Resource { document_json: "{}".to_owned(), ..old.clone() };
    assert_eq!(change(&mut state, vec![longer], vec![]), None);
    let delete = ResourceKey { kind: old.kind, namespace: old.namespace, name: old.name };
    assert_eq!(change(&mut state, vec![new], vec![delete]), None);
    assert_eq!(change(&mut state, vec![receiver("search", 0)], vec![]), None);

    let namespace = |n: usize| format!("n{}", n / NAMESPACE_RESOURCES_MAX);
    let mut state = stored((0..CLUSTER_RESOURCES_MAX).map(|n| receiver(&namespace(n), n)));
    let refused = change(&mut state, vec![receiver("shop", 0)], vec![]).expect("a refusal");
    assert!(refused.starts_with("the cluster would have 100001 resources"), "{refused}");
}

#[test]
fn namespace_has_a_limit_of_bytes() {
    let with_bytes = |n: usize, bytes: usize| Resource {
        document_json: "x".repeat(bytes),
        ..receiver("shop", n)
    };
    let mut state = stored([with_bytes(0, NAMESPACE_BYTES_MAX - 10)].into_iter());
    assert_eq!(change(&mut state, vec![with_bytes(1, 10)], vec![]), None);
    let refused = change(&mut state, vec![with_bytes(2, 1)], vec![]).expect("a refusal");
    assert!(refused.contains("\"shop\" would have 268435457 bytes"), "{refused}");
    // The options of a probe count for each of its checks.
    let udp = UdpCheck { send: vec![b'x'; 1 << 20], ..UdpCheck::default() };
    let kind = Some(CheckKind { kind: Some(check_kind::Kind::Udp(udp)) });
    let targets = vec![Target::default(); 300];
    let probe = ProbeSpec { kind, targets, ..ProbeSpec::default() };
    let found = problems(&State::new(), &[resource("Probe", "web", Spec::Probe(probe))], &[]);
    assert!(found.iter().any(|p| p.message.contains("at most 268435456")), "{found:?}");
}
