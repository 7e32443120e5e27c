//! Ranking: which probers suit a check, and how well. The scores come from rendezvous hashing, with
//! integers only, so that every replica computes the same ones. A prober that joins or leaves moves
//! only its own share of the checks.
//!
//! `fleet/choice.rs` applies the scores to the present fleet.

use std::collections::BTreeMap;
use std::hash::Hasher;

use probity_proto::packets::CAPABILITY as PACKETS;
use probity_proto::probe_kind::ProbeKind;
use probity_proto::runner::{self, CHOSEN_TESTS, WARNINGS};
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;
use probity_proto::{http_options, zone};
use siphasher::sip::SipHasher13;

use crate::offers;

/// How many probers run a check whose placement has no count.
pub(crate) const DEFAULT_COUNT: usize = 3;
/// The chart gives each prober this label.
pub(crate) const NODE_LABEL: &str = "node";

/// Returns the score of a prober for a check: a hash of the two names. Placement prefers probers
/// with higher scores.
///
/// Never change the formula. Coordinators of different versions must choose the same probers.
pub(crate) fn score(check: &str, prober: &str) -> u64 {
    mix(hash(check), hash(prober))
}

pub(crate) fn hash(name: &str) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write(name.as_bytes());
    hasher.finish()
}

/// Mixes the hashes of a check and a prober into one score. Uses the finaliser of splitmix64
/// (Steele, Lea, Flood: Fast splittable pseudorandom number generators, 2014).
pub(crate) fn mix(check: u64, prober: u64) -> u64 {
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
/// The capability to withhold a secret that lacks a grant.
const GRANTS: &str = "probe/grants";
/// Capabilities that a check may require. A probe option needs a capability here only if an older
/// prober would silently ignore the option instead of rejecting the check.
const NEEDED: [&str; 8] =
    [HTTP3, FAIL_ON, OLD_TLS, SECRETS, GRANTS, CHOSEN_TESTS, WARNINGS, PACKETS];
/// Those of [`NEEDED`] that the coordinators of the last release ignore.
pub(crate) const NEWLY_NEEDED: [&str; 2] = [GRANTS, PACKETS];

/// The capabilities that a prober must have to run a check.
pub(crate) fn needs(spec: &CheckSpec) -> Vec<String> {
    let kind = spec.kind.as_ref().and_then(|k| k.kind.as_ref());
    let http = if let Some(Kind::Http(http)) = kind { Some(http) } else { None };
    let is_http3 = http.is_some_and(|http| http.version() == HttpVersion::HttpVersion3);
    let tls = kind.and_then(|kind| kind.description().tls_use().options);
    let token_tls = http.into_iter().flat_map(HttpCheck::own_token_tls);
    let has_old_tls = token_tls.chain(tls).any(|tls| tls.old_versions);
    let of_kind = kind.and_then(|kind| kind.probe_kind().needed_capability());
    [
        (HTTP3, is_http3),
        (of_kind.unwrap_or_default(), of_kind.is_some()),
        (FAIL_ON, !spec.fail_on.is_empty()),
        (OLD_TLS, has_old_tls),
        (SECRETS, !spec.secrets.is_empty()),
        (GRANTS, spec.secret_rights.as_ref().is_some_and(|rights| !rights.not_given.is_empty())),
        (CHOSEN_TESTS, runner::browser(spec.kind.as_ref()).is_some_and(|b| b.chooses_tests())),
    ]
    .into_iter()
    .filter(|(_, is_needed)| *is_needed)
    .map(|(name, _)| name)
    .chain(http.into_iter().flat_map(HttpCheck::needed_capabilities))
    .map(str::to_owned)
    .collect()
}

/// Returns the names of the prober's available capabilities that matter for placement. [`NEEDED`]
/// lists the capabilities that matter.
pub(crate) fn needed_capabilities(capabilities: &[Capability]) -> Vec<&'static str> {
    NEEDED
        .into_iter()
        .chain(ProbeKind::ALL.into_iter().filter_map(ProbeKind::needed_capability))
        .chain(http_options::CAPABILITIES)
        .filter(|needed| capabilities.iter().any(|c| c.available && c.name == *needed))
        .collect()
}

/// The label over whose values the probers of a check are spread.
pub(crate) fn spread_by(placement: &Placement) -> &str {
    if placement.spread_by.is_empty() { zone::LABEL } else { &placement.spread_by }
}

/// Whether a placement has the key `zones`.
pub(crate) fn names_zones(placement: &Placement) -> bool {
    placement.all_zones || !placement.zones.is_empty()
}

/// Whether a prober can take checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    Ready,
    /// It has just come back, and may drop out again.
    Waiting,
    /// It is silent, and keeps its checks because the whole fleet was.
    Kept,
    /// It has been silent for less than a minute.
    Awaited,
    Silent,
}

impl Presence {
    fn of(prober: &ProberRecord, now: i64) -> Presence {
        match prober.alive {
            true if prober.eligible_at_us <= now => Presence::Ready,
            true => Presence::Waiting,
            false if now < prober.kept_until_us => Presence::Kept,
            false if now < prober.awaited_until_us => Presence::Awaited,
            false => Presence::Silent,
        }
    }

    pub(crate) fn is_connected(self) -> bool {
        matches!(self, Presence::Ready | Presence::Waiting)
    }
}

