//! States of earlier releases, and the rules that stay for the ends of their logs.

use std::collections::BTreeSet;

use probity_core::COMMAND_VERSION;
use probity_core::alerting::outbox;
use probity_core::alerting::stage::Stage;
use probity_core::restore::into_new_cluster;
use probity_proto::v1::command::Op;
use probity_proto::v1::command_result::Result as Answer;
use probity_proto::v1::*;

use crate::common::*;
use crate::on_call::*;
use crate::recorded_logs::replay_older;

const NOTHING: [&str; 0] = [];

/// Opens a stored state in which `web` is down.
fn stored(name: &str) -> OnCall {
    let broken = ["default/web".to_owned()].into();
    OnCall { world: World::stored(name), broken, is_unreachable: false }
}

fn raise_version(on_call: &mut OnCall) {
    let op = Op::SetClusterVersion(SetClusterVersion { version: COMMAND_VERSION });
    assert!(matches!(on_call.world.apply(op), Answer::Applied(_)));
}

/// The probe `web` and its SLO, which both page.
fn shop(version: u32) -> OnCall {
    let resources = [vec![watched("web", "a", 3, &[])], burning("web", "page")].concat();
    OnCall::in_world(World::at_version(version), to(&["pager"]), resources)
}

#[test]
fn episodes_form_incidents_before_the_first_command() {
    let mut on_call = stored("version-1-two-outages");
    assert_eq!(on_call.incidents(), ["web resolved", "shop resolved", "web", "shop"]);

    assert_eq!(on_call.run(5), NOTHING);

    assert_eq!(on_call.incidents(), ["web,shop resolved", "web,shop"]);
}

#[test]
fn open_alerts_keep_their_labels_and_each_of_their_keys_resolves() {
    let mut on_call = stored("version-1-two-outages");
    raise_version(&mut on_call);
    on_call.break_(&["web", "cart"]);
    assert_eq!(on_call.run(10), ["pager firing cart"]);
    let with_team = on_call.world.state.episodes.iter().filter(|e| e.labels.contains_key("team"));
    assert_eq!(with_team.map(|e| e.slo.as_str()).collect::<Vec<_>>(), ["probe:cart"]);

    on_call.break_(&[]);
    let mut messages = on_call.run(150);

    messages.sort();
    assert_eq!(messages, ["pager resolved cart", "pager resolved shop", "pager resolved web"]);
}

#[test]
fn stored_acknowledgement_ends_with_its_outage() {
    let mut on_call = stored("version-2-acknowledged");
    raise_version(&mut on_call);
    assert_eq!(on_call.run(20), NOTHING);
    on_call.break_(&[]);
    on_call.run(10);

    on_call.break_(&["web"]);

    assert_eq!(on_call.run(15), ["chat firing shop"]);
}

#[test]
fn end_of_an_older_log_opens_the_keys_that_its_release_has_sent() {
    for (version, cluster_id, pages) in [
        (1, "", &["pager firing web", "pager firing shop"][..]),
        (2, "c1", &["pager firing web", "pager firing shop"]),
        (3, "c1", &["pager firing web"]),
        (4, "c1", &["pager firing web"]),
    ] {
        let mut on_call = shop(version);
        on_call.break_(&["web"]);

        assert_eq!(on_call.run(20), pages, "version {version}");
        for episode in on_call.world.state.episodes.iter() {
            assert_eq!(episode.cluster_id, cluster_id, "version {version}");
        }
    }
}

#[test]
fn end_of_an_older_log_keeps_a_silence_for_an_alert_that_does_not_exist_yet() {
    for (version, silences) in [(1, 1), (2, 0)] {
        let mut on_call = shop(version);

        on_call.world.apply(Op::AddSilence(AddSilence {
            namespace: "default".to_owned(),
            alert: "probe:planned/down".to_owned(),
            duration_us: HOUR as u64,
            ..AddSilence::default()
        }));

        assert_eq!(on_call.world.state.silences.len(), silences, "version {version}");
    }
}

#[test]
fn end_of_an_older_log_opens_a_key_for_each_recurrence_of_one_failure() {
    for (version, keys) in [(3, 2), (4, 1)] {
        let probes = vec![watched("web", "a", 3, &[]), watched("cart", "a", 3, &[])];
        let mut on_call = OnCall::in_world(World::at_version(version), to(&["pager"]), probes);
        on_call.break_(&["web", "cart"]);

        on_call.run(20);

        assert_eq!(pager_keys(&on_call, Stage::Firing).len(), keys, "version {version}");
    }
}

