//! The runs that a session starts, and their outcomes.

use std::sync::Arc;

use probity_proto::v1::*;
use prost::{DecodeError, Message};

/// An order to start the run of a slot at its due time, which is now or very soon.
#[derive(Debug, Clone, PartialEq)]
pub struct SlotStart {
    /// The id of the assignment.
    pub assignment: u64,
    /// The number of the slot, or of the extra run.
    pub n: u64,
    /// When the slot is due.
    pub due_us: i64,
    /// Whether the check is a copy in a drill.
    pub is_copy: bool,
    /// The encoded assignment. All slots of the assignment share one copy, until the assignment
    /// changes.
    pub packed: Arc<[u8]>,
}

impl SlotStart {
    /// Whether the run counts as planned: it is neither an extra run nor a copy.
    pub fn is_planned(&self) -> bool {
        !self.is_copy && self.n < probity_proto::slots::FIRST_EXTRA_N
    }

    /// Decodes the assignment.
    pub fn spec(&self) -> Result<AssignmentSpec, DecodeError> {
        AssignmentSpec::decode(&*self.packed)
    }
}

/// A phase of a run, such as `connect`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Phase {
    /// The name by which a probe's time limits refer to the phase.
    pub name: &'static str,
    /// When the phase started, relative to the start of the run.
    pub start_us: u64,
    /// How long the phase took.
    pub duration_us: u64,
}

/// The outcome of a finished run.
#[derive(Debug, Clone, Default)]
pub struct RunDone {
    /// `Good`, or why the run failed or was missed.
    pub reason: Reason,
    /// When the run started, in cluster time.
    pub started_at_us: i64,
    /// How long the run took.
    pub duration_us: u64,
    /// The phases of the run, in order.
    pub phases: Vec<Phase>,
    /// An explanation for people.
    pub message: String,
    /// The id of the run's trace, or 0 if the run has no trace.
    pub trace_id: u128,
    /// Whether the target was told to record its part of the trace.
    pub sampled: bool,
    /// The address of the target.
    pub peer: String,
    /// How late the run started.
    pub lag_us: u64,
    /// The attempts that failed before the last one.
    pub failed_attempts: Vec<FailedAttempt>,
    /// The earliest expiry in the target's certificate chain, in seconds since 1970, or 0.
    pub certificate_expires_s: i64,
    /// The certificates that alerts can name.
    pub certificates: Vec<SeenCertificate>,
    /// The hops to the target as text, if the run traced them.
    pub path: String,
    /// The HTTP status that made the run bad, or 0.
    pub http_status: u16,
    /// The status of the last HTTP response, also of a good run, or 0.
    pub response_status: u16,
    /// The start of the body that came with an error status, as one line.
    pub body_excerpt: String,
    /// In a good run of a drill's copy: the requests that did not notice its fault.
    pub unnoticing_requests: String,
    /// Further lines of a command or a journey.
    pub output: String,
    /// Whether a Nagios plugin has reported WARNING.
    pub is_warning: bool,
    /// The failed step or the hosts of a journey.
    pub journey: Option<Box<JourneyDetail>>,
    /// Whether a look has begun that an alert should wait for.
    pub is_looked_at: bool,
    /// The pause that the target has asked for, or 0.
    pub pause_us: u64,
    /// The packets of a ping. Rows have them only for planned runs: extra runs follow failures, so
    /// their packets would overstate the loss.
    pub packets: Option<Box<RunPackets>>,
    /// With a planned run: news about the network path of its check.
    pub path_report: Option<Box<PathReport>>,
}
