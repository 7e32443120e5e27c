//! Says for each period of an SLO whether it met the objective of its time. A deleted objective
//! keeps the periods in which it has data.

use jiff::ToSpan;
use jiff::civil::Date;
use probity_api::{
    Amounts, Answer, Compliance, ComplianceResult, Labels, List, Object, PeriodResult, PeriodState,
    SloUnit,
};
use probity_coordinator_node::dates;
use probity_coordinator_node::{Live, ProposeError};
use probity_core::slo::periods::{self, Report};
use probity_core::slo::{self, slo_name};
use probity_core::{Key, Record, State, path_key, shown_name};
use probity_proto::key;
use probity_proto::v1::{CountUnit, LedgerRecord, PeriodTotals, SloSpec};

use super::status;
use crate::fleet::as_of::as_of;
use crate::read::convert::text;
use crate::read::error::{ViewError, bad_request};
use crate::read::incremental::{IncrementalRead, StateReader, TimeSlice, run};
use crate::read::scope::Scope;
use crate::read::selector::selects;

/// A page of the list ends after the SLO that reaches this many periods: about 1 MiB of JSON.
const PERIODS_MAX: usize = 2_500;

/// Which periods a reader asks for.
#[derive(Debug, Clone, Default)]
pub struct Asked {
    /// Limits the report to one namespace.
    pub namespace: Option<String>,
    /// An SLO or an objective in `namespace`. `None`: all.
    pub name: Option<String>,
    /// Limits a list of all SLOs to those with these labels.
    pub selector: Labels,
    /// The first day of a month. Only periods that overlap the month are wanted.
    pub month: Option<Date>,
    /// The `continue` value of the previous page.
    pub from: Option<String>,
}

/// Parses a month such as `2026-11`.
pub fn parse_month(month: &str) -> Result<Date, ViewError> {
    probity_api::parse_month(month).map_err(bad_request)
}

/// Reads one page of objectives with their periods, limited to what `scope` may see.
pub(crate) async fn list(
    node: &impl StateReader,
    scope: &Scope,
    asked: Asked,
) -> Result<Result<Answer<List<Compliance>>, ViewError>, ProposeError> {
    if let Some(refused) = asked.namespace.as_ref().and_then(|of| scope.must_see(of).err()) {
        return Ok(Err(refused));
    }
    let prefix = asked.namespace.as_ref().map(|of| key::prefix(&[of])).unwrap_or_default();
    let after = Key::from(asked.from.as_deref().unwrap_or_default().max(prefix.as_str()));
    let (scope, answer) = (scope.clone(), Answer::default());
    let read = Read { asked, scope, prefix, after, periods: 0, is_found: false, answer };
    let Read { asked, is_found, answer, .. } = run(node, read).await?;
    Ok(match (asked.namespace, asked.name) {
        (Some(namespace), Some(name)) if !is_found => Err(status::no_slo(&namespace, &name)),
        (_, _) => Ok(answer),
    })
}

struct Read {
    asked: Asked,
    scope: Scope,
    prefix: String,
    after: Key,
    periods: usize,
    is_found: bool,
    answer: Answer<List<Compliance>>,
}

impl Read {
    fn add(&mut self, state: &State, namespace: &str, name: &str) {
        for (resource, spec) in status::objectives(state, namespace, name) {
            let periods =
                self.results(state, namespace, &resource.name, |_| !spec.parts.is_empty());
            let found = Compliance { objective: text(&spec.objective), periods, deleted_at: None };
            self.push(status::object(namespace, &resource.name, found));
        }
    }

    fn add_deleted(&mut self, state: &State, ledger: &LedgerRecord) {
        let mut periods = self.results(state, &ledger.namespace, &ledger.slo, is_of_composite);
        periods.retain(|period| period.result != ComplianceResult::NoData);
        let deleted_at = Some(dates::timestamp(ledger.deleted_at_us));
        let found = Compliance { objective: text(&ledger.display_name), periods, deleted_at };
        self.push(status::object(&ledger.namespace, shown_name(&ledger.slo), found));
    }

    fn push(&mut self, found: Object<Compliance>) {
        self.is_found = true;
        self.periods += found.status.periods.len();
        if !found.status.periods.is_empty() {
            self.answer.body.items.push(found);
        }
    }

    fn results(
        &self,
        state: &State,
        namespace: &str,
        name: &str,
        is_composite: impl Fn(&PeriodTotals) -> bool,
    ) -> Vec<PeriodResult> {
        let zone = status::zone_of_ledger(state, namespace, name);
        let is_wanted = |report: &Report| {
            let [first, last] = [report.start_us, report.end_us - 1]
                .map(|us| zone.to_datetime(dates::of_ledger(us)).date());
            let month = self.asked.month;
            month.is_none_or(|month| last >= month && first < month.saturating_add(1.month()))
        };
        let reports = periods::report(state, namespace, name).into_iter().filter(is_wanted);
        let periods = reports.map(|report| {
            let period = status::period_in(&zone, report.start_us, report.end_us);
            PeriodResult { period, ..result(&report, is_composite(&report.totals), state.now()) }
        });
        periods.collect()
    }
}

