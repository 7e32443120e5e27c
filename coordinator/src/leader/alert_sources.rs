//! Asks the Alertmanagers in a scenario's `alertSources` for their alerts, Prometheus for the
//! values of its queries, and Kubernetes for the labels and readiness of its pods. Commits the
//! answers.
//!
//! The leader asks before a game day starts, and each second while it runs. It commits unchanged
//! answers too, because the core takes an old answer as unknown. Requests take the way of
//! notifications, with the same address policy, secrets, proxy and TLS.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use probity_coordinator_node::{Live, Node, dates};
use probity_core::State;
use probity_core::bounds::NAME_BYTES_MAX;
use probity_error::Error;
use probity_proto::footprint;
use probity_proto::severity::is_urgent;
use probity_proto::text::{printable, shorten};
use probity_proto::v1::command::Op;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::*;
use probity_rpc::redact::Redactor;
use probity_server::beat;
use serde::Deserialize;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::prometheus::client::Client;
use super::{alertmanager_routes, promql_conditions};
use crate::egress::{encode, host_of};
use crate::notify::endpoints::{Endpoint, Endpoints};
use crate::notify::http_endpoint::HttpEndpoint;
use crate::notify::receivers::alertmanager_labels;
use crate::pods::labels::Guard;
use crate::pods::ready;

const ASK_EVERY: Duration = Duration::from_secs(1);
/// The time for one replica, including the lookup of its name.
const TIMEOUT: Duration = Duration::from_secs(4);

/// The path that lists the alerts that are neither silenced nor inhibited.
const ACTIVE: &str = "alerts?silenced=false&inhibited=false";
/// One more than a report lists, so that it can say that some are left out.
const UNNAMED_MAX: usize = 101;

/// The clients for the systems that a coordinator reads: Alertmanager and Prometheus.
#[derive(Debug, Clone)]
pub(crate) struct SourceClients {
    pub(crate) endpoints: Endpoints,
    pub(crate) prometheus: Client,
}

/// Follows the sources of the running game days while this member leads.
pub(crate) async fn run(node: Node, clients: SourceClients, stop: CancellationToken) {
    let running = |state: &State, _: &Live<'_>| {
        let days = state.game_days.iter().filter(|day| day.phase() != GameDayPhase::Ended);
        let asked =
            days.filter_map(|day| Some(Question::all_of(day.plan.as_ref()?, day.started_at_us)));
        asked.flatten().collect::<Vec<_>>()
    };
    let rounds = async {
        // A slow source must not delay the measurement of another.
        let (mut tasks, mut busy) = (JoinSet::new(), BTreeMap::new());
        loop {
            beat::wait(ASK_EVERY).await;
            while tasks.try_join_next().is_some() {}
            busy.retain(|_, task: &mut tokio::task::AbortHandle| !task.is_finished());
            if !node.leadership.borrow().leading {
                continue;
            }
            for question in node.query(running).await.unwrap_or_default() {
                busy.entry(probity_core::Record::key(&question.answer))
                    .or_insert_with(|| tasks.spawn(question.commit(node.clone(), clients.clone())));
            }
        }
    };
    stop.run_until_cancelled(rounds).await;
}

/// Asks the sources of a plan once, so that its steady state can be checked.
pub(crate) async fn refresh(node: &Node, clients: &SourceClients, plan: &GameDayPlan) {
    let asked =
        Question::all_of(plan, node.now_us()).map(|q| q.commit(node.clone(), clients.clone()));
    asked.collect::<JoinSet<_>>().join_all().await;
}

/// What a plan wants to know from one source.
struct Question {
    about: Subject,
    /// The answer, with only its key so far.
    answer: ExternalAlertsRecord,
}

enum Subject {
    Alerts(Box<Alerts>),
    Promql(PromqlCondition),
    Pods(Guard),
    Ready(PodTargets),
}

/// The alerts that a plan names in one Alertmanager.
struct Alerts {
    source: ExternalSource,
    names: BTreeSet<String>,
    /// Any other alert counts if it began after this log time.
    since_us: i64,
}

