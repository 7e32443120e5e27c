//! Tests how commands are refused, how they are retried, and how they change resources.

use probity_core::{State, is_long, path_key};
use probity_proto::v1::command::Op;
use probity_proto::v1::command_result::Result::{Applied, Refused};
use probity_proto::v1::*;

use crate::common::*;

fn code(result: &command_result::Result) -> RefusalCode {
    match result {
        Refused(refused) => refused.code(),
        Applied(_) => RefusalCode::Unspecified,
    }
}

fn actions(result: &command_result::Result) -> Vec<(String, u64)> {
    match result {
        Applied(applied) => {
            applied.changes.iter().map(|c| (c.action.clone(), c.generation)).collect()
        }
        Refused(refused) => panic!("{refused:?}"),
    }
}

#[test]
fn command_of_a_newer_version_changes_nothing() {
    let mut world = World::at_version(1);
    world.state.take_changes();
    let hash = world.state.hash();
    world.time_us += 5 * S;
    let newer = Command {
        version: 2,
        request_id: "r1".to_owned(),
        op: Some(Op::Tick(Tick {})),
        ..Command::default()
    };
    assert_eq!(code(&world.command(newer.clone())), RefusalCode::Version);
    assert_eq!(world.state.take_changes(), []);
    assert_eq!(world.state.hash(), hash);
    world.apply(Op::SetClusterVersion(SetClusterVersion { version: 2 }));
    assert_eq!(code(&world.command(newer)), RefusalCode::Unspecified);
    assert_eq!(
        code(&world.apply(Op::SetClusterVersion(SetClusterVersion { version: 1 }))),
        RefusalCode::Version
    );
}

#[test]
fn commands_are_refused_before_the_cluster_is_initialised() {
    let mut state = State::new();
    let halt =
        Command { version: 1, op: Some(Op::SetHalt(SetHalt::default())), ..Command::default() };
    let result = probity_core::apply(&mut state, 1, &halt).result.expect("an answer");
    assert_eq!(code(&result), RefusalCode::NotInitialized);
    let mut world = World::new();
    assert_eq!(
        code(&world.apply(Op::InitCluster(InitCluster {
            cluster_id: "other".to_owned(),
            ..InitCluster::default()
        }))),
        RefusalCode::AlreadyExists
    );
}

#[test]
fn retry_within_15_minutes_gets_the_first_answer() {
    let mut world = World::new();
    let put = Op::ApplyResources(ApplyResources {
        put: vec![probe("web", S)],
        ..ApplyResources::default()
    });
    let command = Command {
        version: 1,
        request_id: "r1".to_owned(),
        actor: "ops".to_owned(),
        op: Some(put),
        ..Command::default()
    };
    let first = world.command(command.clone());
    world.pass(15 * 60 * S);
    assert_eq!(world.command(command.clone()), first);
    assert_eq!(world.state.audit.len(), 2, "one for the cluster, one for the probe");
    world.pass(S);
    assert_eq!(
        actions(&world.command(command)),
        [("unchanged".to_owned(), 1)],
        "the retry came too late and is applied"
    );
    world.pass(16 * 60 * S);
    assert!(world.state.requests.is_empty());
}

#[test]
fn conflicting_change_can_be_retried_with_the_same_id() {
    let mut world = World::new();
    let slo_first = ApplyResources {
        base_revision: 7,
        put: vec![slo("web", "web", 0)],
        ..ApplyResources::default()
    };
    let command = Command {
        version: 1,
        request_id: "r1".to_owned(),
        actor: "ops".to_owned(),
        op: Some(Op::ApplyResources(slo_first)),
        ..Command::default()
    };
    assert_eq!(
        code(&world.command(command.clone())),
        RefusalCode::Conflict,
        "the probe of the SLO does not exist"
    );
    world.put(vec![probe("web", S)]);
    assert_eq!(
        actions(&world.command(command)),
        [("created".to_owned(), 1)],
        "a refusal is not remembered for the request id"
    );
}

