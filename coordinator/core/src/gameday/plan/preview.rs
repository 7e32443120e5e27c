//! Looks at a plan before it runs: which expectations cannot be measured or met, and what the game
//! day can cost. Only `gameday plan` and `gameday run` show this; it decides nothing.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::units::format_duration;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;
use probity_proto::{footprint, percent};

use super::{guard_delays, precision};
use crate::alerting::conditions::watched;
use crate::alerting::forecast::reach;
use crate::checks::zones::excuses::covers_host;
use crate::checks::{self, assign, verdict};
use crate::gameday::clocks;
use crate::gameday::faults::{own_checks, roles, services};
use crate::gameday::measure::{conditions, unnamed_alerts};
use crate::gameday::readings::{external, metrics};
use crate::gameday::result::{judge, report};
use crate::gameday::run::{overlap, readiness};
use crate::slo;
use crate::state::{State, slos};

/// More warnings than this would not be read.
const WARNINGS_MAX: usize = 30;

/// What a game day costs one SLO if each run fails while a fault is in force.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cost {
    /// The name of the SLO.
    pub slo: String,
    /// The cost, in parts per million of the whole budget.
    pub full_outage_ppm: u64,
    /// The share of the budget that is left now.
    pub left_ppm: u64,
    /// Whether `left_ppm` is a lower bound.
    pub is_estimated: bool,
    /// Whether `budget: exclude` covers this SLO.
    pub is_excluded: bool,
}

/// The costs for the SLOs that a plan refers to, also through their probes.
pub fn costs(state: &State, plan: &GameDayPlan) -> Vec<Cost> {
    let faults_us: u64 = clocks::rounds(plan).map(|round| in_force_us(&plan.steps[round])).sum();
    let cost = |(name, _): (&str, &SloSpec)| {
        let whole_us = u128::from(slo::budget_us(state, &plan.namespace, name)?.max(1));
        let spent = slo::budget_spent_at_most(state, &plan.namespace, name)?;
        Some(Cost {
            slo: name.to_owned(),
            full_outage_ppm: (u128::from(faults_us) * 1_000_000 / whole_us) as u64,
            left_ppm: 1_000_000u64.saturating_sub(spent.ppm),
            is_estimated: spent.is_estimated,
            is_excluded: slo::fault_periods::spares(state, plan, name),
        })
    };
    let (probes, metrics) = (watched::probes(state, plan), metrics::all(state, plan));
    let of_probes = probes.iter().flat_map(|probe| slos::of_probe(state, &plan.namespace, probe));
    let of_metrics = metrics.iter().flat_map(|metric| metric.sources());
    let of_metrics = of_metrics.map(|(ledger, spec)| (ledger.slo.as_str(), spec));
    let all = of_probes.map(|(slo, spec)| (slo.name.as_str(), spec)).chain(of_metrics);
    all.filter_map(cost).collect()
}

/// For how long at least one fault of these entries of a round is in force.
fn in_force_us(steps: &[PlannedStep]) -> u64 {
    let mut times: Vec<(u64, u64)> = Vec::new();
    for step in steps {
        let start = times.last().filter(|_| step.level > 1).map_or(step.after_us, |time| time.1);
        times.push((start, start + step.hold_us));
    }
    times.sort_unstable();
    let add = |(sum, until): (u64, u64), (start, end): (u64, u64)| {
        (sum + end.saturating_sub(start.max(until)), until.max(end))
    };
    times.into_iter().fold((0, 0), add).0
}

/// Like [`in_force_us`], but 0 if a fault is never undone.
fn lasts_us(steps: &[PlannedStep]) -> u64 {
    let mut specs = steps.iter().flat_map(|step| &step.faults).flat_map(|fault| &fault.spec);
    if specs.any(|spec| spec.undo() == UndoClass::Permanent) { 0 } else { in_force_us(steps) }
}

/// What a plan does besides its faults.
pub fn notes(state: &State, plan: &GameDayPlan) -> Vec<String> {
    let mut found = precision::notes(state, plan);
    found.extend(guard_delays::notes(state, plan));
    if plan.is_random {
        found.push(format!("seed {0}: --seed {0} repeats this random choice", plan.seed));
    }
    found.extend(own_checks::notes(state, plan));
    found.extend(unnamed_alerts::notes(plan));
    let turns = plan.steps.iter().filter(|step| step.awaits_pods);
    for name in BTreeSet::from_iter(turns.map(|step| footprint::written_name(&step.name))) {
        found.push(format!("step {name}: each later turn chooses at most as many pods anew"));
    }
    found
}

