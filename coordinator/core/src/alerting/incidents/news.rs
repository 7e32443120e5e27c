//! News: what people tell their users on the public status page. An item about an incident is
//! current until that is over. An item without an incident has its own end.
//!
//! The status page shows only the news of the probes that its configuration lists. A news item is
//! kept longer than its incident, so each item stores the name of its probe itself.

use probity_proto::times::DAY_US;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};

pub use crate::alerting::alerts::definitions::probe_of;
use crate::refusal::refused;
use crate::state::{State, audit, resource_key, shares};
use crate::table::Record;

/// Maximum number of news items in the cluster. At the limit, a new item replaces the oldest item
/// of the namespace with the most items.
pub const NEWS_KEPT: usize = 1_000;
/// Maximum number of news items in one namespace. A news item is an update about an incident,
/// written for the public status page.
pub const NAMESPACE_NEWS_KEPT: usize = 200;
/// How long an item without an incident can be current, so that a forgotten one goes away.
const CURRENT_DAYS_MAX: u64 = 31;

/// Returns the incident updates that people in a namespace wrote for the public status page, oldest
/// first.
pub fn of_namespace<'a>(state: &'a State, namespace: &str) -> Vec<&'a NewsRecord> {
    state.news.prefix(&key::prefix(&[namespace])).collect()
}

/// Adds, corrects or withdraws an incident update on the public status page.
pub(crate) fn publish(
    state: &mut State,
    command: &Command,
    op: &PublishNews,
) -> Result<(), Refused> {
    let until_us = current_until_us(state, op)?;
    let mut old = if op.number == 0 { begin(state, op)? } else { find(state, op)? };
    old.current_until_us = until_us.unwrap_or(old.current_until_us);
    let words = |headline: &str, text: &str| format!("{headline} {text}").trim().to_owned();
    let before = words(&old.headline, &old.text);
    let subject = match op.incident {
        0 => format!("News/{}", old.number),
        incident => format!("Incident/{incident}"),
    };
    if op.headline.is_empty() {
        audit::record_in(state, command, &op.namespace, "withdraw", &subject, &before, "");
        state.news.remove(&old.key());
        return Ok(());
    }
    let after = words(&op.headline, &op.text);
    let action = if until_us == Some(state.now()) { "end" } else { "publish" };
    audit::record_in(state, command, &op.namespace, action, &subject, &before, &after);
    state.news.put(NewsRecord { headline: op.headline.clone(), text: op.text.clone(), ..old });
    Ok(())
}

/// The new end of an item without an incident, if the command sets one.
fn current_until_us(state: &State, op: &PublishNews) -> Result<Option<i64>, Refused> {
    if op.incident != 0 {
        return Ok(None);
    }
    let length_us = op.current_for_us.unwrap_or(0);
    if length_us > CURRENT_DAYS_MAX * DAY_US as u64 || (length_us == 0 && op.number == 0) {
        let message =
            format!("news without an incident needs a duration of at most {CURRENT_DAYS_MAX}d");
        return Err(refused(RefusalCode::Invalid, message));
    }
    Ok(op.current_for_us.map(|us| state.now().saturating_add_unsigned(us)))
}

/// The name of the probe that a new item is about.
fn subject_probe<'a>(state: &'a State, op: &'a PublishNews) -> Result<&'a str, Refused> {
    let missing = |what: String| {
        refused(RefusalCode::NotFound, format!("namespace {} has no {what}", op.namespace))
    };
    if op.incident == 0 {
        let key = resource_key(ResourceKind::Probe.name(), &op.namespace, &op.probe);
        if !op.probe.is_empty() && state.resources.get(&key).is_none() {
            return Err(missing(format!("probe {:?}", op.probe)));
        }
        return Ok(&op.probe);
    }
    let prefix = key::prefix(&[&op.namespace]);
    let episode = state.episodes.prefix(&prefix).find(|episode| episode.number == op.incident);
    let probe = episode.and_then(|episode| probe_of(state, episode));
    probe.ok_or_else(|| missing(format!("incident {} of a probe", op.incident)))
}

fn find(state: &State, op: &PublishNews) -> Result<NewsRecord, Refused> {
    let mut all = of_namespace(state, &op.namespace).into_iter();
    let found = all.find(|news| news.number == op.number && news.incident == op.incident);
    found.cloned().ok_or_else(|| {
        let message = format!("incident {} has no news {}", op.incident, op.number);
        refused(RefusalCode::NotFound, message)
    })
}

/// Returns the record for a new incident update on the status page. The caller fills in the
/// headline and the text. If the namespace or the cluster already has its maximum number of
/// updates, removes an old update to make room.
fn begin(state: &mut State, op: &PublishNews) -> Result<NewsRecord, Refused> {
    if op.headline.is_empty() {
        let message = "the headline is missing: say what users notice".to_owned();
        return Err(refused(RefusalCode::Invalid, message));
    }
    let probe = subject_probe(state, op)?;
    let own = of_namespace(state, &op.namespace);
    let record = NewsRecord {
        namespace: op.namespace.clone(),
        number: own.last().map_or(1, |newest| newest.number + 1),
        incident: op.incident,
        probe: probe.to_owned(),
        at_us: state.now(),
        ..NewsRecord::default()
    };
    if own.len() >= NAMESPACE_NEWS_KEPT || state.news.len() >= NEWS_KEPT {
        let oldest = if own.len() < NAMESPACE_NEWS_KEPT {
            let all = state.news.iter().map(|news| (news.namespace.as_str(), news));
            shares::surplus(all, NEWS_KEPT - 1).first().copied()
        } else {
            own.first().copied()
        };
        if let Some(key) = oldest.map(Record::key) {
            state.news.remove(&key);
        }
    }
    Ok(record)
}
