//! Knows which certificates the probers of a check have seen, and which of them an alert is about.
//!
//! A written limit fires by the clock. A limit that follows the lifetime fires only when a run has
//! seen the certificate too late, because a short-lived one may be renewed between two runs.
//! A probe with a client certificate has such a rule without asking for it. That rule is a ticket,
//! takes the routes of the probe, and ends when all probers have used a new certificate.

use probity_proto::certificates::URGENT_MAX;
use probity_proto::severity::TICKET;
use probity_proto::text::shorten;
use probity_proto::v1::alert_evidence::{Certificate, certificate};
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::*;

use super::evidence::{Evidence, certificate_expires_us};
use crate::alerting::alerts::definitions::probe_spec;
use crate::checks::assign;
use crate::slo::ledger::NEVER;
use crate::state::State;

const CLIENT_RULE: &str = "client-certificate";
/// Enough for the name of a host or of a secret.
const SOURCE_CHARS_MAX: usize = 255;

/// The ticket for the expiry of a probe's client certificate. A written rule keeps its name.
pub(super) fn client_rule(probe: &ProbeSpec) -> Option<ProbeAlert> {
    let kind = probe.kind.as_ref()?.kind.as_ref()?;
    let http = if let Kind::Http(http) = kind { Some(http) } else { None };
    let token_tls = http.into_iter().flat_map(HttpCheck::own_token_tls);
    let mut all = token_tls.chain(kind.description().tls_use().options);
    let has_rule = all.any(|tls| !tls.client_certificate_secret_ref.is_empty())
        && probe.alerts.iter().all(|rule| rule.name != CLIENT_RULE);
    if !has_rule {
        return None;
    }
    Some(ProbeAlert {
        name: CLIENT_RULE.to_owned(),
        severity: TICKET.to_owned(),
        condition: Some(Condition::OverdueRenewal(CertificateOwner::Client.into())),
    })
}

/// The written rules of a check, and the one for its client certificate.
pub(super) fn all_rules(state: &State, check: &str) -> Vec<ProbeAlert> {
    let Some(probe) = probe_spec(state, check) else { return Vec::new() };
    probe.alerts.iter().cloned().chain(client_rule(probe)).collect()
}

/// The certificates of a run, if a rule of its check needs them.
pub(super) fn of_run(
    state: &State,
    a: &AssignmentRecord,
    run: &RunDetail,
) -> Vec<ProberCertificate> {
    let is_about_certificates = |rule: &ProbeAlert| {
        use Condition::{CertificateExpiresWithinUs, OverdueRenewal};
        matches!(rule.condition, Some(CertificateExpiresWithinUs(_) | OverdueRenewal(_)))
    };
    let is_watched = |probe: &ProbeSpec| {
        probe.alerts.iter().any(is_about_certificates) || client_rule(probe).is_some()
    };
    if !probe_spec(state, &a.check).is_some_and(is_watched) {
        return Vec::new();
    }
    // Probers up to 0.6.0 report only the time.
    let only_time =
        [SeenCertificate { expires_s: run.certificate_expires_s, ..SeenCertificate::default() }];
    let seen = if run.certificates.is_empty() { &only_time[..] } else { &run.certificates };
    let stored = |seen: &SeenCertificate| {
        let due_us = state.calendar().log_us(seen.due_s().saturating_mul(1_000_000));
        let source = shorten(&seen.source, SOURCE_CHARS_MAX);
        ProberCertificate {
            prober: a.prober.clone(),
            certificate: Some(SeenCertificate { source, ..*seen }),
            is_overdue: due_us <= run.started_at_us.min(state.now()),
        }
    };
    seen.iter().take(URGENT_MAX).map(stored).collect()
}

/// The certificates of one owner that the present probers have seen, and whether each is overdue.
fn known<'s>(state: &'s State, check: &str, owner: i32) -> Vec<(&'s SeenCertificate, bool)> {
    let Some(record) = state.check_alerts.get(check) else { return Vec::new() };
    let open = assign::of_check(state, check).filter(|a| a.until_us == 0);
    let probers = Vec::from_iter(open.map(|a| &a.prober));
    let present = record.seen_certificates.iter().filter(|one| probers.contains(&&one.prober));
    let all = present.filter_map(|one| Some((one.certificate.as_ref()?, one.is_overdue)));
    let own = all.filter(|(seen, _)| seen.owner == owner);
    // A newer prober may know the lifetime of the certificate that an older one has seen.
    let has_lifetime =
        |expires_s| own.clone().any(|(seen, _)| seen.expires_s == expires_s && seen.lifetime_s > 0);
    own.clone().filter(|(seen, _)| seen.lifetime_s > 0 || !has_lifetime(seen.expires_s)).collect()
}

/// Whether a run has failed before it reached a certificate that its prober knows, such as that of
/// a redirect's host. The lack of that certificate is then not a renewal.
pub(super) fn is_cut_short(record: &CheckAlertsRecord, prober: &str, run: &RunDetail) -> bool {
    let known = record.seen_certificates.iter().filter(|one| one.prober == prober);
    let is_lacking = |known: &SeenCertificate| {
        let is_same = |seen: &SeenCertificate| {
            seen.owner == known.owner
                && (seen.source == known.source || seen.expires_s <= known.expires_s)
        };
        !known.source.is_empty() && !run.certificates.iter().any(is_same)
    };
    run.reason() != Reason::Good && known.flat_map(|one| &one.certificate).any(is_lacking)
}

/// Evaluates a limit that follows the lifetime.
pub(super) fn evaluate(state: &State, check: &str, owner: i32) -> Evidence {
    let known = known(state, check, owner);
    if known.is_empty() {
        return Evidence::Unknown;
    }
    if known.iter().any(|(_, is_overdue)| *is_overdue) {
        return Evidence::Holds { since_us: state.now(), fires_at_us: state.now() };
    }
    Evidence::Absent { until_us: NEVER }
}

/// Puts the certificate that an alert is about now into its evidence.
pub(crate) fn measure(state: &State, check: &str, found: &mut Certificate) {
    if let Some(certificate::Rule::OverdueRenewal(owner)) = found.rule {
        let known = known(state, check, owner).into_iter();
        let first = known.min_by_key(|(seen, is_overdue)| (!is_overdue, seen.expires_s));
        if let Some((seen, _)) = first {
            found.expires_at_us = seen.expires_s.saturating_mul(1_000_000);
            found.seen = Some(seen.clone());
        }
        return;
    }
    let Some(expires_at_us) = certificate_expires_us(state, check) else { return };
    let known = known(state, check, CertificateOwner::Server.into()).into_iter();
    let first = known.map(|(seen, _)| seen).filter(|s| s.expires_s == expires_at_us / 1_000_000);
    found.seen = first.max_by_key(|seen| seen.lifetime_s).cloned();
    found.expires_at_us = expires_at_us;
}