/// The reasons why a plan may prove less than its author expects.
pub fn warnings(state: &State, plan: &GameDayPlan) -> Vec<String> {
    let mut found = of_guards(plan);
    found.extend(of_present(state, plan));
    found.extend(of_roles(state, plan));
    found.extend(of_probers_inside(state, plan));
    found.extend(of_meanings(plan));
    found.extend(services::warnings(plan));
    found.extend(own_checks::warnings(state, plan));
    found.extend(unnamed_alerts::warnings(state, plan));
    let has_check = plan.steps.iter().any(|step| !step.helpers.is_empty());
    let has_probes = !watched::probes(state, plan).is_empty();
    if plan.expect.is_empty() && plan.steady_state.is_empty() && !has_probes && !has_check {
        found.push("the scenario measures nothing, so it cannot pass".into());
    } else if plan.expect.is_empty() {
        found.push("the scenario has no expect, so it measures neither probes nor alerts".into());
    }
    let mut faults = plan.steps.iter().flat_map(|step| &step.faults).flat_map(|f| &f.spec);
    if let Some(fault) = faults.find(|fault| fault.undo() == UndoClass::Permanent)
        && !has_probes
    {
        let kind = &fault.kind;
        found.push(format!("{kind} is not undone, and no probe in steadyState checks the end"));
    }
    for expectation in &plan.expect {
        for round in clocks::rounds(plan) {
            if let Some((name, entries)) = clocks::select(plan, &round, &expectation.step) {
                let name = footprint::written_name(name);
                let steps = &plan.steps[entries];
                let mut problems = of_step(state, plan, expectation, steps);
                problems.extend(precision::max_errors_warning(state, plan, expectation, steps));
                problems.extend(precision::warning(
                    state,
                    plan,
                    expectation,
                    steps,
                    lasts_us(steps),
                ));
                found.extend(problems.into_iter().map(|problem| format!("step {name}: {problem}")));
            }
        }
        if let Some(Expect::Alert(e)) = &expectation.expect
            && !e.never
            && e.fires_within_us > 0
            && footprint::external(&plan.alert_sources, &e.alert).is_none()
        {
            found.extend(of_receivers(state, plan, e));
        }
    }
    found.extend(of_budgets(state, plan));
    let mut seen = BTreeSet::new();
    found.retain(|warning| seen.insert(warning.clone()));
    if let more @ 1.. = found.len().saturating_sub(WARNINGS_MAX) {
        found.truncate(WARNINGS_MAX);
        found.push(format!("{more} more warnings"));
    }
    found
}

/// The steps after the first for which `whereUp` would find no targets now.
fn of_roles(state: &State, plan: &GameDayPlan) -> Vec<String> {
    let first = plan.steps.first().map(|step| footprint::written_name(&step.name));
    let warning = |step: &PlannedStep| {
        let name = Some(footprint::written_name(&step.name)).filter(|name| Some(*name) != first)?;
        Some(format!("{name} could not begin now: {}", roles::choose(state, plan, step).err()?))
    };
    plan.steps.iter().chain(&plan.load).filter_map(warning).collect()
}

/// The probers whose own runs go through a fault on the network of their host.
fn of_probers_inside(state: &State, plan: &GameDayPlan) -> Vec<String> {
    let faults = plan.steps.iter().flat_map(|step| {
        let named =
            step.role.as_ref().map(|role| roles::hosts_of(state, &plan.namespace, &role.probe));
        step.faults
            .iter()
            .filter(move |f| named.as_ref().is_none_or(|hosts| hosts.contains(&f.prober)))
    });
    let hosts =
        BTreeSet::from_iter(faults.filter(|f| f.spec.iter().any(covers_host)).map(|f| &f.prober));
    let mut inside: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    let probes = watched::probes(state, plan);
    for probe in &probes {
        for a in assign::of_probe(state, &plan.namespace, probe) {
            if a.until_us == 0 && hosts.contains(&a.prober) {
                inside.entry(&a.prober).or_default().insert(probe);
            }
        }
    }
    let warning = |(prober, probes): (&str, BTreeSet<&str>)| {
        let probes = Vec::from_iter(probes).join(", ");
        format!(
            "prober {prober} stands inside a fault while it runs {probes}, so it may not see what \
             users see: placement can choose other probers"
        )
    };
    inside.into_iter().map(warning).collect()
}

