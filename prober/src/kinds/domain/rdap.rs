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
const ENDS: [&str; 2] = ["expiration", "registrar expiration"];

/// The list of registries.
#[derive(Debug, Deserialize)]
pub(super) struct Registries {
    /// The zones of each registry, and its base URLs.
    services: Vec<(Vec<String>, Vec<String>)>,
}

impl Registries {
    /// The base URL for the longest zone that contains `name`, with HTTPS if there is a choice.
    pub(super) fn server_of(&self, name: &str) -> Option<&str> {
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
    Undated,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Domain {
    object_class_name: String,
    status: Option<Vec<String>>,
    events: Option<Vec<Event>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Event {
    event_action: String,
    event_date: Option<String>,
}

impl Registration {
    /// Returns `None` if the body does not describe a domain.
    pub(super) fn parse(body: &[u8]) -> Option<Registration> {
        let domain: Domain = serde_json::from_slice(body).ok()?;
        if !domain.object_class_name.eq_ignore_ascii_case("domain") {
            return None;
        }
        let has = |hold: &&str| domain.status.iter().flatten().any(|state| is_same(state, hold));
        if let Some(hold) = HOLDS.into_iter().find(has) {
            return Some(Registration::OnHold(hold));
        }
        let is_end = |event: &&Event| ENDS.iter().any(|end| is_same(&event.event_action, end));
        let ends = domain.events.iter().flatten().filter(is_end);
        let end = ends.filter_map(|event| parse_time(event.event_date.as_ref()?)).min();
        Some(end.map_or(Registration::Undated, Registration::Until))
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
