//! Lists the new urgent alerts of `alertSources` that a scenario does not name. One with the
//! `matchLabels` of its source is an unexpected page. A source without any requires a severity.
//!
//! If the list of all alerts is too large, the guard sees only those with `matchLabels`, and the
//! plan and the result warn of that.

use probity_proto::v1::*;

use super::pages;
use crate::gameday::clocks;
use crate::gameday::readings::external;
use crate::gameday::record::running;
use crate::state::{Rule, State};

/// Adds an answer to the running game day that `is_meant` selects.
pub(in crate::gameday) fn record(
    state: &mut State,
    answer: &ExternalAlertsRecord,
    is_meant: &dyn Fn(&GameDayPlan) -> bool,
) {
    if answer.unnamed.is_empty() && answer.unnamed_error.is_empty() {
        return;
    }
    for key in running(state) {
        let plan = state.game_days.get(&key).and_then(|day| day.plan.as_ref());
        let Some(plan) = plan.filter(|plan| is_meant(plan)) else { continue };
        let begun = plan.steps.chunks(1).rfind(|step| clocks::ordered_at_us(state, step).is_some());
        let step = begun.map_or("", |step| clocks::round_name(&step[0])).to_owned();
        let Some(day) = state.game_days.get_mut(&key) else { continue };
        answer.unnamed.iter().for_each(|alert| add(day, answer, alert, &step));
        if !answer.unnamed_error.is_empty() {
            let unread = &mut day.evidence.get_or_insert_default().unread_sources;
            unread.insert(answer.source.clone(), answer.unnamed_error.clone());
        }
    }
}

fn add(day: &mut GameDayRecord, answer: &ExternalAlertsRecord, alert: &UnnamedAlert, step: &str) {
    let mut sources = day.plan.iter().flat_map(|plan| &plan.alert_sources);
    let selects_all = sources.any(|s| s.name == answer.source && s.match_labels.is_empty());
    // An alert with other labels must not count as a proof of its name.
    let scope = match (alert.has_labels, selects_all) {
        (true, _) => "",
        (false, true) => " without a severity",
        (false, false) => " with other labels",
    };
    let name = format!("{}/{}{scope}", answer.source, alert.name);
    if day.pages.iter().any(|page| page.alert == name) {
        return;
    }
    // A full list must not switch off the guard.
    let is_first_unexpected = alert.has_labels && pages::unexpected(day).next().is_none();
    if day.pages.len() >= pages::PAGES_MAX && !is_first_unexpected {
        day.pages_dropped = day.pages_dropped.max(1);
        return;
    }
    day.pages.push(GameDayPage {
        alert: name,
        fired_at_us: answer.read_at_us,
        told_at_us: answer.read_at_us,
        step: step.to_owned(),
        receivers: vec![format!("Alertmanager's route for {}", alert.receiver)],
        outside_footprint: alert.has_labels,
        ..GameDayPage::default()
    });
}

/// Names a source that does not answer, so that the guard cannot see its pages.
pub(in crate::gameday) fn silent_source(state: &State, day: &GameDayRecord) -> Option<String> {
    if !state.follows(Rule::Proof) {
        return None;
    }
    let plan = day.plan.as_ref()?;
    plan.alert_sources.iter().find_map(|ExternalSource { name, .. }| {
        let answer = external::record(state, plan, name);
        let fresh = answer.filter(|answer| state.now() - answer.read_at_us <= external::FRESH_US);
        match fresh.map_or("no leader has asked it recently", |answer| &answer.error) {
            "" => None,
            why => Some(format!("the pages of {name} are unknown ({why})")),
        }
    })
}

/// Says which alerts of each source `{page: unexpected}` aborts on.
pub(in crate::gameday) fn notes(plan: &GameDayPlan) -> Vec<String> {
    if !plan.abort_if.iter().any(|guard| guard.unexpected_page) {
        return Vec::new();
    }
    let note = |source: &ExternalSource| {
        let rule = if source.match_labels.is_empty() {
            "abort it; those without a severity are only listed, unless you write matchLabels"
        } else {
            "abort it if they have its matchLabels; so do those without a severity"
        };
        format!("new urgent alerts of {} {rule}", source.name)
    };
    plan.alert_sources.iter().map(note).collect()
}

pub(in crate::gameday) fn warnings(state: &State, plan: &GameDayPlan) -> Vec<String> {
    let answers = plan.alert_sources.iter().filter_map(|s| external::record(state, plan, &s.name));
    let partial = answers.filter(|answer| !answer.unnamed_error.is_empty());
    partial
        .map(|a| format!("other alerts of {} may go unseen: {}", a.source, a.unnamed_error))
        .collect()
}
