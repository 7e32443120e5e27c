//! Silences: a person holds back the notifications of some alerts for some time.
//!
//! A silence matches alerts by their labels, like a route, or covers an incident as it is now. It
//! always expires, so a forgotten silence cannot mute an alert for ever. The state has only the
//! active silences. Past silences appear in the audit log and the events.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::key;
use probity_proto::times::duration;
use probity_proto::v1::*;

use crate::alerting::alerts::failure::{self, HasFailure};
use crate::alerting::alerts::labels;
use crate::alerting::alerts::named::named;
use crate::alerting::alerts::regional;
use crate::alerting::conditions::probe_alerts;
use crate::alerting::recipients::routes;
use crate::alerting::{AlertSource, incidents};
use crate::checks;
use crate::refusal::refused;
use crate::slo::{self, policy};
use crate::state::renaming::Renaming;
use crate::state::{Rule, State, audit, events};
use crate::table::path_key;

/// Maximum number of silences in one namespace.
pub const NAMESPACE_SILENCES_MAX: usize = 100;
/// Maximum number of silences in all namespaces together.
pub const SILENCES_MAX: usize = 2_000;
/// Maximum duration of a silence. To silence an alert for longer, change its route instead.
pub const SILENCE_US_MAX: u64 = 30 * 86_400 * 1_000_000;
/// Stands for an incident that was closed when it was silenced. That is meant for its next outages.
const CLOSED: u64 = 0;

/// Adds a silence, and returns its id.
pub(crate) fn add(
    state: &mut State,
    command: &Command,
    op: &AddSilence,
) -> Result<String, Refused> {
    let invalid = |message: String| Err(refused(RefusalCode::Invalid, message));
    let mut labels = op.r#match.clone();
    if !op.alert.is_empty() {
        labels.extend(labels_of_alert(state, &op.namespace, &op.alert)?);
    }
    let incident = of_incident(state, op)?;
    if incident.is_some() {
        labels.insert(routes::BY_INCIDENT.to_owned(), op.incident.to_string());
    }
    if labels.is_empty() {
        return invalid(
            "a silence needs an alert or a label, such as severity=ticket; namespace=NAME matches \
             all alerts of the namespace"
                .to_owned(),
        );
    }
    if op.duration_us == 0 || op.duration_us > SILENCE_US_MAX {
        return invalid("a silence lasts between 1 s and 30 d".to_owned());
    }
    let of_namespace = state.silences.prefix(&key::prefix(&[&op.namespace])).count();
    if of_namespace >= NAMESPACE_SILENCES_MAX || state.silences.len() >= SILENCES_MAX {
        return invalid(format!(
            "there are {of_namespace} silences in namespace {}, and {} in the cluster: at most \
             {NAMESPACE_SILENCES_MAX} and {SILENCES_MAX} are allowed",
            op.namespace,
            state.silences.len()
        ));
    }
    let now = state.now();
    let meta = state.meta_mut();
    meta.next_silence += 1;
    let silence = SilenceRecord {
        id: format!("s-{}", meta.next_silence),
        namespace: op.namespace.clone(),
        r#match: labels,
        incident,
        from_us: now,
        until_us: now + op.duration_us as i64,
        actor: command.actor.clone(),
        reason: op.reason.clone(),
    };
    let id = silence.id.clone();
    let text = describe(&silence);
    record(state, &silence, format!("{} silenced {text}", silence.actor));
    let subject = format!("Silence/{id}");
    audit::record_in(state, command, &op.namespace, "silence", &subject, "", &text);
    state.silences.put(silence);
    state.current.recheck_namespace(&op.namespace);
    Ok(id)
}

/// Ends a silence now, earlier than its planned end.
pub(crate) fn end(state: &mut State, command: &Command, op: &EndSilence) -> Result<(), Refused> {
    let Some(silence) = state.silences.remove(&path_key([&op.namespace, &op.id])) else {
        let message = format!(
            "no silence {:?} is active in namespace {} (`probity get silences` lists them)",
            op.id, op.namespace
        );
        return Err(refused(RefusalCode::NotFound, message));
    };
    record(state, &silence, format!("ended by {}", command.actor));
    let subject = format!("Silence/{}", op.id);
    let text = describe(&silence);
    audit::record_in(state, command, &op.namespace, "unsilence", &subject, &text, "");
    state.current.recheck_namespace(&op.namespace);
    Ok(())
}

/// Deletes the silences whose time is over.
pub(crate) fn drop_ended(state: &mut State) {
    let now = state.now();
    let ended: Vec<SilenceRecord> =
        state.silences.iter().filter(|s| s.until_us <= now).cloned().collect();
    for silence in ended {
        state.silences.remove(&path_key([&silence.namespace, &silence.id]));
        record(state, &silence, "is over".to_owned());
    }
}

