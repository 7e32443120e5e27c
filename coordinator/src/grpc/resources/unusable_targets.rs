//! Decides about resources that earlier releases accepted, but that cannot work: for example a
//! target that can never work, an assertion that cannot fail, or a scenario with an unknown alert.
//! A new or changed one is rejected. One that is stored already only gets a warning, so that files
//! of earlier releases still apply.

use std::collections::BTreeMap;

use probity_core::admission::{AdmissionProblem, Change};
use probity_core::slo::objectives;
use probity_core::{Record, State, gameday, resource_key};
use probity_proto::ResourceKind;
use probity_proto::v1::Resource;
use probity_proto::v1::resource::Spec;
use probity_resources::{ParsedResource, Problem};

use super::change_report::key_of;

/// Limit for the problems in a reply, and for its warnings.
const REPORTED_MAX: usize = 100;

/// The problems of a change that count only in new or changed resources.
#[derive(Default)]
pub(crate) struct UnusableTargets {
    /// The key is the index of the resource in the change.
    by_resource: BTreeMap<usize, Vec<Problem>>,
    /// The indexes of the resources that are stored as they are.
    unchanged: Vec<usize>,
    refused: usize,
}

impl UnusableTargets {
    pub(crate) fn of(resources: &[ParsedResource]) -> UnusableTargets {
        let found = resources.iter().map(ParsedResource::problems_if_new).enumerate();
        let by_resource = found.filter(|(_, problems)| !problems.is_empty()).collect();
        UnusableTargets { by_resource, ..UnusableTargets::default() }
    }

    /// Returns the problems for which the resource with this index is refused.
    pub(crate) fn review(
        &mut self,
        state: &State,
        change: &Change<'_>,
        sources: &[ParsedResource],
        index: usize,
    ) -> Vec<AdmissionProblem> {
        let new = &change.puts[index];
        if let (Some(Spec::Scenario(_)), Some(source)) = (&new.spec, sources.get(index)) {
            let unknown = gameday::unknown_alerts(state, change, new).into_iter();
            let problems = unknown.map(|p| source.problem(&p.path, p.message, p.hint));
            self.by_resource.insert(index, problems.chain(source.problems_if_new()).collect());
        }
        if let (Some(Spec::Slo(_)), Some(source)) = (&new.spec, sources.get(index)) {
            self.by_resource.insert(index, problems_of_slo(state, change, new, source));
        }
        let Some(problems) = self.by_resource.get(&index) else { return Vec::new() };
        // Releases differ in how they store a document, and in the defaults that they fill in.
        let is_same = |old: &Resource| {
            old.labels == new.labels
                && (old.spec == new.spec || old.document_json == new.document_json)
        };
        if state.resources.get(&new.key()).is_some_and(is_same) {
            self.unchanged.push(index);
            return Vec::new();
        }
        let reported = &problems[..problems.len().min(REPORTED_MAX - self.refused)];
        self.refused += reported.len();
        let refusal = |problem: &Problem| AdmissionProblem {
            key: key_of(new),
            path: problem.path.clone(),
            message: problem.message.clone(),
            hint: problem.hint.clone(),
            referrer: None,
        };
        reported.iter().map(refusal).collect()
    }

    /// Forgets the results of [`UnusableTargets::review`].
    pub(crate) fn start_again(&mut self) {
        self.unchanged.clear();
        self.refused = 0;
    }

    /// The problems of the unchanged resources.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = &Problem> {
        self.unchanged.iter().filter_map(|i| self.by_resource.get(i)).flatten().take(REPORTED_MAX)
    }
}

/// The problems in the document of an SLO, or else in the alert policies that it refers to.
fn problems_of_slo(
    state: &State,
    change: &Change<'_>,
    slo: &Resource,
    source: &ParsedResource,
) -> Vec<Problem> {
    let own = source.problems_if_new();
    let Some(Spec::Slo(spec)) = &slo.spec else { return own };
    if !own.is_empty() {
        return own;
    }
    let get = |kind: ResourceKind, name: &str| {
        let stored = || state.resources.get(&resource_key(kind.name(), &slo.namespace, name));
        change.put(kind.name(), &slo.namespace, name).or_else(stored)
    };
    let problem = |name: String| {
        let message = format!("AlertPolicy {name:?} never alerts");
        source.problem("spec.alertPolicies", message, "give it a burnrate condition with op: gte")
    };
    objectives::ineffective_policies(spec, &get).into_iter().map(problem).collect()
}
