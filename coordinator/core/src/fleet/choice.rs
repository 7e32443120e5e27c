//! Chooses the probers of one check. This file changes no state.
//!
//! By default the check gets the best prober of each zone, and further ones until three count. With
//! a written count, it gets the best prober of each zone first, then the second best, and so on.
//! Zones in which it has worked come first, so it never leaves one because another has joined.
//! With exactly two zones, each can page alone, and so gets two probers if it has two hosts.
//! In Kubernetes, two probers of one node would outvote a healthy node, so a check gets only one.
//!
//! | Fleet | Default | `zones: all` | `count: 1` |
//! |---|---|---|---|
//! | `up` | its three probers | one of them | one of them |
//! | and `vps` | two of them, `vps` | one of them, `vps` | the same one |
//! | `up` is silent | `vps` | `vps` | `vps` tries |
//!
//! If all zones that count are silent, the other zones try the check. The silent prober keeps it
//! until it succeeds in one of them.
//!
//! With `count: 1`, the check of a private address starts in the zone that joined first. With
//! several zones, the check of a loopback target stays on the hosts where it has worked, until
//! their probers are deleted.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::*;
use probity_proto::zone::{self, ZONES_MAX};

use super::service_names;
use crate::addresses;
use crate::checks::zones::record;
use crate::ranking::{self, Candidate, DEFAULT_COUNT, NODE_LABEL, Presence};

/// The probers that should run a check.
#[derive(Debug, Default)]
pub(super) struct Choice<'a> {
    pub(super) probers: Vec<&'a Candidate>,
    /// Whether people wait for the first runs of the new ones, because the check may be blind.
    pub(super) is_urgent: bool,
    /// The zones whose suitable probers are all silent or sick.
    pub(super) absent_zones: BTreeSet<&'a str>,
}

/// What the runs of a check have shown of a host. The best comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum HostAbility {
    /// The loopback target is on this host.
    Home,
    Usual,
    Unable,
}

/// What they have shown of a zone. The best comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ZoneHistory {
    /// Only this zone can tell when its outage ends.
    Fails,
    WorkedSince(i64),
    /// It was failing when it lost the check.
    Failed,
    Untried,
    NeverWorked,
}

/// A prober that could take the check now.
#[derive(Clone, Copy)]
struct Offer<'a> {
    prober: &'a Candidate,
    ability: HostAbility,
    /// It has just come back, and may drop out again.
    waits: bool,
    /// A better prober stands on the same node of Kubernetes, and would fail with it.
    shares_node: bool,
    /// How many better probers have the same value of the label `spreadBy`.
    round: usize,
    history: ZoneHistory,
    /// For a private address on one prober: when the zone joined. Otherwise 0.
    zone_joined_us: i64,
    score: u64,
}

impl<'a> Offer<'a> {
    /// The best offer has the lowest rank.
    fn rank(&self) -> impl Ord + use<'a> {
        let Offer { prober, ability, waits, shares_node, round, history, zone_joined_us, score } =
            *self;
        let drawbacks = (ability == HostAbility::Unable, waits, shares_node);
        (drawbacks, round, ability, history, zone_joined_us, Reverse(score), &prober.name)
    }

    fn is_promising(&self) -> bool {
        self.ability != HostAbility::Unable && self.history != ZoneHistory::NeverWorked
    }
}

struct Chooser<'a, 'c> {
    check: &'c CheckRecord,
    placement: &'c Placement,
    holders: &'c [&'c str],
    /// Sorted by zone.
    suitable: Vec<&'a Candidate>,
}

/// `fleet` is sorted by zone, and `holders` run the check now.
pub(super) fn choose<'a>(
    fleet: &'a [Candidate],
    check: &CheckRecord,
    holders: &[&str],
) -> Choice<'a> {
    let usual = Placement::default();
    let placement = check.placement.as_ref().unwrap_or(&usual);
    let suitable = fleet.iter().filter(|p| p.fits(placement) && p.is_wanted(placement)).collect();
    let suitable = service_names::restrict(check, suitable);
    Chooser { check, placement, holders, suitable }.choose()
}

/// Whether a check runs in each zone, and not on a fixed number of probers.
pub(super) fn is_in_each_zone(check: &CheckRecord, placement: &Placement) -> bool {
    let is_default =
        ranking::spread_by(placement) == zone::LABEL && record::is_safe_to_repeat(check);
    placement.count == 0
        && !placement.all
        && (is_default || ranking::names_zones(placement))
        && !bugs::is_active(Bug::ProbersOfUpVoteApart)
}

