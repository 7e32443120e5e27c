//! Finds the game days and the archived incidents of an objective, also under former names.

use std::ops::ControlFlow;
use std::sync::Arc;

use probity_coordinator_node::{Live, ProposeError};
use probity_core::alerting::incidents::Incident;
use probity_core::alerting::{AlertSource, HasSource, news, outage};
use probity_core::history::archive::Names;
use probity_core::{State, slo};
use probity_pages::surroundings::Event;
use probity_proto::times::HOUR_US;
use probity_proto::v1::*;

use super::status;
use crate::probe::surroundings::{self, EVENTS_MAX};
use crate::read::incremental::StateReader;
use crate::read::named_records::{GameDaySearch, IncidentSearch};
use crate::read::scope::Scope;

/// A game day, with what it has counted for one objective.
#[derive(Debug, Default)]
pub(super) struct GameDay {
    pub(super) event: Event,
    /// The least that failed from its start to its end, in the unit of the ledger.
    pub(super) bad_min: u64,
    /// Whether `bad_min` is all that failed.
    pub(super) is_exact: bool,
    pub(super) excludes_budget: bool,
}

/// What may have spent a budget, besides maintenance and the incidents that the state has.
#[derive(Debug, Default)]
pub(super) struct Causes {
    pub(super) game_days: Vec<GameDay>,
    pub(super) archived_incidents: Vec<Event>,
}

/// An objective, with the names under which records have it.
struct Objective {
    /// Its probe, or without one the objective that has its alerts.
    source: Arc<Names>,
    own: Names,
    /// A game day stays in its namespace, which the reader may not see.
    scope: Scope,
    has_probe: bool,
    /// Whether it is a part of a composite.
    is_part: bool,
    unit: CountUnit,
    limits_duration: bool,
}

impl Objective {
    fn of(state: &State, scope: &Scope, namespace: &str, name: &str) -> Option<Objective> {
        let (_, spec) = slo::find(state, namespace, name)?;
        let names = |of: String| Names::of(state, Some(namespace), &of);
        let owner = owner_of(state, namespace, name);
        let has_probe = !spec.probe.is_empty();
        let source =
            if has_probe { format!("Probe/{}", spec.probe) } else { format!("SLO/{owner}") };
        Some(Objective {
            source: Arc::new(names(source)),
            own: names(format!("SLO/{name}")),
            scope: scope.clone(),
            has_probe,
            is_part: owner != name,
            unit: slo::unit(spec),
            limits_duration: spec.max_duration_us > 0,
        })
    }

    fn game_day(&self, day: &GameDayRecord) -> Option<GameDay> {
        let plan = day.plan.as_ref().filter(|plan| {
            self.source.has_namespace(&plan.namespace) && self.scope.may_read(&plan.namespace)
        })?;
        let has = |names: &Names, kind: &str, name: &str| {
            names.had_at(&plan.namespace, &format!("{kind}/{name}"), day.started_at_us)
        };
        let account = day.accounts.iter().find(|one| has(&self.source, "Probe", &one.probe));
        let budget = day.budgets.iter().find(|one| has(&self.own, "SLO", &one.slo));
        let has_owner = || day.budgets.iter().any(|one| has(&self.source, "SLO", &one.slo));
        if account.is_none() && budget.is_none() && !has_owner() {
            return None;
        }
        let has_ended = day.ended_at_us != 0;
        let counts_runs = self.unit == CountUnit::Runs;
        let of_budget = budget.and_then(|budget| budget.bad_end.checked_sub(budget.bad_start));
        let of_probe =
            account.and_then(|one| one.end.as_ref()?.bad.checked_sub(one.start.as_ref()?.bad));
        let of_probe = of_probe.filter(|bad| counts_runs || *bad == 0);
        // The counts of a probe lack its slow runs, and those of a source of metrics arrive late.
        let knows_all =
            of_probe.is_some() && !self.limits_duration || of_budget.is_some() && counts_runs;
        Some(GameDay {
            event: surroundings::game_day(day)?,
            bad_min: of_budget.max(of_probe).unwrap_or(0),
            is_exact: has_ended && knows_all,
            excludes_budget: plan.exclude_budget,
        })
    }

    /// The event of an incident that has only alerts about `source`.
    fn archived_incident(&self, state: &State, incident: &Incident<'_>) -> Option<Event> {
        let lead = incident.lead();
        if self.has_probe {
            return surroundings::incident(state, incident, news::probe_of(state, lead)?);
        }
        let mut event = incident_of_slo(state, incident, &lead.slo)?;
        if self.is_part {
            event.counted = None;
        }
        Some(event)
    }
}

/// The objective that has the alerts of `name`. The parts of a composite have none of their own.
pub(super) fn owner_of<'a>(state: &'a State, namespace: &str, name: &'a str) -> &'a str {
    status::composite_of(state, namespace, name).map_or(name, |(r, _)| &r.name)
}

fn is_about(episode: &EpisodeRecord, name: &str) -> bool {
    episode.source() == AlertSource::Slo(name)
}

/// Returns the event of an incident, or `None` if no alert of the objective began in it.
pub(super) fn incident_of_slo(state: &State, incident: &Incident<'_>, name: &str) -> Option<Event> {
    let own: Vec<_> = incident.own().filter(|episode| is_about(episode, name)).collect();
    let current = Vec::from_iter(own.iter().copied().filter(|episode| episode.continued_in == 0));
    let outage = outage::of_all(state, &current).outage();
    let counted = Some(outage::charged(&current)).filter(|bad| *bad > 0);
    // An alert about missing data has no outage, and stays a warning.
    let is_burn = own.iter().any(|episode| outage::of(state, episode).is_some());
    let outage = outage.or_else(|| incident.outage(state).filter(|_| is_burn));
    let outage = outage.map(|outage| outage::Outage { bad_runs: 0, slow_runs: 0, ..outage });
    Some(Event { counted, ..surroundings::incident_event(state, incident, &own, outage)? })
}

/// Reads the causes of an objective. The archive gives only those in its window.
pub(super) async fn read(
    node: &impl StateReader,
    scope: Scope,
    namespace: String,
    name: String,
) -> Result<Causes, ProposeError> {
    let look = move |state: &State, _: &Live<'_>| {
        let objective = Arc::new(Objective::of(state, &scope, &namespace, &name)?);
        let start_us = slo::explain(state, &namespace, &name).map_or(0, |own| own.start_us);
        let time_us = start_us - HOUR_US..i64::MAX;
        let recent = Vec::from_iter(state.game_days.iter().filter_map(|d| objective.game_day(d)));
        let days = GameDaySearch::new(state, &objective.source, time_us.clone());
        let incidents = IncidentSearch::new(state, objective.source.clone(), time_us);
        Some((objective, recent, days, incidents))
    };
    let Some((objective, mut game_days, days, incidents)) =
        node.read_state("api::slos::causes", look).await?
    else {
        return Ok(Causes::default());
    };
    let own = objective.clone();
    game_days
        .extend(days.find(node, EVENTS_MAX, move |day: &GameDayRecord| own.game_day(day)).await?);
    let see = move |events: &mut Vec<Event>, state: &State, incident: &Incident<'_>| {
        events.extend(objective.archived_incident(state, incident));
        if events.len() < EVENTS_MAX { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    let (archived_incidents, _) = incidents.fold(node, Vec::new(), see).await?;
    Ok(Causes { game_days, archived_incidents })
}