/// The keys at the pager that have an alert in this stage.
fn pager_keys(on_call: &OnCall, stage: Stage) -> BTreeSet<String> {
    let rows = on_call.world.state.outbox.iter();
    rows.filter(|row| row.receiver == "pager" && Stage::of(row) == stage)
        .map(|row| if row.group == 0 { row.episode.clone() } else { row.key_episode.clone() })
        .collect()
}

fn restore(on_call: &mut OnCall) {
    let world = &mut on_call.world;
    let member = MemberRecord {
        id: 9,
        name: "c9".to_owned(),
        max_command_version: COMMAND_VERSION,
        ..MemberRecord::default()
    };
    into_new_cluster(&mut world.state, world.index, "new", member, world.time_us)
        .expect("restored");
    world.apply(Op::LeaderStarted(LeaderStarted {
        member: 9,
        term: 2,
        command_version: COMMAND_VERSION,
    }));
}

type Start = fn(&mut OnCall);

/// The ways in which this build can take over a state.
const STARTS: [(&str, Start); 3] =
    [("upgrade", raise_version), ("restore", restore), ("version not raised", |_| {})];

#[test]
fn open_pages_of_each_version_last_as_long_as_their_outages() {
    // 0.4.0 has opened "version-2-converted", and has stopped before it raised the version.
    for name in [
        "version-1-two-outages",
        "version-2-converted",
        "version-3-paged",
        "version-3-acknowledged",
        "version-4-paged",
    ] {
        for (way, start) in STARTS {
            let mut on_call = stored(name);
            let checks = on_call.world.state.checks.iter();
            on_call.broken =
                checks.filter(|c| c.verdict() == Verdict::Down).map(|c| c.check.clone()).collect();
            let open = pager_keys(&on_call, Stage::Firing);
            assert!(!open.is_empty(), "{name} has no open page");

            start(&mut on_call);

            // The receivers of a restored cluster may have got a resolve after the backup.
            let mut notified = on_call.run(60);
            notified.retain(|message| way != "restore" || !message.contains(" reminder "));
            assert_eq!(notified, NOTHING, "{name}, {way}");
            on_call.break_(&[]);
            on_call.run(150);
            let resolved = pager_keys(&on_call, Stage::Resolved);
            assert!(open.is_subset(&resolved), "{name}, {way}: {resolved:?} of {open:?}");
        }
    }
}

#[test]
fn pages_that_wait_for_their_resolves_get_them() {
    for (way, start) in STARTS {
        let mut on_call = stored("version-3-recovering");
        let waiting = pager_keys(&on_call, Stage::ResolveWaits);
        assert_eq!(waiting.len(), 2);
        on_call.break_(&[]);

        start(&mut on_call);
        on_call.run(60);

        assert_eq!(pager_keys(&on_call, Stage::Resolved), waiting, "{way}");
    }
}

/// The end of the log says that the older release has paged for this episode.
fn replay_page(on_call: &mut OnCall, episode: &str) {
    let page = EffectDone {
        episode: episode.to_owned(),
        receiver: "pager".to_owned(),
        revision: 1,
        delivered: true,
        at_us: on_call.world.time_us,
        ..EffectDone::default()
    };
    on_call.world.apply(Op::EffectsDone(EffectsDone { done: vec![page] }));
}

fn resolved_names(on_call: &OnCall) -> Vec<String> {
    let rows = on_call.world.state.outbox.iter();
    rows.filter(|row| Stage::of(row) == Stage::Resolved).map(outbox::name_at_pager).collect()
}

#[test]
fn page_that_only_the_older_rules_have_sent_resolves_under_its_key() {
    for (version, cluster_id) in [(1, ""), (2, "c1"), (3, "c1"), (4, "c1")] {
        let mut on_call = shop(version);
        replay_page(&mut on_call, "default/probe:web/down#1");
        assert_eq!(on_call.run(5), NOTHING, "version {version}");

        raise_version(&mut on_call);

        assert_eq!(on_call.run(5), ["pager resolved fleet:probers"], "version {version}");
        assert_eq!(resolved_names(&on_call), ["default/probe:web/down#1"], "version {version}");
        let rows = on_call.world.state.outbox.iter();
        let clusters: Vec<_> = rows.map(|row| row.group_cluster_id.as_str()).collect();
        assert_eq!(clusters, [cluster_id], "version {version}");
    }
}

