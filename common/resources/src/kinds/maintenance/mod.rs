//! Defines the resource kind `Maintenance`.
//!
//! This module keeps times, time zones and cron patterns as text, and the coordinators convert them
//! later. The conversion needs the host's time zone files, and this crate reads no files.

pub(crate) mod typed_selector;

use std::collections::BTreeMap;

use probity_proto::v1::*;

use crate::define::*;
use crate::read;

/// Limit for the bytes of a reason, because events and notifications quote the reason.
const REASON_BYTES_MAX: usize = 500;

fields! {
    struct MaintenanceFields {
        /// The probes and SLOs. If both names and matchLabels are given, both must match. An SLO is
        /// also selected if its probe is.
        selector: MaintenanceSpec = object(selector).required(),
        /// Either a single window ({start, end}), or recurring ones ({cron, timeZone, duration}).
        schedule: MaintenanceSpec = object(schedule).required(),
        /// With suppress, notifications are muted until the window ends, and are then sent if the
        /// alert still fires.
        notifications: bool = words(&[("suppress", true), ("deliver", false)]).or("suppress"),
        /// With suppress, while a selected probe is down, the alerts of the namespace's probes that
        /// depend on it are muted too.
        dependents: bool = words(&[("deliver", false), ("suppress", true)]).or("deliver"),
        /// With exclude, bad runs do not spend the error budget, but alert rules still see them.
        budget: bool = words(&[("count", false), ("exclude", true)]).or("count"),
        /// With pause, the selected probes do not run.
        probing: bool = words(&[("continue", false), ("pause", true)]).or("continue"),
        /// Reason for the maintenance, such as a change number. It appears in events and
        /// notifications.
        reason: String = parsed(reason, "CHG-4711"),
    }
}

/// The `spec` of a maintenance.
pub(crate) fn spec() -> Type<MaintenanceSpec> {
    object(maintenance)
}

fn maintenance(f: MaintenanceFields, errors: &mut ValidationErrors) -> MaintenanceSpec {
    if !(f.notifications || f.budget || f.probing) {
        let hint =
            "expected at least one of notifications: suppress, budget: exclude, probing: pause";
        f.here.reject(errors, "notifications", "this maintenance changes nothing", hint);
    }
    if f.dependents && (f.probing || !f.notifications) {
        let problem =
            "dependents are suppressed only while a selected probe is down and suppressed";
        let hint = "expected probing: continue and notifications: suppress, or the dependents in \
                    the selector";
        f.here.reject(errors, "dependents", problem, hint);
    }
    let MaintenanceSpec { selector, names, targets, .. } = f.selector;
    if f.dependents && !targets.is_empty() {
        f.here.reject(errors, "dependents", "no probe depends on single targets", "leave it out");
    }
    MaintenanceSpec {
        selector,
        names,
        targets,
        suppress_notifications: f.notifications,
        suppress_dependents: f.dependents,
        exclude_budget: f.budget,
        pause_probing: f.probing,
        reason: f.reason,
        ..f.schedule
    }
}

fn reason(text: &str) -> Result<String, String> {
    match text.len() {
        0..=REASON_BYTES_MAX => Ok(text.to_owned()),
        bytes => Err(format!("the reason has {bytes} bytes: expected at most {REASON_BYTES_MAX}")),
    }
}

fields! {
    struct SelectorFields {
        /// Labels that a probe or an SLO has in its metadata.
        match_labels: BTreeMap<String, String> = text_map(),
        /// Names of probes and SLOs. '*' selects all of them in the namespace.
        names: Vec<String> = list_of(0..=50, "names", parsed(name_or_all, "web")),
        /// Keys of targets. Only these targets of the probes are selected. The alerts of SLOs are
        /// then not suppressed, so also set `probing: pause`.
        targets: Vec<String> = list_of(0..=50, "targets", text_like("store-17")),
    }
    rules [Rule::any_of(&["matchLabels", "names"], "selects nothing").counting(Counts::Filled).hint(
        "expected matchLabels or names of probes and SLOs; names: ['*'] selects all of the \
         namespace",
    )]
}

fn selector(f: SelectorFields, _: &mut ValidationErrors) -> MaintenanceSpec {
    let labels = Selector { match_labels: f.match_labels };
    let selector = Some(labels).filter(|labels| !labels.match_labels.is_empty());
    MaintenanceSpec { selector, names: f.names, targets: f.targets, ..MaintenanceSpec::default() }
}

fn name_or_all(text: &str) -> Result<String, String> {
    if text == "*" { Ok(text.to_owned()) } else { read::name(text) }
}

fields! {
    struct ScheduleFields {
        /// Start of a single window, such as 2026-12-27T02:00:00+01:00. A time without an offset is
        /// in timeZone.
        start: String = text().by_default("when the maintenance is created"),
        /// End of a single window. Alternatively, give its duration.
        end: String = text(),
        // To pause a probe for longer, delete the probe.
        /// How long each window lasts.
        duration: u64 = duration_in("1s", "31d"),
        /// When recurring windows begin: minute, hour, day of the month, month, day of the week,
        /// for example 0 2 * * SUN.
        cron: String = text(),
        /// Time zone of cron, and of times without an offset, such as Europe/Berlin or UTC.
        time_zone: String = text(),
    }
    rules [
        Rule::excludes("cron", &["start", "end"])
            .hint("expected either cron, timeZone and duration, or start and end"),
        Rule::requires("cron", "timeZone").hint("for example Europe/Berlin or UTC"),
        Rule::requires("cron", "duration").hint("how long each window lasts, for example 2h"),
        Rule::excludes("duration", &["end"]).without("cron").at("end"),
        Rule::any_of(&["end", "duration"], "has no end").without("cron").at("end"),
    ]
}

fn schedule(f: ScheduleFields, _: &mut ValidationErrors) -> MaintenanceSpec {
    MaintenanceSpec {
        cron: f.cron,
        time_zone: f.time_zone,
        duration_us: f.duration,
        start: f.start,
        end: f.end,
        ..MaintenanceSpec::default()
    }
}
