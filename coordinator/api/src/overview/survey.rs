//! The survey is the part of the cluster status that is slow to compute, because it reads every
//! probe. It says whether each alert rule can reach a receiver. It also counts all runs as good,
//! bad, missed or pending.
//!
//! In a large cluster, the web pages show the result of an earlier survey instead of waiting for a
//! new one.

use probity_api::{Problem, ZoneGap};
use probity_coordinator_node::{Live, ProposeError};
use probity_core::account::AccountView;
use probity_core::admission::Change;
use probity_core::alerting::Unnotified;
use probity_core::alerting::incidents::dependencies;
use probity_core::alerting::reach::{self, Answers};
use probity_core::{State, has_older_jitter_limit};
use probity_proto::v1::Resource;
use probity_proto::{ResourceKind, key};

use crate::read::incremental::{StateReader, fold, fold_kind};
use crate::read::problems::{FirstLines, Found, LISTED_MAX};
use crate::read::scope::Scope;

/// The parts of the cluster status that are slow to compute, because they read all probes.
#[derive(Debug, Clone, Default)]
pub struct Survey {
    /// Warnings about how alerts are routed to receivers. Examples are a `Route` resource that
    /// matches no alert, and an alert that reaches no receiver.
    pub(crate) routing: Vec<Problem>,
    /// The warning about the probes that have no alert for an outage.
    pub(crate) unnotified: Option<String>,
    /// The note about the probes whose `maxJitter` is from an earlier release.
    pub(crate) jitter_note: Option<String>,
    /// The zones that checks lack.
    pub(crate) zone_gaps: Vec<ZoneGap>,
    /// The sum of the runs.
    pub runs: AccountView,
}

struct Routing {
    scope: Scope,
    answers: Answers,
    silent: FirstLines,
    /// The alerts in namespaces without any route, and the last of these namespaces.
    unrouted: (FirstLines, Option<String>),
    dead: FirstLines,
    unnotified: Unnotified,
    older_jitter_limits: Vec<String>,
}

/// Finds alerts that would reach no receiver, and `Route` resources that match no alert. Returns
/// a survey with only these problems, and the probes without an alert.
pub(crate) async fn routing_problems(
    node: &impl StateReader,
    scope: Scope,
) -> Result<Survey, ProposeError> {
    let answers = fold(node, |s| &s.outbox, Answers::default(), |all, _, _, row| all.add(row));
    let answers = answers.await?;
    let begin = |state: &State, _: &Live<'_>| Routing::begin(state, scope, answers);
    let mut routing = node.read_state("api::survey", begin).await?;
    for kind in [ResourceKind::Probe, ResourceKind::Route, ResourceKind::Slo] {
        routing = fold_kind(node, kind, routing, Routing::see).await?;
    }
    let mut found = Found::default();
    found.first(routing.dead, "routes match no alert");
    let (lines, last) = routing.unrouted;
    let start = found.0.len();
    found.first(lines, "alerts cannot notify anybody, because their namespaces have no Route");
    // The count of additional lines belongs to the same notice on the web pages.
    if let Some(line) = found.0[start..].last_mut() {
        line.unrouted = line.unrouted.take().or(last);
    }
    found.first(routing.silent, "problems of routes and alerts that cannot notify anybody");
    Ok(Survey {
        routing: found.0,
        unnotified: routing.unnotified.note(),
        jitter_note: jitter_note(&routing.older_jitter_limits),
        ..Survey::default()
    })
}

fn jitter_note(probes: &[String]) -> Option<String> {
    if probes.is_empty() {
        return None;
    }
    let mut names = probes[..probes.len().min(LISTED_MAX)].join(", ");
    if probes.len() > LISTED_MAX {
        names += &format!(" and {} more", probes.len() - LISTED_MAX);
    }
    Some(format!(
        "jitter is measured higher than in 0.7.0: compare the maxJitter of {names} with the \
         jitter in `probity describe`"
    ))
}

impl Routing {
    fn begin(state: &State, scope: Scope, mut answers: Answers) -> Routing {
        state.receiver_tests.iter().for_each(|test| answers.add_test(test));
        let mut silent = FirstLines::default();
        if scope.is_whole()
            && let Some(problem) = reach::silent_prober_alerts(state, &answers)
        {
            silent.add(|| problem);
        }
        Routing {
            scope,
            answers,
            silent,
            unrouted: Default::default(),
            dead: FirstLines::default(),
            unnotified: Unnotified::default(),
            older_jitter_limits: Vec::new(),
        }
    }

    fn see(&mut self, state: &State, _: &Live<'_>, resource: &Resource) {
        if !self.scope.may_read(&resource.namespace) {
            return;
        }
        if resource.kind == ResourceKind::Probe {
            self.unnotified.add(state, &Change::default(), resource);
        }
        if has_older_jitter_limit(state, resource) {
            self.older_jitter_limits.push(format!("{}/{}", resource.namespace, resource.name));
        }
        let mut rules = reach::of_resource(state, &Change::default(), resource, &self.answers);
        rules.retain(|rule| !rule.has_only_broken_receivers());
        if let Some(problem) = reach::dead_route(state, &Change::default(), resource) {
            self.dead.add(|| problem);
        }
        let may_read = |namespace: &str| self.scope.may_read(namespace);
        let needs = dependencies::warnings(state, &Change::default(), resource, may_read);
        let mut silent = reach::silent_rules(resource, &rules);
        if !silent.is_empty() && !has_route(state, &resource.namespace) {
            let (lines, last) = &mut self.unrouted;
            *last = Some(resource.namespace.clone());
            for note in silent.drain(..) {
                lines.add(|| Problem { unrouted: last.clone(), ..note.to_string().into() });
            }
        }
        for problem in silent.into_iter().chain(needs) {
            self.silent.add(|| problem.to_string());
        }
    }
}

fn has_route(state: &State, namespace: &str) -> bool {
    let routes = key::prefix(&[ResourceKind::Route.name(), namespace]);
    state.resources.prefix(&routes).next().is_some()
}
