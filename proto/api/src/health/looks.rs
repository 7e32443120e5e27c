//! What a prober saw when it looked again at a failing check.

use jiff::Timestamp;
use probity_proto::v1;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::read::time::OptionalTime;

/// One second look. Its requests are not runs.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct SecondLook {
    /// The prober that looked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prober: Option<String>,
    /// The time of the run that the look followed.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub at: Option<Timestamp>,
    /// The cause, if the tries show one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finding: Option<LookFinding>,
    /// The evidence.
    pub tries: Vec<LookTry>,
}

/// The cause of a failure, as far as a prober can see it.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LookFinding {
    /// A word such as `some_addresses` or `port_closed`. The reference of probes lists them.
    pub cause: String,
    /// The finding for people. Its wording can change with any release.
    pub sentence: String,
    /// What fails, such as addresses or DNS servers.
    pub subjects: Vec<String>,
    /// What works, or what was there before.
    pub others: Vec<String>,
    /// How the subjects fail, such as `connect_refused`.
    pub reason: String,
    /// The HTTP status with which they fail.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http_status: Option<u32>,
    /// The port of the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u32>,
    /// The number of the last hop that responds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hop: Option<u32>,
}

/// The requests of a look that had one subject.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct LookTry {
    /// What was tried, such as `same request` or `one address`.
    pub step: String,
    /// The address that was asked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The number of good responses.
    pub good: u32,
    /// The number of failures.
    pub failed: u32,
    /// The most common failure, such as `status 502`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// The median duration.
    pub seconds: f64,
}

impl LookTry {
    /// The outcomes in words: `4 of 4 failed (status 502)`.
    pub fn result(&self) -> String {
        let all = self.good.saturating_add(self.failed);
        match &self.failure {
            None => format!("{all} of {all} good"),
            Some(failure) => format!("{} of {all} failed ({failure})", self.failed),
        }
    }
}

impl From<&v1::SecondLook> for SecondLook {
    fn from(look: &v1::SecondLook) -> SecondLook {
        let number = |number: u32| Some(number).filter(|number| *number != 0);
        let finding = |(found, sentence): (&v1::LookFinding, String)| LookFinding {
            cause: found.cause().label(),
            sentence,
            subjects: found.subjects.clone(),
            others: found.others.clone(),
            reason: found.reason().label(),
            http_status: number(found.http_status),
            port: number(found.port),
            hop: number(found.hop),
        };
        let tried = |tried: &v1::LookTry| LookTry {
            step: tried.step().label().to_owned(),
            subject: Some(tried.subject.clone()).filter(|subject| !subject.is_empty()),
            good: tried.good,
            failed: tried.failed,
            failure: tried.failure_text(),
            seconds: tried.duration_us as f64 / 1e6,
        };
        SecondLook {
            prober: None,
            at: None,
            finding: look.finding.as_ref().zip(look.sentence()).map(finding),
            tries: look.tries.iter().map(tried).collect(),
        }
    }
}