#[test]
fn change_conflicts_only_if_its_references_are_broken() {
    let mut world = World::new();
    let result = world.put(vec![probe("web", S), slo("web", "web", 0)]);
    assert_eq!(actions(&result), [("created".to_owned(), 1), ("created".to_owned(), 1)]);
    let revision = world.state.meta().resource_revision;
    assert_eq!(actions(&world.put(vec![probe("web", S)])), [("unchanged".to_owned(), 1)]);
    assert_eq!(world.state.meta().resource_revision, revision);
    let mut labelled = probe("web", S);
    labelled.labels.insert("team".to_owned(), "shop".to_owned());
    assert_eq!(
        actions(&world.put(vec![labelled])),
        [("configured".to_owned(), 1)],
        "a label does not change the generation"
    );
    assert_eq!(actions(&world.put(vec![probe("web", 2 * S)])), [("configured".to_owned(), 2)]);
    let late = ApplyResources {
        base_revision: revision,
        put: vec![slo("late", "web", 0)],
        ..ApplyResources::default()
    };
    assert_eq!(
        actions(&world.apply(Op::ApplyResources(late))),
        [("created".to_owned(), 1)],
        "changes in between do not conflict with it"
    );
    let broken = ApplyResources {
        base_revision: revision,
        put: vec![slo("broken", "gone", 0)],
        ..ApplyResources::default()
    };
    assert_eq!(
        code(&world.apply(Op::ApplyResources(broken))),
        RefusalCode::Conflict,
        "the SLO refers to a missing probe"
    );
    let key = |kind: &str, name: &str| ResourceKey {
        kind: kind.to_owned(),
        namespace: "default".to_owned(),
        name: name.to_owned(),
    };
    let needed = ApplyResources {
        base_revision: revision,
        delete: vec![key("Probe", "web")],
        ..ApplyResources::default()
    };
    assert_eq!(
        code(&world.apply(Op::ApplyResources(needed))),
        RefusalCode::Conflict,
        "SLOs refer to the probe"
    );
    let free = ApplyResources {
        base_revision: revision,
        delete: vec![key("SLO", "late")],
        ..ApplyResources::default()
    };
    assert_eq!(actions(&world.apply(Op::ApplyResources(free))), [("deleted".to_owned(), 1)]);
    world.put(vec![probe("web", S)]);
    world.put(vec![probe("web", 2 * S)]);
    let last = world.state.audit.iter().next_back().expect("an audit record").clone();
    assert_eq!(
        (last.actor.as_str(), last.action.as_str(), last.subject.as_str()),
        ("ops", "configured", "Probe/web")
    );
    assert!(last.before_json.contains("1000000") && last.after_json.contains("2000000"));
}

#[test]
fn generation_changes_only_with_the_runs_of_a_check() {
    let mut world = World::new();
    world.join("p0", "a");
    let generation =
        |world: &World| world.state.checks.get("default/web").expect("a check").generation;
    world.put(vec![probe("web", S)]);
    world.put(vec![slo("plain", "web", 0)]);
    let mut quorum = probe("web", S);
    let Some(resource::Spec::Probe(spec)) = &mut quorum.spec else { unreachable!("made above") };
    spec.verdict = Some(VerdictRule { quorum: 1, down_after: 3, recover_after: 1 });
    world.put(vec![quorum]);
    assert_eq!(generation(&world), 1);
    world.pass(5 * S);
    let before = world.open("default/web", "p0").expect("runs");
    world.put(vec![slo("fast", "web", 300_000), slo("faster", "web", 100_000)]);
    assert_eq!(generation(&world), 2);
    let after = world.open("default/web", "p0").expect("runs");
    assert_eq!(after.thresholds_us, [100_000, 300_000]);
    assert_ne!(before.id, after.id);
    world.put(vec![probe("web", 2 * S)]);
    assert_eq!(generation(&world), 3);
    world.delete("SLO", "fast");
    assert_eq!(generation(&world), 4);
    world.report("default/web", "p0", Reason::Good);
}

#[test]
fn halt_ends_all_faults_and_blocks_new_ones() {
    let mut world = World::new();
    world.join("p0", "a");
    let fault = PlannedFault {
        fault_id: "f".to_owned(),
        prober: "p0".to_owned(),
        spec: Some(FaultSpec::default()),
    };
    let step =
        PlannedStep { hold_us: 60 * S as u64, faults: vec![fault], ..PlannedStep::default() };
    let plan = GameDayPlan {
        namespace: "default".to_owned(),
        scenario: "cut".to_owned(),
        max_duration_us: 600 * S as u64,
        steps: vec![step],
        ..GameDayPlan::default()
    };
    let start = Op::StartGameDay(StartGameDay { plan: Some(plan), trace_id: String::new() });
    assert_eq!(code(&world.apply(start.clone())), RefusalCode::Unspecified);
    assert!(world.state.faults.iter().any(|f| f.wanted));
    let revision = world.state.meta().desired_revision;
    world.apply(Op::SetHalt(SetHalt { reason: "stop".to_owned() }));
    assert!(world.state.faults.iter().all(|f| !f.wanted));
    assert!(world.state.meta().desired_revision > revision);
    assert_eq!(code(&world.apply(start.clone())), RefusalCode::Halted);
    world.apply(Op::LiftHalt(LiftHalt {}));
    assert_eq!(
        code(&world.apply(start)),
        RefusalCode::Conflict,
        "the first game day still waits for its undo"
    );
}

