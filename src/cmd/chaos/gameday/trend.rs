//! The command `gameday trend`: did the newest game day of a scenario detect its faults later,
//! or have a longer outage?
//!
//! A fault begins anywhere between two runs of a probe, so equal game days differ by up to one
//! interval. Only a delay beyond that counts. The interval is that of the earlier game days,
//! because a probe that now runs less often does detect later.
//!
//! Results of `gameday observe` are compared only if their command was the same.

use std::process::ExitCode;

use probity_api::{GameDay, GameDayPhase, List, Measured, MeasuredKind, Object};
use probity_pages::gameday_words::{is_alike, is_judged};
use serde::Serialize;

use crate::args::Format;
use crate::client::api::Api;
use crate::client::kind::Kind;
use crate::render::cells::{duration, optional, seconds};
use crate::render::output::{Column, Line, Table, print_result};
use crate::{Fail, Outcome, exit};

/// The newest game day is compared with the median of this many earlier ones.
const EARLIER_MAX: usize = 10;
/// How much the duration of a failing run may vary.
const RUN_JITTER_S: f64 = 0.1;
/// How much the evaluation of an alert and its delivery may vary.
const PAGE_JITTER_S: f64 = 1.0;
/// Stands for the interval of an alert without a probe: Prometheus evaluates rules once a minute.
const RULE_INTERVAL_S: f64 = 60.0;

/// From the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum Change {
    /// The earlier game days did not measure this.
    New,
    Faster,
    Same,
    Unknown,
    Slower,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Comparison {
    newest: Measured,
    /// The median of the earlier times.
    before_seconds: Option<f64>,
    tolerance_seconds: Option<f64>,
    change: Change,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Trend<'d> {
    newest: &'d str,
    compared_with: Vec<&'d str>,
    change: Change,
    comparisons: Vec<Comparison>,
}

const COLUMNS: &[Column<Comparison>] = &[
    ("STEP", |c| optional(&c.newest.step)),
    ("OF", |c| optional(&c.newest.subject)),
    ("MEASURED", |c| c.newest.what.clone()),
    ("BEFORE", |c| {
        if c.before_seconds == Some(0.0) { "none".to_owned() } else { duration(c.before_seconds) }
    }),
    ("NOW", |c| optional(&c.newest.value(seconds))),
    ("TOLERANCE", |c| duration(c.tolerance_seconds)),
    ("", |c| format!("{:?}", c.change).to_lowercase()),
];

pub(crate) async fn show(api: &mut Api, scenario: &str, format: Format) -> Outcome {
    let mut days = api.get::<List<GameDay>>(&api.list_path(Kind::GameDay)).await?.items;
    days.retain(|d| d.status.plan.scenario == scenario && d.status.phase == GameDayPhase::Ended);
    days.sort_by_key(|day| std::cmp::Reverse(day.status.started_at));
    let Some((newest, earlier)) = days.split_first() else {
        let text = format!("no game day of {scenario:?} has ended (see `probity get gamedays`)");
        return Err(Fail::new(exit::INCONCLUSIVE, text));
    };
    let trend = trend(newest, earlier);
    print_result(format, &serde_json::to_value(&trend).unwrap_or_default(), || {
        let mut lines = vec![Line::from(sentence(&trend, &newest.status))];
        if !trend.comparisons.is_empty() {
            lines.extend(Table::of(COLUMNS, &trend.comparisons).lines());
        }
        lines.into_iter().map(Line::trimmed).collect()
    });
    Ok(match trend.change {
        Change::Faster | Change::Same => ExitCode::SUCCESS,
        Change::Slower => ExitCode::from(exit::NO),
        Change::New | Change::Unknown => ExitCode::from(exit::INCONCLUSIVE),
    })
}

fn sentence(trend: &Trend<'_>, newest: &GameDay) -> String {
    let (name, others) = (trend.newest, trend.compared_with.join(", "));
    let is_outage = |c: &&Comparison| c.newest.kind == Some(MeasuredKind::Outage);
    let mut outages = trend.comparisons.iter().filter(is_outage);
    let why = match trend.change {
        Change::Slower if outages.clone().any(|c| c.change == Change::Slower) => {
            return format!("The outage got longer: {name} against {others}.");
        }
        Change::Faster | Change::Same if outages.next().is_some() => {
            return format!("The outage did not get longer: {name} against {others}.");
        }
        Change::Slower => return format!("Detection got slower: {name} against {others}."),
        Change::Faster | Change::Same => {
            return format!("Detection did not get slower: {name} against {others}.");
        }
        _ if !is_judged(newest) => format!("was {}", optional(&newest.result)),
        _ if trend.comparisons.is_empty() => {
            "measured no within, firesWithin or outageAtMost".to_owned()
        }
        Change::New => "is the first to measure this with these steps and parameters".to_owned(),
        Change::Unknown => "lacks a time to compare".to_owned(),
    };
    format!("The trend is unknown: {name} {why}.")
}

