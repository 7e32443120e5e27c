//! Whether an alert can reach a receiver.
//!
//! The labels of an alert decide which routes match the alert, and each route names receivers.
//! Before an alert fires, this module can tell which receivers would be notified, what each
//! receiver answered last, and what prevents a notification. `apply`, `status`, `slo explain`,
//! `alert explain` and game days all use this module. Its results depend only on the replicated
//! state.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use probity_proto::ResourceKind;
use probity_proto::last_release::sentences;
use probity_proto::suggested;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{key, severity};

use crate::alerting::alerts::catalog::{self, BuiltInAlert};
use crate::alerting::alerts::definitions;
use crate::alerting::alerts::regional;
use crate::alerting::forecast::matchable;
use crate::alerting::recipients::{routes, who};
use crate::checks::{self, assign, prober_state};
use crate::notes::Note;
use crate::state::hosts;
use crate::state::resource_change::{After, Change};
use crate::state::{State, resource_key};
use crate::table::{Key, pair_key, path_key};

/// The result of the newest attempt to notify a receiver.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Answer {
    /// When the receiver answered.
    pub at_us: i64,
    /// The status code of the receiver's response, such as HTTP 200. It is 0 if the receiver did
    /// not respond.
    pub status: u32,
    /// Why the notification was not delivered. It is empty if the receiver accepted it.
    pub error: String,
}

impl Answer {
    fn new(at_us: i64, status: u32, error: &str) -> Answer {
        let error = if sentences::is_unconfirmed(error) { "" } else { error };
        Answer { at_us, status, error: error.to_owned() }
    }
}

/// For each receiver, the result of the latest attempt to notify it.
#[derive(Debug, Clone, Default)]
pub struct Answers(BTreeMap<Key, Answer>);

impl Answers {
    /// Collects, for each receiver, the result of the latest attempt to notify it. This scans the
    /// whole outbox and all test notifications.
    pub fn of(state: &State) -> Answers {
        let mut answers = Answers::default();
        state.outbox.iter().for_each(|row| answers.add(row));
        state.receiver_tests.iter().for_each(|test| answers.add_test(test));
        answers
    }

    /// Records the result of the last attempt to deliver this notification. Does nothing if a newer
    /// result is already recorded for its receiver.
    pub fn add(&mut self, row: &OutboxRecord) {
        if row.attempted_at_us == 0 {
            return;
        }
        // A delivery also has an error if only some replicas of an Alertmanager accepted it.
        let failed = row.attempts > 0 || row.delivered_revision == 0;
        let error = if failed { &row.last_error } else { "" };
        let answer = Answer::new(row.attempted_at_us, row.last_status, error);
        self.keep_newest(path_key([&row.namespace, &row.receiver]), answer);
    }

    /// Records the result of a test notification. Does nothing if a newer result is already
    /// recorded for the tested receiver.
    pub fn add_test(&mut self, test: &ReceiverTestRecord) {
        if let Some(answer) = &test.answer {
            let key = path_key([&test.namespace, &test.receiver]);
            let ReceiverAnswer { at_us, status, error } = answer;
            self.keep_newest(key, Answer::new(*at_us, *status, error));
        }
    }

    /// Returns the error of a test notification that failed. Returns `None` if the test succeeded,
    /// or if Probity has tried to notify the receiver again since the test.
    pub fn failed_test(&self, test: &ReceiverTestRecord) -> Option<&str> {
        let newest = self.get(&test.namespace, &test.receiver)?;
        let is_newest = test.answer.as_ref().is_some_and(|answer| answer.at_us == newest.at_us);
        (is_newest && !newest.error.is_empty()).then_some(newest.error.as_str())
    }

    fn keep_newest(&mut self, receiver: Key, answer: Answer) {
        let newest = self.0.entry(receiver).or_default();
        if newest.at_us <= answer.at_us {
            *newest = answer;
        }
    }

    /// The newest result of a receiver.
    pub fn get(&self, namespace: &str, receiver: &str) -> Option<&Answer> {
        self.0.get(&path_key([namespace, receiver]))
    }
}