#[test]
fn member_names_are_unique_and_removed_ids_stay_retired() {
    let mut world = World::at_version(1);
    let member = |id, name: &str| MemberRecord {
        id,
        name: name.to_owned(),
        address: format!("{name}:1"),
        max_command_version: 1,
        ..MemberRecord::default()
    };
    let add = |member| Op::AddMember(AddMember { member: Some(member) });
    assert_eq!(code(&world.apply(add(member(7, "c7")))), RefusalCode::Unspecified);
    assert_eq!(
        code(&world.apply(add(member(8, "c7")))),
        RefusalCode::AlreadyExists,
        "the name is taken"
    );
    let replacement = MemberRecord { replaces: 7, ..member(8, "c7") };
    assert_eq!(code(&world.apply(add(replacement.clone()))), RefusalCode::Unspecified);
    // A member's report about itself does not change the fields that the cluster sets.
    world.apply(Op::PutMember(PutMember {
        member: Some(MemberRecord { software_version: "2".to_owned(), ..member(8, "c7") }),
    }));
    world.apply(Op::PromoteMember(PromoteMember { id: 8 }));
    // An error about issuing certificates causes one event when it starts, and one when it ends.
    for cannot_issue in ["cannot issue: why", "cannot issue: why", ""] {
        let reported = MemberRecord {
            software_version: "2".to_owned(),
            cannot_issue: cannot_issue.to_owned(),
            ..member(8, "c7")
        };
        assert_eq!(
            code(&world.apply(Op::PutMember(PutMember { member: Some(reported) }))),
            RefusalCode::Unspecified
        );
    }
    let messages = world
        .state
        .events
        .iter()
        .filter(|e| e.subject == "Member/c7")
        .map(|e| e.message.as_str())
        .filter(|t| t.contains("issue"));
    assert_eq!(messages.collect::<Vec<_>>(), ["cannot issue: why", "can issue certificates again"]);
    let names: Vec<(u64, &str)> = world
        .state
        .members
        .iter()
        .filter(|m| m.name == "c7")
        .map(|m| (m.id, m.software_version.as_str()))
        .collect();
    assert_eq!(names, [(8, "2")]);
    assert_eq!(
        code(&world.apply(add(member(7, "again")))),
        RefusalCode::AlreadyExists,
        "a retired id"
    );
    assert_eq!(
        code(&world.apply(Op::PutMember(PutMember { member: Some(member(7, "again")) }))),
        RefusalCode::NotFound
    );
    assert_eq!(
        code(&world.apply(Op::RemoveMember(RemoveMember { id: 8 }))),
        RefusalCode::Unspecified
    );
    assert_eq!(code(&world.apply(Op::RemoveMember(RemoveMember { id: 8 }))), RefusalCode::NotFound);
    world.apply(Op::SetClusterVersion(SetClusterVersion { version: 2 }));
    assert_eq!(code(&world.apply(add(member(9, "old")))), RefusalCode::Version);
}

#[test]
fn changed_slo_does_not_cause_an_evaluation_of_others() {
    let mut world = World::new();
    world.put(vec![probe("web", 30 * S), slo("changed", "web", 1_000), slo("other", "web", 2_000)]);
    world.pass(3 * S);
    let judged_at = |world: &World, name: &str| {
        world.state.ledgers.get(&path_key(["default", name])).expect("a ledger").judged_at_us
    };
    let before = judged_at(&world, "other");
    world.time_us += S / 100;

    world.put(vec![slo("changed", "web", 3_000)]);

    assert_eq!(judged_at(&world, "changed"), world.time_us);
    assert_eq!(judged_at(&world, "other"), before);
}

#[test]
fn many_slos_are_evaluated_by_several_commands() {
    let mut world = World::new();
    let slos = (0..1_100).map(|n| slo(&format!("slo-{n}"), "web", 1_000));
    world.put([probe("web", 30 * S)].into_iter().chain(slos).collect());
    let evaluated =
        |world: &World| world.state.ledgers.iter().filter(|l| l.judged_at_us != 0).count();

    let mut counts = vec![evaluated(&world)];
    for _ in 0..2 {
        world.apply(Op::Tick(Tick {}));
        counts.push(evaluated(&world));
    }

    assert_eq!(counts, [500, 1_000, 1_100]);
}

#[test]
fn command_is_long_if_it_changes_many_rows() {
    let mut world = World::new();
    let keys: Vec<String> = (0..300).map(|n| format!("t{n}")).collect();
    let targets: Vec<(&str, &str)> = keys.iter().map(|key| (key.as_str(), "127.0.0.1:1")).collect();
    let many = probe_with("many", 30 * S, Placement::default(), &targets);
    let apply = |put: &[Resource], delete: &str| Command {
        op: Some(Op::ApplyResources(ApplyResources {
            put: put.to_vec(),
            delete: vec![ResourceKey {
                kind: "Probe".to_owned(),
                namespace: "default".to_owned(),
                name: delete.to_owned(),
            }],
            ..ApplyResources::default()
        })),
        ..Command::default()
    };
    assert!(is_long(&world.state, &apply(std::slice::from_ref(&many), "none"), 200));
    assert!(!is_long(&world.state, &apply(&[probe("one", 30 * S)], "many"), 200));

    world.put(vec![many]);

    assert!(is_long(&world.state, &apply(&[], "many"), 200), "300 checks are removed");
    assert!(is_long(&world.state, &apply(&[slo("slo", "many", 1_000)], "none"), 200));
    assert!(!is_long(&world.state, &apply(&[], "many"), 400));
}