/// Makes the silences that name a renamed probe or SLO mute it under its new name. Another
/// namespace gets copies, as far as its limits allow: the old receivers can still have its alerts.
pub(crate) fn follow_rename(state: &mut State, renaming: Renaming<'_>) {
    let namespace = &renaming.to.namespace;
    let all = state.silences.prefix(&key::prefix(&[&renaming.from.namespace]));
    for new in Vec::from_iter(all.filter_map(|silence| renamed(silence, renaming))) {
        let mut new = SilenceRecord { namespace: namespace.clone(), ..new };
        if renaming.leaves_namespace() {
            let of_namespace = state.silences.prefix(&key::prefix(&[namespace])).count();
            if of_namespace >= NAMESPACE_SILENCES_MAX || state.silences.len() >= SILENCES_MAX {
                return;
            }
            state.meta_mut().next_silence += 1;
            new.id = format!("s-{}", state.meta().next_silence);
            new.r#match.remove("namespace");
        }
        state.silences.put(new);
        state.current.recheck_namespace(namespace);
    }
}

/// A silence with the new name, if it has the old one.
fn renamed(silence: &SilenceRecord, renaming: Renaming<'_>) -> Option<SilenceRecord> {
    let mut new = silence.clone();
    let mut has_name = false;
    let label = if renaming.is_of_probe() { "probe" } else { "slo" };
    if let Some(value) = new.r#match.get_mut(label)
        && slo::slo_name(value) == renaming.from.name
    {
        *value = renaming.name(value);
        has_name = true;
    }
    for alert in new.incident.iter_mut().flat_map(|incident| &mut incident.alerts) {
        let source = alert.rsplit_once('/').map_or("", |(source, _)| source);
        if renaming.has_source(AlertSource::parse(source)) {
            *alert = renaming.name(alert);
            has_name = true;
        }
    }
    has_name.then_some(new)
}

/// When the next silence ends.
pub(crate) fn next_end_us(state: &State) -> Option<i64> {
    state.silences.iter().map(|s| s.until_us).min()
}

/// The silences that match an episode.
pub(crate) fn matching<'a>(
    state: &'a State,
    episode: &'a EpisodeRecord,
) -> impl Iterator<Item = &'a SilenceRecord> {
    let silences = state.silences.prefix(&key::prefix(&[&episode.namespace]));
    silences.filter(|silence| match &silence.incident {
        None => labels::has_all(&episode.labels, &silence.r#match),
        Some(incident) => {
            let has_spread = failure::has_spread(episode) && episode.onset() > silence.from_us;
            let is_own = incidents::current_number(episode) == incident.number;
            let is_recurrence = incident.alerts.contains(&alert_of(episode)) && !has_spread;
            is_recurrence && (is_own || incident.number == CLOSED)
                || is_own
                    && episode.onset() <= silence.from_us
                    && (incident.is_urgent || !episode.is_urgent())
        }
    })
}

fn alert_of(episode: &EpisodeRecord) -> String {
    format!("{}/{}", episode.slo, episode.rule)
}

/// Describes the incident that a silence asks for, as far as it lies in the silence's namespace.
fn of_incident(
    state: &State,
    op: &AddSilence,
) -> Result<Option<silence_record::Incident>, Refused> {
    /// This many alerts of an incident stay silenced if they resolve and fire again.
    const ALERTS_MAX: usize = 100;
    let AddSilence { namespace, incident: number, .. } = op;
    if *number == 0 {
        return Ok(None);
    }
    if !op.alert.is_empty() || !op.r#match.is_empty() {
        let message = "a silence of an incident takes no alert, target or label";
        return Err(refused(RefusalCode::Invalid, message));
    }
    let Some(incident) = incidents::find(state, namespace, *number) else {
        let message =
            format!("namespace {namespace} has no incident {number} (see `probity get incidents`)");
        return Err(refused(RefusalCode::NotFound, message));
    };
    // A part that has long recovered is not what the person is looking at.
    let is_closed = incident.resolved_at_us().is_some();
    let own =
        || incident.current().filter(|e| e.namespace == *namespace && (is_closed || !e.is_over()));
    let alerts: BTreeSet<String> = own().map(alert_of).collect();
    Ok(Some(silence_record::Incident {
        number: if is_closed { CLOSED } else { incident.number() },
        alerts: alerts.into_iter().take(ALERTS_MAX).collect(),
        is_urgent: own().any(HasFailure::is_urgent),
    }))
}