impl<'a> Chooser<'a, '_> {
    fn choose(&self) -> Choice<'a> {
        let offers = self.offers();
        let zones = self.suitable.chunk_by(|a, b| a.zone == b.zone);
        let absent = zones.filter(|zone| !zone.iter().any(|prober| self.is_available(prober)));
        let absent_zones: BTreeSet<&str> = absent.map(|zone| zone[0].zone.as_str()).collect();
        let is_awaited = |prober: &Candidate| {
            prober.presence == Presence::Awaited && absent_zones.contains(prober.zone.as_str())
        };
        let mut away = self.suitable.clone();
        away.retain(|prober| !self.is_available(prober) && self.holds(prober));

        let mut chosen = if is_in_each_zone(self.check, self.placement) {
            self.in_each_zone(&offers, away.iter().filter(|prober| is_awaited(prober)).count())
        } else {
            offers.iter().take(ranking::prober_count(self.placement)).copied().collect()
        };
        if service_names::awaits_own_service(self.check)
            && chosen.iter().all(|offer| offer.prober.is_invited)
        {
            chosen.extend(offers.iter().find(|offer| !offer.prober.is_invited).copied());
        }
        let is_seen =
            chosen.iter().any(|o| o.ability != HostAbility::Unable && self.counts(o.prober));
        let is_searching = self.check.zones.as_ref().is_some_and(|zones| zones.is_searching);
        if is_searching || !is_seen && record::is_safe_to_repeat(self.check) {
            add_distinct(&mut chosen, &offers, |prober| &prober.zone);
        }
        if !is_seen {
            // These send no requests, and any of them may get the secret.
            let unable = offers.iter().filter(|offer| offer.ability == HostAbility::Unable);
            add_distinct(&mut chosen, &Vec::from_iter(unable.copied()), |prober| &prober.host);
        }

        // A silent prober may still run the check (rule R9), and a sick one shows its recovery.
        away.retain(|p| is_awaited(p) || p.presence.is_connected() || !is_seen && self.counts(p));
        let has_refusal =
            offers.iter().any(|o| o.ability == HostAbility::Unable && self.holds(o.prober));
        let probers = chosen.iter().map(|offer| offer.prober).chain(away).collect();
        Choice { probers, is_urgent: is_searching || !is_seen || has_refusal, absent_zones }
    }

    fn holds(&self, prober: &Candidate) -> bool {
        self.holders.contains(&prober.name.as_str())
    }

    fn has_zones(&self) -> bool {
        self.suitable.first().zip(self.suitable.last()).is_some_and(|(a, b)| a.zone != b.zone)
    }

    fn counts(&self, prober: &Candidate) -> bool {
        record::counts(self.check, &prober.zone)
    }

    /// A sick prober is replaced only if its zone could otherwise lose its vote to other zones.
    fn is_available(&self, prober: &Candidate) -> bool {
        match prober.presence {
            Presence::Waiting if bugs::is_active(Bug::ReturningProberWaits) => false,
            Presence::Ready | Presence::Waiting => !prober.is_sick || !self.has_zones(),
            Presence::Kept => self.holds(prober),
            Presence::Awaited | Presence::Silent => false,
        }
    }

    fn ability(&self, prober: &Candidate) -> HostAbility {
        match record::of_host(self.check, &prober.host) {
            Some(Reason::Good) if self.has_zones() => HostAbility::Home,
            Some(Reason::Good) | None => HostAbility::Usual,
            Some(_) => HostAbility::Unable,
        }
    }

    fn history(&self, zone: &str) -> ZoneHistory {
        match record::find(self.check, zone) {
            Some(zone) if zone.vote() == ZoneVote::Fails => ZoneHistory::Fails,
            Some(zone) if zone.removed_at_us != 0 && zone.worked_at_us != 0 => ZoneHistory::Failed,
            Some(zone) if zone.worked_at_us != 0 => ZoneHistory::WorkedSince(zone.worked_at_us),
            Some(known)
                if known.obstacle() != Reason::Good && !record::counts(self.check, zone) =>
            {
                ZoneHistory::NeverWorked
            }
            Some(_) | None => ZoneHistory::Untried,
        }
    }

    /// The probers that could take the check, best first.
    fn offers(&self) -> Vec<Offer<'a>> {
        let label = ranking::spread_by(self.placement);
        let needed = ranking::prober_count(self.placement).saturating_add(ZONES_MAX);
        let hash = ranking::hash(&self.check.check);
        // A later zone can have another machine at a private address.
        let prefers_oldest =
            self.placement.count == 1 && self.has_zones() && addresses::is_private(self.check);
        let mut all = Vec::new();
        for zone in self.suitable.chunk_by(|a, b| a.zone == b.zone) {
            let history = self.history(&zone[0].zone);
            let joined = zone.iter().map(|prober| prober.joined_at_us);
            let zone_joined_us = if prefers_oldest { joined.min().unwrap_or(0) } else { 0 };
            let available = zone.iter().filter(|prober| self.is_available(prober));
            let mut own = Vec::from_iter(available.map(|prober| Offer {
                prober,
                ability: self.ability(prober),
                waits: prober.presence == Presence::Waiting && history != ZoneHistory::Fails,
                shares_node: false,
                round: 0,
                history,
                zone_joined_us,
                score: prober.score(hash),
            }));
            if label == zone::LABEL && own.len() > needed {
                own.select_nth_unstable_by_key(needed, Offer::rank);
                own.truncate(needed);
            }
            if label == zone::LABEL {
                mark_shared_nodes(&mut own);
            }
            all.append(&mut own);
        }
        // On another host, a loopback address is another service.
        let has_home = self.suitable.iter().any(|prober| self.ability(prober) == HostAbility::Home);
        if has_home && all.iter().all(|offer| offer.ability != HostAbility::Home) {
            all.retain(|offer| self.holds(offer.prober));
        }
        let has_quorum = self.check.zones.as_ref().is_some_and(|zones| zones.has_quorum);
        if self.placement.count == 0 && !self.placement.all && !has_quorum {
            keep_one_per_node(&mut all);
        }
        all.sort_unstable_by_key(|offer| (offer.prober.value_of(label), offer.rank()));
        for alike in all.chunk_by_mut(|a, b| a.prober.value_of(label) == b.prober.value_of(label)) {
            for (round, offer) in alike.iter_mut().enumerate() {
                offer.round = round;
            }
        }
        all.sort_unstable_by_key(Offer::rank);
        all
    }

    /// `awaited` silent probers keep their places, so that a short cut moves nothing.
    fn in_each_zone(&self, offers: &[Offer<'a>], awaited: usize) -> Vec<Offer<'a>> {
        let mut chosen = Vec::new();
        add_distinct(&mut chosen, offers, |prober| &prober.zone);
        let mut filled = awaited + chosen.iter().filter(|offer| offer.is_promising()).count();
        let needs_own_host = ranking::names_zones(self.placement);
        // The order of zones must not decide, or the oldest would get all further runs.
        let mut further: Vec<_> =
            offers.iter().filter(|o| o.history != ZoneHistory::NeverWorked).collect();
        further.sort_unstable_by_key(|offer| {
            Offer { history: ZoneHistory::Untried, ..**offer }.rank()
        });
        for offer in further {
            if filled >= DEFAULT_COUNT {
                break;
            }
            let is_taken = chosen.iter().map(|known| known.prober).any(|known| {
                known.name == offer.prober.name || needs_own_host && known.host == offer.prober.host
            });
            if !is_taken {
                chosen.push(*offer);
                filled += 1;
            }
        }
        self.add_second_witnesses(&mut chosen, offers);
        chosen
    }

    /// One of two zones is enough for a page, so one bad host must not speak for its zone.
    fn add_second_witnesses(&self, chosen: &mut Vec<Offer<'a>>, offers: &[Offer<'a>]) {
        let zones = self.suitable.chunk_by(|a, b| a.zone == b.zone);
        if zones.filter(|zone| self.history(&zone[0].zone) != ZoneHistory::NeverWorked).count() != 2
        {
            return;
        }
        for offer in offers.iter().filter(|offer| offer.is_promising() && !offer.shares_node) {
            let mut own = chosen.iter().filter(|known| known.prober.zone == offer.prober.zone);
            let is_elsewhere = |first: &Offer<'_>| first.prober.host != offer.prober.host;
            if own.next().is_some_and(is_elsewhere) && own.next().is_none() {
                chosen.push(*offer);
            }
        }
    }
}

