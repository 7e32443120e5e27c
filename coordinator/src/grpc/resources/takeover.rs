//! Keeps a file from replacing a probe of the browser by accident.
//!
//! `probity add` and the browser both choose names, so two targets can get the same one. No file
//! has a copy of the browser's probe, and its target would no longer be watched.

use std::collections::BTreeSet;

use probity_core::admission::AdmissionProblem;
use probity_core::{Record, State};
use probity_proto::lower;
use probity_proto::v1::Resource;
use probity_proto::v1::resource::Spec;

use super::change_report::key_of;

/// Refuses the probe of a file if it lacks a target of the browser's probe with its name.
pub(crate) fn problem(
    state: &State,
    new: &Resource,
    from_browser: bool,
) -> Option<AdmissionProblem> {
    let stored = state.resources.get(&new.key())?;
    if from_browser || !stored.from_browser {
        return None;
    }
    let lost = (&targets(stored) - &targets(new)).pop_first()?;
    Some(AdmissionProblem {
        key: key_of(new),
        path: "metadata.name".to_owned(),
        message: format!("probe {:?} was made in the browser, and watches {lost}", new.name),
        hint: "choose another name, keep that target, or delete that probe first".to_owned(),
        referrer: None,
    })
}

fn targets(resource: &Resource) -> BTreeSet<String> {
    let Some(Spec::Probe(probe)) = &resource.spec else { return BTreeSet::new() };
    let kinds =
        probe.targets.iter().filter_map(|target| lower::check_spec(probe, target).ok()?.kind);
    kinds.map(|kind| lower::describe(&kind).1).collect()
}