/// The fields that may not do what their author means. `apply` says so too, but the scenario can be
/// older than that warning.
fn of_meanings(plan: &GameDayPlan) -> Vec<String> {
    let failovers = plan.expect.iter().filter_map(footprint::failover);
    let ambiguous = failovers.clone().filter(|e| e.recovers_within_us > 0).map(|e| {
        format!(
            "within means up again, also beside recoversWithin: write {{probe: {}, outageAtMost: \
             {}}} for a failover, or else verdict: down",
            e.probe,
            format_duration(e.within_us)
        )
    });
    let mut found = Vec::from_iter(ambiguous);
    let failing = footprint::failing(&plan.expect, &plan.alert_sources);
    if plan.notifications.is_some()
        && failovers.count() + failing.count() == 0
        && !plan.steps.iter().any(|step| step.may_fail)
    {
        found
            .push("notifications applies to nothing: the scenario expects no probe to fail".into());
    }
    found
}

/// The guards that are missing, or that do the opposite of what most people mean.
fn of_guards(plan: &GameDayPlan) -> Vec<String> {
    let mut found = Vec::new();
    let mut faults = plan.steps.iter().flat_map(|step| &step.faults).flat_map(|f| &f.spec);
    if faults.any(|fault| fault.kind != probity_proto::commands::OBSERVED_KIND)
        && !plan.abort_if.iter().any(|guard| guard.unexpected_page)
    {
        found.push("other pages do not stop it: add {page: unexpected} to abortIf".into());
    }
    for Condition { slo, .. } in plan.abort_if.iter().filter(|c| c.budget_left_ppm.is_some()) {
        found.push(format!("budgetLeft aborts while {slo} has that much left: write budgetBelow"));
    }
    found
}

/// The receivers that would keep an expected alert from counting as a page.
fn of_receivers(state: &State, plan: &GameDayPlan, expected: &AlertExpectation) -> Vec<String> {
    let AlertExpectation { alert, receiver: only, .. } = expected;
    let Some(reach) = reach::of_name(state, &plan.namespace, alert) else { return Vec::new() };
    if let Some(obstacle) = reach.obstacle {
        return vec![format!("alert {alert} may reach no receiver: {obstacle}")];
    }
    let needed = reach.receivers.iter().filter(|r| only.is_empty() || r.name == *only);
    let failing = needed.filter_map(|r| Some((&r.name, r.failure()?)));
    failing.map(|(name, error)| format!("alert {alert} may not reach {name}: {error}")).collect()
}

/// What would delay or stop the game day if it started now.
fn of_present(state: &State, plan: &GameDayPlan) -> Vec<String> {
    let day = GameDayRecord {
        budgets: report::budgets_at_start(state, plan),
        plan: Some(plan.clone()),
        ..GameDayRecord::default()
    };
    let mut found: Vec<String> = overlap::find(state, plan).into_iter().collect();
    for condition in &plan.steady_state {
        if let (None | Some(false), what) = conditions::read(state, &day, condition) {
            found.push(format!("the steady state is not met now: {what}"));
        }
    }
    for guard in &plan.abort_if {
        if let (Some(true), what) = conditions::read(state, &day, guard) {
            found.push(format!("abortIf holds now: {what}"));
        }
    }
    let forbidden = plan.expect.iter().filter_map(|e| match e.expect.as_ref()? {
        Expect::Alert(e) if e.never => Some(&e.alert),
        Expect::Alert(_)
        | Expect::Verdict(_)
        | Expect::Budget(_)
        | Expect::Move(_)
        | Expect::Ready(_)
        | Expect::Promql(_) => None,
    });
    let alerts = plan.steady_state.iter().chain(&plan.abort_if).map(|c| &c.alert).chain(forbidden);
    found.extend(alerts.filter_map(|alert| external::doubt_about_name(state, &day, alert)));
    let obstacle = readiness::obstacle(state, &day, plan);
    found.extend(obstacle.map(|o| format!("the first step cannot begin now: {}", o.what)));
    found
}