/// Whether a present or deleted objective has the labels of a selector.
pub(crate) fn has_labels(state: &State, ledger: &LedgerRecord, selector: &Labels) -> bool {
    if selector.is_empty() {
        return true;
    }
    match slo::find(state, &ledger.namespace, &ledger.slo) {
        Some((objective, _)) => selects(selector, &slo::report_labels(state, objective)),
        None => selects(selector, &ledger.labels),
    }
}

/// The result of the period that has not ended yet.
pub(super) fn open_period(
    state: &State,
    namespace: &str,
    name: &str,
    spec: &SloSpec,
) -> Option<PeriodResult> {
    let report = periods::report(state, namespace, name).pop()?;
    if report.end_us <= state.now() {
        return None;
    }
    let zone = status::zone_of_ledger(state, namespace, name);
    let period = status::period_in(&zone, report.start_us, report.end_us);
    Some(PeriodResult { period, ..result(&report, !spec.parts.is_empty(), state.now()) })
}

/// Only a composite covers a time without any count.
fn is_of_composite(totals: &PeriodTotals) -> bool {
    let counts = [totals.good, totals.bad, totals.excluded_good, totals.excluded_bad];
    totals.unit() == CountUnit::Time && totals.covered_us > 0 && counts == [0; 4]
}

impl IncrementalRead for Read {
    fn read_next(&mut self, state: &State, live: &Live<'_>, turn: &mut TimeSlice) -> bool {
        if self.answer.as_of.index == 0 {
            self.answer.as_of = as_of(state, live);
        }
        if let (Some(namespace), Some(name)) =
            (self.asked.namespace.clone(), self.asked.name.clone())
        {
            self.add(state, &namespace, &name);
            for ledger in state.ledgers.prefix(&path_key([&namespace, &name])) {
                let shown = shown_name(&ledger.slo);
                if ledger.deleted_at_us != 0 && (shown == name || slo_name(shown) == name) {
                    self.add_deleted(state, ledger);
                }
            }
            return true;
        }
        let after = self.after.clone();
        for ledger in state.ledgers.after(&after) {
            if !ledger.key().starts_with(&self.prefix) {
                break;
            }
            self.after = ledger.key();
            if self.scope.may_read(&ledger.namespace)
                && has_labels(state, ledger, &self.asked.selector)
            {
                if ledger.deleted_at_us != 0 {
                    self.add_deleted(state, ledger);
                } else if slo_name(&ledger.slo) == ledger.slo {
                    self.add(state, &ledger.namespace, &ledger.slo);
                }
                if self.periods >= PERIODS_MAX {
                    self.answer.body.next = Some(self.after.to_string());
                    break;
                }
            }
            if !turn.has_time() {
                return false;
            }
        }
        true
    }
}

fn result(report: &Report, is_composite: bool, now_us: i64) -> PeriodResult {
    let (totals, unit) = (&report.totals, report.totals.unit());
    let counted = u128::from(totals.good) + u128::from(totals.bad);
    let achieved_ppm = (u128::from(totals.good) * 1_000_000).checked_div(counted);
    let passed_us = (report.end_us.min(now_us) - report.start_us).max(1).unsigned_abs();
    let covered_ppm = u128::from(totals.covered_us) * 1_000_000 / u128::from(passed_us);
    // Only events can be absent from a time that has data.
    let is_idle =
        totals.covered_us > 0 && (is_composite || status::unit_of_counts(unit) == SloUnit::Events);
    let result = match achieved_ppm {
        Some(ppm) if ppm < u128::from(report.target_ppm) => ComplianceResult::Missed,
        Some(_) => ComplianceResult::Met,
        None if !is_idle => ComplianceResult::NoData,
        None if totals.spent_ppm > 1_000_000 => ComplianceResult::Missed,
        None => ComplianceResult::Met,
    };
    let [good, bad, excluded] =
        [totals.good, totals.bad, totals.excluded_good + totals.excluded_bad]
            .map(|count| status::amount(unit, count));
    PeriodResult {
        state: match report.is_final {
            true => PeriodState::Final,
            false if report.end_us > now_us => PeriodState::Open,
            false => PeriodState::Closing,
        },
        target_ppm: if is_composite { 0 } else { report.target_ppm },
        unit: if is_composite { SloUnit::Composite } else { status::unit_of_counts(unit) },
        amounts: (!is_composite).then_some(Amounts { good, bad, excluded }),
        achieved_ppm: achieved_ppm.map(|ppm| ppm as u32),
        spent_ppm: (result != ComplianceResult::NoData).then_some(totals.spent_ppm),
        covered_ppm: covered_ppm.min(1_000_000) as u32,
        result,
        ..PeriodResult::default()
    }
}