/// The data of a prober that placement uses.
#[derive(Debug, Clone)]
pub(crate) struct Candidate {
    pub(crate) name: String,
    pub(crate) zone: String,
    pub(crate) former_zone: Option<String>,
    pub(crate) host: String,
    pub(crate) joined_at_us: i64,
    pub(crate) presence: Presence,
    pub(crate) is_sick: bool,
    /// The record of a prober does not have this, so `Fleet::of` sets it.
    pub(crate) is_invited: bool,
    /// Whether it has a node of Kubernetes. `Fleet::of` sets this, from command version 7 on.
    pub(crate) is_pod: bool,
    pub(crate) is_for_faults_only: bool,
    labels: BTreeMap<String, String>,
    able: Vec<&'static str>,
    pub(crate) offers: Vec<Capability>,
    hash: u64,
}

impl Candidate {
    /// Copies the data that placement needs from a prober's record.
    pub(crate) fn of(prober: &ProberRecord, now: i64) -> Candidate {
        Candidate {
            name: prober.name.clone(),
            zone: zone::of(prober).to_owned(),
            former_zone: prober.former_zone.clone(),
            host: zone::host_of(prober).to_owned(),
            joined_at_us: prober.joined_at_us,
            presence: Presence::of(prober, now),
            is_sick: prober.sick,
            is_invited: false,
            is_pod: false,
            is_for_faults_only: zone::is_for_faults_only(prober),
            labels: prober.labels.clone(),
            able: needed_capabilities(&prober.capabilities),
            offers: offers::usable(&prober.capabilities).cloned().collect(),
            hash: hash(&prober.name),
        }
    }

    /// Its [`score`] for the check whose name has this hash.
    pub(crate) fn score(&self, check: u64) -> u64 {
        mix(check, self.hash)
    }

    pub(crate) fn label(&self, name: &str) -> &str {
        self.labels.get(name).map_or("", String::as_str)
    }

    /// Like `label`, but the probers of one `up` share their zone.
    pub(crate) fn value_of(&self, label: &str) -> &str {
        if label == zone::LABEL { &self.zone } else { self.label(label) }
    }

    /// Whether it has the labels and the capabilities that a placement asks for.
    pub(crate) fn fits(&self, placement: &Placement) -> bool {
        let is_met = |need: &String| {
            self.able.contains(&need.as_str()) || offers::find(&self.offers, need).is_some()
        };
        selects(placement, &self.labels) && placement.needs.iter().all(is_met)
    }

    /// Whether it stands in one of the listed zones, and takes such a check.
    pub(crate) fn is_wanted(&self, placement: &Placement) -> bool {
        let mut listed = placement.zones.iter();
        (placement.zones.is_empty()
            || listed.any(|z| *z == self.zone || z == self.label(zone::LABEL)))
            && (!self.is_for_faults_only || has_selector(placement))
    }
}

pub(crate) fn has_selector(placement: &Placement) -> bool {
    placement.selector.as_ref().is_some_and(|selector| !selector.match_labels.is_empty())
}

pub(crate) fn selects(placement: &Placement, labels: &BTreeMap<String, String>) -> bool {
    placement
        .selector
        .as_ref()
        .is_none_or(|s| s.match_labels.iter().all(|(k, v)| labels.get(k) == Some(v)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_that_an_older_prober_would_ignore_need_a_capability() {
        let fail_on = CheckSpec { fail_on: vec!["any".to_owned()], ..CheckSpec::default() };
        assert_eq!(needs(&fail_on), [FAIL_ON]);
        let tls = Some(Box::new(TlsOptions { old_versions: true, ..TlsOptions::default() }));
        let kind = Some(Kind::Tcp(TcpCheck { tls, ..TcpCheck::default() }));
        let both = CheckSpec { kind: Some(CheckKind { kind }), ..fail_on };
        assert_eq!(needs(&both), [FAIL_ON, OLD_TLS]);
    }

    #[test]
    fn each_newer_http_option_needs_its_capability() {
        let assertion = Some(header_assertion::Assertion::MaxAgeUs(1));
        let headers = vec![HeaderAssertion { assertion, ..HeaderAssertion::default() }];
        let oauth = OAuth2ClientCredentials { tls: Some(Box::default()), ..Default::default() };
        let step = HttpStep {
            always: true,
            expect: Some(HttpExpect { headers, ..HttpExpect::default() }),
            auth: Some(Box::new(HttpAuth { auth: Some(http_auth::Auth::Oauth2(oauth)) })),
            ..HttpStep::default()
        };
        for (http, expected) in [
            (HttpCheck::default(), &[][..]),
            (
                HttpCheck { steps: vec![step], has_run_id: true, ..HttpCheck::default() },
                &http_options::CAPABILITIES[..],
            ),
        ] {
            let kind = Some(CheckKind { kind: Some(Kind::Http(http)) });
            assert_eq!(needs(&CheckSpec { kind, ..CheckSpec::default() }), expected);
        }
    }

    #[test]
    fn check_with_secrets_in_its_texts_needs_a_prober_that_inserts_them() {
        let spec = CheckSpec { secrets: vec!["key".to_owned()], ..CheckSpec::default() };
        assert_eq!(needs(&spec), [SECRETS]);
    }
}
