//! The alert `ProbityBlind`. Each audience gets one alert for all its blind checks, which resolves
//! with the last of them. An *audience* is the set of receivers that share such an alert.
//!
//! A check that goes blind later gets a further alert, called a wave. A pager would drop an update
//! of an alert that a person has acknowledged.
//!
//! Waves are at least five minutes apart, or one minute if the earlier alerts have resolved. A
//! check joins the open alert instead if its probers, network or source were already unavailable
//! when that alert fired.

mod audiences;

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::alert_evidence::{Blind, Problem};
use probity_proto::v1::*;
use probity_proto::{key, severity};

use crate::alerting::AlertSource;
use crate::alerting::alerts::{decisions, episodes, observations};
use crate::checks::{links, recency};
use crate::state::State;
use crate::table::{Key, Record, pair_prefix, path_key};
use audiences::Audience;
pub(crate) use audiences::{NewProbes, own_alerts};

/// The shortest time between two alerts for one audience, while the first is open.
const PAUSE_US: i64 = 300 * 1_000_000;
/// The same, once the first has resolved: its audience then believes that Probity can see.
const RESOLVED_PAUSE_US: i64 = 60 * 1_000_000;
/// A check that has been due for longer was held back, so it is news of its own.
const ON_TIME_US: i64 = 20 * 1_000_000;
/// An Alertmanager gets at most this many alerts with the labels of their checks. The other checks
/// share an alert without them.
const LABEL_SETS_MAX: usize = 50;

/// Tells the audiences of a check that it is blind, if that is due. `round_us` names the round.
pub(crate) fn tell(state: &mut State, check: &str, round_us: i64, probes: &mut NewProbes) {
    let Some(known) = state.blind_checks.get(check).filter(|b| is_due(state, b)) else { return };
    let Some(record) = state.checks.get(check) else { return };
    if links::lacks_only_own_zone(state, known) {
        return;
    }
    let found = audiences::find(state, record, known, probes);
    let mut blind = known.clone();
    tell_audiences(state, found, &mut blind, round_us);
    if state.blind_checks.get(check) != Some(&blind) {
        state.blind_checks.put(blind);
    }
}

/// Like `tell`, for an objective. `is_new`: its source has never given data.
pub(crate) fn tell_of_slo(
    state: &mut State,
    blind: &mut BlindCheckRecord,
    is_new: bool,
    round_us: i64,
) {
    let objective = state.objectives.get(&blind.check).and_then(|found| found.slo.as_ref());
    if is_due(state, blind)
        && let Some(slo) = objective
    {
        let found = audiences::of_slo(state, slo, blind, is_new);
        tell_audiences(state, found, blind, round_us);
    }
}

/// Like `tell`, for the discovery of a probe.
pub(crate) fn tell_of_discovery(state: &mut State, blind: &mut BlindCheckRecord, round_us: i64) {
    if is_due(state, blind)
        && let Some(discovery) = state.discoveries.get(&blind.check)
    {
        let found = audiences::of_discovery(state, discovery, blind);
        tell_audiences(state, found, blind, round_us);
    }
}

/// The pages that a check would fire in its namespace if all its probers were sick. `None` if a
/// silence or a maintenance would hold them back.
pub(crate) fn foresee(state: &State, check: &CheckRecord) -> Option<Vec<EpisodeRecord>> {
    let blind = BlindCheckRecord { cause: BlindCause::NoProber.into(), ..Default::default() };
    let mut found = audiences::find(state, check, &blind, &mut NewProbes::default());
    found
        .audiences
        .retain(|audience| audience.is_urgent() && audience.namespace == check.namespace);
    if found.is_held && found.audiences.is_empty() {
        return None;
    }
    let episode = |audience: Audience| EpisodeRecord {
        slo: audience.source(),
        source: Some(AlertSource::Fleet.record()),
        rule: audience.rule().to_owned(),
        labels: audience.labels(),
        inherited_labels: audience.inherited.into_keys().collect(),
        namespace: audience.namespace,
        severity_text: audience.severity,
        inheritance: Some(Inheritance {
            receiver: audience.receiver,
            routes: audience.routes.into_iter().collect(),
            ..Default::default()
        }),
        ..EpisodeRecord::default()
    };
    Some(found.audiences.into_iter().map(episode).collect())
}

