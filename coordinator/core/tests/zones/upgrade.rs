//! The step from a store of 0.4.0 to zones.

use probity_core::COMMAND_VERSION;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use super::places::*;
use crate::common::*;

#[test]
fn zone_that_fails_during_the_upgrade_counts_if_the_check_has_worked_there() {
    let sites = vec![site("shop", |_| {}), site("nas", |_| {})];
    let mut places = Places::of(World::at_version(4), &["fra", "sin"], sites);
    places.set("sin", "nas", Reason::ConnectRefused);
    places.run(60);
    places.set("sin", "shop", Reason::ConnectRefused);
    // A restart leaves the good runs only in the history.
    places.world.leave(&["sin"]);
    places.join("sin");
    assert_eq!(places.run(120), NOTHING);

    places.world.apply(Op::SetClusterVersion(SetClusterVersion { version: COMMAND_VERSION }));

    let notified =
        ["FIRING: shop is down from sin", "NOTICE: zone sin does not count for 1 check: nas"];
    assert_notified(places.run(200), &notified);
}

#[test]
fn open_page_outlasts_the_upgrade_and_resolves() {
    let mut places = Places::of(World::at_version(4), &["fra", "nyc", "sin"], shop());
    places.fail(&["nyc", "sin"]);
    assert_notified(places.run(60), &["FIRING"]);
    places.world.apply(Op::SetClusterVersion(SetClusterVersion { version: COMMAND_VERSION }));
    assert_eq!(places.run(300), NOTHING);
    places.fail(&[]);
    assert_notified(places.run(300), &["RESOLVED"]);
}

#[test]
fn written_quorum_of_an_older_store_holds_after_the_upgrade() {
    let document_json = r#"{"spec":{"verdict":{"quorum":2}}}"#.to_owned();
    let old = Resource { document_json, ..site("shop", |_| {}) };
    let written = Some(WrittenSettings { has_quorum: true, ..WrittenSettings::default() }.into());

    let mut places = Places::of(World::at_version(5), &["fra", "sin"], vec![old]);
    places.world.apply(Op::SetClusterVersion(SetClusterVersion { version: COMMAND_VERSION }));
    places.run(60);
    places.fail(&["sin"]);

    assert_eq!(pages(places.run(60)), NOTHING);
    let stored = places.world.state.resources.iter().find(|one| one.name == "shop");
    assert_eq!(stored.expect("the probe").written, written);
}
