//! Reads `tcp:` of a probe.

use probity_proto::v1::*;

use super::super::mistakes::Mistakes;
use super::super::read::{At, Fields};
use super::assertion::one;
use super::fields::{target_or, undefined_captures};
use super::tls;

/// Limit for the steps of one dialogue.
const STEPS_MAX: usize = 100;

pub(super) fn tcp(f: &mut Fields<'_>, mistakes: &mut Mistakes) -> TcpCheck {
    let check = TcpCheck {
        address: target_or(f, "address", mistakes),
        tls: tls::tls(f, mistakes),
        send: f.text("send", mistakes).unwrap_or_default().into_bytes(),
        expect: f.get("expect").and_then(|at| at.regex(mistakes)).unwrap_or_default(),
        starttls: tls::starttls(f, mistakes),
        dialogue: f.get("dialogue").map(|at| dialogue(&at, mistakes)).unwrap_or_default(),
        lines: f.get("lines").map(|at| lines(&at, mistakes)).unwrap_or_default(),
    };
    if !check.lines.is_empty() && (f.has("send") || f.has("expect") || f.has("dialogue")) {
        mistakes.add(
            &f.path_of("lines"),
            f.place(),
            "lines cannot be combined with send, expect or dialogue",
            "keep one of lines, dialogue, or send and expect",
        );
    }
    if !check.dialogue.is_empty() && (f.has("send") || f.has("expect")) {
        mistakes.add(
            &f.path_of("dialogue"),
            f.place(),
            "both a dialogue and send or expect are given",
            "put them into the dialogue",
        );
    }
    let later = check.dialogue.iter().any(|s| matches!(s.step, Some(tcp_step::Step::StartTls(_))))
        || check.lines.iter().any(|s| s.start_tls);
    if !check.starttls.is_empty() && later {
        mistakes.add(
            &f.path_of("starttls"),
            f.place(),
            "both starttls and a startTls step are given",
            "keep one",
        );
    }
    check
}

/// Reads the steps of a line-based conversation: `[{expect, send}]`.
fn lines(at: &At<'_>, mistakes: &mut Mistakes) -> Vec<LineStep> {
    let mut steps = Vec::new();
    for item in at.items_up_to(STEPS_MAX, "steps", mistakes) {
        let Some(mut f) = item.fields(mistakes) else { continue };
        let expect = f.get("expect").and_then(|at| at.regex(mistakes)).unwrap_or_default();
        let send = f.text("send", mistakes).unwrap_or_default();
        let start_tls = f.flag("startTls", mistakes).unwrap_or(false);
        if !f.has("expect") && !f.has("send") && !start_tls {
            mistakes.add(
                &item.path,
                item.place(),
                "an empty step",
                "set expect, send, both, or startTls: true",
            );
        }
        f.finish(mistakes);
        steps.push(LineStep { expect, send, start_tls, labels: Vec::new() });
    }
    steps
}

fn dialogue(at: &At<'_>, mistakes: &mut Mistakes) -> Vec<TcpStep> {
    let mut captured: Vec<String> = Vec::new();
    let mut steps = Vec::new();
    for item in at.items_up_to(STEPS_MAX, "steps", mistakes) {
        let Some(step) = step(&item, mistakes) else { continue };
        match &step {
            tcp_step::Step::Send(bytes) => {
                undefined_captures(&item, &String::from_utf8_lossy(bytes), &captured, mistakes)
            }
            tcp_step::Step::Expect(pattern) => {
                captured.extend_from_slice(mistakes.patterns.group_names(pattern));
            }
            tcp_step::Step::StartTls(_) => {}
        }
        steps.push(TcpStep { step: Some(step) });
    }
    steps
}

fn step(at: &At<'_>, mistakes: &mut Mistakes) -> Option<tcp_step::Step> {
    use tcp_step::Step;
    let mut f = at.fields(mistakes)?;
    let mut found = Vec::new();
    found.extend(f.text("send", mistakes).map(|text| Step::Send(text.into_bytes())));
    found.extend(f.get("expect").and_then(|at| at.regex(mistakes)).map(Step::Expect));
    found.extend(f.flag("startTls", mistakes).filter(|s| *s).map(Step::StartTls));
    f.finish(mistakes);
    one(found, at, "step", "send, expect, startTls: true", mistakes)
}