/// A receiver that an alert would be sent to, and whether notifications can reach it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceiverReach {
    /// The name of the receiver.
    pub name: String,
    /// Whether a `Receiver` resource with this name exists.
    pub exists: bool,
    /// The result of the latest attempt to notify this receiver, including test notifications.
    /// `None` if no attempt is on record.
    pub last: Option<Answer>,
    /// Why no coordinator can notify the receiver now, such as a missing secret.
    pub problem: Option<String>,
}

impl ReceiverReach {
    /// Describes a stored receiver.
    pub fn of(state: &State, receiver: &Resource, answers: &Answers) -> ReceiverReach {
        let Resource { namespace, name, .. } = receiver;
        ReceiverReach {
            name: name.clone(),
            exists: true,
            last: answers.get(namespace, name).cloned(),
            problem: problem_of(state, namespace, name),
        }
    }

    /// Why the next notification will probably fail.
    pub fn failure(&self) -> Option<&str> {
        let last = self.last.as_ref().map(|last| last.error.as_str());
        self.problem.as_deref().or(last).filter(|error| !error.is_empty())
    }
}

/// Returns the reason why a receiver is unusable, but only if all coordinators report it as
/// unusable. If their reasons differ, the reason comes from the first coordinator in
/// `state.members`.
fn problem_of(state: &State, namespace: &str, receiver: &str) -> Option<String> {
    let mut errors = state.members.iter().map(|member| {
        let is_it = |u: &&UnusableReceiver| u.receiver == receiver && u.namespace == namespace;
        member.unusable_receivers.iter().find(is_it).map(|unusable| &unusable.error)
    });
    let first = errors.next()??;
    errors.all(|error| error.is_some()).then(|| first.clone())
}

/// The routes that match an alert rule, and the receivers that the rule would notify.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuleReach {
    /// The name of the rule.
    pub rule: String,
    /// The labels of its alert.
    pub labels: BTreeMap<String, String>,
    /// The names of the routes that match.
    pub routes: Vec<String>,
    /// The receivers of these routes.
    pub receivers: Vec<ReceiverReach>,
    /// Why no receiver can be notified; `None` if one can.
    pub obstacle: Option<Obstacle>,
}

impl RuleReach {
    /// Whether the rule has receivers, and all of them fail. The status names each by itself.
    pub fn has_only_broken_receivers(&self) -> bool {
        let existing = || self.receivers.iter().filter(|receiver| receiver.exists);
        existing().next().is_some() && existing().all(|receiver| receiver.failure().is_some())
    }
}

/// A reason why an alert or a route cannot notify any receiver, and how to fix it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Obstacle {
    /// Why no receiver can be notified.
    pub reason: String,
    /// How to fix the problem: a command to run, or a line to change.
    pub fix: String,
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.reason, self.fix)
    }
}

/// Returns the routes and receivers for each alert rule of `resource`, as they will be after
/// `change` is applied. The result is empty unless `resource` is an SLO, a probe or a scenario.
pub fn of_resource(
    state: &State,
    change: &Change<'_>,
    resource: &Resource,
    answers: &Answers,
) -> Vec<RuleReach> {
    let after = After { state, change };
    match &resource.spec {
        Some(Spec::Slo(_)) => of_rules(&after, resource, answers),
        Some(Spec::Probe(spec)) => of_probe(&after, resource, spec, answers),
        Some(Spec::Scenario(_)) => {
            let reach = |labels| of_alert(&after, &resource.namespace, "failed", labels, answers);
            Vec::from_iter(matchable::of_schedule(resource).map(|[failed, _]| reach(failed)))
        }
        _ => Vec::new(),
    }
}

fn of_probe(
    after: &After<'_>,
    resource: &Resource,
    spec: &ProbeSpec,
    answers: &Answers,
) -> Vec<RuleReach> {
    if spec.alerts.is_empty() {
        return Vec::new();
    }
    let blind = (!after.change.puts(resource)).then(|| blind_probe(after.state, resource));
    let blind = blind.flatten();
    let mut rules = of_rules(after, resource, answers);
    for rule in rules.iter_mut().filter(|rule| rule.obstacle.is_none()) {
        rule.obstacle.clone_from(&blind);
    }
    rules
}

