//! Ranking: which probers match a check best. The ranking uses rendezvous hashing, and spreads the
//! probers of a check over zones. It uses only integers, so that every replica computes the same
//! result. A prober that joins or leaves moves only its own share of the checks.
//!
//! [`crate::fleet::placement`] applies the ranking to the present fleet.

use std::collections::BTreeMap;
use std::hash::Hasher;

use probity_proto::runner::{self, CHOSEN_TESTS, WARNINGS};
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;
use siphasher::sip::SipHasher13;

use crate::offers;

/// How many probers run a check whose placement has no count.
pub(crate) const DEFAULT_COUNT: usize = 3;
/// The prober label that names a prober's zone. Placement spreads the probers of a check over
/// different zones. A probe can choose a different label for this purpose.
const SPREAD_BY: &str = "zone";

/// Returns the score of a prober for a check: a hash of the two names. Placement prefers probers
/// with higher scores.
///
/// Never change the formula. Coordinators of different versions must choose the same probers.
pub(crate) fn score(check: &str, prober: &str) -> u64 {
    mix(hash(check), hash(prober))
}

fn hash(name: &str) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write(name.as_bytes());
    hasher.finish()
}

/// Mixes the hashes of a check and a prober into one score. Uses the finaliser of splitmix64
/// (Steele, Lea, Flood: Fast splittable pseudorandom number generators, 2014).
fn mix(check: u64, prober: u64) -> u64 {
    let mut x = check ^ prober.rotate_left(32);
    x = (x ^ x >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x = (x ^ x >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ x >> 31
}

/// How many probers a check asks for.
pub(crate) fn prober_count(placement: &Placement) -> usize {
    match placement {
        Placement { all: true, .. } => usize::MAX,
        Placement { count: 0, .. } => DEFAULT_COUNT,
        Placement { count, .. } => *count as usize,
    }
}

/// The capability for HTTP/3. An HTTP/3 check must require it, because a prober that does not know
/// HTTP/3 would probe over TCP and report success.
const HTTP3: &str = "probe/http3";
/// The capability for the option `failOn`.
const FAIL_ON: &str = "probe/fail-on";
/// The capability for TLS 1.0 and 1.1.
const OLD_TLS: &str = "probe/old-tls";
/// The capability for `$(secrets.NAME)`.
const SECRETS: &str = "probe/secrets";
/// The capability for the kind `domain`. An older prober would only miss its runs.
pub(crate) const DOMAIN: &str = "probe/domain";
/// Capabilities that a check may require. A probe option needs a capability here only if an older
/// prober would silently ignore the option instead of rejecting the check.
const NEEDED: [&str; 7] = [HTTP3, FAIL_ON, OLD_TLS, SECRETS, CHOSEN_TESTS, WARNINGS, DOMAIN];

/// The capabilities that a prober must have to run a check.
pub(crate) fn needs(spec: &CheckSpec) -> Vec<String> {
    let kind = spec.kind.as_ref().and_then(|k| k.kind.as_ref());
    let is_http3 =
        matches!(kind, Some(Kind::Http(http)) if http.version() == HttpVersion::HttpVersion3);
    let tls = kind.and_then(|kind| kind.description().tls_use().options);
    let has_old_tls = tls.is_some_and(|tls| tls.old_versions);
    let of_kind = kind.and_then(|kind| kind.probe_kind().needed_capability());
    [
        (HTTP3, is_http3),
        (of_kind.unwrap_or_default(), of_kind.is_some()),
        (FAIL_ON, !spec.fail_on.is_empty()),
        (OLD_TLS, has_old_tls),
        (SECRETS, !spec.secrets.is_empty()),
        (CHOSEN_TESTS, runner::browser(spec.kind.as_ref()).is_some_and(|b| b.chooses_tests())),
    ]
    .into_iter()
    .filter(|(_, is_needed)| *is_needed)
    .map(|(name, _)| name.to_owned())
    .collect()
}

/// Returns the names of the prober's available capabilities that matter for placement. [`NEEDED`]
/// lists the capabilities that matter.
pub(crate) fn needed_capabilities(capabilities: &[Capability]) -> Vec<&'static str> {
    NEEDED
        .into_iter()
        .filter(|needed| capabilities.iter().any(|c| c.available && c.name == *needed))
        .collect()
}

fn spread_by(placement: &Placement) -> &str {
    if placement.spread_by.is_empty() { SPREAD_BY } else { &placement.spread_by }
}

/// The data of a prober that placement uses.
#[derive(Debug, Clone)]
pub(crate) struct Candidate {
    pub(crate) name: String,
    labels: BTreeMap<String, String>,
    able: Vec<&'static str>,
    pub(crate) offers: Vec<Capability>,
    hash: u64,
    /// Hash of the value of the label [`SPREAD_BY`].
    pub(crate) zone: u64,
}

impl Candidate {
    /// Copies the data that placement needs from a prober's record.
    pub(crate) fn of(prober: &ProberRecord) -> Candidate {
        let zone = hash(prober.labels.get(SPREAD_BY).map_or("", String::as_str));
        Candidate {
            name: prober.name.clone(),
            labels: prober.labels.clone(),
            able: needed_capabilities(&prober.capabilities),
            offers: offers::usable(&prober.capabilities).cloned().collect(),
            hash: hash(&prober.name),
            zone,
        }
    }

    fn zone_by(&self, label: &str) -> u64 {
        if label == SPREAD_BY {
            self.zone
        } else {
            hash(self.labels.get(label).map_or("", String::as_str))
        }
    }

    pub(crate) fn fits(&self, placement: &Placement) -> bool {
        let is_met = |need: &String| {
            self.able.contains(&need.as_str()) || offers::find(&self.offers, need).is_some()
        };
        selects(placement, &self.labels) && placement.needs.iter().all(is_met)
    }
}

/// A suitable prober for one check, with its zone and score.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ranked<'a> {
    pub(crate) zone: u64,
    pub(crate) score: u64,
    pub(crate) name: &'a str,
}

