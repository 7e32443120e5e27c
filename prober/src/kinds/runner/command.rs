//! Turns the report about a command into the result of a run.

use std::time::Duration;

use probity_proto::text::shorten;
use probity_proto::units::format_duration;
use probity_proto::v1::{CheckSpec, Reason};
use probity_rpc::redact::Redactor;
use probity_runner::{CommandReport, End};

use super::nagios;
use crate::run::{Oddity, RunResult, oddities};

/// The line of output must fit into the message of a row.
const LINE_BYTES_MAX: usize = 220;

pub(super) fn result(spec: &CheckSpec, report: CommandReport, hidden: &Redactor) -> RunResult {
    let stdout = hidden.text(report.stdout);
    let stderr = hidden.text(report.stderr);
    let mut result =
        RunResult { duration: Duration::from_micros(report.duration_us), ..RunResult::default() };
    let summary = if report.is_nagios { nagios::summary(&stdout) } else { "" };
    result.reason = match report.end {
        End::Exit(0) => Reason::Good,
        End::Timeout => Reason::CommandTimeout,
        End::Exit(_) | End::Signal(_) if !report.is_nagios => Reason::CommandFailed,
        // A script that crashes also exits with 1, but writes only to standard error.
        End::Exit(1) if !stdout.trim().is_empty() => {
            result.oddities.insert(Oddity::CommandWarning);
            oddities::set_fact(&mut result.facts, &result.oddities);
            let refused = oddities::apply_fail_on(&spec.fail_on, &result.oddities);
            refused.map_or(Reason::Oddity, |()| Reason::Good)
        }
        End::Exit(2) => Reason::CommandFailed,
        End::Exit(_) | End::Signal(_) => Reason::CommandUnknown,
    };
    let end = match report.end {
        End::Exit(code) => {
            result.facts.push(("process.exit.code", code.to_string()));
            format!("exit code {code}")
        }
        End::Signal(signal) => format!("ended by signal {signal}"),
        End::Timeout => format!("no end within {}", format_duration(spec.timeout_us)),
    };
    let lines = [summary, last_line(&stderr), last_line(&stdout)];
    result.message = match lines.into_iter().find(|line| !line.is_empty()) {
        _ if report.end == End::Exit(0) => shorten(summary, LINE_BYTES_MAX),
        Some(line) => format!("{} ({end})", shorten(line, LINE_BYTES_MAX)),
        None => end,
    };
    if report.is_nagios || report.end != End::Exit(0) {
        let text = if report.is_nagios { nagios::further_text(&stdout) } else { &stdout };
        result.output = further_lines(&[summary, text, &stderr, &report.note], &result.message);
    }
    if report.is_nagios {
        let (readings, left_out) = nagios::readings(&stdout);
        result.readings = readings;
        if left_out > 0 {
            result.facts.push(("command.values_left_out", left_out.to_string()));
        }
    }
    result
}

/// All lines of the texts, without the first one if the message has it.
fn further_lines(texts: &[&str], message: &str) -> String {
    let lines = texts.iter().flat_map(|text| text.lines()).map(str::trim_end);
    let mut lines = lines.filter(|line| !line.is_empty()).peekable();
    lines.next_if(|first| message.starts_with(first.trim_start()));
    lines.collect::<Vec<_>>().join("\n")
}

fn last_line(text: &str) -> &str {
    text.trim_end().lines().next_back().unwrap_or_default().trim()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(is_nagios: bool, end: End, stdout: &str, stderr: &str) -> CommandReport {
        CommandReport {
            end,
            is_nagios,
            stdout: stdout.into(),
            stderr: stderr.into(),
            duration_us: 1,
            note: String::new(),
        }
    }

    #[test]
    fn end_of_a_command_decides_its_outcome() {
        use End::{Exit, Signal, Timeout};
        for (report, reason) in [
            (report(false, Exit(0), "", "noise"), Reason::Good),
            (report(false, Exit(1), "WARNING", ""), Reason::CommandFailed),
            (report(false, Exit(3), "", ""), Reason::CommandFailed),
            (report(false, Signal(11), "", ""), Reason::CommandFailed),
            (report(true, Exit(1), "DISK WARNING", ""), Reason::Good),
            (report(true, Exit(1), "", "ImportError"), Reason::CommandUnknown),
            (report(true, Exit(1), "Warning: 85%", "a notice"), Reason::Good),
            (report(true, Exit(2), "CRITICAL", ""), Reason::CommandFailed),
            (report(true, Exit(3), "Usage", ""), Reason::CommandUnknown),
            (report(true, Exit(127), "", "no libpq"), Reason::CommandUnknown),
            (report(true, Timeout, "", ""), Reason::CommandTimeout),
        ] {
            let found = result(&CheckSpec::default(), report.clone(), &Redactor::default());
            assert_eq!(found.reason, reason, "{report:?}");
        }
    }

    #[test]
    fn lines_beyond_the_message_are_kept() {
        for (is_nagios, stdout, stderr, expected) in [
            (true, "CRITICAL|a=1\nsda: ok\nsdb: gone|b=2\nc=3", "", "sda: ok\nsdb: gone"),
            (true, "CRITICAL\nsda | ok\nsdb | gone", "notice", "sda | ok\nsdb | gone\nnotice"),
            (true, "CRITICAL|a=1", "", ""),
            (false, "checking\nFAILED", "notice", "checking\nFAILED\nnotice"),
        ] {
            let report = report(is_nagios, End::Exit(2), stdout, stderr);
            let found = result(&CheckSpec::default(), report, &Redactor::default());
            assert_eq!(found.output, expected);
        }
    }

    #[test]
    fn warning_is_bad_on_request_and_shows_no_secret() {
        let spec = CheckSpec { fail_on: vec!["command-warning".into()], ..CheckSpec::default() };
        let hidden = Redactor::default();
        hidden.add("open|sesame");

        let found = result(&spec, report(true, End::Exit(1), "slow open|sesame|t=3s", ""), &hidden);

        assert_eq!(found.reason, Reason::Oddity);
        assert!(found.message.starts_with("slow") && !found.message.contains("open"), "{found:?}");
        assert_eq!(found.readings.len(), 1);
    }
}