/// Returns an obstacle if all runs of a probe are missed, for example because a secret is missing.
/// A missed run is not a failure, so such a probe cannot alert on an outage.
fn blind_probe(state: &State, probe: &Resource) -> Option<Obstacle> {
    /// Maximum number of checks that are examined. A probe can have thousands, but a few are
    /// enough, because all of them need the same secrets and rights.
    const CHECKS: usize = 3;
    /// A probe counts as blind only if each prober has missed this many runs in a row. A prober
    /// that has just started may miss a run or two.
    const MISSED_RUNS: u32 = 3;
    let Resource { namespace, name, .. } = probe;
    let mut votes = checks::records_of_probe(state, namespace, name)
        .take(CHECKS)
        .flat_map(|check| assign::of_check(state, &check.check).filter(|a| a.until_us == 0))
        .map(|a| state.voters.get(&pair_key(&a.check, &a.prober)))
        .map(|vote| vote.filter(|vote| prober_state::of(vote).has_missed(MISSED_RUNS)));
    let first = votes.next()??;
    votes.all(|vote| vote.is_some()).then(|| Obstacle {
        reason: format!("each run of the probe is missed ({})", first.last_reason().label()),
        fix: format!("`{}` shows why", suggested::describe_probe(name, namespace)),
    })
}

/// Returns the routes and receivers of each alert rule of an SLO or a probe.
fn of_rules(after: &After<'_>, resource: &Resource, answers: &Answers) -> Vec<RuleReach> {
    let reach =
        |(rule, labels): (String, _)| of_alert(after, &resource.namespace, &rule, labels, answers);
    definitions::labels_by_target(after, resource).into_iter().map(reach).collect()
}

/// Like the rules of a probe, for their tickets about too few zones. One zone has none.
pub fn of_zone_tickets(state: &State, probe: &Resource, answers: &Answers) -> Vec<RuleReach> {
    let after = After { state, change: &Change::default() };
    let mut rules = definitions::labels_by_target(&after, probe);
    rules.retain(|(_, labels)| regional::has_ticket(labels) && hosts::has_zones(state));
    let reach = |(rule, mut labels): (String, _)| {
        regional::mark(&mut labels);
        of_alert(&after, &probe.namespace, &regional::name(&rule), labels, answers)
    };
    rules.into_iter().map(reach).collect()
}

fn of_alert(
    after: &After<'_>,
    namespace: &str,
    rule: &str,
    labels: BTreeMap<String, String>,
    answers: &Answers,
) -> RuleReach {
    let all_routes = key::prefix(&[ResourceKind::Route.name(), namespace]);
    let has_routes = after.with_prefix(&all_routes).next().is_some();
    let matching = routes::matching(after, namespace, &labels).into_iter();
    let routes = matching.map(|(resource, _)| resource.name.clone()).collect();
    let reach = |name: String| ReceiverReach {
        exists: after.get(ResourceKind::Receiver.name(), namespace, &name).is_some(),
        last: answers.get(namespace, &name).cloned(),
        problem: problem_of(after.state, namespace, &name),
        name,
    };
    let receivers: Vec<_> = who::of(after, namespace, &labels).into_keys().map(reach).collect();
    let severity = labels.get("severity").map_or("", String::as_str);
    let obstacle = match receivers.is_empty() {
        true => Some(no_route(namespace, severity, has_routes)),
        false => no_working_receiver(namespace, &receivers),
    };
    RuleReach { rule: rule.to_owned(), labels, routes, receivers, obstacle }
}

fn no_route(namespace: &str, severity: &str, has_routes: bool) -> Obstacle {
    let (reason, fix) = if has_routes {
        (
            format!("no Route in namespace {namespace} matches alerts with severity {severity}"),
            format!(
                "apply a Route with `match: {{severity: {severity}}}` (see `probity explain route`)"
            ),
        )
    } else {
        (
            format!("namespace {namespace} has no Route"),
            "apply a Receiver and a Route that names it (see `probity explain route`)".to_owned(),
        )
    };
    Obstacle { reason, fix }
}

