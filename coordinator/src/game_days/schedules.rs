//! The schedules of scenarios: validates them, and proposes each time that is due.
//!
//! The leader computes the times and the plans, and keeps nothing in memory. The core decides
//! whether a game day starts or is skipped, and handles each time once.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use probity_coordinator_api as api;
use probity_coordinator_node::dates;
use probity_coordinator_node::look_timer::LookTimer;
use probity_coordinator_node::{Live, Node};
use probity_core::bounds::PLAN_BYTES_MAX;
use probity_core::{State, resource_key};
use probity_proto::ResourceKind;
use probity_proto::last_release::loose_cron;
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_resources::Parsed;
use prost::Message;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};

use super::planning;
use crate::calendar::cron::{self, SEARCHED_YEARS};
use crate::leader::alert_sources::SourceClients;

/// How often the leader looks at the schedules.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// A new leader plans no game day for this long, because it has yet to hear from the probers.
const SETTLE: Duration = Duration::from_secs(5);
/// Validation stops when the parsed files have this many problems.
const PROBLEMS_MAX: usize = 100;

/// Adds the mistakes in the schedules of `parsed` to its problems.
pub fn check_all(parsed: &mut Parsed, now: Timestamp) {
    for resource in &parsed.resources {
        if let Some(schedule) = schedule_of(&resource.resource)
            && parsed.problems.len() < PROBLEMS_MAX
            && let Err((path, message, hint)) = next_at_us(schedule, now.as_microsecond())
        {
            parsed.problems.push(resource.problem(path, message, hint));
        }
    }
}

pub(crate) fn schedule_of(resource: &Resource) -> Option<&ScenarioSchedule> {
    let Some(Spec::Scenario(spec)) = &resource.spec else { return None };
    spec.schedule.as_ref()
}

/// Returns the first time after `after_us`, or the path, the message and the hint of a mistake.
fn next_at_us(
    schedule: &ScenarioSchedule,
    after_us: i64,
) -> Result<i64, (&'static str, String, &'static str)> {
    const PATH: &str = "spec.schedule.cron";
    let text = &schedule.cron;
    let pattern = cron::parse(text).map_err(|why| (PATH, why, cron::HINT))?;
    let zone = cron::zone(&schedule.time_zone)
        .map_err(|why| ("spec.schedule.timeZone", why, cron::ZONE_HINT))?;
    let after = Timestamp::from_second(after_us / 1_000_000).unwrap_or_default();
    let times = cron::times_after(&pattern, after.to_zoned_datetime(zone));
    times.map(Timestamp::as_microsecond).find(|at_us| *at_us > after_us).ok_or_else(|| {
        (PATH, format!("the time {text:?} does not occur in the next {SEARCHED_YEARS} years"), "")
    })
}

/// Advances the schedules while this member leads.
pub(crate) async fn run(node: Node, clients: SourceClients, stop: CancellationToken) {
    let mut timer = LookTimer::new(&node, LOOK_EVERY);
    let rounds = async {
        let mut followed_at = Instant::now();
        loop {
            timer.wait(node.agenda().has_scenarios).await;
            if !node.leadership.borrow().leading {
                followed_at = Instant::now();
                continue;
            }
            let see = |all: &mut Vec<_>, state: &State, live: &Live<'_>, of: &ScenarioRecord| {
                all.extend(Due::of(state, of, live.now_us));
            };
            let all = api::fold(&node, |state| &state.scenarios, Vec::new(), see).await;
            for due in all.unwrap_or_default() {
                if due.op.due_at_us == 0 || followed_at.elapsed() >= SETTLE {
                    // The next look finds what was not committed.
                    let _ = due.propose(&node, &clients).await;
                }
            }
        }
    };
    stop.run_until_cancelled(rounds).await;
}

