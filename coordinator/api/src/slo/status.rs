//! Converts the ledger of an SLO to its status in the read API.
//!
//! The ledger counts runs, thousandths of events or microseconds. The API has runs, events and
//! seconds, and its older fields about runs stay 0 for the other units.

use jiff::tz::TimeZone;
use probity_api::{self as wire, Object, SloUnit};
use probity_coordinator_node::dates;
use probity_core::slo::{self, Explain, RuleExplain, Spent};
use probity_core::{State, path_key, resource_key};
use probity_proto::ResourceKind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::freshness;
use crate::alerting::maintenance;
use crate::read::convert::{alert_state, milli, seconds_u, text, time, timestamp};
use crate::read::error::{ViewError, not_found};
use crate::read::item::named;

pub(super) fn no_slo(namespace: &str, name: &str) -> ViewError {
    not_found(format!("no {} {name:?} in namespace {namespace:?}", ResourceKind::Slo.singular()))
}

/// An object that is named after an objective.
pub(crate) fn object<S>(namespace: &str, name: &str, status: S) -> Object<S> {
    let mut object = named(ResourceKind::Slo.name(), namespace, name).with(status);
    ResourceKind::Slo.api_version().clone_into(&mut object.api_version);
    object
}

/// All objectives of the SLO `name`, or only the one that has this name. Groups come last: first
/// those whose alerts fire, and then by their spent budget.
pub(super) fn objectives<'a>(
    state: &'a State,
    namespace: &'a str,
    name: &'a str,
) -> impl Iterator<Item = (&'a Resource, &'a SloSpec)> {
    let others = slo::objectives_of(state, namespace, name).filter(move |(r, _)| r.name != name);
    let mut others: Vec<_> = others.collect();
    others.sort_by_cached_key(|(r, spec)| {
        spec.group.as_ref()?;
        let alerts = state.alerts.prefix(&probity_proto::key::prefix(&[namespace, &r.name]));
        let firing = alerts.filter(|alert| alert.state() == AlertState::Firing).count();
        Some(std::cmp::Reverse((firing, slo::budget_spent_ppm(state, namespace, &r.name))))
    });
    slo::find(state, namespace, name).into_iter().chain(others)
}

/// The composite that the objective `name` is a part of.
pub(super) fn composite_of<'a>(
    state: &'a State,
    namespace: &str,
    name: &str,
) -> Option<(&'a Resource, &'a SloSpec)> {
    let whole = slo::find(state, namespace, slo::slo_name(name));
    whole.filter(|(_, spec)| spec.parts.iter().any(|part| part.slo == name))
}

pub(crate) fn unit(spec: &SloSpec) -> SloUnit {
    if spec.parts.is_empty() { unit_of_counts(slo::unit(spec)) } else { SloUnit::Composite }
}

pub(super) fn unit_of_counts(unit: CountUnit) -> SloUnit {
    match unit {
        CountUnit::Runs => SloUnit::Runs,
        CountUnit::MilliEvents => SloUnit::Events,
        CountUnit::Time => SloUnit::Time,
    }
}

/// Converts a count of the ledger to runs, events or seconds.
pub(crate) fn amount(unit: CountUnit, count: u64) -> f64 {
    match unit {
        CountUnit::Runs => count as f64,
        CountUnit::MilliEvents => milli(count),
        CountUnit::Time => seconds_u(count),
    }
}

/// The share of the budget that one count of the ledger spends. `None` if there is no budget.
pub(crate) fn share_of_count(state: &State, namespace: &str, name: &str) -> Option<f64> {
    let (_, spec) = slo::find(state, namespace, name).filter(|(_, s)| s.parts.is_empty())?;
    // The answer is in whole parts per million, so it is asked for many counts.
    let many = if slo::unit(spec) == CountUnit::Runs { 1_000_000 } else { 1_000_000_000_000 };
    let ppm = slo::share_of_budget_ppm(state, namespace, name, many).filter(|ppm| *ppm > 0)?;
    Some(ppm as f64 / 1e6 / many as f64)
}

