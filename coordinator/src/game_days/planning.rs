//! Plans a game day for the probers that exist now. People and schedules get the same plans.

use std::collections::BTreeMap;

use probity_coordinator_api as api;
use probity_coordinator_node::tasks::run_blocking;
use probity_coordinator_node::{Live, Node};
use probity_core::{State, gameday, invited, resource_key};
use probity_proto::ResourceKind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_scenario::{FleetHost, PODS_CAPABILITY, Planned};
use prost::Message;
use tonic::Status;

use crate::leader::alert_sources::{self, SourceClients};
use crate::pods::{evictions, labels, services};

/// A new seed has at most six digits, so that a user can type it.
const SEED_MAX: u64 = 999_999;

/// Where the seed of a plan comes from.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Seed {
    Given(u64),
    /// A new one if the scenario has `random` or `oneOf`, and otherwise this one.
    NewOr(u64),
}

impl Seed {
    fn of(self, scenario: &Resource) -> u64 {
        match (self, &scenario.spec) {
            (Seed::NewOr(_), Some(Spec::Scenario(spec))) if probity_scenario::is_random(spec) => {
                rand::random_range(0..=SEED_MAX)
            }
            (Seed::Given(seed) | Seed::NewOr(seed), _) => seed,
        }
    }
}

/// Identifies what a user confirms: the scenario, its faults and their targets.
pub(crate) fn fingerprint(plan: &GameDayPlan) -> String {
    let confirmed = GameDayPlan {
        scenario_generation: plan.scenario_generation,
        steps: plan.steps.clone(),
        load: plan.load.clone(),
        ..GameDayPlan::default()
    };
    format!("{:08x}", crc32c::crc32c(&confirmed.encode_to_vec()))
}

/// Returns the plan, and its JSON for the read API. If the scenario cannot be planned, the error
/// has the code `FailedPrecondition`.
pub(crate) async fn plan(
    node: &Node,
    clients: &SourceClients,
    namespace: &str,
    scenario: &str,
    parameters: BTreeMap<String, String>,
    seed: Seed,
) -> Result<(GameDayPlan, String), Status> {
    let (namespace, name) = (namespace.to_owned(), scenario.to_owned());
    let look = move |state: &State, _: &Live<'_>| {
        let scenario =
            state.resources.get(&resource_key(ResourceKind::Scenario.name(), &namespace, &name));
        let scenario =
            scenario.ok_or_else(|| format!("no Scenario {name:?} in namespace {namespace:?}"))?;
        match gameday::unknown_alerts(state, &Default::default(), scenario).first() {
            Some(p) => Err(format!("Scenario {name}: {}: {} ({})", p.path, p.message, p.hint)),
            None => Ok(scenario.clone()),
        }
    };
    let scenario = node.query(look).await.map_err(Status::from)?;
    let scenario = scenario.map_err(Status::failed_precondition)?;
    let seed = seed.of(&scenario);
    let planned = for_present_fleet(node, scenario, parameters, seed).await?;
    alert_sources::refresh(node, clients, &planned.plan).await;
    let preview = move |state: &State, _: &Live<'_>| {
        let json = api::plan_json(state, &planned.plan, &planned.candidates);
        (planned.plan, json)
    };
    node.query(preview).await.map_err(Status::from)
}

/// The hosts as the leader knows them.
#[derive(Default)]
struct Fleet {
    hosts: Vec<FleetHost>,
    /// A live prober whose pods are unknown, because its first heartbeat has not arrived yet.
    unheard: Option<String>,
}

impl Fleet {
    fn add(&mut self, state: &State, live: &Live<'_>, prober: &ProberRecord) {
        if !prober.alive && invited::may_leave(state, prober) {
            return;
        }
        let heard = live.fleet.get(&prober.name).filter(|last| last.heartbeat.sent_us != 0);
        let lists_pods = |c: &Capability| c.name == PODS_CAPABILITY && c.available;
        if heard.is_none() && prober.alive && prober.capabilities.iter().any(lists_pods) {
            self.unheard.get_or_insert_with(|| prober.name.clone());
        }
        let pods = heard.map(|last| last.pods.clone()).unwrap_or_default();
        self.hosts.push(FleetHost { prober: prober.clone(), pods });
    }
}

fn chooses_pods(scenario: &Resource) -> bool {
    let Some(Spec::Scenario(spec)) = &scenario.spec else { return false };
    spec.targets.iter().any(|group| group.pods.is_some())
}

/// Chooses among the hosts and pods that exist now.
///
/// After an election or a reconnect, the leader lacks a host's pods until its next heartbeat, or
/// until that host counts as disconnected. The error then has the code `Unavailable`, so that the
/// caller retries.
pub(super) async fn for_present_fleet(
    node: &Node,
    scenario: Resource,
    parameters: BTreeMap<String, String>,
    seed: u64,
) -> Result<Planned, Status> {
    let fleet = api::fold(node, |state| &state.probers, Fleet::default(), Fleet::add);
    let Fleet { hosts: probers, unheard } = fleet.await.map_err(Status::from)?;
    if let Some(name) = unheard.filter(|_| chooses_pods(&scenario)) {
        let why = format!("prober {name} has not listed its pods yet: try again");
        return Err(Status::unavailable(why));
    }
    let filled = probity_scenario::with_filled_targets(&scenario, &parameters);
    let (mut present, error) = match labels::relabel(&filled, &probers).await {
        Ok(present) => (present, None),
        Err(error) => (probers.clone(), Some(error)),
    };
    let (services, unread_services) = match services::of_peers(&filled, &present).await {
        Ok(services) => (services, String::new()),
        Err(error) => (Vec::new(), error.to_string()),
    };
    present.extend(
        evictions::candidates(&filled)
            .await
            .map_err(|error| Status::failed_precondition(error.to_string()))?,
    );
    let planned = run_blocking(move || {
        let plan = probity_scenario::plan(&scenario, &parameters, &present, &services, seed);
        plan.map_err(|problems| {
            problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
        })
    })
    .await
    .map_err(|e| Status::internal(e.to_string()))?;
    let mut planned = planned.map_err(Status::failed_precondition)?;
    planned.plan.unread_services = unread_services;
    labels::confirm(node, &mut planned.plan, &probers, error).await;
    Ok(planned)
}
