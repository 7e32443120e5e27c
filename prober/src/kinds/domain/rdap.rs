//! Reads the two documents of RDAP: the list of registries (RFC 9224), and a registry's answer
//! about a domain (RFC 9083). It keeps only the few members that a run needs.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use serde::Deserialize;

/// With these states, a domain is out of DNS or about to be deleted (RFC 8056).
const HOLDS: [&str; 5] =
    ["client hold", "server hold", "redemption period", "pending delete", "pending restore"];
/// A registry can renew a domain by itself while its owner has not paid the registrar.
const GRACE: &str = "auto renew period";
const PAID_END: &str = "registrar expiration";
/// An unpaid renewal adds one year. The two records can differ by a few more days.
const RENEWAL_S: i64 = 370 * 86_400;
/// The registrar can cancel that renewal for this long.
const GRACE_S: i64 = 45 * 86_400;
/// Registries that have RDAP, but are not in IANA's list.
const UNLISTED: [(&[&str], &str); 6] = [
    (&["io", "me", "sh", "ac"], "https://rdap.identitydigital.services/rdap/"),
    (&["co"], "https://rdap.registry.co/co/"),
    (&["us"], "https://rdap.nic.us/"),
    (&["de"], "https://rdap.denic.de/"),
    (&["ch"], "https://rdap.nic.ch/"),
    (&["li"], "https://rdap.nic.li/"),
];

/// The list of registries.
#[derive(Debug, Deserialize)]
pub(super) struct Registries {
    /// The zones of each registry, and its base URLs.
    services: Vec<(Vec<String>, Vec<String>)>,
}

impl Registries {
    /// The base URL of the registry of `name`. The list wins over the built-in servers.
    pub(super) fn server_of(&self, name: &str) -> Option<&str> {
        let ending = name.rsplit('.').next()?;
        let unlisted = UNLISTED.iter().find(|(endings, _)| endings.contains(&ending));
        self.listed_server_of(name).or(unlisted.map(|(_, url)| *url))
    }

    /// The base URL for the longest zone that contains `name`, with HTTPS if there is a choice.
    fn listed_server_of(&self, name: &str) -> Option<&str> {
        let contains = |zone: &str| {
            zone.is_empty() || name.ends_with(&format!(".{}", zone.to_ascii_lowercase()))
        };
        let all = self
            .services
            .iter()
            .flat_map(|(zones, urls)| zones.iter().map(move |zone| (zone, urls)));
        let (_, urls) =
            all.filter(|(zone, _)| contains(zone)).max_by_key(|(zone, _)| zone.len())?;
        urls.iter().min_by_key(|url| !url.starts_with("https://")).map(String::as_str)
    }
}

/// What a registry says about a domain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Registration {
    Absent,
    OnHold(&'static str),
    Until(Timestamp),
    /// The registry has added a year, and no payment is known.
    InGrace(Timestamp),
    Undated,
}

/// The record of a registry or of a registrar.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Domain {
    object_class_name: String,
    ldh_name: Option<String>,
    status: Option<Vec<String>>,
    events: Option<Vec<Event>>,
    /// Any value, because an odd link must not hide the dates.
    #[serde(default)]
    links: serde_json::Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Event {
    event_action: String,
    event_date: Option<String>,
}

impl Domain {
    /// Returns `None` if the body does not describe a domain.
    pub(super) fn parse(body: &[u8]) -> Option<Domain> {
        let domain = serde_json::from_slice::<Domain>(body).ok();
        domain.filter(|domain| domain.object_class_name.eq_ignore_ascii_case("domain"))
    }

    /// The URL of the registrar's record. Other related links lead to web pages.
    pub(super) fn registrar_url(&self) -> Option<&str> {
        let related = self.links.as_array()?.iter().filter(|link| link["rel"] == "related");
        related.filter_map(|link| link["href"].as_str()).find(|url| url.contains("/domain/"))
    }

    fn has(&self, known: &str) -> bool {
        self.status.iter().flatten().any(|state| is_same(state, known))
    }

    fn date_of(&self, action: &str) -> Option<Timestamp> {
        let events = self.events.iter().flatten().filter(|e| is_same(&e.event_action, action));
        events.filter_map(|event| parse_time(event.event_date.as_ref()?)).min()
    }

    fn is_other_domain(&self, other: &Domain) -> bool {
        let name = |of: &Domain| Some(of.ldh_name.as_ref()?.trim_end_matches('.').to_lowercase());
        name(self).zip(name(other)).is_some_and(|(own, other)| own != other)
    }

    /// Judges the registry's record together with the registrar's. The paid end counts, or else the
    /// earlier one. A registrar's earlier date is stale unless an unpaid renewal explains it.
    pub(super) fn registration(&self, registrar: Option<&Domain>, now_s: i64) -> Registration {
        if let Some(hold) = HOLDS.into_iter().find(|hold| self.has(hold)) {
            return Registration::OnHold(hold);
        }
        let registrar = registrar.filter(|other| !self.is_other_domain(other));
        let own_end = self.date_of("expiration");
        let is_stale = |end: Timestamp| {
            let added_s = own_end.map_or(0, |own| own.as_second() - end.as_second());
            added_s > RENEWAL_S || added_s > 0 && now_s - end.as_second() > GRACE_S
        };
        let earliest = |action| {
            let ends = registrar.into_iter().chain([self]).filter_map(|d| d.date_of(action));
            ends.filter(|end| !is_stale(*end)).min()
        };
        let paid_end = earliest(PAID_END);
        let is_in_grace = self.has(GRACE) || registrar.is_some_and(|own| own.has(GRACE));
        match paid_end.or(earliest("expiration")) {
            None => Registration::Undated,
            Some(end) if paid_end.is_none() && is_in_grace => Registration::InGrace(end),
            Some(end) => Registration::Until(end),
        }
    }
}

/// Also accepts the spelling of EPP, such as `clientHold`.
fn is_same(written: &str, known: &str) -> bool {
    written.replace(' ', "").eq_ignore_ascii_case(&known.replace(' ', ""))
}

/// A time without an offset counts as UTC. A time up to 1970 stands for a missing one.
fn parse_time(text: &str) -> Option<Timestamp> {
    let in_utc = || Offset::UTC.to_timestamp(text.parse::<DateTime>().ok()?).ok();
    text.parse().ok().or_else(in_utc).filter(|time| *time > Timestamp::UNIX_EPOCH)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_S: i64 = 1_800_000_000;

    fn day(number: i64) -> Timestamp {
        Timestamp::from_second(NOW_S + number * 86_400).expect("a time")
    }

    fn record(action: &str, days: i64) -> Domain {
        let event = serde_json::json!({"eventAction": action, "eventDate": day(days).to_string()});
        let body = serde_json::json!({"objectClassName": "domain", "events": [event]});
        Domain::parse(body.to_string().as_bytes()).expect("a domain")
    }

    #[test]
    fn earlier_date_of_a_registrar_counts_only_if_a_renewal_explains_it() {
        for (registry_days, action, days, expected) in [
            (360, "expiration", -5, -5),
            (900, "expiration", -180, 900),
            (900, PAID_END, -5, 900),
            (185, PAID_END, -180, 185),
            (10, PAID_END, 375, 375),
            (10, "expiration", 375, 10),
            (-60, "expiration", -60, -60),
        ] {
            let registry = record("expiration", registry_days);

            let found = registry.registration(Some(&record(action, days)), NOW_S);

            assert_eq!(found, Registration::Until(day(expected)), "{registry_days}, {days}");
        }
    }
}
