//! The monthly report: the uptime, the SLOs and the longest incidents.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::health::evidence::Outage;
use crate::read::objects::Object;
use crate::slo::reports::Compliance;
use crate::uptime::report::UptimeReport;

/// The report about one month. Only its first page has SLOs and incidents.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MonthlyReport {
    /// The uptime of the probes.
    #[serde(flatten)]
    pub uptime: UptimeReport,
    /// The objectives, with their periods that overlap the month in their own time zone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slos: Vec<Object<Compliance>>,
    /// Whether `slos` lacks objectives, because it has reached 2,500 periods.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_more_slos: bool,
    /// The 10 longest incidents whose outages reach into the month, the longest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub incidents: Vec<ReportedIncident>,
    /// Whether this coordinator lacks files that may hold incidents of the month.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_incidents: bool,
}

/// The part of an incident that concerns the probes and SLOs of a report.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReportedIncident {
    /// The namespace in which the incident is found.
    pub namespace: String,
    /// The number of the incident.
    pub number: u64,
    /// What was wrong, in one line.
    pub headline: String,
    /// The headline with the display names of its probes, if that differs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub display_headline: Option<String>,
    /// The whole outage, also where it lies outside the month.
    pub outage: Outage,
}

impl MonthlyReport {
    /// One sentence for each part that is incomplete.
    pub fn caveats(&self) -> Vec<&'static str> {
        let mut all = Vec::new();
        if self.has_more_slos {
            all.push("These are only the first SLOs: choose a namespace or a label.");
        }
        if self.lacks_incidents {
            all.push("Incidents may be missing, because this coordinator lacks history files.");
        }
        all
    }
}