impl Question {
    fn all_of(plan: &GameDayPlan, since_us: i64) -> impl Iterator<Item = Question> {
        let alerts = plan.alert_sources.iter().map(move |source| {
            let conditions = [&plan.steady_state[..], &plan.abort_if];
            let names = footprint::alerts_in(&source.name, &plan.expect, conditions);
            let names: BTreeSet<String> = names.into_iter().map(str::to_owned).collect();
            let alerts = Alerts { source: source.clone(), names, since_us };
            (source.name.clone(), Subject::Alerts(Box::new(alerts)))
        });
        let values = probity_core::gameday::promql_conditions(plan);
        let values = values.map(|(name, condition)| (name, Subject::Promql(condition.clone())));
        let pods = Guard::of(plan)
            .map(|guard| (probity_core::gameday::pod_labels_source(plan), Subject::Pods(guard)));
        let ready = probity_core::gameday::ready_groups(plan);
        let ready = ready.map(|(name, group)| (name, Subject::Ready(group.clone())));
        alerts.chain(values).chain(pods).chain(ready).map(|(source, about)| Question {
            about,
            answer: ExternalAlertsRecord {
                namespace: plan.namespace.clone(),
                scenario: plan.scenario.clone(),
                generation: plan.scenario_generation,
                source,
                ..ExternalAlertsRecord::default()
            },
        })
    }

    async fn commit(self, node: Node, clients: SourceClients) {
        let (hidden, mut answer) = (Redactor::default(), self.answer);
        let namespace = &answer.namespace;
        let asked = match &self.about {
            Subject::Alerts(alerts) => {
                let ask = |path| alerts.ask(namespace, &clients.endpoints, &hidden, path);
                let labels = &alerts.source.match_labels;
                let (named, mut active) =
                    tokio::join!(ask(query(&alerts.names, labels)), ask(ACTIVE.to_owned()));
                if let Err(error) = &active {
                    answer.unnamed_error = printable(&hidden.text(error.to_string())).into_owned();
                    // The guard needs only the alerts with the labels, which may be few enough.
                    if named.is_ok() && !labels.is_empty() {
                        active = ask(format!("{ACTIVE}{}", label_filters(labels))).await;
                    }
                }
                answer.unnamed = alerts.unnamed(&node, active.unwrap_or_default(), &hidden).await;
                named.map(|listed| answer.firing = alerts.summarize(&listed, &hidden))
            }
            Subject::Pods(guard) => guard.ask(&node).await.map(|found| answer.promql = Some(found)),
            Subject::Ready(group) => {
                let count = ready::count(group).await.map_err(Error::from_source);
                count.map(|count| answer.ready_pods = Some(count))
            }
            Subject::Promql(condition) => {
                let value =
                    promql_conditions::ask(&node, &clients.prometheus, namespace, condition).await;
                value.map(|value| answer.promql = Some(value))
            }
        };
        if let Err(error) = asked {
            answer.error = printable(&hidden.text(error.to_string())).into_owned();
        }
        // An answer that is not committed leaves the last one to grow old.
        let _ = node.propose(Node::command(Op::ExternalAlerts(answer))).await;
    }
}

impl Alerts {
    /// Returns the alerts of all replicas that answer. One is enough, because each gets all alerts.
    async fn ask(
        &self,
        namespace: &str,
        endpoints: &Endpoints,
        hidden: &Redactor,
        path: String,
    ) -> Result<Vec<Listed>, Error> {
        let receiver = Receiver::Alertmanager(self.source.alertmanager.clone().unwrap_or_default());
        let mut asked = JoinSet::new();
        for replica in endpoints.resolve(namespace, &receiver, hidden).await? {
            if let Endpoint::Http(replica) = replica {
                asked.spawn(list(replica, path.clone()));
            }
        }
        let answers = asked.join_all().await;
        if answers.iter().any(Result::is_ok) {
            return Ok(answers.into_iter().flatten().flatten().collect());
        }
        let errors: BTreeSet<String> =
            answers.into_iter().filter_map(Result::err).map(|error| error.to_string()).collect();
        Err(Vec::from_iter(errors).join("; ").into())
    }

