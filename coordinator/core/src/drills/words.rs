//! Makes the words about a drill: what a copy met, why nobody would be woken, and the line that
//! changes this.

use probity_proto::drill_mode::{self, SLOW_US};
use probity_proto::units::format_duration;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::drill_doubt::Cause;
use probity_proto::v1::drill_finding::Outcome;
use probity_proto::v1::drill_told::Status;
use probity_proto::v1::*;

/// A change that closes a gap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fix {
    /// What to do with the line.
    pub action: String,
    /// One line of YAML, or a command. Words in capitals stand for the user's own values.
    pub line: String,
}

fn fix(action: &str, line: impl Into<String>) -> Option<Fix> {
    Some(Fix { action: action.to_owned(), line: line.into() })
}

fn set(place: &str, line: impl Into<String>) -> Option<Fix> {
    fix(&format!("set in the probe's {place}"), line)
}

/// Says what the copy met.
pub fn title(finding: &DrillFinding, spec: &CheckSpec) -> String {
    match &finding.zone {
        Some(zone) => format!("only zone {zone} is cut off"),
        None => finding.mode().describe(spec).to_owned(),
    }
}

/// The title and the text of a notification.
pub fn notice(notice: &DrillNoticeRecord) -> (String, String) {
    let (probe, found) = (&notice.probe, notice.found.clone().unwrap_or_default());
    let (mode, alert) = (title(&found, &CheckSpec::default()), &found.alert);
    let text = format!(
        "A drill showed this failure to a copy of probe {probe}. A real one would fire {alert}.\n\
         Users are not affected, and this alert resolves by itself."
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
        Cause::ProberLost => format!("prober {name} was silent or sick"),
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
        Outcome::Paged(_) => return None,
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
        DrillGap::Unseen => unseen(drill, finding.mode(), spec),
        DrillGap::OnlySlow => ("slow runs do not page", unseen(drill, finding.mode(), spec).1),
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
        DrillGap::BrokenReceiver => {
            let told = finding.told.first().cloned().unwrap_or_default();
            let name = &told.receiver;
            let test = format!("probity receiver test {name} -n {namespace}");
            if told.status() == Status::Missing {
                let fix = fix("apply the receiver, then run", test);
                return (format!("receiver {name} does not exist"), fix);
            }
            let fix = fix("correct the receiver, then run", test);
            return (format!("receiver {name} fails: {}", told.error), fix);
        }
        DrillGap::Held => {
            let why = format!("a silence or a maintenance holds {alert} back");
            let list = format!("probity get silences -n {namespace}");
            return (why, fix("end the maintenance, or the silence in", list));
        }
    };
    if alert.is_empty() {
        return (why.to_owned(), fix);
    }
    (format!("{alert} fires, but only as a {severity}"), fix)
}

/// Explains why a probe counts a failure as a good run.
fn unseen(drill: &DrillRecord, mode: DrillMode, spec: &CheckSpec) -> (&'static str, Option<Fix>) {
    use DrillMode as Mode;
    const GOOD: &str = "the runs count as good";
    let Some(kind) = drill_mode::kind(spec) else { return (GOOD, None) };
    match (mode, kind) {
        (Mode::Slow, _) => {
            // Three times the usual duration, in steps of 100 ms, and between that and the fault.
            let limit_us = (3 * drill.usual_us).max(800_000).min(drill.usual_us + SLOW_US / 2);
            let limit = format_duration(limit_us.next_multiple_of(100_000));
            ("slow answers count as good", set("spec", format!("maxDuration: {limit}")))
        }
        (Mode::PartialErrors, _) if spec.retries > 0 => {
            ("a retry hides the errors", set("spec", "retries: 0"))
        }
        (Mode::PartialErrors, Kind::Http(check)) => {
            ("status 500 counts as good", in_http(check, "expect: {status: [2xx]}"))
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
        ) => ("the answer is not checked for it", expect_answer(kind)),
        (Mode::Refused | Mode::PartialErrors | Mode::DnsFailure, _) => (GOOD, expect_answer(kind)),
        (Mode::None | Mode::Baseline, _) => (GOOD, None),
    }
}

fn in_http(check: &HttpCheck, line: &str) -> Option<Fix> {
    match check.steps.is_empty() {
        true => set("spec", format!("http: {{{line}}}")),
        false => set("last request", line),
    }
}

fn expect_answer(kind: &Kind) -> Option<Fix> {
    match kind {
        Kind::Http(check) => in_http(check, "expect: {body: [{contains: TEXT OF A GOOD PAGE}]}"),
        Kind::Dns(_) => set("spec.dns", "expect: {answer: {contains: [A GOOD RECORD]}}"),
        Kind::Tcp(_) => set("spec", "tcp: {send: REQUEST, expect: A GOOD ANSWER}"),
        Kind::Udp(_) => set("spec.udp", "expect: A GOOD ANSWER"),
        Kind::Websocket(_) => set("spec.websocket", "dialogue: [{expect: A GOOD MESSAGE}]"),
        Kind::Tls(_) | Kind::Grpc(_) | Kind::Icmp(_) | Kind::Push(_) => None,
    }
}
