//! What the status page says. Every field here is public.

use jiff::Timestamp;
use serde::Serialize;

/// The state of the services that are configured for the status page.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PublicStatus {
    /// The name by which users know the whole site or product.
    pub title: String,
    /// Its home page, or empty.
    pub home_url: String,
    /// The time that this status describes, to the minute.
    pub as_of: Timestamp,
    /// Whether a quorum of coordinators has confirmed this status.
    pub is_live: bool,
    /// The services.
    pub services: Vec<Service>,
    /// The news, newest first.
    pub news: Vec<News>,
    /// Running and planned maintenance, earliest first.
    pub planned: Vec<PlannedWork>,
}

/// Whether users can use a service. The variants are ordered from best to worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ServiceState {
    /// All its targets are up.
    #[default]
    Working,
    /// A maintenance runs, and the service is not up.
    Maintenance,
    /// There is too little data.
    Unknown,
    /// Some targets are down, or cannot be reached from some zones.
    Partly,
    /// At least one probe of the service has a target that is down, and no target that is up.
    Down,
}

/// A service on the status page.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Service {
    /// The name by which users know the service.
    pub name: String,
    /// Whether it works.
    pub state: ServiceState,
    /// The page's headline for when this is the only service that is down. Empty if not configured.
    #[serde(skip)]
    pub when_down: String,
    /// The regions from which the service cannot be reached.
    pub regions: Vec<String>,
    /// The service's outages on each recent day, oldest day first.
    pub days: Vec<Day>,
}

/// One day of a service.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Day {
    /// When it began.
    pub start: Timestamp,
    /// How long the service did not work. `None`: there were no runs.
    pub down_seconds: Option<u64>,
    /// Whether a game day made runs fail.
    pub had_game_day: bool,
}

/// A news item about an incident, which a person wrote for the users.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct News {
    /// The number that identifies this item when a person corrects or withdraws it.
    #[serde(skip)]
    pub number: u64,
    /// The name of the service.
    pub service: String,
    /// When it was published.
    pub at: Timestamp,
    /// The first sentence.
    pub headline: String,
    /// The text after the headline.
    pub text: String,
    /// Whether the incident is still open.
    pub is_current: bool,
}

/// A window of a maintenance.
#[derive(Debug, Clone, Default, Serialize)]
pub struct PlannedWork {
    /// When it begins.
    pub start: Timestamp,
    /// When it ends.
    pub end: Timestamp,
    /// The names of the services that it concerns.
    pub services: Vec<String>,
}
