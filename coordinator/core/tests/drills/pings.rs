//! Drills and reviews know the alerts on packets.

use probity_core::review::{Loss, Way};
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::bench::*;
use super::reviews::review;
use crate::common::*;

const DOWN: (&str, Condition) = ("page", Condition::DownForUs(60 * S as u64));

fn loss(severity: &str, percent: u64) -> (&str, Condition) {
    let measure = PacketMeasure::Loss.into();
    let rule = PacketRule { measure, limit: percent * 10_000, window_us: 600 * S as u64 };
    (severity, Condition::Packets(rule))
}

fn ping(conditions: &[(&str, Condition)]) -> Resource {
    let Some(Spec::Probe(mut spec)) = web(conditions).spec else { unreachable!() };
    let host = "192.0.2.1".to_owned();
    let icmp = IcmpCheck { host, count: 20, max_loss_ppm: 990_000, ..IcmpCheck::default() };
    spec.kind = Some(CheckKind { kind: Some(check_kind::Kind::Icmp(icmp)) });
    resource("Probe", "web", Spec::Probe(spec))
}

#[test]
fn drill_says_what_packet_loss_does() {
    for (rules, gap, said) in [
        (vec![DOWN], Some(DrillGap::Unseen), "no alert fires"),
        (vec![DOWN, loss("ticket", 2)], Some(DrillGap::Unseen), "but only as a ticket"),
        (vec![DOWN, loss("page", 2)], None, ""),
    ] {
        let mut bench = Bench::new(vec![ping(&rules)]);

        bench.drill(true);

        assert_eq!(bench.gap("packet_loss"), gap, "{rules:?}");
        let accepted = &bench.finding("packet_loss").accepted;
        assert!(accepted.contains(said) && accepted.is_empty() == said.is_empty(), "{accepted}");
    }
}

#[test]
fn drill_knows_that_a_loss_rule_alone_pages_for_a_dead_target() {
    let mut bench = Bench::new(vec![ping(&[loss("page", 2)])]);

    bench.drill(false);

    assert_eq!(bench.gap("hangs"), None);
}

#[test]
fn review_notices_a_removed_or_loosened_loss_rule() {
    let bench = Bench::new(vec![ping(&[DOWN, loss("page", 2)])]);
    let lost = vec![(Way::Packets(PacketMeasure::Loss, 20_000), Some(Loss::Lost))];
    for (rules, expected) in [
        (vec![DOWN], lost.clone()),
        (vec![DOWN, loss("page", 4)], lost),
        (vec![DOWN, loss("page", 2)], Vec::new()),
        (vec![DOWN, loss("page", 1)], Vec::new()),
    ] {
        let findings = review(&bench.world.state, vec![ping(&rules)]);

        let failures = findings.failures().map(|(_, found)| (found.way.clone(), found.loss));
        assert_eq!(Vec::from_iter(failures), expected, "{rules:?}");
    }
}