fn trend<'d>(newest: &'d Object<GameDay>, earlier: &'d [Object<GameDay>]) -> Trend<'d> {
    let day = &newest.status;
    let alike = earlier.iter().filter(|d| is_judged(&d.status) && is_alike(day, &d.status));
    let alike: Vec<_> = alike.take(EARLIER_MAX).collect();
    let is_onset = |m: &Measured| {
        matches!(m.kind, Some(MeasuredKind::Detection | MeasuredKind::Paged | MeasuredKind::Outage))
    };
    let comparison = |m: &Measured| {
        let all = alike.iter().flat_map(|day| &day.status.measured);
        let same = all.filter(|o| is_onset(o) && (&o.step, &o.subject) == (&m.step, &m.subject));
        let is_outage = |m: &Measured| m.kind == Some(MeasuredKind::Outage);
        let same = same.filter(|other| is_outage(other) == is_outage(m));
        let before: Vec<&Measured> = same.collect();
        // A step that was detected before, and now disturbs nothing, has lost its detection.
        let is_lost = m.kind == Some(MeasuredKind::Undisturbed) && !before.is_empty();
        (is_judged(day) && (is_onset(m) || is_lost)).then(|| compare(m, before))
    };
    let comparisons: Vec<Comparison> = day.measured.iter().filter_map(comparison).collect();
    Trend {
        newest: &newest.metadata.name,
        compared_with: alike.iter().map(|day| day.metadata.name.as_str()).collect(),
        change: comparisons.iter().map(|c| c.change).max().unwrap_or(Change::Unknown),
        comparisons,
    }
}

fn compare(newest: &Measured, before: Vec<&Measured>) -> Comparison {
    let known = before.into_iter().filter(|m| !m.unknown);
    let mut times: Vec<(f64, &Measured)> =
        known.filter_map(|m| Some((m.measured_seconds?, m))).collect();
    times.sort_by(|a, b| a.0.total_cmp(&b.0));
    // Of two middle values, the lower one counts, so that one slow run cannot excuse the next.
    let median = times.get(times.len().saturating_sub(1) / 2);
    let tolerance_seconds = median.map(|(_, m)| {
        let jitter = if m.kind == Some(MeasuredKind::Paged) { PAGE_JITTER_S } else { RUN_JITTER_S };
        let clocks = m.error_seconds.unwrap_or(0.0) + newest.error_seconds.unwrap_or(0.0);
        // Both ends of an outage fall between two runs.
        let intervals = if m.kind == Some(MeasuredKind::Outage) { 2.0 } else { 1.0 };
        intervals * m.interval_seconds.unwrap_or(RULE_INTERVAL_S) + jitter + clocks
    });
    let before_seconds = median.map(|(time, _)| *time);
    let change = match (before_seconds, newest.measured_seconds, tolerance_seconds) {
        _ if newest.unknown => Change::Unknown,
        (None, Some(_), _) => Change::New,
        (Some(_), None, _) => Change::Slower,
        (None, None, _) | (.., None) => Change::Unknown,
        (Some(before), Some(now), Some(tolerance)) if now > before + tolerance => Change::Slower,
        (Some(before), Some(now), Some(tolerance)) if now < before - tolerance => Change::Faster,
        (Some(_), Some(_), Some(_)) => Change::Same,
    };
    Comparison { newest: newest.clone(), before_seconds, tolerance_seconds, change }
}

#[cfg(test)]
mod tests {
    use probity_api::GameDayResult;

    use super::*;

    fn day(detected_s: f64) -> Object<GameDay> {
        let measured = vec![Measured {
            kind: Some(MeasuredKind::Detection),
            measured_seconds: Some(detected_s),
            error_seconds: Some(0.5),
            interval_seconds: Some(10.0),
            ..Measured::default()
        }];
        let status =
            GameDay { measured, result: Some(GameDayResult::Passed), ..GameDay::default() };
        Object { status, ..Object::default() }
    }

    #[test]
    fn only_a_delay_beyond_interval_and_clock_errors_is_slower() {
        let earlier = [day(90.0), day(20.0), day(19.0)];
        for (now, change) in [(31.0, Change::Same), (31.2, Change::Slower), (8.0, Change::Faster)] {
            assert_eq!(trend(&day(now), &earlier).change, change, "{now}");
        }
    }

    #[test]
    fn outage_may_vary_by_two_intervals() {
        let outage = |seconds| {
            let mut day = day(seconds);
            day.status.measured[0].kind = Some(MeasuredKind::Outage);
            day
        };
        for (now, change) in [(41.0, Change::Same), (42.0, Change::Slower)] {
            assert_eq!(trend(&outage(now), &[outage(20.0), day(1.0)]).change, change, "{now}");
        }
    }

    #[test]
    fn alert_without_a_probe_has_a_trend() {
        let mut earlier = day(7.9);
        earlier.status.measured[0].interval_seconds = None;
        for (now, change) in [(9.9, Change::Same), (90.0, Change::Slower)] {
            assert_eq!(trend(&day(now), &[earlier.clone()]).change, change, "{now}");
        }
    }

    #[test]
    fn like_is_compared_with_like() {
        let change_after = |edit: fn(&mut GameDay)| {
            let mut newest = day(60.0);
            edit(&mut newest.status);
            trend(&newest, &[day(20.0)]).change
        };
        assert_eq!(change_after(|d| d.measured[0].interval_seconds = Some(60.0)), Change::Slower);
        assert_eq!(change_after(|d| d.measured[0].measured_seconds = None), Change::Slower);
        assert_eq!(change_after(|d| d.measured[0].unknown = true), Change::Unknown);
        assert_eq!(change_after(|d| d.result = Some(GameDayResult::Aborted)), Change::Unknown);
        assert_eq!(change_after(|d| d.measured[0].step = Some("other".into())), Change::New);
        assert_eq!(change_after(|d| d.plan.steps.push(Default::default())), Change::New);
    }
}
