//! Runs the copies of checks that a drill makes. The probe's own code talks over real sockets to a
//! stand-in: a server on loopback that lives for one attempt, and fails in one way.
//!
//! A fault proxy before the real target would multiply the target's load and each POST, and would
//! mix the target's own failures into the result. With a stand-in, only the baseline needs the
//! target. The price is that a copy drops the expectations that its fault does not touch
//! (`scene`). Copies have their own context, so they share no cache, connection or metric with
//! real runs.

mod answers;
mod authority;
mod scene;
mod stand_in;

use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::BoxFuture;
use probity_otel::Otel;
use probity_proto::drill_mode::{self, PARTIAL_ONE_IN};
use probity_proto::reason::Class;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::{CheckKind, CheckSpec, DrillMode, DrillObstacle, Reason};

use crate::kinds;
use crate::run::{Attempt, ContextConfig, Failure, ProbeContext, Procedure, RunInfo, RunResult};
use authority::Authority;
use scene::Scene;
use stand_in::StandIn;

/// What the copies of one prober share.
#[derive(Debug)]
pub struct Copies {
    context: ProbeContext,
    authority: Result<Authority, rcgen::Error>,
}

impl Copies {
    /// Takes the configuration of real runs. Must be called on a tokio runtime.
    pub fn new(config: ContextConfig) -> Copies {
        let context = ProbeContext::new(ContextConfig { otel: Otel::default(), ..config });
        Copies { context, authority: Authority::new() }
    }

    /// Runs a copy once, in the mode that `spec` names. A mode that cannot be shown gives
    /// `Unsupported`, and a failure that the mode does not explain gives another missed run.
    pub fn run<'a>(
        &'a self,
        spec: &'a CheckSpec,
        info: &'a RunInfo<'_>,
    ) -> BoxFuture<'a, RunResult> {
        Box::pin(async move {
            let mut result = self.run_mode(spec, info).await.unwrap_or_else(|failure| RunResult {
                reason: failure.reason,
                message: failure.message,
                ..RunResult::default()
            });
            // An alert on the expiry of any other certificate would not be due to the mode.
            if spec.drill_mode() != DrillMode::CertificateExpired {
                result.certificate_expires_s = None;
                result.certificates.clear();
            }
            RunResult { trace_id: 0, ..result }
        })
    }

    async fn run_mode(&self, spec: &CheckSpec, info: &RunInfo<'_>) -> Result<RunResult, Failure> {
        // A journey needs its real site, and its proxy makes the fault.
        if probity_proto::runner::capability(spec.kind.as_ref()).is_some() {
            return Ok(kinds::run_boxed(&self.context, spec, info).await);
        }
        let mode = spec.drill_mode();
        if mode == DrillMode::Baseline {
            let healthy = self.show(spec, mode, info).await?;
            return Ok(self.run_real(spec, info).await.unwrap_or(healthy));
        }
        let shown = drill_mode::without_type_pattern(spec);
        let listed = drill_mode::modes(&shown).into_iter().find(|(listed, _)| *listed == mode);
        if let Some(obstacle) = listed.map_or(Some(DrillObstacle::Unspecified), |(_, found)| found)
        {
            return Err(Failure::new(Reason::Unsupported, obstacle.describe()));
        }
        let is_spared = mode == DrillMode::PartialErrors && !is_failing_slot(info);
        let shown = if is_spared { DrillMode::Baseline } else { mode };
        let result = self.show_to_each_request(spec, shown, info).await?;
        if mode == DrillMode::EmptyBody
            && result.reason == Reason::Good
            && self.run_real(spec, info).await.as_ref().is_some_and(is_good_and_empty)
        {
            return Err(Failure::new(Reason::Unsupported, "the real response is empty too"));
        }
        Ok(result)
    }

    /// Runs the check against its real target, unless that may change something.
    async fn run_real(&self, spec: &CheckSpec, info: &RunInfo<'_>) -> Option<RunResult> {
        if drill_mode::changes_target(spec) {
            return None;
        }
        let mut spec = spec.clone();
        if let Some(CheckKind { kind: Some(Kind::Http(check)) }) = &mut spec.kind {
            // The connection would outlive the drill.
            check.reuse = false;
        }
        Some(kinds::run_boxed(&self.context, &spec, info).await)
    }

    /// Breaks one request at a time. The run is good if any request does not notice its fault.
    async fn show_to_each_request(
        &self,
        spec: &CheckSpec,
        mode: DrillMode,
        info: &RunInfo<'_>,
    ) -> Result<RunResult, Failure> {
        let mut unnoticed = Vec::new();
        let mut found = None;
        for (name, single) in scene::single_requests(spec, mode) {
            let result = self.show(&single, mode, info).await?;
            if result.reason == Reason::Good {
                unnoticed.push(name);
                let unnoticing_requests = unnoticed.join(" and ");
                let message = format!("not noticed by {unnoticing_requests}");
                found = Some(RunResult { message, unnoticing_requests, ..result });
            } else {
                found.get_or_insert(result);
            }
        }
        match found {
            Some(result) => Ok(result),
            None => self.show(spec, mode, info).await,
        }
    }

    /// Runs the check against a stand-in.
    async fn show(
        &self,
        spec: &CheckSpec,
        mode: DrillMode,
        info: &RunInfo<'_>,
    ) -> Result<RunResult, Failure> {
        let authority = self.authority.as_ref().map_err(own_failure)?;
        let unknown = || Failure::new(Reason::Unsupported, DrillObstacle::Unspecified.describe());
        let kind = drill_mode::kind(spec).ok_or_else(unknown)?;
        let stand_in = |mode| {
            StandIn::new(Scene::new(kind, mode, authority.pem()), authority).map_err(own_failure)
        };
        let recovers = mode == DrillMode::PartialErrors;
        let attempts = Attempts {
            first: stand_in(mode)?,
            retry: if recovers { Some(stand_in(DrillMode::Baseline)?) } else { None },
            has_begun: AtomicBool::new(false),
        };
        let frame = attempts.first.scene.frame(spec);
        let result = Box::pin(kinds::run_with(&self.context, &frame, info, Some(&attempts))).await;
        let scene = &attempts.stand_in(result.attempts > 1).scene;
        if result.reason.class() == Class::Bad && !scene.explains(result.reason, &frame) {
            if scene::is_late(result.reason) {
                let message = format!("the drill's mock server was late: {}", result.message);
                return Err(Failure::new(Reason::Overloaded, message));
            }
            return Err(own_failure(format!("{}: {}", result.reason.label(), result.message)));
        }
        if result.reason.class() == Class::Missed {
            return Err(Failure::new(result.reason, result.message));
        }
        Ok(result)
    }
}