/// Compares the times of a step and of an expectation with those of the probe and of the alert.
fn of_step(
    state: &State,
    plan: &GameDayPlan,
    expectation: &Expectation,
    steps: &[PlannedStep],
) -> Vec<String> {
    let probe = judge::probe_of(state, plan, expectation).unwrap_or_default();
    let Some(check) = checks::records_of_probe(state, &plan.namespace, probe).next() else {
        return Vec::new();
    };
    let (rule, interval_us) = (verdict::rule(state, &check.check), check.interval_us);
    let mut found = Vec::new();
    let mut compare = |what: &str, has_us: u64, need: &str, needs_us: u64| {
        if has_us > 0 && has_us < needs_us {
            let (has, needs) = (format_duration(has_us), format_duration(needs_us / 1_000 * 1_000));
            found.push(format!("{what} {has}, but {need} {needs}"));
        }
    };
    let outage_us = lasts_us(steps);
    let step_us = precision::step_us(state, plan, probe).unwrap_or(interval_us);
    match &expectation.expect {
        Some(Expect::Verdict(e)) if footprint::failover(expectation).is_some() => {
            let field = if e.outage_max_us > 0 { "outageAtMost" } else { "within" };
            let need = format!("{probe} must be back before the undo, and {field} allows");
            compare("the fault lasts", outage_us, &need, e.outage_max_us.max(e.within_us));
            let need = format!("{probe} runs only every");
            compare("the fault lasts", in_force_us(steps), &need, step_us);
        }
        Some(Expect::Verdict(e)) if judge::expects_outage(expectation) => {
            let down_us = u64::from(rule.down_after) * interval_us;
            let need = format!("the verdict down of {probe} can take");
            compare("the fault lasts", outage_us, &need, down_us);
            compare("within is", e.within_us, &need, down_us);
            let need = format!("two runs of {probe} take");
            compare("recoversWithin is", e.recovers_within_us, &need, 2 * step_us);
        }
        Some(Expect::Alert(e)) if !e.never => {
            let fires_us = judge::predicted_us(state, &plan.namespace, &e.alert).unwrap_or(0);
            let need = format!("a full outage fires {} after about", e.alert);
            compare("the fault lasts", outage_us, &need, fires_us);
            compare("firesWithin is", e.fires_within_us, &need, fires_us);
        }
        Some(
            Expect::Verdict(_)
            | Expect::Alert(_)
            | Expect::Budget(_)
            | Expect::Move(_)
            | Expect::Ready(_)
            | Expect::Promql(_),
        )
        | None => {
            let shortest_us = steps.iter().map(|step| step.hold_us).min().unwrap_or(0);
            let need = format!("it may meet no run: {probe} runs every");
            let is_about_runs = matches!(expectation.expect, Some(Expect::Verdict(_)));
            let every_us = if is_about_runs { step_us } else { interval_us };
            compare("a fault lasts", shortest_us, &need, every_us);
        }
    }
    found
}

/// The limits on budgets that an expected outage would exceed.
fn of_budgets(state: &State, plan: &GameDayPlan) -> Vec<String> {
    let guards =
        plan.abort_if.iter().filter_map(|c| Some(("abortIf", &c.slo, c.budget_spent_ppm?)));
    let expected = plan.expect.iter().filter_map(|expectation| match &expectation.expect {
        Some(Expect::Budget(e)) => Some(("expect", &e.slo, e.at_most_ppm)),
        Some(
            Expect::Alert(_)
            | Expect::Verdict(_)
            | Expect::Move(_)
            | Expect::Ready(_)
            | Expect::Promql(_),
        )
        | None => None,
    });
    let costs = costs(state, plan);
    // Its faults end long before their time.
    let explores = footprint::explored(&plan.expect).next().is_some();
    let warning = |(list, name, limit_ppm): (&str, &String, u32)| {
        let (_, spec) = slo::find(state, &plan.namespace, name)?;
        let mut outages = plan.expect.iter().filter(|e| judge::expects_outage(e) && !explores);
        outages.find(|e| judge::probe_of(state, plan, e) == Some(&spec.probe))?;
        let cost = costs.iter().find(|c| c.slo == *name && c.full_outage_ppm > limit_ppm.into())?;
        let [limit, cost] = [limit_ppm.into(), cost.full_outage_ppm].map(percent::exact);
        Some(format!(
            "{list} allows {limit} of the budget of {name}, but a full outage costs {cost}"
        ))
    };
    guards.chain(expected).filter_map(warning).collect()
}