/// Returns the labels that select the alerts with a given name.
///
/// A name such as `SLO/RULE` or `PROBE/RULE` selects the alerts of one rule. Without the `/RULE`
/// part, the name selects all alerts of that SLO or probe.
fn labels_of_alert(
    state: &State,
    namespace: &str,
    alert: &str,
) -> Result<BTreeMap<String, String>, Refused> {
    // The silence of one receiver's alert about blind checks must not mute those of other teams.
    let firing =
        named(state, namespace, alert).first().and_then(|a| state.episodes.get(&a.episode));
    if let Some(episode) = firing.filter(|episode| routes::only_receiver(episode).is_some()) {
        return Ok(episode.labels.clone());
    }
    let (source, rule) = match alert.rsplit_once('/') {
        Some((source, rule)) => (source, Some(rule)),
        None => (alert, None),
    };
    let is_of_zone = rule.is_some_and(regional::is_name);
    let rule = if is_of_zone { rule.map(regional::written) } else { rule };
    let mut source = match AlertSource::parse(source) {
        AlertSource::Receiver(_) if !state.follows(Rule::LostPages) => AlertSource::Slo(source),
        parsed => parsed,
    };
    if let AlertSource::Slo(name) = source {
        let of_slo = slo::find(state, namespace, name).map(|(_, spec)| {
            let policy = policy::of(state, namespace, spec).unwrap_or_default();
            let rules = policy.rules.into_iter().map(|rule| rule.name);
            rules.chain([policy::NO_DATA.to_owned()]).collect::<Vec<_>>()
        });
        // An SLO often has the name of its probe. The rule then tells which of them is meant.
        let has_rule = |rules: &Vec<String>| rules.iter().any(|known| Some(known.as_str()) == rule);
        let is_of_probe = state.follows(Rule::SilenceNeedsAlert)
            && probe_alerts::rule_names(state, namespace, name).is_some_and(|r| has_rule(&r));
        let of_slo = of_slo.filter(|rules| has_rule(rules) || !is_of_probe);
        let of_probe = || {
            source = AlertSource::Probe { probe: name, target: "" };
            probe_alerts::rule_names(state, namespace, name)
        };
        let Some(rules) = of_slo.or_else(of_probe) else {
            let message = format!("no SLO or probe {name:?} in namespace {namespace}");
            return Err(refused(RefusalCode::NotFound, message));
        };
        if let Some(rule) = rule.filter(|rule| !rules.iter().any(|known| known == rule)) {
            let known = rules.join(", ");
            let message = format!("{name} has no alert {rule:?} (there are: {known})");
            return Err(refused(RefusalCode::NotFound, message));
        }
    }
    if state.follows(Rule::SilenceNeedsAlert) {
        must_exist(state, namespace, source, rule)?;
    }
    let target = match source {
        AlertSource::Probe { target, .. } if !target.is_empty() => Some(("target", target)),
        _ => None,
    };
    let labels = [Some(source.label()), target, rule.map(|rule| ("rule", rule))];
    let mut labels =
        labels.into_iter().flatten().map(|(k, v)| (k.to_owned(), v.to_owned())).collect();
    if is_of_zone {
        regional::mark(&mut labels);
    }
    labels::name_group(&mut labels);
    Ok(labels)
}

/// Refuses a probe, a target or a rule that does not exist: such a silence would mute nothing.
fn must_exist(
    state: &State,
    namespace: &str,
    source: AlertSource<'_>,
    rule: Option<&str>,
) -> Result<(), Refused> {
    /// The error lists at most this many targets.
    const NAMED_MAX: usize = 10;
    let AlertSource::Probe { probe, target } = source else { return Ok(()) };
    let missing = |message: String| Err(refused(RefusalCode::NotFound, message));
    let Some(rules) = probe_alerts::rule_names(state, namespace, probe) else {
        return missing(format!("no probe {probe:?} in namespace {namespace}"));
    };
    if let Some(rule) = rule.filter(|rule| !rules.iter().any(|known| known == rule)) {
        return missing(format!("{probe} has no alert {rule:?} (there are: {})", rules.join(", ")));
    }
    let keys = || checks::records_of_probe(state, namespace, probe).map(|c| c.target_key.as_str());
    if target.is_empty() || keys().any(|key| key == target) {
        return Ok(());
    }
    let known: Vec<&str> = keys().filter(|key| !key.is_empty()).take(NAMED_MAX).collect();
    let known = match known.len() {
        0 => "its targets have no names".to_owned(),
        NAMED_MAX => format!("there are: {}, ...", known.join(", ")),
        _ => format!("there are: {}", known.join(", ")),
    };
    missing(format!("probe {probe} has no target {target:?} ({known})"))
}

/// Describes a silence for the audit log: `rule=page-1h, slo=shop for 2 h: deploy`.
fn describe(silence: &SilenceRecord) -> String {
    let labels: Vec<String> = silence.r#match.iter().map(|(k, v)| format!("{k}={v}")).collect();
    let duration = duration((silence.until_us - silence.from_us) as u64);
    let reason = match silence.reason.as_str() {
        "" => String::new(),
        reason => format!(": {reason}"),
    };
    format!("{} for {duration}{reason}", labels.join(", "))
}

fn record(state: &mut State, silence: &SilenceRecord, message: String) {
    let subject = format!("Silence/{}", silence.id);
    events::record(state, "alert", &silence.namespace, &subject, message);
}
