//! Tests that the history counts the packets of pings exactly when it counts their runs.

use std::collections::BTreeMap;

use probity_core::history::{self, PacketSums, Piece, Selection, Tier};
use probity_core::{LAST_RELEASE_VERSION, assign, has_older_jitter_limit};
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

const LINK: &str = "default/link";
type Files = BTreeMap<u64, Vec<u8>>;

fn with_link(mut world: World) -> World {
    world.pass(24 * HOUR - START % (24 * HOUR));
    world.join("p0", "a");
    world.join("p1", "b");
    world.put(vec![probe("link", 30 * S)]);
    world
}

/// The row with the due runs of a prober. A good run has three replies to four packets, after 8,
/// 10 and 8 ms. A bad run has none.
fn next_row(world: &mut World, prober: &str, reason: Reason) -> ReportRow {
    let a = world.open(LINK, prober).expect("it runs");
    let slots = a.next_n..assign::end_n(&a, world.time_us);
    let count = (slots.end - slots.start) as u32;
    let replies: &[u64] =
        if reason == Reason::Good { &[8_000_000, 10_000_000, 8_000_000] } else { &[] };
    let packets = slots.map(|n| RunPackets { n, ..RunPackets::measure(4, replies) }).collect();
    ReportRow { packets, ..world.next_row(prober, a.id, a.next_n, &[(count, reason)]) }
}

fn report(world: &mut World, prober: &str, reason: Reason) {
    let row = next_row(world, prober, reason);
    world.rows(vec![row]);
}

fn stored(world: &World, files: &Files, tier: Tier, zone: &str) -> PacketSums {
    let mut sums = PacketSums::default();
    let selection = Selection::of(&world.state, tier, [LINK.to_owned()].into(), 0..i64::MAX);
    selection.read_pieces(
        |hash| files.get(&hash).cloned(),
        |_, piece| {
            if let Piece::Packets(name, cells) = piece
                && name == zone
            {
                cells.iter().for_each(|cell| sums.add(cell));
            }
        },
    );
    sums
}

fn recent(world: &World, length_us: i64) -> BTreeMap<String, PacketSums> {
    history::recent_packets(&world.state, LINK, world.time_us - length_us..world.time_us)
}

#[test]
fn packets_follow_the_account_with_late_reports_and_a_sick_prober() {
    let mut world = with_link(World::new());
    let mut files = Files::new();
    for round in 0..110 {
        world.pass(840 * S);
        report(&mut world, "p0", if round % 5 == 1 { Reason::IcmpNoReply } else { Reason::Good });
        if round % 8 == 7 {
            report(&mut world, "p1", Reason::Good);
        }
        if round == 60 || round == 63 {
            world.sick_since("p0", round == 60, world.time_us - 500 * S);
        }
        files.extend(history::take_sealed(&mut world.state).into_iter().map(|s| (s.hash, s.data)));
    }

    for (prober, zone) in [("p0", "a"), ("p1", "b")] {
        let a = world.open(LINK, prober).expect("it runs");
        let [good, bad] = [a.good, a.bad].map(u64::cast_signed);
        let expected = PacketCounts {
            sent: 4 * (good + bad),
            received: 3 * good,
            jitter_sum_us: 4_000 * good,
            jitter_pairs: 2 * good,
        };
        for tier in Tier::ALL {
            let sums = stored(&world, &files, tier, zone);
            assert_eq!(sums.counts, expected, "{zone} {tier:?}");
            let found = sums.round_trips_us().expect("round trips");
            for (us, true_us) in found.into_iter().zip([8_000, 8_000, 10_000]) {
                assert!(us.abs_diff(true_us) < true_us / 25, "{true_us} became {us}");
            }
        }
    }
}

#[test]
fn recent_packets_outlast_the_sweep() {
    let mut world = with_link(World::new());
    for _ in 0..25 {
        world.pass(300 * S);
        report(&mut world, "p0", Reason::Good);
    }

    let zones = recent(&world, 1_800 * S);

    assert_eq!(Vec::from_iter(zones.keys()), ["a"]);
    assert_eq!((zones["a"].counts.sent, zones["a"].counts.lost()), (240, 60));
}

#[test]
fn packets_of_a_resent_row_count_once() {
    let mut world = with_link(World::new());
    world.pass(300 * S);
    let row = next_row(&mut world, "p0", Reason::Good);
    let runs = row.packets.len() as i64;

    world.rows(vec![row.clone(), row]);

    assert_eq!(recent(&world, HOUR)["a"].counts.sent, 4 * runs);
}

#[test]
fn row_with_impossible_packets_is_rejected() {
    let changes: [fn(&mut RunPackets); 7] = [
        |run| run.n = 0,
        |run| run.counts.get_or_insert_default().sent = 2,
        |run| run.counts.get_or_insert_default().sent = i64::MAX,
        |run| run.counts.get_or_insert_default().jitter_pairs = 3,
        |run| run.counts.get_or_insert_default().jitter_sum_us = -1,
        |run| run.round_trips = None,
        |run| run.round_trips.get_or_insert_default().index.reverse(),
    ];
    let mut world = with_link(World::new());
    world.pass(60 * S);
    for (rejected, change) in (1..).zip(changes) {
        let mut row = next_row(&mut world, "p0", Reason::Good);
        change(&mut row.packets[0]);

        world.rows(vec![row]);

        assert_eq!(world.state.meta().refused_rows, rejected);
    }
    assert!(recent(&world, HOUR).is_empty());
}

#[test]
fn nothing_is_stored_for_other_probes_or_before_the_upgrade() {
    let mut other = with_link(World::new());
    let mut older = with_link(World::at_version(LAST_RELEASE_VERSION));
    other.pass(60 * S);
    older.pass(60 * S);

    other.report(LINK, "p0", Reason::Good);
    report(&mut older, "p0", Reason::Good);

    for world in [other, older] {
        assert_eq!(world.state.open_history.get(LINK).expect("a history").packets, None);
        assert_eq!(world.open(LINK, "p0").expect("it runs").counted_packets, None);
    }
}

fn ping(name: &str, max_jitter_us: u64) -> Resource {
    let mut ping = probe(name, HOUR);
    let Some(Spec::Probe(spec)) = &mut ping.spec else { panic!("a probe") };
    let check =
        IcmpCheck { host: "127.0.0.1".to_owned(), count: 2, max_jitter_us, ..IcmpCheck::default() };
    spec.kind = Some(CheckKind { kind: Some(Kind::Icmp(check)) });
    ping
}

#[test]
fn jitter_limit_from_before_the_upgrade_is_named_until_an_edit_or_for_two_weeks() {
    let named = |world: &World| {
        let older =
            world.state.resources.iter().filter(|r| has_older_jitter_limit(&world.state, r));
        Vec::from_iter(older.map(|r| r.name.clone()))
    };
    let mut world = World::at_version(LAST_RELEASE_VERSION);
    world.put(vec![ping("edited", 2_000), ping("kept", 2_000), ping("plain", 0)]);
    assert_eq!(named(&world), ["edited", "kept"]);

    world.apply(Op::SetClusterVersion(SetClusterVersion { version: 8 }));
    world.pass(S);
    world.put(vec![ping("edited", 4_000), ping("new", 2_000)]);
    assert_eq!(named(&world), ["kept"]);

    world.is_unchecked = true;
    world.pass(15 * 24 * HOUR);
    assert!(named(&world).is_empty());
}