/// The status of an SLO with all its objectives, without the receivers of its alerts.
pub(crate) fn whole(state: &State, namespace: &str, name: &str) -> Option<wire::Slo> {
    let others = objectives(state, namespace, name).skip(1);
    let others = others
        .filter_map(|(r, _)| Some(object(namespace, &r.name, of(state, namespace, &r.name)?)));
    Some(wire::Slo { objectives: others.collect(), ..of(state, namespace, name)? })
}

/// Adds the descriptions of an SLO and of its service, which a list leaves out.
pub(crate) fn describe(state: &State, namespace: &str, name: &str, status: &mut wire::Slo) {
    let Some((_, spec)) = slo::find(state, namespace, name) else { return };
    status.description = text(&spec.description);
    let service = spec.service.to_ascii_lowercase().replace(['_', ' '], "-");
    let key = resource_key(ResourceKind::Service.name(), namespace, &service);
    if let Some(Spec::Service(service)) = state.resources.get(&key).and_then(|r| r.spec.as_ref()) {
        status.service_description = text(&service.description);
    }
}

/// The status of one objective.
pub fn of(state: &State, namespace: &str, name: &str) -> Option<wire::Slo> {
    let mut explain = slo::explain(state, namespace, name)?;
    let (resource, spec) = slo::find(state, namespace, name)?;
    explain.is_known &= !freshness::is_impossible(state, namespace, name, spec);
    let spent = slo::budget_spent_at_most(state, namespace, name).filter(|_| explain.is_known);
    let unit = unit(spec);
    let (is_runs, has_counts) = (unit == SloUnit::Runs, unit != SloUnit::Composite);
    let slo::Burn { planned, good, bad, missed, .. } = explain.window;
    let [good_amount, bad_amount, excluded] =
        [good, bad, explain.excluded].map(|count| amount(explain.unit, count));
    let period = explain.end_us.zip(spec.calendar.as_ref());
    let feed = state.ledgers.get(&path_key([namespace, name])).and_then(|l| l.feed.as_ref());
    let delay_us = slo::delay_us(state, namespace, name, spec);
    Some(wire::Slo {
        // Counted errors show that the queries work.
        warning: feed
            .and_then(|feed| text(&feed.warning))
            .filter(|_| bad == 0 || !spec.group_by.is_empty()),
        covered_ppm: feed.and_then(|feed| covered_ppm(&explain, spec, feed)),
        delay_seconds: (delay_us > 0).then(|| seconds_u(delay_us)),
        group: spec.group.as_ref().map(|group| group.labels.clone()),
        probe: spec.probe.clone(),
        objective: text(&spec.objective),
        service: text(&spec.service),
        target_ppm: if has_counts { explain.target_ppm } else { 0 },
        window_seconds: seconds_u(explain.window_us),
        period: period.map(|(end_us, of)| period_in(&zone(Some(of)), explain.start_us, end_us)),
        slice_seconds: slo::slice_us(spec).map(seconds_u),
        slice_target_ppm: (spec.objectives.first())
            .filter(|_| spec.method() == probity_proto::v1::BudgetingMethod::Timeslices)
            .map(|objective| objective.slice_target_ppm),
        budget: budget(&explain, spent, has_counts, share_of_count(state, namespace, name)),
        window: match is_runs {
            true => wire::Window { planned, good, bad, missed, excluded: explain.excluded },
            false => wire::Window::default(),
        },
        amounts: has_counts.then_some(wire::Amounts {
            good: good_amount,
            bad: bad_amount,
            excluded,
        }),
        covered_seconds: (has_counts && !is_runs).then(|| seconds_u(explain.covered_us)),
        progress_ppm: Some(explain.progress_ppm).filter(|ppm| *ppm < 1_000_000),
        source_error: explain.source_error.clone(),
        stale: freshness::why_stale(state, namespace, name, state.now()),
        weight: weight(state, namespace, name),
        budget_gone_at: explain.gone_at_us.filter(|_| explain.is_known).map(timestamp),
        rules: explain.rules.iter().map(|r| rule(r, &unit)).collect(),
        no_data: explain.no_data,
        maintenance: maintenance::running_for(state, resource),
        unit,
        ..wire::Slo::default()
    })
}

