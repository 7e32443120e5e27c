//! Says what spent the budget of an objective. The parts are whole counts and whole parts per
//! million, and the rest takes what rounding leaves, so they add up exactly.

use std::cmp::Reverse;

use jiff::Timestamp;
use probity_api::{Budget, BudgetPart, BudgetPartKind, BudgetUse, Slo};
use probity_core::State;
use probity_core::slo::{self, Explain};
use probity_pages::surroundings::{Event, EventKind, Spending, Surroundings};
use probity_proto::v1::{CountUnit, SloSpec};

use super::causes::Causes;
use super::{compliance, events, freshness, spending, status};
use crate::read::convert::timestamp;

/// What the state knows about the budget of one objective.
pub(super) struct Found {
    budget: BudgetUse,
    /// `None` for a composite, and if the budget is unknown.
    counts: Option<Counts>,
}

struct Counts {
    explain: Explain,
    around: Surroundings,
    spending: Spending,
    excluded_bad: u64,
    now: Timestamp,
}

pub(super) fn read(
    state: &State,
    namespace: &str,
    name: &str,
    causes: Causes,
    now_us: i64,
) -> Option<Found> {
    let (_, spec) = slo::find(state, namespace, name)?;
    // The time of the state stands still while nothing is committed.
    let stale = freshness::why_stale(state, namespace, name, now_us);
    let slo = Slo { stale, ..status::of(state, namespace, name)? };
    let open_period = compliance::open_period(state, namespace, name, spec);
    let mut found =
        Found { budget: BudgetUse { slo, open_period, ..BudgetUse::default() }, counts: None };
    let Budget { unknown, spent_ppm, .. } = found.budget.slo.budget;
    if !unknown && spec.parts.is_empty() {
        found.counts = Some(Counts {
            explain: slo::explain(state, namespace, name)?,
            around: events::of_objective(state, namespace, name, causes),
            spending: spending::of_slo(state, namespace, name)?,
            excluded_bad: slo::excluded_counts(state, namespace, name)?.bad,
            now: timestamp(state.now()),
        });
    } else if !unknown {
        found.budget.parts = of_composite(state, namespace, spec, spent_ppm);
    }
    Some(found)
}

/// Divides the spent budget among its causes.
pub(super) fn divide(Found { mut budget, counts }: Found) -> BudgetUse {
    if let Some(counts) = counts {
        (budget.parts, budget.excluded) = (spent(&counts), excluded(&counts));
        let spent_ppm = budget.slo.budget.spent_ppm.saturating_sub(counts.explain.spent_ppm);
        if spent_ppm > 0 {
            budget.parts.push(BudgetPart { spent_ppm, ..window_start() });
        }
    }
    budget.parts.sort_by_key(|part| (part.kind == BudgetPartKind::Rest, Reverse(part.spent_ppm)));
    budget
}

fn spent(Counts { explain, around, spending, now, .. }: &Counts) -> Vec<BudgetPart> {
    let (mut left, mut left_ppm) = (explain.window.bad, explain.spent_ppm);
    let mut parts = Vec::new();
    for (event, cost) in spending.costs(around, *now) {
        let bad = (cost.round() as u64).min(left);
        if bad > 0 {
            let spent_ppm = share(left_ppm, bad, left);
            parts.push(BudgetPart { spent_ppm, ..part(event, explain.unit, bad) });
            (left, left_ppm) = (left - bad, left_ppm - spent_ppm);
        }
    }
    parts.push(BudgetPart { spent_ppm: left_ppm, ..rest(explain.unit, left) });
    parts
}

fn excluded(Counts { explain, around, excluded_bad, .. }: &Counts) -> Vec<BudgetPart> {
    let mut left = *excluded_bad;
    let mut excluded = Vec::new();
    for event in &around.events {
        let bad = event.excluded.min(left);
        if bad > 0 {
            excluded.push(BudgetPart { estimated: false, ..part(event, explain.unit, bad) });
            left -= bad;
        }
    }
    excluded.extend((left > 0).then(|| rest(explain.unit, left)));
    excluded
}

fn of_composite(state: &State, namespace: &str, spec: &SloSpec, spent_ppm: u64) -> Vec<BudgetPart> {
    let weighted = spec.parts.iter().map(|part| {
        let spent = slo::budget_spent_at_most(state, namespace, &part.slo);
        let spent_ppm = spent.map_or(0, |spent| spent.ppm.min(u64::from(u32::MAX)));
        let estimated = spent.is_some_and(|spent| spent.is_estimated);
        (&part.slo, spent_ppm.saturating_mul(part.weight_milli), estimated)
    });
    let weighted: Vec<_> = weighted.collect();
    let mut left = weighted.iter().fold(0, |sum: u64, (_, own, _)| sum.saturating_add(*own));
    let mut left_ppm = spent_ppm;
    let part = |(name, own, estimated): (&String, u64, bool)| {
        let spent_ppm = share(left_ppm, own.min(left), left);
        (left, left_ppm) = (left.saturating_sub(own), left_ppm - spent_ppm);
        let kind = BudgetPartKind::Objective;
        BudgetPart { kind, name: name.clone(), spent_ppm, estimated, ..BudgetPart::default() }
    };
    weighted.into_iter().map(part).collect()
}

/// The share of `whole` that `part` has of `all`.
fn share(whole: u64, part: u64, all: u64) -> u64 {
    (u128::from(whole) * u128::from(part) / u128::from(all.max(1))) as u64
}

fn part(event: &Event, unit: CountUnit, bad: u64) -> BudgetPart {
    let length = event.to.map(|to| to.duration_since(event.from).as_secs_f64());
    BudgetPart {
        kind: match event.kind {
            EventKind::Incident | EventKind::Warning => BudgetPartKind::Incident,
            EventKind::GameDay => BudgetPartKind::GameDay,
            EventKind::Maintenance => BudgetPartKind::Maintenance,
            EventKind::Deploy | EventKind::NamespaceChange => BudgetPartKind::Rest,
        },
        name: event.name.clone(),
        incidents: event.incidents.clone(),
        start: Some(event.from),
        end: event.to,
        seconds: event.outage.as_ref().map(|outage| outage.seconds).or(length),
        bad: Some(status::amount(unit, bad)),
        spent_ppm: 0,
        estimated: event.is_estimated,
    }
}

fn rest(unit: CountUnit, bad: u64) -> BudgetPart {
    BudgetPart {
        kind: BudgetPartKind::Rest,
        name: "other failures".to_owned(),
        bad: Some(status::amount(unit, bad)),
        ..BudgetPart::default()
    }
}

/// What an estimated budget counts in addition to the causes.
fn window_start() -> BudgetPart {
    BudgetPart {
        kind: BudgetPartKind::Rest,
        name: "events that may have left the window".to_owned(),
        estimated: true,
        ..BudgetPart::default()
    }
}