/// The stand-ins for the attempts of one run.
struct Attempts {
    first: StandIn,
    /// Set if a retry meets a healthy server.
    retry: Option<StandIn>,
    has_begun: AtomicBool,
}

impl Attempts {
    fn stand_in(&self, is_retry: bool) -> &StandIn {
        self.retry.as_ref().filter(|_| is_retry).unwrap_or(&self.first)
    }
}

impl Procedure for Attempts {
    fn run<'a>(&'a self, attempt: &'a mut Attempt<'_>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let stand_in = self.stand_in(self.has_begun.swap(true, Ordering::Relaxed));
            let (detour, socket) = stand_in.open().await.map_err(own_failure)?;
            attempt.detour = Some(detour);
            tokio::select! {
                biased;
                Err(error) = stand_in.serve(&socket) => Err(own_failure(error)),
                outcome = kinds::try_kind(attempt, Some(&stand_in.scene.kind)) => outcome,
            }
        })
    }
}

/// Whether partial errors hit this slot. The prober's name shifts the slots, because errors that
/// hit all probers at once would look like an outage.
fn is_failing_slot(info: &RunInfo<'_>) -> bool {
    let shift: u64 = info.prober.bytes().map(u64::from).sum();
    info.n % PARTIAL_ONE_IN == shift % PARTIAL_ONE_IN
}

fn is_good_and_empty(result: &RunResult) -> bool {
    let is_size = |name| matches!(name, "http.response.body.size" | "dns.answer_count");
    result.reason == Reason::Good && result.facts.iter().any(|(n, size)| is_size(n) && size == "0")
}

fn own_failure(error: impl std::fmt::Display) -> Failure {
    Failure::new(Reason::ProberError, format!("the drill's mock server failed: {error}"))
}