fn no_working_receiver(namespace: &str, receivers: &[ReceiverReach]) -> Option<Obstacle> {
    if receivers.iter().any(|r| r.exists && r.failure().is_none()) {
        return None;
    }
    let first = receivers.iter().find(|r| r.exists).or(receivers.first())?;
    let name = &first.name;
    let (reason, fix) = match (first.exists, first.failure()) {
        (true, Some(error)) => {
            let verb = if first.problem.is_some() {
                "cannot be notified"
            } else {
                "did not accept the last notification"
            };
            (
                format!("receiver {name} {verb}: {error}"),
                format!("correct it, then `{}`", suggested::test_receiver(name, namespace)),
            )
        }
        _ => (
            format!("receiver {name} does not exist"),
            format!("apply a Receiver with the name {name} (see `probity explain receiver`)"),
        ),
    };
    Some(Obstacle { reason, fix })
}

/// Returns warnings about the alert rules that cannot notify any receiver. Rules that fail for the
/// same reason share one warning. `resource` is the SLO or probe that owns the rules.
pub fn silent_rules(resource: &Resource, rules: &[RuleReach]) -> Vec<Note> {
    let mut by_reason: BTreeMap<&Obstacle, Vec<&str>> = BTreeMap::new();
    for rule in rules {
        if let Some(obstacle) = &rule.obstacle {
            let names = by_reason.entry(obstacle).or_default();
            names.push(&rule.rule);
            names.dedup();
        }
    }
    let line = |(obstacle, rules): (&Obstacle, Vec<&str>)| {
        let (noun, rules) = (if rules.len() == 1 { "alert" } else { "alerts" }, rules.join(", "));
        let kind = if resource.kind == ResourceKind::Probe {
            "probe"
        } else if resource.kind == ResourceKind::Scenario {
            "scenario"
        } else {
            "SLO"
        };
        let problem = format!(" cannot notify anybody: {obstacle}");
        Note::new(&format!("{noun} {rules} of "), kind, &resource.name, problem)
    };
    by_reason.into_iter().map(line).collect()
}

/// Returns warnings if `change` would cut off alert rules of `resource` from all their receivers.
/// `resource` is an SLO or a probe. A rule that already notifies nobody causes no warning.
pub fn silenced_rules(
    state: &State,
    change: &Change<'_>,
    resource: &Resource,
    answers: &Answers,
) -> Vec<Note> {
    if change.deletes(resource) {
        return Vec::new();
    }
    let mut after = of_resource(state, change, resource, answers);
    if after.iter().all(|rule| rule.obstacle.is_none()) {
        return Vec::new();
    }
    let before = of_resource(state, &Change::default(), resource, answers);
    let could_notify =
        |rule: &RuleReach| before.iter().any(|old| old.rule == rule.rule && old.obstacle.is_none());
    after.retain(could_notify);
    silent_rules(resource, &after)
}

/// Returns a warning if a route will match no alert after `change` is applied.
pub fn dead_route(state: &State, change: &Change<'_>, resource: &Resource) -> Option<String> {
    let Some(Spec::Route(route)) = &resource.spec else { return None };
    let (name, namespace) = (&resource.name, resource.namespace.as_str());
    let unmatched = matchable::unmatched(state, change, namespace, &route.r#match)?;
    let possible = match unmatched.only_label() {
        Some("severity") => severities(&After { state, change }, namespace).collect(),
        Some("namespace") => BTreeSet::from([namespace]),
        _ => BTreeSet::new(),
    };
    let label = unmatched.only_label().unwrap_or_default();
    // A policy with this severity is enough: its SLOs can be applied later.
    if route.r#match.get(label).is_some_and(|value| possible.contains(value.as_str())) {
        return None;
    }
    let others: Vec<String> = possible.iter().map(|value| format!("`{label}: {value}`")).collect();
    let fix = match others.is_empty() {
        true => String::new(),
        false => format!("; change it to {}", others.join(" or ")),
    };
    Some(format!("route {name} matches no alert: {unmatched}{fix}"))
}

