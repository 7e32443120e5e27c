//! What the forms of the web pages may change: their own resources, trials, and news.

use probity_core::bounds::TRIAL_RUNS_MAX;
use probity_core::fleet::trials;
use probity_core::{maintenance, news, resource_key};
use probity_proto::check::TRIAL_CAPABILITY;
use probity_proto::v1::command::Op;
use probity_proto::v1::command_result::Result as Answer;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

fn refusal(answer: Answer) -> String {
    match answer {
        Answer::Applied(_) => String::new(),
        Answer::Refused(refused) => refused.message,
    }
}

/// Saves the probe `web` with a form, or deletes it if `put` is empty. Returns the refusal.
fn edit(world: &mut World, updated_at_us: i64, put: Vec<Resource>) -> String {
    let key = ResourceKey { kind: "Probe".into(), namespace: "default".into(), name: "web".into() };
    let delete = if put.is_empty() { vec![key.clone()] } else { Vec::new() };
    world.time_us += S;
    refusal(world.command(Command {
        browser_edit: Some(Box::new(BrowserEdit { key: Some(key), updated_at_us })),
        op: Some(Op::ApplyResources(ApplyResources { put, delete, ..ApplyResources::default() })),
        ..Command::default()
    }))
}

fn version(world: &World) -> i64 {
    let stored = world.state.resources.get(&resource_key("Probe", "default", "web"));
    stored.expect("the probe").updated_at_us
}

#[test]
fn form_replaces_only_the_version_that_it_has_shown() {
    let mut world = World::new();
    assert_eq!(edit(&mut world, 0, vec![probe("web", S)]), "");
    let first = version(&world);
    assert_eq!(edit(&mut world, first, vec![probe("web", 2 * S)]), "");
    let second = version(&world);

    assert!(edit(&mut world, 0, vec![probe("web", S)]).contains("exists already"));
    assert!(edit(&mut world, first, vec![probe("web", S)]).contains("has changed"));
    assert!(edit(&mut world, first, vec![]).contains("has changed"));
    assert_eq!(edit(&mut world, second, vec![]), "");
    assert!(edit(&mut world, second, vec![probe("web", S)]).contains("was deleted"));
}

#[test]
fn equal_file_takes_a_probe_over() {
    let mut world = World::new();
    edit(&mut world, 0, vec![probe("web", S)]);
    world.put(vec![probe("web", S)]);
    let shown = version(&world);

    for put in [vec![probe("web", 2 * S)], vec![]] {
        assert!(edit(&mut world, shown, put).contains("comes from a file"));
    }
}

#[test]
fn form_does_not_overwrite_the_slo_of_a_file() {
    let mut world = World::new();
    world.put(vec![probe("other", S), slo("web-availability", "other", 0)]);

    let refused = edit(&mut world, 0, vec![probe("web", S), slo("web-availability", "web", 0)]);

    assert!(refused.contains("comes from a file"), "{refused}");
}

#[test]
fn trial_is_limited_and_needs_a_prober_that_knows_trials() {
    let mut world = World::new();
    let mut draft = probe("web", S);
    let Some(Spec::Probe(spec)) = &mut draft.spec else { panic!("not a probe") };
    let target = |i| Target { key: format!("t{i}"), ..spec.targets[0].clone() };
    spec.targets = (0..TRIAL_RUNS_MAX + 3).map(target).collect();
    world.join("old", "a");
    let before =
        trials::plan(&world.state, &draft, probity_core::Grants::of(&world.state)).expect("a plan");
    let capabilities = vec![Capability { name: TRIAL_CAPABILITY.into(), ..Capability::default() }];
    let hello = Some(ProberHello { name: "new".into(), capabilities, ..ProberHello::default() });
    world.apply(Op::FleetChange(FleetChange {
        joined: vec![ProberJoined { hello }],
        ..FleetChange::default()
    }));

    let plan =
        trials::plan(&world.state, &draft, probity_core::Grants::of(&world.state)).expect("a plan");

    assert!(before.runs[0].prober.as_ref().is_err_and(|why| why.contains("upgrade")));
    assert_eq!((plan.runs.len(), plan.targets_left_out), (TRIAL_RUNS_MAX, 3));
    assert!(plan.runs.iter().all(|run| run.prober.as_deref() == Ok("new")), "{plan:?}");
}

#[test]
fn news_without_an_incident_has_an_end() {
    let item = |number, current_for_us: Option<i64>| {
        Op::PublishNews(PublishNews {
            namespace: "default".into(),
            headline: "Mail is late.".into(),
            number,
            current_for_us: current_for_us.map(|us| us as u64),
            ..PublishNews::default()
        })
    };
    let mut world = World::new();
    for length in [None, Some(0), Some(32 * 24 * HOUR)] {
        assert!(refusal(world.apply(item(0, length))).contains("at most 31d"), "{length:?}");
    }
    for (number, length, end) in
        [(0, Some(HOUR), START + HOUR), (1, None, START + HOUR), (1, Some(0), START)]
    {
        world.apply(item(number, length));
        assert_eq!(news::of_namespace(&world.state, "default")[0].current_until_us, end);
    }
}

/// Adds the probes `web` and `db`, and pauses `names` for an hour, as `probity pause` does.
fn pause(world: &mut World, names: &[&str]) -> Resource {
    world.put(vec![probe("web", S), probe("db", S)]);
    let spec = MaintenanceSpec {
        names: names.iter().map(|name| (*name).to_owned()).collect(),
        duration_us: HOUR as u64,
        pause_probing: true,
        ..MaintenanceSpec::default()
    };
    let pause = resource("Maintenance", "pause-1", Spec::Maintenance(spec));
    let apply = ApplyResources { put: vec![pause.clone()], ..ApplyResources::default() };
    world.command(Command {
        browser_edit: Some(Box::default()),
        op: Some(Op::ApplyResources(apply)),
        ..Command::default()
    });
    assert!(is_paused(world), "{names:?}");
    pause
}

fn is_paused(world: &World) -> bool {
    maintenance::pause_of(&world.state, "default", "web").is_some()
}

#[test]
fn pause_of_one_probe_survives_an_edit_and_ends_with_the_probe() {
    let mut world = World::new();
    pause(&mut world, &["web"]);
    world.put(vec![probe("web", 2 * S)]);
    world.delete("Probe", "db");
    assert!(is_paused(&world));

    world.delete("Probe", "web");

    assert_eq!(maintenance::all_running(&world.state).count(), 0);
}

#[test]
fn pause_of_several_probes_or_from_a_file_outlives_a_probe() {
    let (mut several, mut from_file) = (World::new(), World::new());
    pause(&mut several, &["web", "db"]);
    let file = pause(&mut from_file, &["web"]);
    from_file.put(vec![file]);

    for world in [&mut several, &mut from_file] {
        world.delete("Probe", "web");
        world.put(vec![probe("web", S)]);

        assert!(is_paused(world));
    }
}

#[test]
fn new_probe_ends_the_pause_that_the_last_release_has_left() {
    let mut world = World::at_version(7);
    pause(&mut world, &["web"]);
    world.delete("Probe", "web");
    assert_eq!(maintenance::all_running(&world.state).count(), 1, "as in 0.7.0");
    world.apply(Op::SetClusterVersion(SetClusterVersion { version: 8 }));

    world.put(vec![probe("web", S)]);

    assert!(!is_paused(&world));
}
