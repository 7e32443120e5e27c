//! The groups of an objective: one further objective for each value of some labels.
//!
//! The leader finds the values while it reads the whole objective, whose feed lists the groups. A
//! group has its own ledger and alerts. It shares the progress and the health of the source, so a
//! group without series has no traffic, and does not lack data.

use probity_proto::units::HOUR_US;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::{buckets, layout, ledger, packing};
use crate::state::State;
use crate::state::slos::{self, GROUP_MARK, SEPARATOR};
use crate::table::{Key, Record, path_key};

/// Limit for the groups of one objective. Further values share one more group.
pub const GROUPS_MAX: usize = 200;
/// No group is added to a cluster with so many objectives and groups, except the shared ones.
const CLUSTER_MAX: usize = 10_000;
/// Limit for the part of a group's name that comes from its labels.
const NAME_BYTES_MAX: usize = 63;
/// The name of the group for the values above the limits.
const REST: &str = "other_groups";

/// How many more groups an objective can get.
pub fn room(state: &State, feed: &Feed) -> usize {
    let named = feed.groups.values().filter(|group| !group.labels.is_empty()).count();
    GROUPS_MAX.saturating_sub(named).min(CLUSTER_MAX.saturating_sub(state.objectives.len()))
}

fn feed_of<'a>(state: &'a State, namespace: &str, name: &str) -> Option<&'a Feed> {
    state.ledgers.get(&path_key([namespace, name]))?.feed.as_ref()
}

/// Returns the ledger of a group of the objective `whole`. Adds the group if it is new and fits.
pub(crate) fn admit(
    state: &mut State,
    namespace: &str,
    whole: &str,
    group: &SloGroup,
) -> Option<Key> {
    let feed = feed_of(state, namespace, whole).filter(|feed| !feed.group_by.is_empty())?;
    if let Some((name, _)) = feed.groups.iter().find(|(_, known)| *known == group) {
        return Some(path_key([namespace, name]));
    }
    if !group.labels.is_empty() && room(state, feed) == 0 {
        return None;
    }
    let plain = format!("{whole}{SEPARATOR}{}", own_name(group));
    let numbered = (2..GROUPS_MAX + 3).map(|number| format!("{plain}-{number}"));
    let name =
        [plain.clone()].into_iter().chain(numbered).find(|n| !feed.groups.contains_key(n))?;
    let progress = progress(feed);
    let feed = state.ledgers.get_mut(&path_key([namespace, whole]))?.feed.as_mut()?;
    feed.groups.insert(name.clone(), group.clone());
    let key = path_key([namespace, &name]);
    if state.ledgers.holds(&key) {
        // An earlier group with this name may have had other labels.
        ledger::forget(state, &key);
    }
    let spec = put_objective(state, namespace, whole, &name, group)?;
    layout::ensure(state, namespace, &name, &spec);
    set_progress(state, &key, &progress);
    Some(key)
}

/// `route_api-cart` for `route="/api/cart"`. A letter outside ASCII is written as its code point.
fn own_name(group: &SloGroup) -> String {
    if group.labels.is_empty() {
        return REST.to_owned();
    }
    let spell = |c: char| match c.is_ascii() {
        true => c.to_string(),
        false => format!("u{:04x}", u32::from(c)),
    };
    let slug = |text: &String| {
        let text: String = text.chars().map(spell).collect();
        let words = text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|w| !w.is_empty());
        let mut slug = words.collect::<Vec<_>>().join("-").to_ascii_lowercase();
        slug.truncate(NAME_BYTES_MAX - 1);
        match text.as_str() {
            "" => "none".to_owned(),
            "/" => "root".to_owned(),
            _ => slug,
        }
    };
    let texts = group.labels.iter().flat_map(|(name, value)| [name, value]);
    let mut name = texts.map(slug).collect::<Vec<_>>().join(&GROUP_MARK.to_string());
    name.truncate(NAME_BYTES_MAX);
    name
}

fn put_objective(
    state: &mut State,
    namespace: &str,
    whole: &str,
    name: &str,
    group: &SloGroup,
) -> Option<SloSpec> {
    let (resource, spec) = slos::find(state, namespace, whole)?;
    let spec = SloSpec { group_by: Vec::new(), group: Some(group.clone()), ..spec.clone() };
    let mut slo =
        Resource { name: name.to_owned(), spec: Some(Spec::Slo(spec.clone())), ..resource.clone() };
    // The labels of the SLO win, because routes rely on them.
    for (label, value) in group.labels.iter().filter(|(_, value)| !value.is_empty()) {
        slo.labels.entry(label.clone()).or_insert_with(|| value.clone());
    }
    let record = ObjectiveRecord { slo: Some(slo) };
    state.index.add_objective(&record);
    state.objectives.put(record);
    Some(spec)
}

/// Makes the objectives of the groups again after a change of `whole`. Returns their names.
pub(crate) fn restore(state: &mut State, namespace: &str, whole: &str) -> Vec<String> {
    let groups = feed_of(state, namespace, whole).map(|feed| feed.groups.clone());
    let mut groups = groups.unwrap_or_default();
    groups.retain(|name, group| put_objective(state, namespace, whole, name, group).is_some());
    groups.into_keys().collect()
}

/// The part of an objective's feed that its groups share.
fn progress(feed: &Feed) -> Feed {
    Feed {
        read_from_us: feed.read_from_us,
        read_until_us: feed.read_until_us,
        data_until_us: feed.data_until_us,
        error: feed.error.clone(),
        partial_time: feed.partial_time,
        partial: feed.partial.clone(),
        impossible: feed.impossible.clone(),
        counting: feed.counting,
        late_us: feed.late_us,
        ..Feed::default()
    }
}

fn set_progress(state: &mut State, key: &str, progress: &Feed) {
    let now = state.now();
    ledger::update(state, key, |ledger| {
        let Feed { unit, revision, fingerprint, excluded, late_counts, .. } =
            ledger.feed.take().unwrap_or_default();
        ledger.feed =
            Some(Feed { unit, revision, fingerprint, excluded, late_counts, ..progress.clone() });
        ledger.judge_at_us = ledger.judge_at_us.min(now);
    });
}

/// Passes a read of `whole` on to its groups, and has their rules evaluated.
pub(crate) fn follow(state: &mut State, namespace: &str, whole: &str) {
    let Some(feed) = feed_of(state, namespace, whole) else { return };
    let progress = progress(feed);
    let keys: Vec<Key> = feed.groups.keys().map(|name| path_key([namespace, name])).collect();
    keys.iter().for_each(|key| set_progress(state, key, &progress));
}

/// Removes the ledger `key` if it belongs to a group that has counted nothing for a whole window.
/// Returns the namespace and the name of that group.
pub(crate) fn expire(state: &mut State, key: &str) -> Option<(String, String)> {
    let ledger = state.ledgers.get(key)?;
    let (whole, _) = slos::split_group(&ledger.slo)?;
    let from_us = ledger.feed.as_ref()?.data_until_us - ledger.window_us as i64;
    let hourly = buckets::with_width(ledger, HOUR_US)?;
    if packing::since(hourly, buckets::index_of(from_us, HOUR_US)).any(|h| h.good > 0 || h.bad > 0)
    {
        return None;
    }
    let whole = path_key([&ledger.namespace, whole]);
    let gone = (ledger.namespace.clone(), ledger.slo.clone());
    state.ledgers.get_mut(&whole)?.feed.as_mut()?.groups.remove(&gone.1);
    let objective = state.objectives.remove(key)?;
    state.index.remove_objective(&objective);
    ledger::forget(state, &objective.key());
    Some(gone)
}
