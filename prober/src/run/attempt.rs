//! One attempt of a run. Each kind of probe adds what it finds to the attempt.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use http::{HeaderName, HeaderValue};
use probity_otel::SpanIds;
use probity_proto::certificates::first_expiry_s;
use probity_proto::credentials;
use probity_proto::reason::Class;
use probity_proto::secret_refs::is_credential_name;
use probity_proto::secret_uses::{SecretUses, Standing};
use probity_proto::v1::{
    AddressFamily, CheckSpec, NetOptions, Reason, RunPackets, SeenCertificate,
};
use probity_resources::oddity::Oddity;
use probity_rpc::allow_file::SecretUse;
use probity_rpc::redact::Redactor;
use probity_session::Phase;
use tokio::time::Instant;

use super::body_budget::Reservation;
use super::certificates;
use super::context::ProbeContext;
use super::detour::Detour;
use super::excerpt;
use super::hop::Hop;
use super::needs::Needs;
use super::oddities;
use super::phases::Phases;
use super::pool::Holder;
use super::result::RunResult;
use super::trail::Trail;
use super::work::OwnWork;
use crate::failure::Failure;
use crate::secrets::Purpose;
use crate::tls::Fallback;

/// Enough for a round trip to another continent, or for a gateway to try its backend.
const LINGER_MAX: Duration = Duration::from_millis(250);

/// The duration of an attempt, and its phases.
pub(crate) type Timed = (Duration, Vec<Phase>);

/// The state of one attempt: its options, and what it has found so far.
#[derive(Debug)]
pub(crate) struct Attempt<'c> {
    pub(crate) context: &'c ProbeContext,
    /// The namespace of the probe, which determines the secrets that it may use. Empty for a manual
    /// run.
    pub(crate) namespace: &'c str,
    /// The run that the attempt's memory counts for.
    pub(crate) holder: Arc<Holder>,
    /// The secrets that `$(secrets.NAME)` may name.
    pub(crate) secrets: &'c [String],
    /// The check as its probe defines it. Its routes decide which secrets the attempt may read.
    pub(crate) written: Option<&'c CheckSpec>,
    uses: OnceLock<SecretUses>,
    /// The same for the secrets whose use is kept from before the upgrade.
    kept_uses: OnceLock<SecretUses>,
    /// Whether `minDays` is the default, which shrinks for a certificate with a short lifetime.
    pub(crate) has_default_days: bool,
    pub(crate) net: &'c NetOptions,
    /// The address family to use. If a probe tests both IPv4 and IPv6, each attempt uses one of
    /// them.
    pub(crate) family: AddressFamily,
    /// Set if a copy in a drill talks to a stand-in.
    pub(crate) detour: Option<Detour>,
    pub(crate) deadline: Instant,
    pub(crate) phases: Phases,
    pub(crate) peer: String,
    /// The message of the run if it is good.
    pub(crate) good_message: String,
    pub(crate) needs: Needs,
    pub(crate) trail: Trail,
    pub(crate) facts: Vec<(&'static str, String)>,
    pub(crate) oddities: BTreeSet<Oddity>,
    /// The most urgent certificates of each connection so far.
    pub(crate) certificates: Vec<SeenCertificate>,
    pub(crate) path: Vec<Hop>,
    pub(crate) packets: Option<Box<RunPackets>>,
    pub(crate) fallback: Fallback<'c>,
    /// Counts the processor time that this attempt uses.
    pub(crate) own_work: OwnWork,
    /// Hides the secrets of this attempt in its messages.
    pub(crate) hidden: Redactor,
    /// The ids of the run's span, and whether the run is sampled for tracing. The trace of a
    /// sampled run is exported even if the run is good.
    pub(crate) span: (SpanIds, bool),
}

