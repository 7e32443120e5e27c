//! Defines the fields `notifications` and `schedule` of a scenario, and `kind: GameDayPolicy`.
//!
//! The cron pattern and the time zone stay text. The coordinators check them, because this crate
//! reads no files.

use probity_proto::footprint;
use probity_proto::v1::*;

use crate::define::*;

const MODES: &[(&str, NotificationMode)] = &[
    ("deliver", NotificationMode::Deliver),
    ("mark", NotificationMode::Mark),
    ("suppress", NotificationMode::Suppress),
];

fields! {
    struct NotificationFields {
        /// Marks the notifications, and sends them to one receiver instead of those of the routes.
        divert: String = object(|f: DivertFields, _| f.receiver).required(),
    }
}

fields! {
    struct DivertFields {
        /// The name of a Receiver.
        receiver: String = name().required(),
    }
}

/// `deliver` is stored as an absent field, as in the scenarios of earlier releases.
pub(crate) fn notifications() -> Type<Option<ScenarioNotifications>> {
    fn with(mode: NotificationMode, receiver: String) -> Option<ScenarioNotifications> {
        let notifications = ScenarioNotifications { mode: mode.into(), receiver };
        (mode != NotificationMode::Deliver).then_some(notifications)
    }
    either(
        words(MODES).map(|mode| with(mode, String::new())),
        object(|f: NotificationFields, _| with(NotificationMode::Divert, f.divert)),
    )
}

fields! {
    struct ScheduleFields {
        /// When the game day starts, as a cron pattern with five fields.
        cron: String = text_like("0 10 * * TUE").required(),
        /// The time zone of cron, such as Europe/Berlin.
        time_zone: String = text().or("UTC"),
        /// A scheduled game day is skipped if an SLO of the scenario's probes has less than this
        /// much of its error budget left.
        budget_left: u32 = percent().or("25%"),
        /// A scheduled game day is skipped if the cluster cannot start it within this time.
        start_within: u64 = duration_in("30s", "1d").or("10m"),
    }
}

pub(crate) fn schedule() -> Type<ScenarioSchedule> {
    object(|f: ScheduleFields, _| ScenarioSchedule {
        cron: f.cron,
        time_zone: f.time_zone,
        budget_left_ppm: f.budget_left,
        start_within_us: f.start_within,
    })
}

/// Reports options that apply to nothing.
pub(crate) fn check(spec: &ScenarioSpec, here: &Here, errors: &mut ValidationErrors) {
    for (index, expectation) in spec.expect.iter().enumerate() {
        if let Some(expectation::Expect::Alert(e)) = &expectation.expect
            && !e.receiver.is_empty()
            && footprint::external(&spec.alert_sources, &e.alert).is_some()
        {
            let key = format!("expect[{index}].receiver");
            here.reject(errors, &key, "is only for the alerts of Probity", "remove it");
        }
    }
    let only_watches = spec.steps.iter().all(|step| step.fault == "network.watch");
    let has_check = spec.steps.iter().any(|step| step.check_timeout_us > 0);
    if spec.expect.is_empty() && !has_check && !only_watches {
        let (path, place) = here.at().locate("steps");
        let message = "no expectation verifies these steps, so an outage does not fail them";
        let hint = "add expect: [{probe: NAME, verdict: up, maxErrors: 1%}]";
        errors.warn(&path, place, message, hint);
    }
    let mut warn = |key: &str| {
        let (path, place) = here.at().locate(key);
        let message = "applies to nothing, because the scenario expects no probe to fail";
        errors.warn(&path, place, message, "add {probe: NAME, verdict: down} to expect");
    };
    if footprint::failing(&spec.expect, &spec.alert_sources).next().is_some()
        || spec.expect.iter().any(|e| footprint::failover(e).is_some())
        || spec.targets.iter().any(|group| group.may_fail)
    {
        return;
    }
    if spec.notifications.is_some() {
        warn("notifications");
    }
    if spec.exclude_budget && footprint::spending(&spec.expect, &spec.abort_if).next().is_none() {
        warn("budget");
    }
}

fields! {
    struct PolicyFields {
        /// Whether a second user must approve each game day of the namespace.
        approval: bool = words(&[("required", true), ("none", false)]).required(),
        /// A request for approval expires after this time.
        approve_within: u64 = duration_in("1s", "7d").or("1h"),
    }
}

/// The `spec` of a policy.
pub(crate) fn policy_spec() -> Type<GameDayPolicySpec> {
    object(|f: PolicyFields, _| GameDayPolicySpec {
        requires_approval: f.approval,
        approve_within_us: f.approve_within,
    })
}
