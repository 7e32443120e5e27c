//! Makes the words about a drill: what a copy met, why nobody would be woken, and the line that
//! changes this.

use probity_proto::drill_mode::{self, SLOW_US};
use probity_proto::suggested;
use probity_proto::units::{SECOND_US, format_duration};
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::drill_doubt::Cause;
use probity_proto::v1::drill_finding::Outcome;
use probity_proto::v1::drill_told::Status;
use probity_proto::v1::*;

use super::paging::is_dead_end;
use super::records::paged_us;
use crate::alerting::forecast::forwarding;

/// A change that closes a gap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fix {
    /// What to do with the line.
    pub action: String,
    /// One line of YAML, or a command. Words in capitals stand for the user's own values.
    pub line: String,
    /// The receiver, if `line` is the command that tests it.
    pub tested_receiver: Option<String>,
}

fn fix(action: &str, line: impl Into<String>) -> Option<Fix> {
    Some(Fix { action: action.to_owned(), line: line.into(), tested_receiver: None })
}

fn set(place: &str, line: impl Into<String>) -> Option<Fix> {
    fix(&format!("set in the probe's {place}"), line)
}

/// Says what the copy met.
pub fn title(finding: &DrillFinding, spec: &CheckSpec) -> String {
    match &finding.zone {
        Some(zone) => format!("only zone {zone} is cut off"),
        None if finding.of_resolver => "the resolver is dead".to_owned(),
        None if finding.mode() == DrillMode::None => finding.host.clone(),
        None if !finding.host.is_empty() => format!("{} {}", finding.host, finding.mode().title()),
        None => finding.mode().describe(spec).to_owned(),
    }
}

/// The title and the text of a notification.
pub fn notice(notice: &DrillNoticeRecord) -> (String, String) {
    let (probe, found) = (&notice.probe, notice.found.clone().unwrap_or_default());
    let (mode, alert) = (title(&found, &CheckSpec::default()), &found.alert);
    let text = format!(
        "A drill simulated this failure on a copy of probe {probe}. A real one would fire \
         {alert}.\n\
         Users are not affected, and this alert resolves automatically."
    );
    (format!("[drill] {probe}: {mode}; nothing is broken"), text)
}

/// Says why a drill or a mode has no result.
pub fn doubt(doubt: &DrillDoubt) -> String {
    let name = &doubt.subject;
    let reason = match doubt.reason.map(|_| doubt.reason()) {
        Some(Reason::Good) => " (slower than a rule allows)".to_owned(),
        Some(reason) => format!(" ({})", reason.label()),
        None => String::new(),
    };
    match doubt.cause() {
        Cause::NoProber => "no prober runs the probe".to_owned(),
        Cause::TooManyProbers => "more than 100 probers run the probe".to_owned(),
        Cause::OldProber => format!("prober {name} cannot run drills: upgrade it"),
        Cause::ProberLost => format!("prober {name} was silent or unhealthy"),
        Cause::BaselineFailed => format!("the copy failed without a fault on {name}{reason}"),
        Cause::OriginalFails => "the real probe did not pass".to_owned(),
        Cause::RunsMissing => format!("runs of prober {name} are missing{reason}"),
        Cause::RunsErratic => format!("the runs of prober {name} contradict each other"),
        Cause::RulesChanged => "the probe or its rules changed during the drill".to_owned(),
        Cause::WindowTooLong => "a rule's window has too many runs to compute".to_owned(),
        Cause::PageOverdue => "no page came within twice the computed time".to_owned(),
        Cause::NotDelivered => "the drill's notification was not delivered".to_owned(),
        Cause::Aborted => format!("aborted by {name}"),
        Cause::Halted => format!("halted by {name}"),
        Cause::RealPage => format!("the real alert {name} fired"),
    }
}

/// Says why a mode does not page, and what closes its gap.
pub fn explain(
    drill: &DrillRecord,
    finding: &DrillFinding,
    spec: &CheckSpec,
) -> Option<(String, Option<Fix>)> {
    Some(match finding.outcome.as_ref()? {
        Outcome::Paged(_) | Outcome::Survived(_) => return None,
        Outcome::Gap(_) if !finding.accepted.is_empty() => (finding.accepted.clone(), None),
        Outcome::Gap(found) => gap(DrillGap::try_from(*found).ok()?, drill, finding, spec),
        Outcome::Unknown(found) => (doubt(found), None),
        Outcome::Obstacle(found) => {
            (DrillObstacle::try_from(*found).unwrap_or_default().describe().to_owned(), None)
        }
        Outcome::Unsupported(text) if text.is_empty() => {
            (DrillObstacle::Unspecified.describe().to_owned(), None)
        }
        Outcome::Unsupported(text) => (text.clone(), None),
    })
}