/// The share of the read window that has metrics. A group has none while it has no traffic.
fn covered_ppm(explain: &Explain, spec: &SloSpec, feed: &Feed) -> Option<u64> {
    if spec.indicator.is_none() || spec.group.is_some() {
        return None;
    }
    let read_us = u128::try_from(feed.read_until_us - explain.start_us).ok()?;
    Some((u128::from(explain.covered_us) * 1_000_000).checked_div(read_us)?.min(1_000_000) as u64)
}

fn budget(
    explain: &Explain,
    spent: Option<Spent>,
    has_counts: bool,
    share_of_count: Option<f64>,
) -> wire::Budget {
    let total_seconds = if has_counts { seconds_u(explain.budget_us) } else { 0.0 };
    let Some(spent) = spent else {
        return wire::Budget { unknown: true, total_seconds, ..wire::Budget::default() };
    };
    let left_ppm = 1_000_000 - i64::try_from(spent.ppm).unwrap_or(i64::MAX);
    let counts = explain.window.good + explain.window.bad;
    // Without traffic, there are no events of which a share may be bad.
    let share = share_of_count.filter(|_| counts > 0 || explain.unit != CountUnit::MilliEvents);
    wire::Budget {
        unknown: false,
        estimated: spent.is_estimated,
        total_seconds,
        total: share.map(|share| amount(explain.unit, 1) / share),
        left_seconds: (total_seconds * left_ppm as f64).trunc() / 1e6,
        left_ppm,
        spent_ppm: spent.ppm,
    }
}

fn rule(r: &RuleExplain, unit: &SloUnit) -> wire::Rule {
    let failures_to_fire = if *unit == SloUnit::Runs { r.failures_to_fire } else { 0 };
    let full_outage_us = if *unit == SloUnit::Composite { 0 } else { r.full_outage_us };
    wire::Rule {
        name: r.rule.name.clone(),
        severity: r.rule.severity_text().to_owned(),
        burn_rate: milli(r.rule.burn_rate_milli),
        long_seconds: seconds_u(r.rule.long_us),
        short_seconds: seconds_u(r.rule.short_us),
        for_seconds: seconds_u(r.rule.for_us),
        state: alert_state(r.state),
        since: time(r.since_us),
        burn_unknown: r.is_unknown,
        long_burn: milli(r.long_burn_milli),
        short_burn: milli(r.short_burn_milli),
        full_outage_fires_after_seconds: seconds_u(full_outage_us),
        failures_to_fire,
        one_failure_fires: failures_to_fire == 1,
    }
}

/// The factor by which the objective `name` counts in its composite.
fn weight(state: &State, namespace: &str, name: &str) -> Option<f64> {
    let (_, composite) = composite_of(state, namespace, name)?;
    composite.parts.iter().find(|part| part.slo == name).map(|part| milli(part.weight_milli))
}

/// The time zone of the periods of a ledger.
pub(super) fn zone_of_ledger(state: &State, namespace: &str, name: &str) -> TimeZone {
    zone(state.ledgers.get(&path_key([namespace, name])).and_then(|l| l.calendar.as_ref()))
}

fn zone(calendar: Option<&Calendar>) -> TimeZone {
    calendar.and_then(|calendar| TimeZone::get(&calendar.time_zone).ok()).unwrap_or(TimeZone::UTC)
}

/// A period, named after its local days.
pub(super) fn period_in(zone: &TimeZone, start_us: i64, end_us: i64) -> wire::CalendarPeriod {
    let [first, last] =
        [start_us, end_us - 1].map(|us| zone.to_datetime(dates::of_ledger(us)).date());
    let name = if first.day() == 1 && last == first.last_of_month() {
        first.strftime("%Y-%m").to_string()
    } else if first == last {
        first.to_string()
    } else {
        format!("{first} to {last}")
    };
    wire::CalendarPeriod {
        start: dates::of_ledger(start_us),
        end: dates::of_ledger(end_us),
        time_zone: zone.iana_name().unwrap_or("UTC").to_owned(),
        name,
    }
}
