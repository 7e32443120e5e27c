//! The data that the public status page shows. Anyone can read this data without logging in.

use jiff::Timestamp;
use serde::Serialize;

/// The state of the services that are configured for the status page.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PublicStatus {
    /// The name by which users know the whole site or product.
    pub title: String,
    /// The URL of the product's home page. Empty if not configured.
    pub home_url: String,
    /// The URL of the image beside the title. Empty if not configured.
    #[serde(skip)]
    pub logo: String,
    /// The colour of the band at the top, such as `#0a66c2`. Empty if not configured.
    #[serde(skip)]
    pub color: String,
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
    /// Whether the uptime of the services is public.
    #[serde(skip)]
    pub shows_uptime: bool,
}

/// Whether users can use a service. The variants are ordered from best to worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ServiceState {
    /// All its targets are up.
    #[default]
    Working,
    /// Planned maintenance is in progress on a probe of the service. Without the maintenance, that
    /// probe would count as `Unknown`, `Partly` or `Down`.
    Maintenance,
    /// There is too little data.
    Unknown,
    /// Some targets are down, or cannot be reached from some zones, or an urgent alert fires.
    Partly,
    /// At least one probe of the service is down. A probe is down if none of its targets is up and
    /// at least one is down.
    Down,
}

impl ServiceState {
    pub(super) fn words(self) -> &'static str {
        match self {
            ServiceState::Working => "Operational",
            ServiceState::Maintenance => "Under maintenance",
            ServiceState::Unknown => "No data",
            ServiceState::Partly => "Degraded",
            ServiceState::Down => "Down",
        }
    }
}

/// A service on the status page.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Service {
    /// The name by which users know the service.
    pub name: String,
    /// The heading above the service. Empty if not configured.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub section: String,
    /// Whether it works.
    pub state: ServiceState,
    /// A custom headline for the status page. The page uses it when this service is down and no
    /// other service is. Empty if not configured.
    #[serde(skip)]
    pub when_down: String,
    /// The regions from which the service cannot be reached.
    pub regions: Vec<String>,
    /// Whether it fails in whole zones, even if these have no public names.
    #[serde(skip)]
    pub is_regional: bool,
    /// Only if zones fell silent while they failed, and others report: their regions. The list is
    /// empty if one has no public name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub regions_without_data: Option<Vec<String>>,
    /// The share of the watched time in `days` in which the service worked. `None` if the page does
    /// not show it, or if there were no runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uptime: Option<f64>,
    /// The latest outages, newest first.
    pub outages: Vec<ServiceOutage>,
    /// The service's downtime on each recent day, oldest day first.
    pub days: Vec<Day>,
}

/// An outage of a service. It has its own type so that no field for a probe, a target or a zone can
/// reach the public.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ServiceOutage {
    /// The first bad run.
    pub start: Timestamp,
    /// The next good run, or else the end of the results.
    pub end: Timestamp,
    /// The length, without times that have no results.
    pub seconds: u64,
    /// The rest of the time from `start` to `end`, which has no results. 0 for an estimate.
    pub no_data_seconds: u64,
    /// Whether it still lasts.
    pub is_ongoing: bool,
    /// Whether results are missing where it ended, so that it may have lasted longer.
    pub end_unseen: bool,
    /// Whether some targets or zones worked.
    pub is_partial: bool,
    /// Only for recurring errors: the highest error rate of a target.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_percent: Option<u64>,
    /// Whether only counts of runs are stored. The outage then lies between the two times.
    pub is_estimate: bool,
    /// Whether it began before the days that the page shows. `start` is then their start.
    pub began_earlier: bool,
    /// Whether a game day made runs fail.
    pub had_game_day: bool,
}

/// The downtime of one service on one day, as the status page shows it.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Day {
    /// The start of the day.
    pub start: Timestamp,
    /// How long the service did not work. `None`: there were no runs.
    pub down_seconds: Option<u64>,
    /// Whether `down_seconds` is estimated from the number of bad runs.
    pub is_estimate: bool,
    /// Whether a game day made runs fail.
    pub had_game_day: bool,
}

/// A news item, which a person wrote for the users.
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
    /// Whether the incident is still open, or `until` is still ahead.
    pub is_current: bool,
    /// Only for an item without an incident: until when it is current.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
}

/// A window of a maintenance.
#[derive(Debug, Clone, Default, Serialize)]
pub struct PlannedWork {
    /// When it begins.
    pub start: Timestamp,
    /// When it ends.
    pub end: Timestamp,
    /// When its resource was last changed, or its start once it is active.
    #[serde(skip)]
    pub updated_at: Timestamp,
    /// The names of the services that it concerns.
    pub services: Vec<String>,
}
