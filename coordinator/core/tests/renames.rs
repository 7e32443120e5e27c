//! Tests that a renamed or moved probe or SLO keeps its records, and that a deleted one does too.

use std::collections::BTreeMap;

use probity_core::alerting::{incidents, outage, words};
use probity_core::history::{self, Selection, Tier};
use probity_core::slo::periods;
use probity_proto::v1::command::Op;
use probity_proto::v1::command_result::Result as Answer;
use probity_proto::v1::*;

use crate::common::*;
use crate::on_call::*;

/// The command that renames resources. Each has its old name as `namespace/name`.
pub(crate) fn renaming(world: &World, all: Vec<(&str, Resource)>) -> ApplyResources {
    let base_revision = world.state.meta().resource_revision;
    let mut op = ApplyResources { base_revision, ..ApplyResources::default() };
    for (old, new) in all {
        let key = |namespace: &str, name: &str| ResourceKey {
            kind: new.kind.clone(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        };
        let (namespace, name) = old.split_once('/').expect("a namespace and a name");
        let from = key(namespace, name);
        op.delete.push(from.clone());
        op.renames.push(Rename { from: Some(from), to: Some(key(&new.namespace, &new.name)) });
        op.put.push(new);
    }
    op
}

fn rename(world: &mut World, all: Vec<(&str, Resource)>) {
    let op = renaming(world, all);
    let answer = world.apply(Op::ApplyResources(op));
    let Answer::Applied(applied) = answer else { panic!("{answer:?}") };
    assert!(applied.changes.iter().all(|change| change.action == "renamed"), "{applied:?}");
}

fn keys_at_pager(on_call: &OnCall) -> Vec<String> {
    let rows = on_call.world.state.outbox.iter().filter(|row| row.receiver == "pager");
    rows.map(probity_core::alerting::outbox::name_at_pager).collect()
}

#[test]
fn rename_during_an_outage_sends_nothing_until_the_recovery() {
    let receivers = to(&["pager", "chat", "hook"]);
    let mut on_call = OnCall::new(receivers, vec![watched("shop", "a", 10, &[])]);
    on_call.break_(&["shop"]);
    assert_eq!(on_call.run(80).len(), 3);
    let keys = keys_at_pager(&on_call);

    rename(&mut on_call.world, vec![("default/shop", watched("store", "a", 10, &[]))]);
    on_call.break_(&["store"]);

    assert_eq!(on_call.run(120), Vec::<String>::new());
    assert_eq!(on_call.incidents(), ["store"]);
    on_call.break_(&[]);
    let ends = ["hook resolved store", "chat resolved store", "pager resolved store"];
    assert_eq!(on_call.run(300), ends);
    assert_eq!(keys_at_pager(&on_call), keys);
    let episode = on_call.world.state.episodes.iter().next().expect("an episode");
    assert_eq!(episode.first_identity.as_ref().expect("its first labels").labels["probe"], "shop");
}

#[test]
fn rename_during_a_recurrence_resolves_nothing() {
    let mut on_call = OnCall::new(to(&["chat"]), vec![watched("shop", "a", 10, &[])]);
    on_call.break_(&["shop"]);
    on_call.run(80);
    on_call.break_(&[]);
    on_call.run(10);
    on_call.break_(&["shop"]);
    on_call.run(4);

    rename(&mut on_call.world, vec![("default/shop", watched("store", "a", 10, &[]))]);
    on_call.break_(&["store"]);

    let messages = on_call.run(200);
    assert!(messages.iter().all(|message| !message.contains("resolved")), "{messages:?}");
}

#[test]
fn moved_probe_pages_its_new_receivers_and_keeps_the_old_page_until_the_recovery() {
    let mut on_call = OnCall::new(to(&["pager"]), vec![watched("shop", "a", 10, &[])]);
    let second = on_call.world.state.resources.get("Receiver/default/second").expect("a receiver");
    let route = resource("Route", "all", resource::Spec::Route(to(&["second"])));
    let moved = [second.clone(), route].map(|one| Resource { namespace: "pay".to_owned(), ..one });
    on_call.world.put(moved.into());
    on_call.break_(&["shop"]);
    assert_eq!(on_call.run(80), ["pager firing shop"]);

    rename(&mut on_call.world, vec![("default/shop", watched("pay/store", "a", 10, &[]))]);
    on_call.break_(&["pay/store"]);

    assert_eq!(on_call.run(120), ["second firing store"]);
    on_call.break_(&[]);
    let mut ends = on_call.run(300);
    ends.sort();
    assert_eq!(ends, ["pager resolved shop", "second resolved store"]);
}

#[test]
fn silence_follows_its_probe() {
    for new in ["default/store", "pay/store"] {
        let mut on_call = OnCall::new(to(&["pager"]), vec![watched("shop", "a", 10, &[])]);
        on_call.world.apply(Op::AddSilence(AddSilence {
            namespace: "default".to_owned(),
            alert: "shop".to_owned(),
            duration_us: HOUR as u64,
            ..AddSilence::default()
        }));

        rename(&mut on_call.world, vec![("default/shop", watched(new, "a", 10, &[]))]);
        on_call.break_(&[new]);
        on_call.run(60);

        let episode = on_call.world.state.episodes.prefix(&new.replace('/', "/probe:")).next();
        assert!(episode.expect("an alert").held, "{new}");
    }
}

#[test]
fn running_window_covers_its_probe_after_each_rename() {
    let mut on_call = OnCall::new(to(&["pager"]), vec![watched("shop", "a", 10, &[])]);
    let spec = MaintenanceSpec {
        names: names(&["shop"]),
        duration_us: 300 * S as u64,
        suppress_notifications: true,
        ..MaintenanceSpec::default()
    };
    on_call.world.put(vec![resource("Maintenance", "work", resource::Spec::Maintenance(spec))]);
    on_call.break_(&["shop", "store", "till"]);
    assert_eq!(on_call.run(60), Vec::<String>::new());

    for (old, new) in [("default/shop", "store"), ("default/store", "till")] {
        rename(&mut on_call.world, vec![(old, watched(new, "a", 10, &[]))]);
        assert_eq!(on_call.run(60), Vec::<String>::new(), "{new}");
    }

    assert_eq!(on_call.run(300), ["pager firing till"]);
}

fn muting(selected: &str, start_us: i64) -> Resource {
    let spec = MaintenanceSpec {
        names: names(&[selected]),
        start_us,
        duration_us: 300 * S as u64,
        suppress_notifications: true,
        ..MaintenanceSpec::default()
    };
    resource("Maintenance", "work", resource::Spec::Maintenance(spec))
}

/// Whether the open alert of a probe is muted.
fn is_held(on_call: &OnCall, probe: &str) -> bool {
    let prefix = format!("{}/", probe.replace('/', "/probe:"));
    let mut own = on_call.world.state.episodes.prefix(&prefix);
    own.find(|episode| episode.resolved_at_us == 0).expect("an alert").held
}

#[test]
fn active_window_covers_a_moved_probe_and_nothing_else_in_its_new_namespace() {
    for selected in ["shop", "*"] {
        let probes = vec![watched("shop", "a", 10, &[]), watched("pay/shop", "a", 10, &[])];
        let mut on_call = OnCall::new(to(&["pager"]), probes);
        on_call.world.put(vec![muting(selected, 0)]);
        on_call.break_(&["shop", "pay/store", "pay/shop"]);
        on_call.run(60);

        rename(&mut on_call.world, vec![("default/shop", watched("pay/store", "a", 10, &[]))]);
        on_call.run(60);

        assert!(is_held(&on_call, "pay/store"), "{selected}");
        assert!(!is_held(&on_call, "pay/shop"), "{selected}");
        on_call.run(200);
        assert!(!is_held(&on_call, "pay/store"), "{selected}");
    }
}

#[test]
fn future_window_covers_a_probe_under_its_present_name() {
    for last in ["default/till", "pay/till"] {
        let mut on_call = OnCall::new(to(&["pager"]), vec![watched("shop", "a", 10, &[])]);
        let start_us = on_call.world.time_us + 30 * S;
        on_call.world.put(vec![muting("shop", start_us)]);

        rename(&mut on_call.world, vec![("default/shop", watched("store", "a", 10, &[]))]);
        rename(&mut on_call.world, vec![("default/store", watched(last, "a", 10, &[]))]);
        on_call.run(40);
        on_call.break_(&[last]);
        on_call.run(60);

        assert!(is_held(&on_call, last), "{last}");
    }
}

#[test]
fn burn_alert_takes_the_service_of_its_renamed_slo() {
    let mut resources = burning("shop", "page");
    let mut new = Resource { name: "store".to_owned(), ..resources[1].clone() };
    if let Some(resource::Spec::Slo(spec)) = &mut new.spec {
        spec.probe = "store".to_owned();
        spec.service = "store".to_owned();
    }
    resources.push(probe("shop", S));
    let mut on_call = OnCall::new(to(&["pager"]), resources);
    on_call.break_(&["shop"]);
    on_call.run(80);

    rename(&mut on_call.world, vec![("default/shop", probe("store", S)), ("default/shop", new)]);

    let episode = on_call.world.state.episodes.prefix("default/store/").next().expect("an alert");
    assert_eq!(episode.labels["service"], "store");
}

#[test]
fn move_during_an_outage_counts_each_bad_run_once() {
    let mut on_call = OnCall::new(to(&["pager"]), vec![watched("shop", "a", 10, &[])]);
    on_call.break_(&["shop", "pay/store"]);
    on_call.run(80);

    rename(&mut on_call.world, vec![("default/shop", watched("pay/store", "a", 10, &[]))]);
    on_call.run(20);
    on_call.break_(&[]);
    on_call.run(300);

    let state = &on_call.world.state;
    let copy = state.episodes.prefix("pay/").next().expect("the copy");
    let whole = incidents::of_episode(state, copy);
    let moved = whole.within(|namespace| namespace == "pay").expect("the moved part");
    assert_eq!(whole.episodes().len(), 2);
    let bad_runs = moved.outage(state).expect("an outage").bad_runs;
    assert_eq!(whole.outage(state).expect("an outage").bad_runs, bad_runs);
    assert_eq!(incidents::Summary::of(state, &whole).failed_probes(), [("pay", "store")]);
}

/// A probe and its SLO that have failed for 80 s in `default`, and then for 40 s in `pay`.
fn moved_with_slo() -> OnCall {
    let mut resources = burning("shop", "page");
    resources.push(watched("shop", "a", 10, &[]));
    let in_pay = |one: &Resource| Resource { namespace: "pay".to_owned(), ..one.clone() };
    let [policy, slo, probe] = [0, 1, 2].map(|place| in_pay(&resources[place]));
    let mut on_call = OnCall::new(to(&["hook"]), resources);
    on_call.world.put(vec![policy]);
    on_call.break_(&["shop", "pay/shop"]);
    on_call.run(80);
    rename(&mut on_call.world, vec![("default/shop", probe), ("default/shop", slo)]);
    on_call.run(40);
    on_call
}

#[test]
fn alerts_that_a_move_has_left_behind_tell_the_whole_outage() {
    let mut on_call = moved_with_slo();
    on_call.break_(&[]);

    for seconds in [15, 600] {
        on_call.run(seconds);

        let state = &on_call.world.state;
        let left_behind = Vec::from_iter(state.episodes.iter().filter(|e| e.is_left_behind));
        assert_eq!(left_behind.len(), 2);
        for episode in left_behind {
            let id = &episode.id;
            let copy = state.episodes.iter().find(|e| e.former_ids.contains(id)).expect("a copy");
            let [own, whole] = [episode, copy].map(|e| outage::of(state, e).expect("an outage"));
            assert!(own.status.is_over(), "{id}: {own:?}");
            assert_eq!(
                (own.bad_runs, own.length_us()),
                (whole.bad_runs, whole.length_us()),
                "{id}"
            );
            assert!((118..=122).contains(&own.bad_runs), "{id}: {own:?}");
        }
    }
}

#[test]
fn acknowledgement_in_the_new_namespace_covers_the_former_page() {
    let mut on_call = moved_with_slo();
    let number = *incidents::all(&on_call.world.state).keys().next().expect("an incident");

    on_call.acknowledge("pay", number, false);

    let state = &on_call.world.state;
    let waiting = state.episodes.iter().filter(|e| e.is_left_behind && e.acknowledgement.is_none());
    assert_eq!(Vec::from_iter(waiting.map(|episode| &episode.id)), [""; 0]);
}

#[test]
fn moved_incident_has_the_new_namespace_for_a_reader_of_both() {
    let on_call = moved_with_slo();

    let state = &on_call.world.state;
    let whole = incidents::all(state).into_values().next().expect("an incident");
    let seen = whole.within(|_| true).expect("the incident");
    assert_eq!(seen.lead().namespace, "pay");
    assert_eq!(incidents::Summary::of(state, &seen).main_alert().namespace, "pay");
    assert_eq!(seen.without_doubles().len(), 2);
    let old = whole.within(|namespace| namespace == "default").expect("the old part");
    assert_eq!(old.without_doubles().len(), 2);
    for episode in old.episodes() {
        let next_step = words::of(state, episode).next_step;
        assert!(next_step.contains("describe probe shop -n pay"), "{next_step}");
    }
}

#[test]
fn resolved_incident_is_found_in_the_namespace_that_it_has_left() {
    let mut on_call = OnCall::new(to(&["pager"]), vec![watched("shop", "a", 10, &[])]);
    on_call.break_(&["shop"]);
    on_call.run(80);
    on_call.break_(&[]);
    on_call.run(300);

    rename(&mut on_call.world, vec![("default/shop", watched("pay/store", "a", 10, &[]))]);

    let state = &on_call.world.state;
    let number = incidents::all(state).into_keys().next().expect("an incident");
    let found = incidents::find_moved(state, "default", number).expect("the moved incident");
    assert_eq!(found.lead().namespace, "pay");
    assert!(incidents::find_moved(state, "other", number).is_none());
}

/// One prober, and the files of the history.
struct Site {
    world: World,
    files: BTreeMap<u64, Vec<u8>>,
}

impl Site {
    fn new(resources: Vec<Resource>) -> Site {
        let mut world = World::new();
        world.join("p0", "a");
        world.put(resources);
        let mut site = Site { world, files: BTreeMap::new() };
        site.run(2, Reason::Good);
        site
    }

    fn run(&mut self, minutes: i64, reason: Reason) {
        for _ in 0..minutes {
            self.world.pass(60 * S);
            for check in self.world.state.checks.keys() {
                self.world.report(&check, "p0", reason);
            }
            let sealed = history::take_sealed(&mut self.world.state);
            self.files.extend(sealed.into_iter().map(|segment| (segment.hash, segment.data)));
        }
    }

    fn bad_runs(&self, check: &str) -> i64 {
        let checks = [check.to_owned()].into();
        let selection = Selection::of(&self.world.state, Tier::MINUTES, checks, 0..i64::MAX);
        let mut bad = 0;
        selection.read(
            |hash| self.files.get(&hash).cloned(),
            |_, _, cells| bad += cells.iter().map(|cell| cell.counts.bad).sum::<i64>(),
        );
        bad
    }

    fn bad_in_report(&self, namespace: &str, slo: &str) -> u64 {
        let periods = periods::report(&self.world.state, namespace, slo);
        periods.iter().map(|period| period.totals.bad).sum()
    }
}

#[test]
fn history_and_budget_follow_each_rename_and_leave_the_old_name_empty() {
    let mut site = Site::new(vec![probe("shop", 30 * S), slo("shop", "shop", 0)]);
    site.run(10, Reason::StatusMismatch);
    site.run(70, Reason::Good);
    let bad = site.bad_runs("default/shop");
    assert!(bad > 0 && !site.files.is_empty(), "{bad} bad runs, {} files", site.files.len());
    let in_pay = |one: Resource| Resource { namespace: "pay".to_owned(), ..one };

    let store = [probe("store", 30 * S), slo("store", "store", 0)];
    rename(&mut site.world, store.clone().map(|new| ("default/shop", new)).into());
    site.run(70, Reason::Good);
    rename(&mut site.world, store.map(|new| ("default/store", in_pay(new))).into());
    site.world.put(vec![probe("shop", 30 * S), slo("shop", "shop", 0)]);
    site.run(5, Reason::Good);

    assert_eq!(site.bad_runs("pay/store"), bad);
    assert_eq!(site.bad_in_report("pay", "store"), bad as u64);
    assert_eq!(site.bad_runs("default/shop"), 0);
    assert_eq!(site.bad_in_report("default", "shop"), 0);
}

#[test]
fn deleted_probe_keeps_its_own_history_when_another_takes_its_name() {
    let mut site = Site::new(vec![probe("old", 30 * S)]);
    site.run(10, Reason::StatusMismatch);
    site.world.put(vec![probe("new", 30 * S)]);
    site.run(70, Reason::Good);
    let bad = site.bad_runs("default/old");
    site.world.delete("Probe", "old");

    rename(&mut site.world, vec![("default/new", probe("old", 30 * S))]);

    let deleted = site.world.state.identities.iter().find(|one| one.deleted_at_us != 0);
    let deleted = deleted.expect("the deleted probe");
    assert_eq!(probity_core::shown_name(&deleted.probe), "old");
    assert_eq!(site.bad_runs(&format!("default/{}", deleted.probe)), bad);
    assert_eq!(site.bad_runs("default/old"), 0);
}

#[test]
fn deleted_slo_keeps_its_periods_after_its_window() {
    let mut site = Site::new(vec![probe("shop", 30 * S), slo("shop", "shop", 0)]);
    site.run(10, Reason::StatusMismatch);
    let bad = site.bad_in_report("default", "shop");
    site.world.delete("SLO", "shop");
    site.world.delete("Probe", "shop");

    site.world.pass(40 * 24 * HOUR);

    assert_eq!(site.world.state.ledgers.get("default/shop").expect("its periods").series, []);
    assert!(bad > 0);
    assert_eq!(site.bad_in_report("default", "shop"), bad);
}

#[test]
fn slo_that_is_created_again_continues_its_open_period() {
    let mut site = Site::new(vec![probe("shop", 30 * S), slo("shop", "shop", 0)]);
    site.run(10, Reason::StatusMismatch);
    let bad = site.bad_in_report("default", "shop");
    site.world.delete("SLO", "shop");

    site.world.put(vec![slo("shop", "shop", 0)]);
    site.run(5, Reason::StatusMismatch);

    assert_eq!(site.bad_in_report("default", "shop"), bad + 10);
}

#[test]
fn time_without_an_slo_does_not_shrink_its_budget() {
    let spent_ppm = |minutes_deleted| {
        let mut site = Site::new(vec![probe("shop", 30 * S), slo("shop", "shop", 0)]);
        site.run(10, Reason::StatusMismatch);
        site.world.delete("SLO", "shop");
        site.run(minutes_deleted, Reason::Good);
        site.world.put(vec![slo("shop", "shop", 0)]);
        site.run(10, Reason::Good);
        let periods = periods::report(&site.world.state, "default", "shop");
        periods.last().expect("a month").totals.spent_ppm
    };

    let [without, with] = [0, 20].map(spent_ppm);

    assert!(without > 0 && with.abs_diff(without) < without / 20, "{with} instead of {without}");
}

#[test]
fn rename_to_a_name_that_was_taken_meanwhile_changes_nothing() {
    let mut world = World::new();
    world.put(vec![probe("shop", S)]);
    let op = renaming(&world, vec![("default/shop", probe("store", S))]);
    world.put(vec![probe("store", S)]);

    let answer = world.apply(Op::ApplyResources(op));

    assert!(
        matches!(&answer, Answer::Refused(r) if r.code() == RefusalCode::Conflict),
        "{answer:?}"
    );
    assert_eq!(world.state.checks.len(), 2);
}