fn mark_shared_nodes(zone: &mut [Offer<'_>]) {
    zone.sort_unstable_by_key(Offer::rank);
    let mut taken = BTreeSet::new();
    for offer in zone {
        let node = offer.prober.value_of(NODE_LABEL);
        offer.shares_node = !node.is_empty() && !taken.insert(node);
    }
}

/// Keeps the best offer of each node, if there are several nodes. The nodes of two clusters can
/// have the same name, so the zone is a part of it.
fn keep_one_per_node<'a>(offers: &mut Vec<Offer<'a>>) {
    let node_of = |offer: &Offer<'a>| {
        let votes = offer.prober.is_pod && offer.ability != HostAbility::Unable;
        votes.then(|| (&offer.prober.zone, offer.prober.label(NODE_LABEL)))
    };
    let mut free = BTreeSet::from_iter(offers.iter().filter_map(node_of));
    if free.len() < 2 {
        return;
    }
    offers.sort_unstable_by_key(Offer::rank);
    offers.retain(|offer| node_of(offer).is_none_or(|node| free.remove(&node)));
}

/// Adds the best offer for each value of `key` that `chosen` lacks, up to [`ZONES_MAX`] values.
fn add_distinct<'a>(
    chosen: &mut Vec<Offer<'a>>,
    offers: &[Offer<'a>],
    key: fn(&Candidate) -> &str,
) {
    let mut known: BTreeSet<&str> = chosen.iter().map(|offer| key(offer.prober)).collect();
    for offer in offers {
        if known.len() < ZONES_MAX && known.insert(key(offer.prober)) {
            chosen.push(*offer);
        }
    }
}

#[cfg(test)]
mod tests;