impl<'c> Attempt<'c> {
    /// An attempt that has found nothing yet.
    pub(crate) fn new(
        context: &'c ProbeContext,
        net: &'c NetOptions,
        deadline: Instant,
        span: (SpanIds, bool),
    ) -> Attempt<'c> {
        Attempt {
            context,
            namespace: "",
            holder: Arc::default(),
            secrets: &[],
            written: None,
            uses: OnceLock::new(),
            kept_uses: OnceLock::new(),
            has_default_days: false,
            net,
            family: net.family(),
            detour: None,
            deadline,
            phases: Phases::start(),
            peer: String::new(),
            good_message: String::new(),
            needs: Needs::default(),
            trail: Trail::default(),
            facts: Vec::new(),
            oddities: BTreeSet::new(),
            certificates: Vec::new(),
            path: Vec::new(),
            packets: None,
            fallback: Fallback::new(""),
            own_work: OwnWork::default(),
            hidden: Redactor::default(),
            span,
        }
    }

    /// Creates an empty reservation in the memory for response bodies.
    pub(crate) fn new_reservation(&self) -> Reservation {
        self.context.bodies.new_reservation(&self.holder)
    }

    /// The `traceparent` header, which tells the target which trace a request belongs to (W3C Trace
    /// Context). `None` without an exporter, so that the target decides itself what it records.
    pub(crate) fn traceparent(&self) -> Option<String> {
        self.context.otel.enabled().then(|| probity_otel::traceparent(self.span.0, self.span.1))
    }

    /// The name and the value of [`Attempt::traceparent`], for a request.
    pub(crate) fn trace_header(&self) -> Option<(HeaderName, HeaderValue)> {
        let value = HeaderValue::try_from(self.traceparent()?).ok()?;
        Some((HeaderName::from_static("traceparent"), value))
    }

    /// Reads a secret of this host. `to` is the host that the secret will be sent to.
    pub(crate) async fn secret(&self, name: &str, to: &str) -> Result<String, Failure> {
        self.secret_as(Purpose::Text, name, to).await
    }

    /// Like [`Attempt::secret`], for a token or a request body.
    pub(crate) async fn secret_as(
        &self,
        purpose: Purpose,
        name: &str,
        to: &str,
    ) -> Result<String, Failure> {
        let standing = match self.written {
            Some(check) if self.context.needs_grants => Standing::in_check(check, name),
            Some(_) | None => Standing::Given,
        };
        let list = || self.written.map(|check| SecretUses::of_check_as(check, standing));
        let uses = if standing == Standing::Kept { &self.kept_uses } else { &self.uses };
        let to = uses.get_or_init(|| list().unwrap_or_default()).destinations(name, Some(to));
        let asked = SecretUse { name, namespace: self.namespace, to: &to, standing };
        let secret = self.context.secrets.read_for(&asked, purpose).await;
        let secret = secret.map_err(|e| Failure::new(Reason::SecretMissing, e.to_string()))?;
        self.hidden.add(&secret);
        Ok(secret)
    }

    /// Whether the attempt has read a secret, or has used another credential.
    pub(crate) fn has_used_secret(&self) -> bool {
        self.uses.get().is_some() || self.kept_uses.get().is_some() || !self.hidden.is_empty()
    }

    /// Hides the credentials in `value` from the attempt's messages, if `name` is a header such as
    /// `Authorization` that carries credentials. A leading scheme, such as `Bearer`, stays visible.
    /// The credentials are hidden even if the user wrote them directly into the probe.
    pub(crate) fn hide_header(&self, name: &str, value: &str) {
        if is_credential_name(name) {
            // The scheme, such as "Bearer", is not secret.
            self.hidden.add(value.split_once(' ').map_or(value, |(_, credentials)| credentials));
        }
    }

    /// The result of this attempt, with its secrets hidden. Every result of a run is made here.
    pub(crate) fn result(
        mut self,
        outcome: Result<(), Failure>,
        (duration, phases): Timed,
    ) -> RunResult {
        let outcome = outcome.map_err(|f| certificates::add_expired_client(&self.certificates, f));
        if outcome.is_err() {
            // The target can quote a key that the probe has in plain text.
            let written = self.written.into_iter().flat_map(credentials::of_check);
            written.for_each(|value| self.hidden.add(value));
        }
        let mut certificates = certificates::to_report(&self.certificates, self.written);
        for one in certificates.iter_mut().filter(|one| !one.source.is_empty()) {
            one.source = self.hidden.text(std::mem::take(&mut one.source));
        }
        let Failure { reason, message, http_status, body_start } =
            outcome.err().unwrap_or(Failure::new(Reason::Good, self.good_message));
        for (_, fact) in &mut self.facts {
            // Do not redact plain numbers. They are measurements, not text from the target, and may
            // contain the digits of a secret by chance.
            if !fact.bytes().all(|b| b.is_ascii_digit()) {
                *fact = self.hidden.text(std::mem::take(fact));
            }
        }
        oddities::set_fact(&mut self.facts, &self.oddities);
        self.trail.redirect = self.hidden.text(std::mem::take(&mut self.trail.redirect));
        RunResult {
            reason,
            duration,
            phases,
            message: self.hidden.text(message),
            http_status,
            body_excerpt: excerpt::of(body_start, &self.hidden),
            peer: self.peer,
            needs: self.needs,
            trail: self.trail,
            facts: self.facts,
            oddities: self.oddities,
            certificate_expires_s: first_expiry_s(&certificates),
            certificates,
            path: self.path,
            packets: if reason.class() == Class::Missed { None } else { self.packets },
            ..RunResult::default()
        }
    }

    /// Notes something odd or weak about the server. The run stays good, unless the probe's
    /// `failOn` names the oddity.
    pub(crate) fn note(&mut self, oddity: Oddity) {
        self.oddities.insert(oddity);
    }

    /// Gives `work` a moment after the exchange has succeeded. That time is in no phase, and ends
    /// well before the timeout.
    pub(crate) async fn linger<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        let wait = LINGER_MAX.min(self.deadline.duration_since(Instant::now()) / 2);
        let mark = self.phases.mark();
        let done = tokio::time::timeout(wait, work).await;
        self.phases.rewind(&mark);
        done.ok()
    }

    /// The value of a fact.
    pub(crate) fn known(&self, name: &str) -> Option<&str> {
        self.facts.iter().find(|(known, _)| *known == name).map(|(_, value)| value.as_str())
    }

    /// Adds a fact: a named value for the run's result and trace, such as a status code. It
    /// replaces an earlier fact with the same name.
    pub(crate) fn fact(&mut self, name: &'static str, value: impl Into<String>) {
        match self.facts.iter_mut().find(|(known, _)| *known == name) {
            Some((_, old)) => *old = value.into(),
            None => self.facts.push((name, value.into())),
        }
    }
}
