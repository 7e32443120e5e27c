//! The conditions of a resource that is in effect: `Up`, `Notifies` and `TargetsHeld`.
//!
//! A message has no duration and no count of runs, so a lasting outage causes no writes either.

use probity_api::{HealthState, HeldTargets, Probe, Verdict};
use probity_proto::v1::Reason;
use probity_rpc::v1::diagnosis::Reach;
use probity_rpc::v1::{Diagnosis, DownTarget};

use crate::conditions::Finding;
use crate::model::{ACCEPT_TARGETS, Key, hold_id};

pub(crate) fn notifies(diagnosis: Option<&Diagnosis>) -> Finding {
    let Some(diagnosis) = diagnosis else {
        return (None, "Checking", "the coordinators have not said who is notified".to_owned());
    };
    let (holds, reason) = match diagnosis.reach() {
        Reach::Unknown => (None, "Checking"),
        Reach::Routed => (Some(true), "Routed"),
        Reach::NoAlert => (Some(false), "NoAlert"),
        Reach::NoRoute => (Some(false), "NoRoute"),
        Reach::NoMatch => (Some(false), "NoMatch"),
        Reach::ReceiverFails => (Some(false), "ReceiverFails"),
        Reach::RunsMissed => (Some(false), "RunsMissed"),
        Reach::NotChecked => (Some(false), "NotChecked"),
    };
    (holds, reason, diagnosis.detail.clone())
}

pub(crate) fn hold(Key { namespace, name, .. }: &Key, held: &HeldTargets) -> Finding {
    let message = format!(
        "the source no longer lists {}; to end the checks, run `kubectl -n {namespace} annotate \
         --overwrite probes.probity.dev {name} {ACCEPT_TARGETS}={}`",
        list(held.lost_first.iter().take(3).cloned().collect(), held.lost),
        hold_id(held)
    );
    (Some(true), "TargetsHeld", message)
}

pub(crate) fn verdict(key: &Key, probe: &Probe, diagnosis: Option<&Diagnosis>) -> Finding {
    let discovery = probe.discovery.clone().unwrap_or_default();
    let held = discovery.held.map(|held| hold(key, &held).2);
    let status = probe.health.observed();
    if *status == HealthState::Down {
        let held = held.map(|held| format!("; {held}")).unwrap_or_default();
        return (Some(false), "Down", describe_down(key, diagnosis) + &held);
    }
    if let Some(error) = discovery.error {
        return (None, "DiscoveryFailed", error);
    }
    if let Some(held) = held {
        return (None, "TargetsHeld", held);
    }
    let is_working =
        matches!(status, HealthState::Up | HealthState::Recovering | HealthState::Degraded);
    if !is_working || probe.verdict != Verdict::Up || discovery.pending {
        return (None, "NoVerdict", describe_lack(probe));
    }
    match discovery.note {
        Some(note) => (None, "TargetsLeftOut", format!("some targets are not checked: {note}")),
        None if *status == HealthState::Degraded && probe.health.is_about_packets() => (
            Some(true),
            "Degraded",
            format!("no target is down, but {}", probe.health.degradation()),
        ),
        None if *status == HealthState::Degraded => {
            (Some(true), "Degraded", "no target is down, but some runs fail or are slow".to_owned())
        }
        None => (Some(true), "Up", "all targets are up".to_owned()),
    }
}

fn describe_lack(probe: &Probe) -> String {
    if let Some(why) = probe.nobody.clone().or_else(|| probe.push.as_ref()?.problem.clone()) {
        return why;
    }
    match (&probe.last_reason, &probe.last_message, probe.check_count) {
        (_, _, 0) => "no target is checked".to_owned(),
        (Some(reason), Some(why), _) if *reason == Reason::SecretMissing.into() => why.clone(),
        (Some(reason), _, 1) => format!("too few results; last run: {reason}"),
        _ => "too few results".to_owned(),
    }
}

fn describe_down(key: &Key, diagnosis: Option<&Diagnosis>) -> String {
    let Some(Diagnosis { down: down @ 1.., first_down, .. }) = diagnosis else {
        return "a target is down".to_owned();
    };
    let describe = |DownTarget { target, reason }: &DownTarget| {
        let address = target.split_once("://").map_or(target.as_str(), |(_, rest)| rest);
        let host = address.split([':', '/', '?']).next().unwrap_or_default();
        if reason.starts_with("dns_") && !host.contains('.') {
            format!("{target} ({reason}; for a Service, write {host}.{}.svc)", key.namespace)
        } else if reason.is_empty() {
            target.clone()
        } else {
            format!("{target} ({reason})")
        }
    };
    format!("down: {}", list(first_down.iter().map(describe).collect(), *down as usize))
}

fn list(first: Vec<String>, count: usize) -> String {
    match count.saturating_sub(first.len()) {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}
