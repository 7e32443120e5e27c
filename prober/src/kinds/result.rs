//! The information that a run starts with, and the result that it produces.

use std::sync::OnceLock;
use std::time::Duration;

use probity_otel::Series;
use probity_proto::v1::Reason;
use probity_rpc::redact::Redactor;
use probity_session::Phase;

use super::icmp::Hop;

/// Identifies a run for traces, metrics and secrets. All fields are optional.
#[derive(Debug, Clone, Default)]
pub struct RunInfo<'r> {
    /// The name of the check. Empty for a manual run.
    pub check: &'r str,
    /// The name of the prober.
    pub prober: &'r str,
    /// The number of the slot.
    pub n: u64,
    /// The trace id of the game day that affects the check.
    pub game_day_trace: &'r str,
    /// The share of good runs that are traced, in parts per million.
    pub trace_ppm: u32,
    /// The wall-clock time at which the run started. Used for the trace's spans.
    pub started_at_us: i64,
    /// How late the slot started.
    pub lag_us: u64,
    /// A cache for the metric series that counts this check's good runs. Only a caller that keeps
    /// the check between runs provides this cache.
    pub good: Option<&'r OnceLock<Series>>,
    /// Further secrets to hide in messages, besides those that the check names.
    pub hidden: Option<&'r Redactor>,
}

/// The result of a run. The fields describe the last attempt, except where they say otherwise.
#[derive(Debug, Clone, Default)]
pub struct RunResult {
    /// `Good`, or the reason why the run is bad or missed.
    pub reason: Reason,
    /// The duration of all phases together.
    pub duration: Duration,
    /// The phases that were reached, in order.
    pub phases: Vec<Phase>,
    /// An explanation for people.
    pub message: String,
    /// The address of the target.
    pub peer: String,
    /// The id of the run's trace. It is set even if the trace is not exported.
    pub trace_id: u128,
    /// Named values that the run found, such as `http.response.status_code` and
    /// `tls.server.not_after`.
    pub facts: Vec<(&'static str, String)>,
    /// The time from the start of the run to the start of this attempt.
    pub offset: Duration,
    /// The number of attempts.
    pub attempts: u32,
    /// The failed attempts before the last one.
    pub failed: Vec<RunResult>,
    /// The path to the target, if it was traced.
    pub path: Vec<Hop>,
}