/// Returns the severities that alerts in a namespace can have. These are the severities used by the
/// namespace's burn rate policies and probes, plus the defaults `page` and `ticket`. Probity's
/// built-in alerts need no extra entry, because they use a default.
fn severities<'a>(after: &After<'a>, namespace: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let policies =
        after.with_prefix(&key::prefix(&[ResourceKind::BurnRatePolicy.name(), namespace]));
    let probes = after.with_prefix(&key::prefix(&[ResourceKind::Probe.name(), namespace]));
    let of_resource = |resource: &'a Resource| -> Vec<&'a str> {
        match &resource.spec {
            Some(Spec::BurnRatePolicy(policy)) => {
                let rules = policy.rules.iter().map(BurnRateRule::severity_text);
                rules.chain(policy.no_data.iter().map(NoDataRule::severity_text)).collect()
            }
            Some(Spec::Probe(probe)) => probe.alerts.iter().map(|a| a.severity.as_str()).collect(),
            _ => Vec::new(),
        }
    };
    let own = [severity::PAGE, severity::TICKET].into_iter();
    own.chain(policies.chain(probes).flat_map(of_resource))
}

/// Returns a warning if the resource is a receiver that has not been notified or tested yet.
pub fn untested_receiver(resource: &Resource, answers: &Answers) -> Option<String> {
    let (name, namespace) = (&resource.name, &resource.namespace);
    (resource.kind == ResourceKind::Receiver && answers.get(namespace, name).is_none()).then(|| {
        let test = suggested::test_receiver(name, namespace);
        format!("receiver {name} was never notified: `{test}` shows whether it works")
    })
}

/// Returns a warning if an alert about a prober has no receiver. The warning gives the reason.
///
/// Never warns if the cluster has no `Route` resources, because such a cluster is not meant to send
/// notifications.
pub fn silent_prober_alerts(state: &State, answers: &Answers) -> Option<String> {
    let has_routes =
        state.resources.prefix(&key::prefix(&[ResourceKind::Route.name()])).next().is_some();
    if state.probers.is_empty() || !has_routes {
        return None;
    }
    let namespace = catalog::PROBER_NAMESPACE;
    let mut labels = BuiltInAlert::ProberSilent { prober: "" }.labels();
    // The sample stands for any prober.
    labels.remove("prober");
    let after = After { state, change: &Change::default() };
    let reach = of_alert(&after, namespace, "silent", labels, answers);
    if reach.has_only_broken_receivers() {
        return None;
    }
    let obstacle = reach.obstacle?;
    Some(format!("alerts about probers cannot notify anybody: {obstacle}"))
}

/// Returns a warning if `resource` is a receiver that no `Route` resource refers to. Looks at the
/// routes as they will be once `change` is applied.
pub fn unused_receiver(state: &State, change: &Change<'_>, resource: &Resource) -> Option<String> {
    let (name, namespace) = (&resource.name, &resource.namespace);
    let after = After { state, change };
    let mut routes = after.routes(namespace, |index| index.naming(namespace, name));
    (resource.kind == ResourceKind::Receiver && routes.next().is_none()).then(|| {
        format!(
            "receiver {name} gets no alerts: no Route in namespace {namespace} names it; apply a \
             Route with `receivers: [{name}]`"
        )
    })
}

/// Returns why the alert `SLO/RULE` or `PROBE/RULE` cannot notify any receiver now.
pub(crate) fn obstacle_of(state: &State, namespace: &str, alert: &str) -> Option<Obstacle> {
    of_name(state, namespace, alert)?.obstacle
}

/// Returns the routes and receivers of the alert `SLO/RULE` or `PROBE/RULE`.
pub(crate) fn of_name(state: &State, namespace: &str, alert: &str) -> Option<RuleReach> {
    let (name, rule) = alert.split_once('/')?;
    let answers = Answers::of(state);
    let probe = state.resources.get(&resource_key(ResourceKind::Probe.name(), namespace, name));
    let resources = [crate::slo::find(state, namespace, name).map(|(slo, _)| slo), probe];
    let rules = resources.into_iter().flatten().flat_map(|resource| {
        of_resource(state, &Change::default(), resource, &answers).into_iter()
    });
    rules.into_iter().find(|r| r.rule == rule)
}
