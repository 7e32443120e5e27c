//! Finds the counts that a change of resources drops, so that `diff` and `apply` can warn of it.

use probity_proto::ResourceKind;
use probity_proto::units::HOUR_US;
use probity_proto::v1::*;

use super::objectives::{self, Lookup};
use super::{buckets, layout, packing, policy};
use crate::notes::Note;
use crate::state::resource_change::{After, Change};
use crate::state::{State, slos};
use crate::table::path_key;

/// The warnings for an SLO as it is after `change`. Other resources have none.
pub fn notes(state: &State, change: &Change<'_>, slo: &Resource) -> Vec<Note> {
    notes_since(state, change, slo, [&slo.namespace, &slo.name])
}

/// Like [`notes`], for an SLO that is stored under this namespace and name.
pub fn notes_since(
    state: &State,
    change: &Change<'_>,
    slo: &Resource,
    [namespace, name]: [&str; 2],
) -> Vec<Note> {
    let after = After { state, change };
    let get = after.lookup(&slo.namespace);
    if slo.kind != ResourceKind::Slo || get(ResourceKind::Slo, &slo.name).is_none() {
        return Vec::new();
    }
    let new = objectives::resolve(slo, &get);
    let note = |(old, _): (&Resource, &SloSpec)| {
        let ledger = state.ledgers.get(&path_key([&old.namespace, &old.name]))?;
        let own = old.name.strip_prefix(name);
        let same = new.iter().find(|new| new.name.strip_prefix(slo.name.as_str()) == own);
        let spec = same.and_then(slos::spec_of);
        let why = why(state, &get, ledger, spec)?;
        Some(Note::new("warning: this drops counts of ", "SLO", &old.name, format!(": {why}")))
    };
    let old = slos::objectives_of(state, namespace, name);
    old.filter(|(_, spec)| spec.group.is_none()).filter_map(note).collect()
}

fn why<'a>(
    state: &State,
    get: &impl Lookup<'a>,
    ledger: &LedgerRecord,
    spec: Option<&SloSpec>,
) -> Option<&'static str> {
    let hourly = buckets::with_width(ledger, HOUR_US)?;
    let oldest = packing::all(hourly).find(|hour| hour.good > 0 || hour.bad > 0)?;
    let Some(spec) = spec else { return Some("no objective has this name any more") };
    let (_, keeps_counts) =
        layout::next_feed(state, get, Some(ledger), spec, buckets::step_us(ledger));
    if !keeps_counts && spec.indicator.is_some() {
        return Some(
            "a new query, source, calendar or way to count starts the budget again, with the \
             past that the source still has",
        );
    }
    if !keeps_counts {
        return Some("a new way to count starts the budget again");
    }
    if ledger.feed.as_ref().is_some_and(|f| !f.groups.is_empty() && f.group_by != spec.group_by) {
        return Some("the budgets of the present groups end");
    }
    let policy = policy::in_force(spec, get(ResourceKind::BurnRatePolicy, &spec.policy));
    let kept = layout::hours_kept(spec, &policy.unwrap_or_default().rules);
    let is_cut = oldest.index + u64::from(kept) < buckets::index_of(state.now(), HOUR_US);
    (is_cut && spec.window_us < ledger.window_us)
        .then_some("the shorter window forgets the oldest hours")
}
