//! Chooses new pods for each turn of a repeated step that waits for them, and commits the choice.

use std::time::Duration;

use probity_coordinator_node::{Live, Node};
use probity_core::gameday::turns;
use probity_core::{State, resource_key};
use probity_proto::ResourceKind;
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_server::beat;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};

use super::planning;

const LOOK_EVERY: Duration = Duration::from_secs(1);

struct Turn {
    plan: GameDayPlan,
    source: String,
    seed: u64,
    /// The scenario with only the step of this turn. `None` if it has changed since the plan.
    scenario: Option<Resource>,
}

/// Works while this member leads.
pub(crate) async fn run(node: Node, stop: CancellationToken) {
    let waiting = |state: &State, live: &Live<'_>| {
        let days = state.game_days.iter().filter(|day| turns::needs_pods(day, live.now_us));
        Vec::from_iter(days.filter_map(|day| Turn::of(state, day)))
    };
    let work = async {
        loop {
            beat::wait(LOOK_EVERY).await;
            if !node.leadership.borrow().leading {
                continue;
            }
            for turn in node.query(waiting).await.unwrap_or_default() {
                turn.commit(&node).await;
            }
        }
    };
    stop.run_until_cancelled(work).await;
}

impl Turn {
    fn of(state: &State, day: &GameDayRecord) -> Option<Turn> {
        let source = turns::source(day)?;
        let plan = day.plan.clone()?;
        let key = resource_key(ResourceKind::Scenario.name(), &plan.namespace, &plan.scenario);
        let mut scenario =
            state.resources.get(&key).filter(|r| r.generation == plan.scenario_generation).cloned();
        let mut seed = plan.seed.wrapping_add(day.step.into());
        if let Some(Resource { spec: Some(Spec::Scenario(spec)), .. }) = &mut scenario {
            let (step, turn) = spec
                .steps
                .iter()
                .flat_map(|step| (1..=step.repeat.max(1)).map(move |turn| (step, turn)))
                .nth(turns::number(day))?;
            spec.steps = vec![ScenarioStep { repeat: 0, ..step.clone() }];
            spec.load.clear();
            if plan.is_random {
                // Among the same pods, the choice is that of the plan.
                seed = probity_scenario::seed_of_turn(plan.seed, turn);
            }
        }
        Some(Turn { seed, plan, source, scenario })
    }

    async fn choose(&self, node: &Node) -> Result<GameDayPlan, Status> {
        let changed = || Status::failed_precondition("the scenario has changed since the plan");
        let scenario = self.scenario.clone().ok_or_else(changed)?;
        let parameters = self.plan.parameters.clone();
        let new = planning::for_present_fleet(node, scenario, parameters, self.seed).await?.plan;
        if self.plan.unconfirmed_labels.is_empty() && !new.unconfirmed_labels.is_empty() {
            return Err(Status::failed_precondition(new.unconfirmed_labels));
        }
        if self.plan.unread_services.is_empty() && !new.unread_services.is_empty() {
            return Err(Status::failed_precondition(new.unread_services));
        }
        Ok(new)
    }

    async fn commit(self, node: &Node) {
        let chosen = self.choose(node).await;
        if chosen.as_ref().is_err_and(|error| error.code() == Code::Unavailable) {
            // The turn waits for the next look.
            return;
        }
        let answer = ExternalAlertsRecord {
            namespace: self.plan.namespace,
            scenario: self.plan.scenario,
            generation: self.plan.scenario_generation,
            source: self.source,
            error: chosen.as_ref().err().map_or("", Status::message).to_owned(),
            turn: chosen.ok().map(Box::new),
            ..ExternalAlertsRecord::default()
        };
        // The turn goes on waiting if this is not committed.
        let _ = node.propose(Node::command(Op::ExternalAlerts(answer))).await;
    }
}