/// The probers that should run `check`, best match first. Fewer than the placement asks for if not
/// enough are suitable.
pub(crate) fn choose<'a>(
    check: &str,
    placement: &Placement,
    candidates: impl IntoIterator<Item = &'a Candidate>,
) -> Vec<String> {
    choose_ranked(check, placement, candidates).into_iter().map(|r| r.name.to_owned()).collect()
}

/// Chooses the probers for `check`, and returns them with their zones and scores. Takes the best
/// prober of every zone first, then the second best of every zone, and so on.
pub(crate) fn choose_ranked<'a>(
    check: &str,
    placement: &Placement,
    candidates: impl IntoIterator<Item = &'a Candidate>,
) -> Vec<Ranked<'a>> {
    let (count, label, check) = (prober_count(placement), spread_by(placement), hash(check));
    // Each zone keeps at most `count` probers, since no more can be chosen. The candidates are
    // mostly sorted by zone, so the zone of the last candidate is tried first.
    let mut zones: Vec<(u64, Vec<Ranked<'a>>)> = Vec::new();
    let mut at_of: BTreeMap<u64, usize> = BTreeMap::new();
    let mut at = 0;
    for candidate in candidates.into_iter().filter(|c| c.fits(placement)) {
        let new = Ranked {
            zone: candidate.zone_by(label),
            score: mix(check, candidate.hash),
            name: &candidate.name,
        };
        if zones.get(at).is_none_or(|(zone, _)| *zone != new.zone) {
            at = *at_of.entry(new.zone).or_insert(zones.len());
            if at == zones.len() {
                zones.push((new.zone, Vec::new()));
            }
        }
        let best = &mut zones[at].1;
        if best.len() < count || best.last().is_some_and(|last| by_preference(&new, last).is_lt()) {
            best.insert(best.partition_point(|b| by_preference(b, &new).is_lt()), new);
            best.truncate(count);
        }
    }
    let mut in_turn: Vec<(usize, Ranked<'a>)> =
        zones.into_iter().flat_map(|(_, best)| best.into_iter().enumerate()).collect();
    in_turn.sort_unstable_by(|(seen, a), (other, b)| {
        seen.cmp(other).then_with(|| by_preference(a, b))
    });
    in_turn.into_iter().take(count).map(|(_, ranked)| ranked).collect()
}

/// The order of preference: higher score first, then name.
fn by_preference(a: &Ranked<'_>, b: &Ranked<'_>) -> std::cmp::Ordering {
    b.score.cmp(&a.score).then_with(|| a.name.cmp(b.name))
}

pub(crate) fn selects(placement: &Placement, labels: &BTreeMap<String, String>) -> bool {
    placement
        .selector
        .as_ref()
        .is_none_or(|s| s.match_labels.iter().all(|(k, v)| labels.get(k) == Some(v)))
}

/// A cache of the placement scores of one check's current probers. Placement prefers probers with
/// higher scores. When a new prober joins the cluster, its score is compared with the cached ones.
/// This shows quickly whether the new prober should take over the check.
///
/// The cache exists only in memory. If it is missing, the check's probers are chosen again from
/// scratch.
#[derive(Debug, Clone)]
pub(crate) struct CachedScores {
    hash: u64,
    placement: Placement,
    /// One pair for each prober that runs the check: the hash of its zone name, and its placement
    /// score.
    chosen: Vec<(u64, u64)>,
}

impl CachedScores {
    /// Creates the cached scores of a check. `chosen` has the zone and the score of each prober
    /// that runs the check.
    pub(crate) fn new(check: &str, placement: Placement, chosen: Vec<(u64, u64)>) -> CachedScores {
        CachedScores { hash: hash(check), placement, chosen }
    }

    /// Whether placement would choose the prober `new` for the check, instead of one of the check's
    /// current probers.
    pub(crate) fn wants(&self, new: &Candidate) -> bool {
        if !new.fits(&self.placement) {
            return false;
        }
        let (zone, score) = (new.zone_by(spread_by(&self.placement)), mix(self.hash, new.hash));
        // Probers are ranked by the number of better probers in their zone, then by score. The
        // newcomer is wanted if it outranks at least one present prober. The newcomer itself counts
        // as a better prober for those in its zone with a lower score.
        let better_in_zone = |zone: u64, score: u64, with_new: bool| {
            self.chosen.iter().filter(|(z, s)| *z == zone && *s > score).count()
                + usize::from(with_new)
        };
        let new_rank = (better_in_zone(zone, score, false), u64::MAX - score);
        // On equal scores the answer is yes, and the full placement decides.
        self.chosen.iter().any(|(z, s)| {
            new_rank <= (better_in_zone(*z, *s, *z == zone && score > *s), u64::MAX - *s)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prober(name: &str, zone: &str) -> Candidate {
        Candidate::of(&ProberRecord {
            name: name.to_owned(),
            labels: [("zone".to_owned(), zone.to_owned())].into(),
            ..ProberRecord::default()
        })
    }

    #[test]
    fn http3_check_runs_only_on_probers_that_support_it() {
        let old = prober("old", "a");
        let announced = |available| {
            vec![Capability { name: HTTP3.to_owned(), available, ..Capability::default() }]
        };
        let new = Candidate { able: needed_capabilities(&announced(true)), ..prober("new", "b") };
        let barred =
            Candidate { able: needed_capabilities(&announced(false)), ..prober("barred", "c") };
        let fleet = [old, new, barred];
        let spec = |version: HttpVersion| {
            let http = HttpCheck { version: version as i32, ..HttpCheck::default() };
            CheckSpec {
                kind: Some(CheckKind { kind: Some(check_kind::Kind::Http(http)) }),
                ..CheckSpec::default()
            }
        };
        let placement =
            |version| Placement { needs: needs(&spec(version)), ..Placement::default() };
        assert_eq!(choose("default/c", &placement(HttpVersion::HttpVersion3), &fleet), ["new"]);
        assert_eq!(choose("default/c", &placement(HttpVersion::Auto), &fleet).len(), 3);
    }

    #[test]
    fn options_that_an_older_prober_would_ignore_need_a_capability() {
        let fail_on = CheckSpec { fail_on: vec!["any".to_owned()], ..CheckSpec::default() };
        assert_eq!(needs(&fail_on), [FAIL_ON]);
        let tls = Some(TlsOptions { old_versions: true, ..TlsOptions::default() });
        let kind = Some(Kind::Tcp(TcpCheck { tls, ..TcpCheck::default() }));
        let both = CheckSpec { kind: Some(CheckKind { kind }), ..fail_on };
        assert_eq!(needs(&both), [FAIL_ON, OLD_TLS]);
    }

    #[test]
    fn check_with_secrets_in_its_texts_needs_a_prober_that_inserts_them() {
        let spec = CheckSpec { secrets: vec!["key".to_owned()], ..CheckSpec::default() };
        assert_eq!(needs(&spec), [SECRETS]);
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
                .map(|p| &p.labels["zone"])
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
                proptest::prop_assert!(new <= usize::from(with.contains(gone)));
                // How many probers of a zone run the check, or do not.
                let count = |zone: &str, runs: bool| {
                    let in_zone = fleet.iter().filter(|p| p.labels["zone"] == zone);
                    in_zone.filter(|p| with.contains(&p.name) == runs).count()
                };
                for zone in ZONES.into_iter().filter(|zone| count(zone, false) > 0) {
                    let max = count(zone, true) + 1;
                    proptest::prop_assert!(ZONES.iter().all(|other| count(other, true) <= max));
                }
            }
        }
    }

    proptest::proptest! {
        /// Placement has a shortcut that predicts from cached scores whether a new prober gets a
        /// check. The prediction must always agree with a full placement over all probers.
        #[test]
        fn cached_scores_agree_with_full_placement(
            zones in proptest::collection::vec(0..4usize, 3..16),
            count in 1..6u32,
            by_zone in proptest::bool::ANY,
        ) {
            let fleet = fleet_in(&zones);
            let (new, old) = fleet.split_last().expect("at least three");
            let spread_by = if by_zone { String::new() } else { "rack".to_owned() };
            let placement = Placement { count, spread_by, ..Placement::default() };
            for n in 0..40 {
                let check = format!("default/c{n}");
                let chosen: Vec<(u64, u64)> = choose_ranked(&check, &placement, old)
                    .iter()
                    .map(|r| (r.zone, r.score))
                    .collect();
                if chosen.len() == count as usize {
                    let scores = CachedScores::new(&check, placement.clone(), chosen);
                    let in_full = choose(&check, &placement, &fleet).contains(&new.name);
                    proptest::prop_assert_eq!(scores.wants(new), in_full);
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
}
