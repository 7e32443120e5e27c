//! Draws the events that need several zones, and says what they do to the probers' connections.
//!
//! Half of the troubles of a prober or a zone come with an outage everywhere. The judge gives a
//! message to the last event that explains it, so an outage follows its trouble in the list.

use std::ops::Range;

use probity_proto::times::{MINUTE_US, SECOND_US};

use super::event::{Event, Kind, seconds};
use super::fleet::{Fleet, Hosts};
use super::sites::Sites;
use crate::rng::Rng;

/// The events during which a site can go down everywhere.
const FAILURES: [Kind; 9] = [
    Kind::ProberJoins,
    Kind::FarProberJoins,
    Kind::ProberRestarts,
    Kind::ProberReplaced,
    Kind::ShortCuts,
    Kind::LossyLine,
    Kind::ZoneDies,
    Kind::DownInZone,
    Kind::EdgeFails,
];
const CUTS: i64 = 4;
const CUT_US: i64 = 6 * SECOND_US;
const CUT_EVERY_US: i64 = 20 * SECOND_US;
/// The leader calls a prober silent after this time.
const SILENT_US: i64 = 3 * SECOND_US;

/// A change of the connections between the probers and the coordinator.
#[derive(Debug, Clone, Copy)]
pub(super) enum Link {
    /// New probers connect from these hosts.
    Join(Hosts),
    Cut(Hosts),
    /// The leader notices the probers that are cut off.
    Notice,
    /// They connect again.
    Restore,
    /// A person deletes them.
    Delete,
}

/// Draws the events of the spell that begins at `start_us`.
pub(super) fn draw(rng: &mut Rng, fleet: Fleet, kind: Kind, start_us: i64) -> Vec<Event> {
    let first = if kind == Kind::DownMeanwhile { *rng.pick(&FAILURES) } else { kind };
    let from_us = start_us + seconds(rng, 300, 600);
    if let Some(events) = draw_sequence(rng, fleet, kind, from_us) {
        return events;
    }
    let event = Event {
        kind: first,
        sites: draw_sites(rng, first),
        hosts: draw_hosts(rng, fleet, first),
        from_us,
        until_us: from_us + draw_length_us(rng, first),
    };
    if kind == Kind::DownAfterCuts {
        let from_us = from_us - CUTS * CUT_EVERY_US;
        let until_us = event.from_us;
        return vec![
            Event { kind: Kind::ShortCuts, sites: Sites::ALL, from_us, until_us, ..event },
            event,
        ];
    }
    if kind == Kind::DownInDyingZone {
        let from_us = from_us + seconds(rng, 300, 420);
        let until_us = from_us + 15 * MINUTE_US;
        return vec![
            Event { kind: Kind::ZoneDies, sites: Sites::ALL, from_us, until_us, ..event },
            event,
        ];
    }
    if kind == Kind::DownMeanwhile || FAILURES.contains(&kind) && rng.percent(50) {
        return vec![event, draw_outage_during(rng, &event)];
    }
    vec![event]
}

/// Draws an outage in fixed zones, with the event that precedes it. `None` for other kinds.
fn draw_sequence(rng: &mut Rng, fleet: Fleet, kind: Kind, start_us: i64) -> Option<Vec<Event>> {
    if kind < Kind::FirewallCloses {
        return None;
    }
    let site = Sites::PUBLIC.draw(rng, 1);
    let middle_us = start_us + seconds(rng, 300, 600);
    let end_us = start_us + 20 * MINUTE_US;
    let event = |kind, sites, zones, time: Range<i64>| Event {
        kind,
        sites,
        hosts: fleet.hosts_in(zones),
        from_us: time.start,
        until_us: time.end,
    };
    let later = |zones| event(kind, site, zones, middle_us..end_us);
    Some(match kind {
        Kind::FirewallCloses => vec![Event { sites: Sites::PUBLIC, ..later(1..2) }],
        Kind::NewHostFails => vec![later(1..fleet.zones)],
        Kind::DownBesideAbsentZone => {
            let absence = start_us..end_us + 5 * MINUTE_US;
            vec![event(Kind::ZoneDies, Sites::ALL, 2..3, absence), later(1..2)]
        }
        Kind::FailureMoves => {
            vec![event(Kind::DownInZone, site, 0..1, start_us..middle_us), later(1..2)]
        }
        Kind::FailureSpreads => {
            vec![event(Kind::DownInTwoZones, site, 1..3, start_us..end_us), later(3..5)]
        }
        _ => unreachable!("{kind:?} has no fixed zones"),
    })
}

