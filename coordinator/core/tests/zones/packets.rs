//! Alerts on the loss and the jitter of pings.

use std::hash::{DefaultHasher, Hash, Hasher};

use probity_core::alerting::probe_alerts::packets::firing;
use probity_proto::packets::CAPABILITY;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::*;

use super::mesh::announce;
use super::places::*;
use crate::common::*;

const PACKETS: u64 = 20;
const USUAL_LOSS_PPM: u64 = 2_000;
const WINDOW_US: u64 = 600 * S as u64;

/// Loses packets at random.
pub(super) struct Network {
    seed: u64,
    /// Parts of the names of the lossy checks, or whole names of probers.
    lossy: Vec<&'static str>,
    loss_ppm: u64,
    /// Each second reply takes this much longer.
    jitter_us: u64,
}

impl Network {
    pub(super) fn new(seed: u64) -> Network {
        Network { seed, lossy: Vec::new(), loss_ppm: 0, jitter_us: 0 }
    }

    pub(super) fn ping(&self, a: &AssignmentRecord, n: u64, reason: Reason) -> RunPackets {
        let is_lossy = self.lossy.iter().any(|name| a.check.contains(name) || a.prober == *name);
        let loss_ppm = if is_lossy { self.loss_ppm } else { USUAL_LOSS_PPM };
        let arrives = |packet: &u64| {
            let mut hasher = DefaultHasher::new();
            (self.seed, a.id, n, packet).hash(&mut hasher);
            reason == Reason::Good && hasher.finish() % 1_000_000 >= loss_ppm
        };
        let round_trip_ns = |packet: u64| 8_000_000 + packet % 2 * self.jitter_us * 1_000;
        let replies = Vec::from_iter((0..PACKETS).filter(arrives).map(round_trip_ns));
        RunPackets { n, ..RunPackets::measure(PACKETS as usize, &replies) }
    }
}

