//! The properties of rendezvous hashing, for a check that has not run yet.

use std::collections::BTreeMap;

use probity_proto::v1::*;

use crate::ranking::{Candidate, needs};

fn with(name: &str, zone: &str, capabilities: Vec<Capability>) -> Candidate {
    let labels = [("zone".to_owned(), zone.to_owned())].into();
    let name = name.to_owned();
    Candidate::of(
        &ProberRecord { name, labels, capabilities, alive: true, ..Default::default() },
        0,
    )
}

fn prober(name: &str, zone: &str) -> Candidate {
    with(name, zone, Vec::new())
}

fn choose<'a>(
    check: &str,
    placement: &Placement,
    fleet: impl IntoIterator<Item = &'a Candidate>,
) -> Vec<String> {
    let mut fleet: Vec<Candidate> = fleet.into_iter().cloned().collect();
    fleet.sort_by_key(|prober| prober.zone.clone());
    let placement = Some(placement.clone());
    let check = CheckRecord { check: check.to_owned(), placement, ..CheckRecord::default() };
    super::choose(&fleet, &check, &[]).probers.iter().map(|prober| prober.name.clone()).collect()
}

#[test]
fn http3_check_runs_only_on_probers_that_support_it() {
    let announced = |available| {
        vec![Capability { name: "probe/http3".to_owned(), available, ..Capability::default() }]
    };
    let fleet = [
        prober("old", "a"),
        with("new", "b", announced(true)),
        with("barred", "c", announced(false)),
    ];
    let spec = |version: HttpVersion| {
        let http = HttpCheck { version: version as i32, ..HttpCheck::default() };
        CheckSpec {
            kind: Some(CheckKind { kind: Some(check_kind::Kind::Http(http)) }),
            ..CheckSpec::default()
        }
    };
    let placement = |version| Placement { needs: needs(&spec(version)), ..Placement::default() };
    assert_eq!(choose("default/c", &placement(HttpVersion::HttpVersion3), &fleet), ["new"]);
    assert_eq!(choose("default/c", &placement(HttpVersion::Auto), &fleet).len(), 3);
}

#[test]
fn three_probers_of_a_check_are_in_three_zones() {
    let fleet: Vec<Candidate> =
        (0..9).map(|i| prober(&format!("p{i}"), ["a", "b", "c"][i % 3])).collect();
    for n in 0..50 {
        let chosen = choose(&format!("default/c{n}"), &Placement::default(), &fleet);
        let zones: std::collections::BTreeSet<_> = chosen
            .iter()
            .filter_map(|name| fleet.iter().find(|p| &p.name == name))
            .map(|p| &p.zone)
            .collect();
        assert_eq!(zones.len(), 3, "{chosen:?}");
    }
}

const ZONES: [&str; 4] = ["a", "b", "c", "d"];

/// Creates one prober for each element of `zones`, which is an index into `ZONES`.
fn fleet_in(zones: &[usize]) -> Vec<Candidate> {
    zones.iter().enumerate().map(|(i, z)| prober(&format!("p{i}"), ZONES[*z])).collect()
}

proptest::proptest! {
    /// Tests three properties of placement, with random probers:
    ///
    /// - When a prober leaves, a check keeps all its other probers.
    /// - When a prober joins, a check gains no prober except the new one.
    /// - A check's probers are spread over the zones as evenly as possible.
    #[test]
    fn join_or_leave_moves_only_its_own_share(
        zones in proptest::collection::vec(0..4usize, 2..16),
        count in 0..6u32,
        leaver: proptest::sample::Index,
    ) {
        let fleet = fleet_in(&zones);
        let gone = &fleet[leaver.index(fleet.len())].name;
        let placement = Placement { count, ..Placement::default() };
        for n in 0..20 {
            let check = format!("default/c{n}");
            let with = choose(&check, &placement, &fleet);
            let without = choose(&check, &placement, fleet.iter().filter(|p| &p.name != gone));
            let mut others = with.iter().filter(|p| *p != gone);
            proptest::prop_assert!(others.all(|p| without.contains(p)));
            let new = without.iter().filter(|p| !with.contains(p)).count();
            // The last two zones each get a second prober.
            let left = fleet.iter().filter(|p| &p.name != gone).map(|p| &p.zone);
            let left = std::collections::BTreeSet::from_iter(left);
            let is_third = left.len() == 2 && fleet.iter().any(|p| !left.contains(&p.zone));
            let seconds = usize::from(count == 0 && is_third);
            proptest::prop_assert!(new <= usize::from(with.contains(gone)) + seconds);
            // How many probers of a zone run the check, or do not.
            let count = |zone: &str, runs: bool| {
                let in_zone = fleet.iter().filter(|p| p.zone == zone);
                in_zone.filter(|p| with.contains(&p.name) == runs).count()
            };
            for zone in ZONES.into_iter().filter(|zone| count(zone, false) > 0) {
                let max = count(zone, true) + 1;
                proptest::prop_assert!(ZONES.iter().all(|other| count(other, true) <= max));
            }
        }
    }
}

#[test]
fn checks_are_spread_evenly_over_the_probers() {
    let fleet: Vec<Candidate> = (0..10).map(|i| prober(&format!("p{i}"), "a")).collect();
    let mut load: BTreeMap<String, usize> = BTreeMap::new();
    for n in 0..1_000 {
        for name in choose(&format!("default/c{n}"), &Placement::default(), &fleet) {
            *load.entry(name).or_default() += 1;
        }
    }
    assert!(load.len() == 10 && load.values().all(|n| (230..=370).contains(n)), "{load:?}");
}