fn draw_sites(rng: &mut Rng, kind: Kind) -> Sites {
    if matches!(
        kind,
        Kind::DownInZone | Kind::DownInDyingZone | Kind::StaysDownInZone | Kind::DownAfterCuts
    ) {
        Sites::PUBLIC.draw(rng, 1)
    } else if kind == Kind::DownInTwoZones {
        let count = rng.between(4, 12);
        Sites::PUBLIC.draw(rng, count)
    } else if matches!(kind, Kind::EdgeFails | Kind::LossyLine) {
        Sites::PUBLIC
    } else {
        Sites::ALL
    }
}

fn draw_hosts(rng: &mut Rng, fleet: Fleet, kind: Kind) -> Hosts {
    let mut between = |first: usize, last: usize| rng.between(first as u64, last as u64) as usize;
    if matches!(kind, Kind::ProberJoins | Kind::FarProberJoins) {
        // The far zone is another one, because it must never have been fast.
        let zone = fleet.zones + usize::from(kind == Kind::FarProberJoins);
        return Hosts::one(zone * fleet.hosts_per_zone);
    }
    if matches!(kind, Kind::ProberRestarts | Kind::ProberReplaced) {
        // The probers of `up` keep their names.
        let first = usize::from(kind == Kind::ProberReplaced && fleet.has_up);
        return Hosts::one(between(first, fleet.size() - 1));
    }
    if matches!(kind, Kind::ShortCuts | Kind::DownAfterCuts | Kind::DownInTwoZones) {
        let first = between(1, fleet.zones - 2);
        return fleet.hosts_in(first..fleet.zones.min(first + 2));
    }
    let zone = between(usize::from(kind == Kind::DownInDyingZone), fleet.zones - 1);
    fleet.hosts_in(zone..zone + 1)
}

fn draw_length_us(rng: &mut Rng, kind: Kind) -> i64 {
    if matches!(kind, Kind::ProberRestarts | Kind::ProberReplaced) {
        seconds(rng, 5, 45)
    } else if matches!(kind, Kind::DownInZone | Kind::EdgeFails | Kind::DownInTwoZones) {
        seconds(rng, 300, 1_200)
    } else if kind == Kind::ShortCuts {
        CUTS * CUT_EVERY_US
    } else if kind == Kind::DownAfterCuts {
        3 * MINUTE_US
    } else if matches!(kind, Kind::DownInDyingZone | Kind::StaysDownInZone) {
        30 * MINUTE_US
    } else {
        seconds(rng, 900, 1_800)
    }
}

/// An outage in one zone widens after it is told. Another trouble can also begin while the
/// outage's alert is pending.
fn draw_outage_during(rng: &mut Rng, failure: &Event) -> Event {
    let widens = matches!(failure.kind, Kind::DownInZone | Kind::EdgeFails);
    let sites = if widens { failure.sites } else { Sites::PUBLIC }.draw(rng, 1);
    let earliest_us = failure.from_us + if widens { 4 * MINUTE_US } else { -MINUTE_US };
    let from_us = earliest_us + rng.below((failure.until_us - earliest_us) as u64) as i64;
    let until_us = from_us + seconds(rng, 180, 600);
    Event { kind: Kind::DownMeanwhile, sites, hosts: Hosts::ALL, from_us, until_us }
}

/// What an event does to the connections, and when.
pub(super) fn links(event: &Event) -> Vec<(i64, Link)> {
    let Event { kind, hosts, from_us, until_us, .. } = *event;
    let cut = |from_us: i64, until_us: i64, end: Link| {
        vec![(from_us, Link::Cut(hosts)), (from_us + SILENT_US, Link::Notice), (until_us, end)]
    };
    let retire = |at_us: i64| cut(at_us, at_us + 2 * MINUTE_US, Link::Delete);
    if matches!(kind, Kind::ProberJoins | Kind::FarProberJoins) {
        [vec![(from_us, Link::Join(hosts))], retire(until_us)].concat()
    } else if kind == Kind::ProberReplaced {
        [retire(from_us), vec![(until_us, Link::Join(hosts))]].concat()
    } else if matches!(kind, Kind::ProberRestarts | Kind::ZoneDies) {
        cut(from_us, until_us, Link::Restore)
    } else if kind == Kind::ShortCuts {
        let starts = (from_us..until_us).step_by(CUT_EVERY_US as usize);
        starts.flat_map(|at_us| cut(at_us, at_us + CUT_US, Link::Restore)).collect()
    } else {
        Vec::new()
    }
}
