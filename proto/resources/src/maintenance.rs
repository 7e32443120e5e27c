//! Reads the resource kind `Maintenance`.
//!
//! This module keeps times, time zones and cron patterns as text, and the coordinators convert them
//! later. The conversion needs the host's time zone files, and this crate reads no files.

use probity_proto::units;
use probity_proto::v1::*;

use super::mistakes::Mistakes;
use super::read::{At, Fields};

/// The maximum number of entries in a selector's `names` list.
const NAMES_MAX: usize = 50;
/// Limit for the bytes of a reason, because events and notifications quote the reason.
const REASON_BYTES_MAX: usize = 500;
/// Limit for the length of a maintenance window. To pause a probe for longer, delete the probe.
const WINDOW_MAX_US: u64 = 31 * 24 * 3_600 * 1_000_000;
const SECOND_US: u64 = 1_000_000;

pub(super) fn read(mut f: Fields<'_>, mistakes: &mut Mistakes) -> MaintenanceSpec {
    let (selector, names) = selector(&mut f, mistakes);
    let schedule = schedule(&mut f, mistakes);
    let notifications =
        f.choice("notifications", &[("suppress", true), ("deliver", false)], mistakes);
    let budget = f.choice("budget", &[("count", false), ("exclude", true)], mistakes);
    let probing = f.choice("probing", &[("continue", false), ("pause", true)], mistakes);
    let spec = MaintenanceSpec {
        selector,
        names,
        suppress_notifications: notifications.unwrap_or(true),
        exclude_budget: budget.unwrap_or(false),
        pause_probing: probing.unwrap_or(false),
        reason: f.get("reason").and_then(|at| at.parsed(mistakes, reason)).unwrap_or_default(),
        ..schedule
    };
    if !(spec.suppress_notifications || spec.exclude_budget || spec.pause_probing) {
        mistakes.add(
            &f.path_of("notifications"),
            f.place(),
            "this maintenance changes nothing",
            "expected at least one of notifications: suppress, budget: exclude, probing: pause",
        );
    }
    f.finish(mistakes);
    spec
}

fn reason(text: &str) -> Result<String, String> {
    match text.len() {
        0..=REASON_BYTES_MAX => Ok(text.to_owned()),
        bytes => Err(format!("the reason has {bytes} bytes: expected at most {REASON_BYTES_MAX}")),
    }
}

fn name(text: &str) -> Result<String, String> {
    if text == "*" { Ok(text.to_owned()) } else { super::name(text) }
}

fn selector(f: &mut Fields<'_>, mistakes: &mut Mistakes) -> (Option<Selector>, Vec<String>) {
    let Some(mut s) = f.required("selector", mistakes).and_then(|at| at.fields(mistakes)) else {
        return (None, Vec::new());
    };
    let match_labels = s.map("matchLabels", mistakes);
    let items = s.get("names").map(|at| at.items_up_to(NAMES_MAX, "names", mistakes));
    let items: Vec<At<'_>> = items.unwrap_or_default();
    let names: Vec<String> = items.iter().filter_map(|at| at.parsed(mistakes, name)).collect();
    if match_labels.is_empty() && items.is_empty() {
        mistakes.add(
            &s.path,
            s.place(),
            "selects nothing",
            "expected matchLabels or names of probes and SLOs; names: ['*'] selects all of the \
             namespace",
        );
    }
    s.finish(mistakes);
    (Some(Selector { match_labels }).filter(|s| !s.match_labels.is_empty()), names)
}

fn duration(text: &str) -> Result<u64, String> {
    let duration_us = units::parse_duration(text)?;
    if (SECOND_US..=WINDOW_MAX_US).contains(&duration_us) {
        Ok(duration_us)
    } else {
        Err(format!("the duration {text} is out of range: expected 1s to 31d"))
    }
}

/// Reads the schedule. It has either recurring windows (`cron`, `timeZone` and `duration`) or a
/// single window.
fn schedule(f: &mut Fields<'_>, mistakes: &mut Mistakes) -> MaintenanceSpec {
    let Some(mut s) = f.required("schedule", mistakes).and_then(|at| at.fields(mistakes)) else {
        return MaintenanceSpec::default();
    };
    let spec = MaintenanceSpec {
        cron: s.text("cron", mistakes).unwrap_or_default(),
        time_zone: s.text("timeZone", mistakes).unwrap_or_default(),
        duration_us: s.get("duration").and_then(|at| at.parsed(mistakes, duration)).unwrap_or(0),
        start: s.text("start", mistakes).unwrap_or_default(),
        end: s.text("end", mistakes).unwrap_or_default(),
        ..MaintenanceSpec::default()
    };
    let mut problem = |key: &str, message: &str, hint: &str| {
        mistakes.add(&s.path_of(key), s.place(), message, hint);
    };
    let is_cron = s.has("cron");
    if is_cron && (s.has("start") || s.has("end")) {
        problem(
            "cron",
            "both a single window and recurring ones are given",
            "expected either cron, timeZone and duration, or start and end",
        );
    } else if is_cron {
        if !s.has("timeZone") {
            problem("timeZone", "is missing", "for example Europe/Berlin or UTC");
        }
        if !s.has("duration") {
            problem("duration", "is missing", "how long each window lasts, for example 2h");
        }
    } else if s.has("end") == s.has("duration") {
        let message = if s.has("end") { "both end and duration are given" } else { "has no end" };
        problem("end", message, "expected one of end and duration");
    }
    s.finish(mistakes);
    spec
}