    /// The new urgent alerts that the scenario does not name, those with the labels first.
    async fn unnamed(
        &self,
        node: &Node,
        mut all: Vec<Listed>,
        hidden: &Redactor,
    ) -> Vec<UnnamedAlert> {
        let since = dates::timestamp(self.since_us);
        all.retain(|alert| {
            alert.is_routed()
                && is_urgent(alert.label("severity"))
                && alert.began_at().is_some_and(|at| at >= since)
                && !(self.names.contains(alert.label("alertname"))
                    && alert.has_labels(&self.source))
        });
        if all.is_empty() {
            return Vec::new();
        }
        // The game day judges Probity's own alerts itself, wherever they are sent.
        let since_us = self.since_us;
        let sent = move |state: &State, _: &Live<'_>| {
            let recent = state
                .episodes
                .iter()
                .filter(|e| e.resolved_at_us == 0 || e.resolved_at_us >= since_us);
            BTreeSet::from_iter(recent.map(alertmanager_labels).map(without_empty))
        };
        let Ok(own) = node.query(sent).await else { return Vec::new() };
        let mut found = BTreeMap::new();
        for alert in all.iter().filter(|alert| !own.contains(&without_empty(alert.labels.clone())))
        {
            let name = shorten(
                &printable(&hidden.text(alert.label("alertname").to_owned())),
                NAME_BYTES_MAX,
            );
            let has_labels = alert.is_guarded(&self.source);
            let receiver = alert.receiver_names(hidden);
            found.insert((!has_labels, name.clone()), UnnamedAlert { name, receiver, has_labels });
        }
        found.into_values().take(UNNAMED_MAX).collect()
    }

    /// Of the alerts that share a name, the one that gets furthest stands for all.
    fn summarize(&self, listed: &[Listed], hidden: &Redactor) -> Vec<ExternalAlert> {
        let summary = |name: &String| {
            let own = listed
                .iter()
                .filter(|alert| alert.label("alertname") == name && alert.has_labels(&self.source));
            let best = own.max_by_key(|alert| (alert.is_routed(), alert.is_active()))?;
            Some(ExternalAlert {
                name: name.clone(),
                routed: best.is_routed(),
                receiver: best.receiver_names(hidden),
                is_dead_end: best.is_active() && !best.is_routed(),
                since_us: 0,
            })
        };
        self.names.iter().filter_map(summary).collect()
    }
}

/// Alertmanager drops a label without a value.
fn without_empty(mut labels: BTreeMap<String, String>) -> BTreeMap<String, String> {
    labels.retain(|_, value| !value.is_empty());
    labels
}

/// Versions of Alertmanager differ in how they parse escapes, so such a character matches any.
fn is_unusual(c: char) -> bool {
    !c.is_ascii_alphanumeric() && c != '_'
}

fn filter(label: &str, pattern: &str) -> String {
    format!("filter={}", encode(&format!("{label}=~\"{pattern}\"")))
}

/// The path that lists the alerts with these names and labels. Without names, it shows only that
/// the source answers.
fn query(names: &BTreeSet<String>, labels: &BTreeMap<String, String>) -> String {
    let patterns: Vec<String> = names.iter().map(|name| name.replace(is_unusual, ".")).collect();
    format!("alerts?{}{}", filter("alertname", &patterns.join("|")), label_filters(labels))
}

fn label_filters(labels: &BTreeMap<String, String>) -> String {
    let mut filters = String::new();
    for (label, value) in labels {
        let is_plain = label.starts_with(char::is_alphabetic) && !label.contains(is_unusual);
        if is_plain && !value.contains('\n') {
            filters += &format!("&{}", filter(label, &value.replace(is_unusual, ".")));
        }
    }
    filters
}