#[test]
fn older_page_with_another_number_resolves_under_the_time_of_its_alert() {
    let mut on_call = shop(5);
    on_call.break_(&["web"]);
    assert_eq!(on_call.run(20), ["pager firing web"]);
    let first = on_call.world.state.episodes.get("default/probe:web/down#1");
    let prefix = first.expect("the episode").cluster_id.clone();
    replay_page(&mut on_call, "default/probe:web/down#7");

    raise_version(&mut on_call);
    on_call.run(5);

    assert_eq!(resolved_names(&on_call), ["default/probe:web/down#7"]);
    let mut rows = on_call.world.state.outbox.iter();
    let resolved = rows.find(|row| Stage::of(row) == Stage::Resolved).expect("a resolve");
    assert_eq!(resolved.group_cluster_id, prefix);
}

#[test]
fn older_page_of_a_group_resolves_under_the_name_of_its_route() {
    let route = RouteSpec { group_by: names(&["team"]), ..to(&["pager"]) };
    let probes = vec![watched("web", "a", 3, &[])];
    let mut on_call = OnCall::in_world(World::at_version(3), route, probes);
    replay_page(&mut on_call, "default/probe:web/down#7");

    raise_version(&mut on_call);
    on_call.run(5);

    assert_eq!(resolved_names(&on_call), ["default/probe:web/down#7", "default/all#7"]);
}

#[test]
fn older_page_stays_open_only_if_a_later_alert_has_its_key() {
    for (episode, resolves) in [("default/probe:web/down#1", 0), ("default/probe:web/down#7", 1)] {
        let mut on_call = shop(3);
        replay_page(&mut on_call, episode);
        on_call.break_(&["web"]);
        assert_eq!(on_call.run(20), ["pager firing web"], "{episode}");

        raise_version(&mut on_call);
        on_call.run(5);

        assert_eq!(resolved_names(&on_call).len(), resolves, "{episode}");
        let open = Vec::from_iter(pager_keys(&on_call, Stage::Firing));
        assert_eq!(open, ["default/probe:web/down#1"], "{episode}");
    }
}

#[test]
fn burn_alert_that_joins_a_page_resolves_the_key_that_it_may_have_had() {
    let targets = [("a", "127.0.0.1:1"), ("b", "127.0.0.1:2")];
    let web = probe_with("web", S, Placement::default(), &targets);
    let resources = [vec![web, watched("cart", "a", 3, &[])], burning("web", "page")].concat();
    let mut on_call = OnCall::in_world(World::at_version(4), to(&["pager"]), resources);
    on_call.break_(&["cart", "default/web/a", "default/web/b"]);
    on_call.run(30);

    raise_version(&mut on_call);
    on_call.run(5);

    assert_eq!(resolved_names(&on_call), ["default/shop/burn#2"]);
    let open = Vec::from_iter(pager_keys(&on_call, Stage::Firing));
    assert_eq!(open, ["default/probe:cart/down#1"]);
}

#[test]
fn end_of_an_older_log_makes_the_assignments_that_its_rows_name() {
    for commit in ["c84a47ea", "b1f8c337", "6828808a"] {
        replay_older(commit, "assignments");
    }
}

#[test]
fn end_of_an_older_log_keeps_the_results_of_its_game_days() {
    for commit in ["c84a47ea", "b1f8c337", "6828808a"] {
        replay_older(commit, "game_days");
    }
}

#[test]
fn revision_that_only_the_older_rules_have_made_is_not_a_sign_of_an_old_copy() {
    for (version, (way, start)) in
        [4, 5, 6].into_iter().flat_map(|v| STARTS.map(|start| (v, start)))
    {
        let mut on_call = shop(version);
        let hello = ProberHello {
            name: "p0".to_owned(),
            cluster_id: "c1".to_owned(),
            desired_revision: on_call.world.state.meta().desired_revision + 100,
            ..ProberHello::default()
        };
        start(&mut on_call);

        let joined = vec![ProberJoined { hello: Some(hello) }];
        on_call.world.apply(Op::FleetChange(FleetChange { joined, ..FleetChange::default() }));

        assert_eq!(on_call.world.state.meta().went_back, None, "version {version}, {way}");
    }
}