fn gap(
    gap: DrillGap,
    drill: &DrillRecord,
    finding: &DrillFinding,
    spec: &CheckSpec,
) -> (String, Option<Fix>) {
    let (namespace, DrillFinding { alert, severity, .. }) = (&drill.namespace, finding);
    let (why, fix) = match gap {
        DrillGap::Unseen => unseen(drill, finding, spec),
        DrillGap::OnlySlow => ("slow runs do not page", unseen(drill, finding, spec).1),
        DrillGap::NoAlert if finding.mode() == DrillMode::PacketLoss => {
            unseen(drill, finding, spec)
        }
        DrillGap::NoAlert if finding.mode() == DrillMode::PartialErrors => {
            // Its default rules page after about 4 minutes in which one run in five fails.
            ("no rule pages at this error rate", set("spec", "slo: 99.9%"))
        }
        DrillGap::NoAlert => {
            let line = "alerts: [{name: outage, downFor: 1m}]";
            ("no rule pages for it", fix("add to the probe's spec", line))
        }
        DrillGap::Outvoted => ("too few probers see it", set("spec", "verdict: {quorum: 1}")),
        DrillGap::NoRoute => {
            let route = format!(
                "{{apiVersion: probity/v1, kind: Route, metadata: {{name: urgent, namespace: \
                 {namespace:?}}}, spec: {{match: {{severity: {severity:?}}}, receivers: \
                 [RECEIVER]}}}}"
            );
            let action = "apply a Receiver (see `probity explain receiver`) and this Route";
            return (format!("{alert} fires, but no route matches it"), fix(action, route));
        }
        DrillGap::BrokenReceiver => return broken_receiver(namespace, finding),
        DrillGap::DeadEnd => return dead_end(finding),
        DrillGap::TooLate => return too_late(drill, finding),
        DrillGap::Sometimes => {
            let limit = format_duration(drill.page_within_us);
            let why = format!("it does not reliably page within {limit}");
            let action = "shorten the interval; if the probe has no SLO, set in its spec";
            return (why, fix(action, "slo: 99.9%"));
        }
        DrillGap::SickProber => {
            let action = "run two probers in each zone, and set in the probe's spec";
            let why = "the prober that sees it would be marked unhealthy";
            (why, fix(action, "placement: {count: all}"))
        }
        DrillGap::KeptConnection => {
            ("a kept connection needs no lookup", set("spec.http", "reuse: false"))
        }
        DrillGap::Held => {
            let why = format!("a silence or maintenance window suppresses {alert}");
            let list = format!("probity get silences -n {namespace}");
            return (why, fix("end the maintenance window, or the silence in", list));
        }
    };
    if alert.is_empty() {
        return (why.to_owned(), fix);
    }
    (format!("{alert} fires, but only as a {severity}"), fix)
}

fn broken_receiver(namespace: &str, finding: &DrillFinding) -> (String, Option<Fix>) {
    let is_broken =
        |notified: &&DrillTold| matches!(notified.status(), Status::Broken | Status::Missing);
    let notified = finding.told.iter().find(is_broken).cloned().unwrap_or_default();
    let name = &notified.receiver;
    let (why, action) = if notified.status() == Status::Missing {
        (format!("receiver {name} does not exist"), "apply the receiver, then run")
    } else {
        (format!("receiver {name} fails: {}", notified.error), "correct the receiver, then run")
    };
    let line = suggested::test_receiver(name, namespace);
    (why, Some(Fix { action: action.to_owned(), line, tested_receiver: Some(name.clone()) }))
}

fn dead_end(finding: &DrillFinding) -> (String, Option<Fix>) {
    let notified =
        finding.told.iter().find(|notified| is_dead_end(notified)).cloned().unwrap_or_default();
    let route = format!(
        "{{matchers: [alertname=~Probity.*, severity={}], receiver: RECEIVER, continue: true}}",
        finding.severity
    );
    let why = forwarding::describe(&notified.receiver, &notified.onward.unwrap_or_default());
    (why, fix("put first into route.routes of alertmanager.yml", route))
}

