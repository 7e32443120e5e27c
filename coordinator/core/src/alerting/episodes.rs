//! Episodes: the time from the firing of an alert to its end.
//!
//! An episode keeps the labels and texts that its alert had when it fired. Opening or resolving one
//! also notifies the receivers. The newest [`EPISODES_KEPT`] episodes are kept.

use std::collections::BTreeMap;

use probity_proto::times::duration;
use probity_proto::v1::*;

use super::text::AlertText;
use super::{AlertSource, outbox};
use crate::state::State;
use crate::state::facts::Fact;
use crate::table::path_key;

/// The annotation that says what to do. It is removed when the alert resolves.
const NEXT_STEP: &str = "next_step";
/// How many episodes are kept.
const EPISODES_KEPT: usize = 500;

/// Opens an episode for `alert`, and queues its notifications in the outbox. The labels decide
/// which receivers are notified. Returns the episode's id.
pub(crate) fn open(
    state: &mut State,
    alert: &AlertRecord,
    mut labels: BTreeMap<String, String>,
    mut annotations: BTreeMap<String, String>,
    text: AlertText,
) -> String {
    let now = state.now();
    let meta = state.meta_mut();
    meta.next_episode += 1;
    let number = meta.next_episode;
    let id = format!("{}#{number}", path_key([&alert.namespace, &alert.slo, &alert.rule]));
    add_labels(&mut labels, &alert.namespace, alert.severity_text());
    // The given `annotations`, such as those of a policy, take precedence over the generated texts.
    let summary =
        if annotations.contains_key("summary") { String::new() } else { text.summary.clone() };
    let own =
        [("summary", text.summary), ("description", text.description), (NEXT_STEP, text.next_step)];
    for (name, text) in own.into_iter().filter(|(_, text)| !text.is_empty()) {
        annotations.entry(name.to_owned()).or_insert(text);
    }
    let episode = EpisodeRecord {
        id: id.clone(),
        namespace: alert.namespace.clone(),
        slo: alert.slo.clone(),
        rule: alert.rule.clone(),
        severity_text: alert.severity_text().to_owned(),
        labels,
        annotations,
        fired_at_us: now,
        seen_at_us: now,
        number,
        summary,
        trace_id: text.trace_id,
        began_at_us: text.since_us,
        ..EpisodeRecord::default()
    };
    state.episodes.put(episode.clone());
    outbox::open(state, &episode);
    state.current.recheck_holds(&[&episode.namespace, &episode.slo]);
    let (namespace, source) = (alert.namespace.clone(), AlertSource::parse(&alert.slo));
    let alert = source.alert_name(&alert.rule);
    state.record_fact(Fact::AlertFired { namespace, alert });
    trim(state);
    id
}

/// Adds the labels that every alert has.
pub(super) fn add_labels(labels: &mut BTreeMap<String, String>, namespace: &str, severity: &str) {
    labels.extend(
        [("severity", severity), ("namespace", namespace)]
            .map(|(k, v)| (k.to_owned(), v.to_owned())),
    );
}

/// Records that the problem of an episode seems to be over. The problem may come back (see
/// [`fire_again`]), so the receivers are not notified yet.
pub(crate) fn cool_down(state: &mut State, id: &str) {
    let now = state.now();
    let Some(episode) = state.episodes.get_mut(id) else { return };
    episode.cooling_since_us = now;
    let alert = AlertSource::parse(&episode.slo).alert_name(&episode.rule);
    let namespace = episode.namespace.clone();
    state.record_fact(Fact::AlertResolved { namespace, alert });
}

/// Marks an episode as firing again, after its problem briefly seemed to be over. Receivers were
/// never told about that pause. So a receiver that already knows of the alert gets no new
/// notification.
pub(crate) fn fire_again(state: &mut State, id: &str) {
    let Some(episode) = state.episodes.get_mut(id) else { return };
    episode.cooling_since_us = 0;
    let (namespace, source) = (episode.namespace.clone(), episode.slo.clone());
    let alert = AlertSource::parse(&source).alert_name(&episode.rule);
    state.current.recheck_holds(&[&namespace, &source]);
    state.record_fact(Fact::AlertFired { namespace, alert });
}

/// Ends an episode, and notifies its receivers.
pub(crate) fn resolve(state: &mut State, id: &str) {
    let now = state.now();
    if state.episodes.get(id).is_some_and(|e| e.cooling_since_us == 0) {
        cool_down(state, id);
    }
    let Some(episode) = state.episodes.get_mut(id) else { return };
    episode.resolved_at_us = now;
    episode.annotations.remove(NEXT_STEP);
    if !episode.summary.is_empty() {
        let began = match episode.began_at_us {
            0 => episode.fired_at_us,
            began => began,
        };
        let lasted = duration(episode.cooling_since_us.saturating_sub(began).max(0) as u64);
        let was = episode.summary.replacen(" is ", " was ", 1);
        let summary = match AlertSource::parse(&episode.slo) {
            AlertSource::Slo(_) | AlertSource::Probe { .. } => {
                format!("resolved after {lasted}: {was}")
            }
            AlertSource::Prober(name) | AlertSource::Member(name) | AlertSource::Targets(name) => {
                let rule = &episode.rule;
                format!("{rule} of {name} is over after {lasted}; when it fired: {was}")
            }
        };
        episode.annotations.insert("summary".to_owned(), summary);
        if let Some(description) = episode.annotations.get_mut("description") {
            *description = without_present(description);
        }
    }
    let (namespace, source) = (episode.namespace.clone(), episode.slo.clone());
    outbox::resolve(state, id);
    state.current.recheck_holds(&[&namespace, &source]);
}

/// Returns an alert's description without the lines that start with `How bad:` or `Meanwhile:`.
/// These lines describe the present situation, so they are outdated once the alert resolves.
fn without_present(description: &str) -> String {
    let is_past = |line: &&str| !line.starts_with("How bad: ") && !line.starts_with("Meanwhile: ");
    description.lines().filter(is_past).collect::<Vec<_>>().join("\n")
}

/// Removes the oldest episodes beyond [`EPISODES_KEPT`]. Episodes that fire, or that a receiver
/// still has to be told about, stay.
fn trim(state: &mut State) {
    let surplus = state.episodes.len().saturating_sub(EPISODES_KEPT);
    if surplus == 0 {
        return;
    }
    let mut old: Vec<(u64, String)> = state
        .episodes
        .iter()
        .filter(|e| e.resolved_at_us != 0 && outbox::settled(state, &e.id))
        .map(|e| (e.number, e.id.clone()))
        .collect();
    old.sort();
    for (_, id) in old.into_iter().take(surplus) {
        outbox::forget(state, &id);
        state.episodes.remove(&id);
    }
}
