//! The information that a run starts with, and the result that it produces.

use std::collections::BTreeSet;
use std::time::Duration;

use probity_otel::Reading;
use probity_proto::v1::{
    JourneyDetail, JourneyStep, Reason, Recording, RunPackets, SeenCertificate,
};
use probity_resources::oddity::Oddity;
use probity_rpc::redact::Redactor;
use probity_session::Phase;

use super::hop::Hop;
use super::needs::Needs;
use super::trail::Trail;

/// Background information about a run, such as the name of its check. The prober uses it to label
/// traces and metrics, and to decide which secrets the run may read. Any field may keep its default
/// value.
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
    /// How many of every million runs of a healthy check are sampled, unless the prober knows a
    /// newer share. Bad runs always export a trace, if tracing is on.
    pub trace_ppm: u32,
    /// The wall-clock time at which the run started. Used for the trace's spans.
    pub started_at_us: i64,
    /// How long after its planned time the run started.
    pub lag_us: u64,
    /// The assignment of a scheduled run.
    pub assignment: Option<u64>,
    /// Extra secret values to hide in the run's messages. The secrets that the run reads itself are
    /// always hidden.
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
    /// The HTTP status that made the run bad, or 0.
    pub http_status: u16,
    /// The start of the body that came with an error status, as one line.
    pub body_excerpt: String,
    /// In a good run of a drill's copy: the requests that did not notice its fault.
    pub unnoticing_requests: String,
    /// The address of the target.
    pub peer: String,
    /// What the run needed from the network of this host.
    pub needs: Needs,
    /// What a second look compares.
    pub trail: Trail,
    /// The id of the run's root span.
    pub span_id: u64,
    /// The id of the run's trace. It is set even if the trace is not exported.
    pub trace_id: u128,
    /// Whether the target was told to record its part of the trace.
    pub sampled: bool,
    /// The place in `phases` of the phase that made the attempt bad.
    pub failed_phase: Option<usize>,
    /// Named values that the run found, such as `http.response.status_code` and
    /// `tls.server.not_after`.
    pub facts: Vec<(&'static str, String)>,
    /// What is odd or weak about the server. The fact `oddities` lists their names.
    pub oddities: BTreeSet<Oddity>,
    /// The earliest expiry among the chains of all its connections, in Unix time.
    pub certificate_expires_s: Option<i64>,
    /// The certificates that alerts can name.
    pub certificates: Vec<SeenCertificate>,
    /// When the attempt in this result began, measured from the start of the run. A run with
    /// retries has several attempts.
    pub offset: Duration,
    /// The number of attempts.
    pub attempts: u32,
    /// The failed attempts before the last one.
    pub failed: Vec<RunResult>,
    /// The path to the target, if it was traced.
    pub path: Vec<Hop>,
    /// The web vitals of a journey, or the performance data of a command.
    pub readings: Vec<Reading>,
    /// The lines of a command or a journey that `message` has no room for.
    pub output: String,
    /// The tests of a journey and their steps.
    pub steps: Vec<JourneyStep>,
    /// What the coordinators learn about a journey.
    pub journey: Option<Box<JourneyDetail>>,
    /// What the browser saw in a journey that is bad.
    pub recording: Option<Box<Recording>>,
    /// The packets of a ping, in all its attempts and address families.
    pub packets: Option<Box<RunPackets>>,
}

impl RunResult {
    /// Takes over the packets of another attempt of the same run.
    pub(crate) fn add_packets(&mut self, other: Option<Box<RunPackets>>) {
        if let Some(other) = other {
            self.packets.get_or_insert_default().add_all(&other);
        }
    }
}