/// A schedule whose next time has come, or is not known.
struct Due {
    /// The command, without its plan and its next time.
    op: AdvanceSchedule,
    schedule: ScenarioSchedule,
    /// The next time is the first one after this. Several missed times count as one.
    after_us: i64,
    /// Whether the record already says why the next time is not known.
    is_stuck: bool,
}

impl Due {
    fn of(state: &State, record: &ScenarioRecord, now_us: i64) -> Option<Due> {
        let progress = record.schedule.as_ref().filter(|p| p.next_at_us <= now_us)?;
        let key = resource_key(ResourceKind::Scenario.name(), &record.namespace, &record.scenario);
        let schedule = schedule_of(state.resources.get(&key)?)?.clone();
        let noted_us = record.attempts.last().map_or(0, |attempt| attempt.at_us);
        let oldest_us = now_us.saturating_sub_unsigned(schedule.start_within_us);
        let after_us = match progress.next_at_us {
            0 => progress.applied_at_us.max(noted_us),
            // This time is skipped, but a later one may still be recent enough.
            due_us if due_us < oldest_us => oldest_us,
            _ => now_us,
        };
        let op = AdvanceSchedule {
            namespace: record.namespace.clone(),
            scenario: record.scenario.clone(),
            generation: record.generation,
            due_at_us: progress.next_at_us,
            ..AdvanceSchedule::default()
        };
        let is_stuck = progress.next_at_us == 0 && noted_us > progress.applied_at_us;
        Some(Due { op, schedule, after_us, is_stuck })
    }

    async fn propose(self, node: &Node, clients: &SourceClients) -> Result<(), Status> {
        let mut op = self.op;
        let cron = loose_cron::strict(&self.schedule.cron);
        let schedule = ScenarioSchedule { cron, ..self.schedule.clone() };
        match next_at_us(&schedule, dates::date_us(self.after_us)) {
            Ok(at_us) => op.next_at_us = at_us,
            Err(_) if self.is_stuck => return Ok(()),
            // This host may lack a time zone that an earlier leader knew.
            Err((_, problem, _)) => op.problem = problem,
        }
        if op.due_at_us != 0 && op.problem.is_empty() {
            // Each time has its own seed, so that the targets take turns.
            let seed = planning::Seed::Given(op.due_at_us.unsigned_abs() / 1_000_000);
            let (namespace, defaults) = (&op.namespace, BTreeMap::new());
            match planning::plan(node, clients, namespace, &op.scenario, defaults, seed).await {
                Ok((plan, _)) if plan.encoded_len() > PLAN_BYTES_MAX => {
                    op.problem = format!("the plan has more than {PLAN_BYTES_MAX} bytes");
                }
                // A schedule cannot ask a person.
                Ok((GameDayPlan { unconfirmed_labels: why, .. }, _))
                    if !why.is_empty() && crate::pods::labels::has_api_server() =>
                {
                    op.problem = format!("the labels of the pods are not confirmed: {why}");
                }
                Ok((plan, _)) => op.plan = Some(plan),
                Err(e) if e.code() == Code::FailedPrecondition => op.problem = e.message().into(),
                Err(e) => return Err(e),
            }
            op.trace_id = probity_otel::new_trace_id();
        }
        node.propose(Node::command(Op::AdvanceSchedule(op))).await?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_time_that_occurs_twice_runs_once() {
        let (cron, time_zone) = ("30 2 * * *".to_owned(), "Europe/Berlin".to_owned());
        let schedule = ScenarioSchedule { cron, time_zone, ..ScenarioSchedule::default() };
        let us = |text: &str| text.parse::<Timestamp>().expect("a time").as_microsecond();
        for (after, next) in [
            ("2026-10-24T12:00:00Z", "2026-10-25T00:30:00Z"),
            ("2026-10-25T00:30:00.4Z", "2026-10-26T01:30:00Z"),
        ] {
            assert_eq!(next_at_us(&schedule, us(after)), Ok(us(next)), "after {after}");
        }
    }
}
