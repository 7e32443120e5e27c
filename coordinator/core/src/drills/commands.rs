//! Applies the commands that start, abort and schedule drills.

use std::ops::RangeInclusive;

use probity_proto::times::SECOND_US;
use probity_proto::v1::drill_doubt::Cause;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key, lower, runner, severity};

use super::ending;
use super::records::{self, doubt};
use crate::alerting::HasSource;
use crate::alerting::muting::holds;
use crate::refusal::refused;
use crate::state::{State, audit, resource_key};
use crate::table::{Key, Record, path_key};

/// The time between scheduled drills: a minute to a year.
const EVERY_US: RangeInclusive<u64> = 60_000_000..=365 * 86_400_000_000;
/// A scheduled drill that cannot start is tried again after this time.
const POSTPONE_US: i64 = 60 * SECOND_US;

/// Why a probe cannot be drilled.
fn obstacle(probe: &Resource) -> Option<&'static str> {
    let Some(Spec::Probe(spec)) = &probe.spec else { return Some("is not a probe") };
    let kind = spec.kind.as_ref();
    if spec.invert || lower::push(kind).is_some() {
        return Some("is a push probe or inverted: no failure can be shown to it");
    }
    match runner::browser(kind) {
        Some(check) if check.allow_drills => None,
        Some(_) => Some(
            "is a journey, which can place orders, and a drill runs it many times: \
             set browser.allowDrills to allow that",
        ),
        None => runner::capability(kind).map(|_| "is a command: no failure can be shown to it"),
    }
}

fn all_probes(state: &State, namespace: &str) -> Vec<String> {
    let all = state.resources.prefix(&key::prefix(&[ResourceKind::Probe.name(), namespace]));
    all.filter(|probe| obstacle(probe).is_none()).map(|probe| probe.name.clone()).collect()
}

fn is_running(state: &State, namespace: &str, probe: &str) -> bool {
    state.drills.get(&path_key([namespace, probe])).is_some_and(|drill| drill.ended_at_us == 0)
}

/// The names of the real alerts that need a person now.
pub(super) fn pages<'a>(state: &'a State, namespace: &str) -> impl Iterator<Item = Key> + use<'a> {
    let open = state.episodes.prefix(&key::prefix(&[namespace])).filter(|e| e.resolved_at_us == 0);
    let pages = open.filter(|e| severity::is_urgent(e.severity_text()));
    let pages = pages.filter(|e| holds::of_episode(state, e).is_empty());
    pages.map(|episode| episode.source().alert_name(&episode.rule))
}

fn check_options(state: &State, op: &StartDrill) -> Result<(), Refused> {
    let (namespace, options) = (&op.namespace, op.options.clone().unwrap_or_default());
    let delivers = options.delivery() != DrillDelivery::None;
    let receiver = resource_key(ResourceKind::Receiver.name(), namespace, &options.receiver);
    let (code, text) = if let Some(Halt { actor, reason, .. }) = &state.meta().halt {
        (RefusalCode::Halted, format!("halted by {actor}: {reason} (`probity halt lift` ends it)"))
    } else if op.every_us != 0 && !EVERY_US.contains(&op.every_us) {
        (RefusalCode::Invalid, "the time between drills must be from 1m to 365d".to_owned())
    } else if op.every_us != 0 && delivers {
        (RefusalCode::Invalid, "a scheduled drill cannot notify: use --deliver none".to_owned())
    } else if options.delivery() == DrillDelivery::Diverted
        && state.resources.get(&receiver).is_none()
    {
        let name = &options.receiver;
        let expected = "expected none, marked, or a name from `probity get receivers`";
        (RefusalCode::NotFound, format!("no Receiver {name:?} in {namespace}: {expected}"))
    } else if delivers && let Some(alert) = pages(state, namespace).next() {
        let text = format!("the real alert {alert} pages now: wait, or use --deliver none");
        (RefusalCode::Invalid, text)
    } else {
        return Ok(());
    };
    Err(refused(code, text))
}

/// Returns the probes that a command would drill, or why it would be refused.
pub fn choose_probes(state: &State, op: &StartDrill) -> Result<Vec<String>, Refused> {
    check_options(state, op)?;
    let namespace = &op.namespace;
    let mut probes =
        if op.probes.is_empty() { all_probes(state, namespace) } else { op.probes.clone() };
    probes.sort();
    probes.dedup();
    if probes.is_empty() {
        let text = format!("namespace {namespace} has no probe that can be drilled");
        return Err(refused(RefusalCode::NotFound, text));
    }
    for name in &probes {
        let key = resource_key(ResourceKind::Probe.name(), namespace, name);
        let Some(probe) = state.resources.get(&key) else {
            let text = format!("no Probe {name:?} in {namespace}: see `probity get probes`");
            return Err(refused(RefusalCode::NotFound, text));
        };
        if let Some(why) = obstacle(probe) {
            return Err(refused(RefusalCode::Invalid, format!("{name} {why}")));
        }
        if is_running(state, namespace, name) {
            let text = format!(
                "a drill of {name} runs: `probity drill {name} -n {namespace} --abort` ends it"
            );
            return Err(refused(RefusalCode::AlreadyExists, text));
        }
    }
    Ok(probes)
}

