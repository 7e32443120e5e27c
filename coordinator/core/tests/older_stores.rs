//! States of the releases up to 0.3.0, and the rules that stay for the ends of their logs.

use probity_core::COMMAND_VERSION;
use probity_proto::v1::command::Op;
use probity_proto::v1::command_result::Result as Answer;
use probity_proto::v1::*;

use crate::common::*;
use crate::on_call::*;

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