async fn list(replica: HttpEndpoint, path: String) -> Result<Vec<Listed>, Error> {
    let listed = match tokio::time::timeout(TIMEOUT, replica.get(&path)).await {
        Ok(Ok(json)) => serde_json::from_value(json)
            .map_err(|_| "the response is not a list of Alertmanager's alerts".to_owned()),
        Ok(Err(failure)) => Err(failure.text),
        Err(_) => Err(format!("no response within {TIMEOUT:?}")),
    };
    let mut listed: Vec<Listed> =
        listed.map_err(|error| format!("{}: {error}", host_of(&replica.url)))?;
    if listed.iter().any(Listed::is_active) {
        let read = alertmanager_routes::read(&replica, |routes| Ok(routes.dead_ends()));
        let read = tokio::time::timeout(TIMEOUT, read).await.ok().and_then(Result::ok);
        // Without the configuration, only the customary name shows that a receiver is empty.
        let dead_ends = read.unwrap_or_else(|| ["null".to_owned()].into());
        for receiver in listed.iter_mut().flat_map(|alert| &mut alert.receivers) {
            receiver.is_dead_end = dead_ends.contains(&receiver.name);
        }
    }
    Ok(listed)
}

/// An alert in Alertmanager's answer. Alertmanager lists only those that have not ended.
#[derive(Deserialize)]
struct Listed {
    labels: BTreeMap<String, String>,
    receivers: Vec<ListedReceiver>,
    status: ListedStatus,
    #[serde(default, rename = "startsAt")]
    starts_at: String,
    #[serde(default, rename = "updatedAt")]
    updated_at: String,
}

#[derive(Deserialize)]
struct ListedReceiver {
    name: String,
    #[serde(skip)]
    is_dead_end: bool,
}

#[derive(Deserialize)]
struct ListedStatus {
    state: String,
}

impl Listed {
    /// An alert that was sent with only an end has that time as its start too.
    fn began_at(&self) -> Option<Timestamp> {
        [&self.starts_at, &self.updated_at].iter().filter_map(|at| at.parse().ok()).min()
    }

    fn receiver_names(&self, hidden: &Redactor) -> String {
        let names: Vec<&str> = self.receivers.iter().map(|r| r.name.as_str()).collect();
        shorten(&printable(&hidden.text(names.join(", "))), NAME_BYTES_MAX)
    }

    fn label(&self, name: &str) -> &str {
        self.labels.get(name).map_or("", String::as_str)
    }

    fn has_labels(&self, source: &ExternalSource) -> bool {
        source.match_labels.iter().all(|(key, value)| self.label(key) == value)
    }

    /// Whether an unnamed alert counts as an unexpected page. One without a severity may belong to
    /// another team and page no one, so it counts only if written `matchLabels` select it.
    fn is_guarded(&self, source: &ExternalSource) -> bool {
        if source.match_labels.is_empty() {
            return !self.label("severity").is_empty();
        }
        self.has_labels(source)
    }

    /// A silenced or inhibited alert has the state `suppressed`.
    fn is_active(&self) -> bool {
        self.status.state == "active"
    }

    fn is_routed(&self) -> bool {
        self.is_active() && self.receivers.iter().any(|receiver| !receiver.is_dead_end)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn alert_without_a_severity_is_guarded_only_by_written_labels() {
        for (labels, written, expected) in [
            (json!({"team": "db"}), json!({}), false),
            (json!({"team": "db"}), json!({"team": "db"}), true),
            (json!({"severity": "page"}), json!({}), true),
            (json!({"severity": "page"}), json!({"team": "db"}), false),
        ] {
            let listed = json!({"labels": labels, "receivers": [], "status": {"state": "active"}});
            let alert: Listed = from_value(listed).expect("an alert");
            let match_labels = from_value(written).expect("labels");
            let source = ExternalSource { match_labels, ..ExternalSource::default() };

            assert_eq!(alert.is_guarded(&source), expected, "{labels} in {source:?}");
        }
    }
}