fn too_late(drill: &DrillRecord, finding: &DrillFinding) -> (String, Option<Fix>) {
    let after_us = paged_us(finding).unwrap_or_default().next_multiple_of(SECOND_US);
    let [after, limit] = [after_us, drill.page_within_us].map(format_duration);
    // The next failure begins at another point of the interval.
    let enough = format_duration((2 * after_us).next_multiple_of(60 * SECOND_US));
    let action = "shorten the rule, the interval or groupWait, or else set in the probe's spec";
    let why = format!("{} pages after {after}, not within {limit}", finding.alert);
    (why, fix(action, format!("drill: {{pageWithin: {enough}}}")))
}

/// Suggests three times the usual duration, but at most half the way to that of the fault.
fn limit_duration(drill: &DrillRecord, kind: &Kind) -> Option<Fix> {
    const STEP_US: u64 = 100_000;
    let answers = if let Kind::Http(check) = kind { check.faulty_steps().count() } else { 1 };
    let slow_us = answers.max(1) as u64 * SLOW_US;
    let limit_us = (3 * drill.usual_us).max(8 * STEP_US).min(drill.usual_us.midpoint(slow_us));
    match limit_us.next_multiple_of(STEP_US) {
        us if us < slow_us => set("spec", format!("maxDuration: {}", format_duration(us))),
        _ => set("spec", "drill: {accept: {slow: good answers take as long}}"),
    }
}

/// Explains why a probe counts a failure as a good run.
fn unseen(
    drill: &DrillRecord,
    finding: &DrillFinding,
    spec: &CheckSpec,
) -> (&'static str, Option<Fix>) {
    use DrillMode as Mode;
    const GOOD: &str = "the runs count as good";
    let Some(kind) = drill_mode::kind(spec) else { return (GOOD, None) };
    match (finding.mode(), kind) {
        (_, Kind::Browser(_)) => {
            let line = "await expect(page.getByText('TEXT OF A GOOD PAGE')).toBeVisible();";
            ("the journey passes", fix("add to the test", line))
        }
        (Mode::PacketLoss, _) => {
            let line = "alerts: [{lossAbove: 2%, for: 30m, severity: page}]";
            ("no rule pages at this loss", set("spec", line))
        }
        (Mode::Slow, _) => ("slow responses count as good", limit_duration(drill, kind)),
        (Mode::PartialErrors, _) if spec.retries > 0 => {
            ("a retry hides the errors", set("spec", "retries: 0"))
        }
        (Mode::PartialErrors, Kind::Http(check)) => {
            ("status 500 counts as good", in_http(check, finding, "expect: {status: [2xx]}"))
        }
        (Mode::CertificateExpired | Mode::CertificateWrongName | Mode::CertificateUntrusted, _) => {
            ("the certificate is not verified", set("tls", "skipVerify: false"))
        }
        (Mode::DnsFailure, Kind::Dns(_)) => {
            ("SERVFAIL counts as good", set("spec.dns", "expect: {rcodes: [NOERROR]}"))
        }
        (
            Mode::Hangs
            | Mode::WrongBody
            | Mode::EmptyBody
            | Mode::LoginRedirect
            | Mode::WrongAddress,
            _,
        ) => ("the response is not checked for it", expect_answer(kind, finding)),
        (Mode::Refused | Mode::PartialErrors | Mode::DnsFailure, _) => {
            (GOOD, expect_answer(kind, finding))
        }
        (Mode::None | Mode::Baseline, _) => (GOOD, None),
    }
}

fn in_http(check: &HttpCheck, finding: &DrillFinding, line: &str) -> Option<Fix> {
    match check.steps.is_empty() {
        true => set("spec", format!("http: {{{line}}}")),
        false if finding.requests.is_empty() => set("last request", line),
        false => set(&format!("request {}", finding.requests), line),
    }
}

fn expect_answer(kind: &Kind, finding: &DrillFinding) -> Option<Fix> {
    let expectation = kind.description().drill().expectation?;
    if let Kind::Http(check) = kind {
        return in_http(check, finding, expectation.line);
    }
    set(expectation.place, expectation.line)
}
