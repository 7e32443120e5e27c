//! Runs trials: single runs that a person asks for on a web page.
//!
//! A trial has the prober's address policy, secrets and memory for bodies. It shares no connection,
//! token or metric with the planned runs, so a mistake in a draft cannot disturb them.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use probity_otel::Otel;
use probity_proto::check::CheckName;
use probity_proto::text::shorten;
use probity_proto::v1::prober_message::Message;
use probity_proto::v1::trial_result::Outcome;
use probity_proto::v1::{ProberMessage, ProposedProbe, TrialOrder, TrialResult};
use probity_resources::proposal::{Audience, Options, Proposal, Subject, propose};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::sync::mpsc::WeakSender;

use crate::config::ProberConfig;
use crate::kinds;
use crate::oneshot::look::look;
use crate::run::body_budget::BodyBudget;
use crate::run::{ContextConfig, ProbeContext, RunInfo};
use crate::runs::context_config;
use crate::runs::outcome::outcome_of;
use crate::store::recordings::Recordings;

const FAILURE_CHARS_MAX: usize = 200;

/// Maximum number of runs of trials at a time. It is enough for three trials of the largest size.
const RUNS_MAX: usize = 64;

#[derive(Debug)]
pub(crate) struct Trials {
    config: ContextConfig,
    bodies: Arc<BodyBudget>,
    /// Made for the first trial.
    context: OnceLock<ProbeContext>,
    recordings: Recordings,
    running: Semaphore,
    workers: Handle,
}

impl Trials {
    pub(crate) fn new(config: &ProberConfig, planned: &ProbeContext, workers: Handle) -> Arc<Self> {
        Arc::new(Trials {
            config: ContextConfig { otel: Otel::default(), ..context_config(config) },
            bodies: planned.bodies.clone(),
            context: OnceLock::new(),
            recordings: Recordings::new(&config.data_dir),
            running: Semaphore::new(RUNS_MAX),
            workers,
        })
    }

    /// Starts a trial, and later sends its result. The sender is weak, because the driver ends a
    /// stream by dropping its own sender.
    pub(crate) fn start(
        self: &Arc<Self>,
        order: TrialOrder,
        now_us: i64,
        stream: WeakSender<ProberMessage>,
    ) {
        let trials = self.clone();
        self.workers.spawn(async move {
            let timeout = Duration::from_micros(order.timeout_us);
            if let Ok(outcome) = tokio::time::timeout(timeout, trials.run(&order, now_us)).await
                && let Some(stream) = stream.upgrade()
            {
                let result = TrialResult { id: order.id, outcome: Some(outcome) };
                let _ = stream.send(ProberMessage { message: Some(Message::Trial(result)) }).await;
            }
        });
    }

    async fn run(&self, order: &TrialOrder, now_us: i64) -> Outcome {
        let Ok(_permit) = self.running.try_acquire() else {
            return Outcome::Error(format!("the prober is busy with {RUNS_MAX} trials: try again"));
        };
        if let Some(asked) = &order.recording {
            let missing = || Outcome::Error("this prober does not have the recording".to_owned());
            return self.recordings.read(asked).await.map_or_else(missing, Outcome::Recording);
        }
        let context = self.context.get_or_init(|| ProbeContext {
            bodies: self.bodies.clone(),
            ..ProbeContext::new(self.config.clone())
        });
        let Some(spec) = &order.spec else {
            return propose_probe(context, order)
                .await
                .map_or_else(Outcome::Error, Outcome::Proposal);
        };
        let info = RunInfo { check: &order.check, ..RunInfo::default() };
        let result = kinds::run_boxed(context, spec, &info).await;
        Outcome::Run(probity_session::run_detail(0, outcome_of(result, now_us, 0)))
    }
}

/// The probe of `add -k`, except that it verifies the certificate until the user says otherwise.
/// A URL with a query or a user may hold a key, so it is not sent to an unverified server.
async fn propose_for_untrusted(
    context: &ProbeContext,
    subject: &Subject,
    options: &Options,
) -> Option<Proposal> {
    if subject.url().contains(['?', '@']) {
        return None;
    }
    let mut lenient = Subject::parse(subject.url()).ok()?;
    lenient.allow_any_certificate();
    let (_, samples) = look(context, "", &lenient.unverified()?).await;
    Some(propose(subject, &samples, options))
}

/// Looks at a target as `probity add` does.
async fn propose_probe(
    context: &ProbeContext,
    order: &TrialOrder,
) -> Result<ProposedProbe, String> {
    let subject = Subject::parse(&order.target)?;
    let name = CheckName::parse(&order.check).ok_or("the order names no probe")?.probe.to_owned();
    let options = Options {
        name,
        slo: None,
        one_prober: order.one_prober,
        zone: order.zone.clone(),
        audience: Audience::Browser,
    };
    let (subject, samples) = look(context, "", &subject).await;
    let mut proposal = propose(&subject, &samples, &options);
    if let Some(untrusted) = samples.iter().find(|sample| sample.is_untrusted) {
        let failure = shorten(untrusted.failure.as_deref().unwrap_or_default(), FAILURE_CHARS_MAX);
        let mut note = format!(
            "{failure}\nFor a self-signed device, tick “Accept any certificate”, or paste its \
             CA's certificate under “Private certificate authority”."
        );
        if let Some(full) = propose_for_untrusted(context, &subject, &options).await {
            proposal.yaml = full.yaml;
            note.extend(full.note.map(|more| format!("\n{more}")));
        }
        proposal.note = Some(note);
    }
    Ok(ProposedProbe {
        definition: proposal.yaml,
        summary: proposal.summary,
        note: proposal.note.unwrap_or_default(),
    })
}