/// Replaces the drills of some probes with new ones that wait for their turn.
fn enqueue(state: &mut State, probes: Vec<String>, new: &DrillRecord) -> u64 {
    let meta = state.meta_mut();
    meta.next_drill += 1;
    meta.drills_may_begin = true;
    let (number, started_at_us) = (meta.next_drill, meta.time_us);
    for probe in probes {
        let old = state.drills.remove(&path_key([&new.namespace, &probe]));
        let DrillRecord { have_paged, regressed, .. } = old.unwrap_or_default();
        let drill = DrillRecord { probe, number, started_at_us, ..new.clone() };
        state.drills.put(DrillRecord { have_paged, regressed, ..drill });
    }
    records::wake(state);
    number
}

fn subject(probes: &[String]) -> String {
    format!("Drill/{}", if let [only] = probes { only } else { "*" })
}

/// Starts drills, and returns their number.
pub(crate) fn start(state: &mut State, by: &Command, op: &StartDrill) -> Result<u64, Refused> {
    let probes = choose_probes(state, op)?;
    let (namespace, options, actor) = (op.namespace.clone(), op.options.clone(), by.actor.clone());
    let scheduled = if op.probes.is_empty() { vec![String::new()] } else { probes.clone() };
    for probe in scheduled.into_iter().filter(|_| op.every_us != 0) {
        state.drill_schedules.put(DrillScheduleRecord {
            namespace: namespace.clone(),
            probe,
            every_us: op.every_us,
            quick: options.as_ref().is_some_and(|options| options.quick),
            actor: actor.clone(),
            next_at_us: state.now() + op.every_us as i64,
        });
    }
    let action = if op.every_us == 0 { "start" } else { "schedule" };
    let names = op.probes.join(", ");
    audit::record_in(state, by, &namespace, action, &subject(&op.probes), "", &names);
    Ok(enqueue(state, probes, &DrillRecord { namespace, options, actor, ..DrillRecord::default() }))
}

/// Starts the scheduled drills that are due. They wait during a halt.
pub(super) fn start_scheduled(state: &mut State) {
    let now = state.now();
    let due = state.drill_schedules.iter().filter(|schedule| schedule.next_at_us <= now);
    for mut schedule in due.cloned().collect::<Vec<_>>() {
        let DrillScheduleRecord { namespace, probe, quick, actor, .. } = schedule.clone();
        schedule.next_at_us = now + POSTPONE_US;
        if state.meta().halt.is_none() {
            schedule.next_at_us = now + schedule.every_us as i64;
            let mut probes =
                if probe.is_empty() { all_probes(state, &namespace) } else { vec![probe] };
            probes.retain(|probe| !is_running(state, &namespace, probe));
            let options = Some(DrillOptions { quick, ..DrillOptions::default() });
            let new = DrillRecord { namespace, options, actor, ..DrillRecord::default() };
            enqueue(state, probes, &new);
        }
        state.drill_schedules.put(schedule);
    }
}

pub(crate) fn abort(state: &mut State, by: &Command, op: &AbortDrill) -> Result<(), Refused> {
    let is_chosen = |drill: &DrillRecord| {
        [0, drill.number].contains(&op.number)
            && (op.probes.is_empty() || op.probes.contains(&drill.probe))
    };
    let stop = doubt(Cause::Aborted, &by.actor);
    if ending::stop_all(state, Some(&op.namespace), is_chosen, &stop) > 0 {
        audit::record_in(state, by, &op.namespace, "abort", &subject(&op.probes), "", "");
    } else if op.number == 0 {
        let text = format!("no such drill is running in {}", op.namespace);
        return Err(refused(RefusalCode::NotFound, text));
    }
    Ok(())
}

/// Removes schedules. Their probes forget which modes used to page, which resolves their alerts.
pub(crate) fn unschedule(
    state: &mut State,
    by: &Command,
    op: &UnscheduleDrill,
) -> Result<(), Refused> {
    let prefix = key::prefix(&[&op.namespace]);
    let is_chosen = |probe: &String| op.probes.is_empty() || op.probes.contains(probe);
    let has_none =
        |probe: &&String| state.drill_schedules.get(&path_key([&op.namespace, probe])).is_none();
    if let Some(probe) = op.probes.iter().find(has_none) {
        let text = format!("{probe:?} has no schedule of its own: --all removes every schedule");
        return Err(refused(RefusalCode::NotFound, text));
    }
    let schedules = state.drill_schedules.prefix(&prefix).filter(|s| is_chosen(&s.probe));
    for key in schedules.map(Record::key).collect::<Vec<_>>() {
        state.drill_schedules.remove(&key);
    }
    let drills = state.drills.prefix(&prefix).filter(|drill| is_chosen(&drill.probe));
    for mut drill in drills.filter(|d| !d.regressed.is_empty()).cloned().collect::<Vec<_>>() {
        let accepted = std::mem::take(&mut drill.regressed);
        drill.have_paged.retain(|mode| !accepted.contains(mode));
        ending::update_alert(state, &drill);
        state.drills.put(drill);
    }
    audit::record_in(state, by, &op.namespace, "unschedule", &subject(&op.probes), "", "");
    Ok(())
}

/// Removes the drills, schedules and alerts of deleted probes.
pub(crate) fn on_resources_changed(state: &mut State, changed: &[&ResourceKey]) {
    for ResourceKey { kind, namespace, name } in changed {
        if *kind != ResourceKind::Probe
            || state.resources.get(&resource_key(kind, namespace, name)).is_some()
        {
            continue;
        }
        let key = path_key([namespace, name]);
        state.drill_schedules.remove(&key);
        if let Some(drill) = state.drills.get(&key).cloned() {
            let drill = DrillRecord { findings: Vec::new(), regressed: Vec::new(), ..drill };
            ending::end(state, drill, Some(doubt(Cause::RulesChanged, "")));
            state.drills.remove(&key);
        }
    }
}