fn is_due(state: &State, blind: &BlindCheckRecord) -> bool {
    blind.told_revision != state.meta().resource_revision && recency::now(state) >= blind.tell_at_us
}

fn tell_audiences(
    state: &mut State,
    found: audiences::Found,
    blind: &mut BlindCheckRecord,
    round_us: i64,
) {
    let mut waits = found.is_held;
    for mut audience in found.audiences {
        limit_labels(state, &mut audience);
        let prefix = pair_prefix(&audience.name());
        if blind.alerts.iter().any(|key| key.starts_with(&*prefix)) {
            continue;
        }
        match alert_for(state, &audience, blind, round_us) {
            Some(key) => join(state, &key, &audience, blind),
            None => waits = true,
        }
    }
    blind.told_revision = if waits { 0 } else { state.meta().resource_revision };
}

fn limit_labels(state: &State, audience: &mut Audience) {
    let plain = Audience { inherited: BTreeMap::new(), ..audience.clone() };
    let labelled = format!("{}:", key::joined(&[&plain.namespace, &plain.source()]));
    let is_known = state.blind_alerts.prefix(&pair_prefix(&audience.name())).next().is_some();
    if !is_known && state.blind_alerts.prefix(&labelled).count() >= LABEL_SETS_MAX {
        *audience = plain;
    }
}

/// Finds or fires the alert that stands for a blind check. `None`: the audience's pause still
/// lasts.
fn alert_for(
    state: &mut State,
    audience: &Audience,
    blind: &BlindCheckRecord,
    round_us: i64,
) -> Option<Key> {
    let now = recency::now(state);
    let known: Vec<_> = state.blind_alerts.prefix(&pair_prefix(&audience.name())).collect();
    let open = || known.iter().filter(|alert| alert.checks > 0);
    let is_same_news = |alert: &BlindAlertRecord| {
        let Some(episode) = state.episodes.get(&alert.episode) else { return false };
        episode.inheritance.as_ref().is_some_and(|fired| fired.round == round_us.to_string())
            || blind.since_us <= alert.fired_at_us
                && now < blind.tell_at_us + ON_TIME_US
                && examples(episode).iter().any(|named| {
                    has_same_fault(named, blind) || [named, blind].into_iter().all(lacks_network)
                })
    };
    if let Some(alert) = open().find(|alert| is_same_news(alert)) {
        return Some(alert.key());
    }
    if known.iter().any(|alert| now < pause_end_us(alert)) {
        return None;
    }
    let wave = (1..=known.len() as u32 + 1).find(|wave| open().all(|alert| alert.wave != *wave))?;
    let since_us = state.now() - (now - blind.since_us);
    let episode = fire(state, audience, wave, since_us, round_us);
    Some(put(state, audience, wave, episode))
}

fn examples(episode: &EpisodeRecord) -> &[BlindCheckRecord] {
    match episode.evidence.as_ref().and_then(|evidence| evidence.problem.as_ref()) {
        Some(Problem::Blind(reported)) => &reported.examples,
        _ => &[],
    }
}

/// Whether the repair of one check leads a person to the other. Checks share probers and sources,
/// but each has its own secrets and placement.
fn has_same_fault(named: &BlindCheckRecord, other: &BlindCheckRecord) -> bool {
    use BlindCause::{Discovery, Missed, NoProber, Source, Unplaceable, Unreported};
    match named.cause() {
        NoProber | Unreported => matches!(other.cause(), NoProber | Unreported),
        Source | Discovery => other.cause == named.cause && other.error == named.error,
        Missed | Unplaceable => false,
    }
}

/// Whether the runs of a check are missed because its prober has lost its link or its resolver.
pub(crate) fn lacks_network(blind: &BlindCheckRecord) -> bool {
    (blind.cause(), blind.reason()) == (BlindCause::Missed, Reason::ProberSick)
}

fn pause_end_us(alert: &BlindAlertRecord) -> i64 {
    alert.fired_at_us + if alert.checks > 0 { PAUSE_US } else { RESOLVED_PAUSE_US }
}