pub(super) fn lose(places: &mut Places, lossy: &[&'static str], loss_ppm: u64) {
    let network = places.network.as_mut().expect("a network");
    network.lossy = lossy.to_vec();
    network.loss_ppm = loss_ppm;
}

/// Like `Places::run`, with one step for each run.
pub(super) fn pass_minutes(places: &mut Places, minutes: i64) -> Vec<String> {
    (0..6 * minutes).flat_map(|_| places.step(10 * S)).collect()
}

/// Returns the only heading, which must contain `part`.
#[track_caller]
pub(super) fn assert_one(mut headings: Vec<String>, part: &str) -> String {
    assert!(headings.len() == 1 && headings[0].contains(part), "{part:?}: {headings:#?}");
    headings.remove(0)
}

fn above(measure: PacketMeasure, limit: u64) -> Condition {
    Condition::Packets(PacketRule { measure: measure.into(), limit, window_us: WINDOW_US })
}

pub(super) fn loss_above() -> Condition {
    above(PacketMeasure::Loss, 20_000)
}

pub(super) fn down_for(seconds: u64) -> ProbeAlert {
    page("down", Condition::DownForUs(seconds * S as u64))
}

fn ping(alerts: Vec<ProbeAlert>) -> Resource {
    site("db", |spec| {
        let icmp = IcmpCheck { host: "db.example".to_owned(), count: 20, ..Default::default() };
        spec.kind = Some(CheckKind { kind: Some(Kind::Icmp(icmp)) });
        spec.placement = Some(Placement { all_zones: true, ..Placement::default() });
        spec.alerts = alerts;
    })
}

/// Three zones have pinged `db` for a whole window.
fn watching(alerts: Vec<ProbeAlert>) -> Places {
    let mut places = Places::of(World::new(), &[], Vec::new());
    for name in ["ams", "fra", "lon"] {
        places.join_with(name, vec![announce(CAPABILITY, "")]);
    }
    places.world.put(vec![ping(alerts)]);
    places.world.is_unchecked = true;
    places.network = Some(Network::new(1));
    assert_eq!(pass_minutes(&mut places, 10), NOTHING);
    places.world.is_unchecked = false;
    places
}

fn usual() -> Places {
    watching(vec![page("loss", loss_above()), down_for(60)])
}

fn is_firing(places: &Places) -> bool {
    places.world.state.alerts.iter().any(|alert| alert.rule == "loss")
}

#[test]
fn one_lossy_zone_fires_early_and_is_named() {
    let mut places = usual();

    lose(&mut places, &["fra"], 300_000);
    assert_one(pass_minutes(&mut places, 4), "% of the packets from fra to db are lost: ");
    let state = &places.world.state;
    let check = state.checks.get("default/db").expect("a check");
    assert_eq!((check.verdict(), firing(state, check).len()), (Verdict::Up, 1));
    let ping = check.spec.as_ref().and_then(CheckSpec::watched_ping);
    assert!(ping.is_some_and(|ping| ping.locates_loss));

    lose(&mut places, &["fra"], 0);
    assert_eq!(pass_minutes(&mut places, 3), NOTHING);
    let episode = places.world.state.episodes.iter().next().expect("an alert");
    assert!(places.world.texts(episode)["summary"].contains("were lost"));
    assert_one(pass_minutes(&mut places, 12), "RESOLVED");
}

#[test]
fn loss_at_the_limit_keeps_a_firing_alert() {
    let mut places = usual();
    lose(&mut places, &["default/db"], 100_000);
    assert_one(pass_minutes(&mut places, 5), "% of the packets to db are lost");

    lose(&mut places, &["default/db"], 20_000);

    assert_eq!(pass_minutes(&mut places, 30), NOTHING);
}

#[test]
fn missing_packets_do_not_resolve_the_alert() {
    let mut places = usual();
    lose(&mut places, &["fra"], 300_000);
    pass_minutes(&mut places, 4);

    places.set("fra", "", Reason::IcmpNoReply);
    pass_minutes(&mut places, 15);

    assert!(is_firing(&places));
}

#[test]
fn reboots_are_not_loss() {
    let mut places = usual();

    for _ in 0..3 {
        lose(&mut places, &["default/db"], 600_000);
        places.step(10 * S);
        places.set("", "", Reason::IcmpNoReply);
        pass_minutes(&mut places, 2);
        places.set("", "", Reason::Good);
        places.step(10 * S);
        lose(&mut places, &[], 0);
        pass_minutes(&mut places, 1);
    }
    pass_minutes(&mut places, 5);

    let episodes = &places.world.state.episodes;
    assert!(!episodes.is_empty() && episodes.iter().all(|episode| episode.rule != "loss"));
}

#[test]
fn dead_target_fires_if_the_probe_has_no_other_rule() {
    let mut places = watching(vec![page("loss", loss_above())]);

    places.set("", "", Reason::IcmpNoReply);

    assert_one(pass_minutes(&mut places, 4), "% of the packets to db are lost");
}

#[test]
fn packets_of_a_sick_prober_are_taken_back() {
    let mut places = usual();
    let since_us = places.world.time_us;
    lose(&mut places, &["fra"], 300_000);
    pass_minutes(&mut places, 3);
    assert!(is_firing(&places));

    places.world.sick_since("fra", true, since_us);
    places.world.sick("fra", false);
    lose(&mut places, &[], 0);
    pass_minutes(&mut places, 1);

    assert!(!is_firing(&places));
}

#[test]
fn jitter_fires_above_its_limit_and_resolves() {
    let mut places = watching(vec![page("jitter", above(PacketMeasure::Jitter, 30_000))]);
    let mut with_jitter = |jitter_us: u64, minutes: i64| {
        places.network.as_mut().expect("a network").jitter_us = jitter_us;
        pass_minutes(&mut places, minutes)
    };

    assert_eq!(with_jitter(28_000, 10), NOTHING);
    assert_one(with_jitter(60_000, 5), "FIRING: the jitter to db is ");
    assert_one(with_jitter(1_000, 12), "RESOLVED");
}

#[test]
fn prober_that_reports_no_packets_does_not_get_the_check() {
    let mut places = Places::of(World::new(), &["ams"], Vec::new());
    places.join_with("fra", vec![announce(CAPABILITY, "")]);

    places.world.put(vec![ping(vec![page("loss", loss_above())])]);

    assert_eq!(places.world.runners("default/db"), ["fra"]);
}

#[test]
fn ticket_waits_for_the_hop_of_its_loss_but_not_for_ever() {
    for (is_located, minutes) in [(true, 1), (false, 6)] {
        let ticket = ProbeAlert { severity: "ticket".to_owned(), ..page("loss", loss_above()) };
        let mut places = watching(vec![ticket, down_for(60)]);
        lose(&mut places, &["fra"], 300_000);
        assert_eq!(pass_minutes(&mut places, 4), NOTHING);
        assert!(is_firing(&places));

        if is_located {
            let hop = |number: u8| Some(PathHop::new(number.into(), [10, 0, 0, number].into()));
            let at_us = places.world.time_us;
            let loss = Some(LossOrigin { at_us, last_clean: hop(2), first_lossy: hop(3) });
            places.world.pass(10 * S);
            let a = places.world.open("default/db", "fra").expect("an assignment");
            let mut row = places.world.next_row("fra", a.id, a.next_n, &[(1, Reason::Good)]);
            row.packets = vec![Network::new(1).ping(&a, a.next_n, Reason::Good)];
            row.path = Some(Box::new(PathReport { loss, ..PathReport::default() }));
            places.world.rows(vec![row]);
        }

        assert_one(pass_minutes(&mut places, minutes), "% of the packets from fra to db are lost");
        let episode = places.world.state.episodes.iter().next().expect("an alert");
        let description = &places.world.texts(episode)["description"];
        assert_eq!(description.contains("begins at hop 3 (10.0.0.3)"), is_located, "{description}");
    }
}
