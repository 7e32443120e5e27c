//! What the upgrade to command version 8 converts, and that it waits for that version.

use probity_core::alerting::words;
use probity_proto::v1::alert_evidence::{NoData, Problem};
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use prost::Message;

use crate::common::*;

fn raise_version(world: &mut World) {
    world.apply(Op::SetClusterVersion(SetClusterVersion { version: 8 }));
}

fn stored<'w>(world: &'w World, name: &str) -> &'w Resource {
    world.state.resources.iter().find(|resource| resource.name == name).expect(name)
}

fn job(cron: &str) -> Resource {
    let push = PushCheck { cron: cron.to_owned(), grace_us: S as u64, ..PushCheck::default() };
    let spec = ProbeSpec {
        interval_us: HOUR as u64,
        timeout_us: push.grace_us,
        targets: vec![Target::default()],
        kind: Some(CheckKind { kind: Some(check_kind::Kind::Push(push)) }),
        ..ProbeSpec::default()
    };
    let document_json = format!(r#"{{"spec":{{"push":{{"cron":"{cron}"}}}}}}"#);
    Resource { document_json, ..resource("Probe", "job", Spec::Probe(spec)) }
}

#[test]
fn job_with_a_loose_pattern_keeps_its_due_time_and_its_strict_file_changes_nothing() {
    let mut world = World::at_version(7);
    world.put(vec![job("0 0 mon * *")]);
    let due_us = vec![world.time_us + HOUR];
    world.state.push_checks.get_mut("default/job").expect("a record").due_us.clone_from(&due_us);

    raise_version(&mut world);
    world.put(vec![job("0 0 1 * *")]);

    assert_eq!(stored(&world, "job").generation, 1);
    let record = world.state.push_checks.get("default/job").expect("a record");
    assert_eq!(record.spec.as_ref().expect("a schedule").cron, "0 0 1 * *");
    assert_eq!(record.due_us, due_us);
    let check = world.state.checks.get("default/job").expect("a check");
    assert_eq!(probity_core::checks::push_spec(check), record.spec.as_ref());
}

#[test]
fn scenario_gets_the_present_words_for_undo() {
    let mut world = World::at_version(7);
    let steps = vec![ScenarioStep { undo: 2, ..ScenarioStep::default() }];
    let spec = Spec::Scenario(ScenarioSpec { steps, ..ScenarioSpec::default() });
    let document = |undo: &str| format!(r#"{{"a":"\"undo\":\"guardian\"","undo":"{undo}"}}"#);
    let document_json = document("journal-only");
    world.state.resources.put(Resource { document_json, ..resource("Scenario", "cut", spec) });
    world.is_unchecked = true;

    raise_version(&mut world);

    let scenario = stored(&world, "cut");
    assert_eq!(scenario.document_json, document("supervised"));
    let Some(Spec::Scenario(spec)) = &scenario.spec else { panic!("{scenario:?}") };
    assert_eq!(spec.steps[0].undo(), UndoClass::Supervised);
}

#[test]
#[allow(deprecated, reason = "0.1.0 has stored this field")]
fn numeric_severity_becomes_text() {
    let mut world = World::at_version(7);
    let rule = BurnRateRule { severity: Severity::Page.into(), ..BurnRateRule::default() };
    let policy = BurnRatePolicySpec { rules: vec![rule], ..BurnRatePolicySpec::default() };
    world.state.resources.put(resource("BurnRatePolicy", "old", Spec::BurnRatePolicy(policy)));
    world.is_unchecked = true;

    raise_version(&mut world);

    let Some(Spec::BurnRatePolicy(policy)) = &stored(&world, "old").spec else {
        panic!("a policy")
    };
    assert_eq!((policy.rules[0].severity, &*policy.rules[0].severity_text), (0, "page"));
}

#[test]
fn missed_line_of_a_finished_game_day_gets_its_fields() {
    let mut world = World::at_version(7);
    let line = Measured {
        what: "web stays up".to_owned(),
        subject: "web".to_owned(),
        text: "12% errors".to_owned(),
        ..Measured::default()
    };
    let phase = GameDayPhase::Ended.into();
    world.state.game_days.put(GameDayRecord { phase, measured: vec![line], ..Default::default() });
    world.is_unchecked = true;

    raise_version(&mut world);

    let line = &world.state.game_days.iter().next().expect("a game day").measured[0];
    assert_eq!((line.demand(), line.verdict()), (VerdictDemand::Stays, Verdict::Up));
    assert_eq!(line.miss(), Miss::ErrorRate);
}

#[test]
fn alert_about_partial_data_gets_its_field_and_keeps_its_words() {
    let mut world = World::at_version(7);
    let source_error = "the answers are partial: one store is down".to_owned();
    let problem = Some(Problem::NoData(NoData { source_error, ..NoData::default() }));
    let episode = EpisodeRecord {
        id: "default/shop/no-data#1".to_owned(),
        slo: "shop".to_owned(),
        fired_at_us: world.time_us,
        evidence: Some(AlertEvidence { problem, ..AlertEvidence::default() }),
        ..EpisodeRecord::default()
    };
    let table = <EpisodeRecord as probity_core::Record>::TABLE;
    world.state.load(table, &episode.id, &episode.encode_to_vec()).expect("a record");
    world.is_unchecked = true;

    raise_version(&mut world);

    let episode = world.state.episodes.get(&episode.id).expect("the episode");
    let problem = episode.evidence.as_ref().and_then(|evidence| evidence.problem.as_ref());
    let Some(Problem::NoData(missing)) = problem else { panic!("{episode:?}") };
    assert_eq!(missing.trouble(), SourceTrouble::Partial);
    let heading = words::of(&world.state, episode).heading;
    assert!(heading.contains("SLO shop may lack data"), "{heading}");
}