fn put(state: &mut State, audience: &Audience, wave: u32, episode: String) -> Key {
    let fired_at_us = recency::now(state);
    let alert =
        BlindAlertRecord { audience: audience.name(), wave, episode, checks: 0, fired_at_us };
    let key = alert.key();
    if state.blind_alerts.get(&key).is_none_or(|known| known.checks == 0) {
        state.blind_alerts.put(alert);
    }
    key
}

fn fire(state: &mut State, audience: &Audience, wave: u32, since_us: i64, round_us: i64) -> String {
    let mut labels = audience.labels();
    let mut source = audience.source();
    if wave > 1 {
        source = format!("{source}:{wave}");
        labels.insert("wave".to_owned(), wave.to_string());
    }
    let mut alert = AlertRecord {
        namespace: audience.namespace.clone(),
        slo: source,
        source: Some(AlertSource::Fleet.record()),
        rule: audience.rule().to_owned(),
        severity_text: audience.severity.clone(),
        state: AlertState::Firing as i32,
        since_us: state.now(),
        ..AlertRecord::default()
    };
    let problem = Problem::Blind(Blind { since_us, ..Blind::default() });
    let id = episodes::open(state, &alert, labels, BTreeMap::new(), problem.into());
    alert.episode.clone_from(&id);
    state.alerts.put(alert);
    let inheritance = Inheritance {
        receiver: audience.receiver.clone(),
        routes: Vec::new(),
        round: round_us.to_string(),
    };
    decisions::inherit(state, &id, audience.inherited.keys().cloned().collect(), inheritance);
    id
}

fn join(state: &mut State, key: &str, audience: &Audience, blind: &mut BlindCheckRecord) {
    let Some(alert) = state.blind_alerts.get_mut(key) else { return };
    alert.checks += 1;
    blind.alerts.push(key.to_owned());
    let BlindAlertRecord { episode, checks, .. } = alert.clone();
    decisions::inherit_routes(state, &episode, &audience.routes);
    observations::add_blind_check(state, &episode, blind, checks);
}

/// Lets the page that 0.2.0 has fired in `namespace` stand for a blind check.
pub(crate) fn adopt(state: &mut State, namespace: &str, blind: &mut BlindCheckRecord) {
    let audience = Audience::general(namespace, true);
    let Some(episode) = state.alerts.get(&audience.name()).map(|a| a.episode.clone()) else {
        return;
    };
    let key = put(state, &audience, 1, episode);
    join(state, &key, &audience, blind);
}

/// Takes a check out of its alerts, and resolves those that have no other.
pub(crate) fn leave(state: &mut State, blind: &BlindCheckRecord) {
    for key in &blind.alerts {
        let Some(alert) = state.blind_alerts.get_mut(key) else { continue };
        alert.checks = alert.checks.saturating_sub(1);
        if alert.checks == 0
            && let Some(episode) = state.episodes.get(&alert.episode)
        {
            let id = episode.id.clone();
            state.alerts.remove(&path_key([&episode.namespace, &episode.slo, &episode.rule]));
            episodes::resolve(state, &id);
        }
    }
}

/// Drops the records of resolved alerts whose pause is over.
pub(crate) fn forget_ended(state: &mut State) {
    let now = recency::now(state);
    let ended = state.blind_alerts.iter().filter(|a| a.checks == 0 && pause_end_us(a) <= now);
    for key in ended.map(Record::key).collect::<Vec<_>>() {
        state.blind_alerts.remove(&key);
    }
}

/// The keys of the pages that a receiver has not accepted, although it was tried.
pub(crate) fn undelivered(state: &State) -> BTreeSet<Key> {
    let fails = |alert: &&BlindAlertRecord| {
        let episode = state.episodes.get(&alert.episode);
        let mut rows = state.outbox.prefix(&pair_prefix(&alert.episode));
        episode.is_some_and(|episode| severity::is_urgent(episode.severity_text()))
            && rows.any(|row| !row.suppressed && row.attempts > 0 && row.delivered_revision == 0)
    };
    state.blind_alerts.iter().filter(fails).map(Record::key).collect()
}
