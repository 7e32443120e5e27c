//! Serves `/metrics` in the Prometheus text format. Only the leader exports SLO metrics, so that a
//! sum over all members counts each SLO once.

use std::fmt::Write;

use probity_core::account::AccountView;
use probity_core::alerting::AlertSource;
use probity_core::{State, slo};
use probity_proto::ResourceKind;
use probity_proto::reason;
use probity_proto::v1::*;
use probity_replica::{Role, Status};
use probity_server::connections::Connections;

use crate::api;
use crate::node::query_times::QueryTimes;
use crate::node::{Live, Node, ProposeError};

/// Writes samples of one metric.
struct Text(String);

impl Text {
    fn metric(
        &mut self,
        name: &str,
        kind: &str,
        help: &str,
        samples: impl IntoIterator<Item = (String, f64)>,
    ) {
        let _ = writeln!(self.0, "# HELP {name} {help}\n# TYPE {name} {kind}");
        for (labels, value) in samples {
            let labels = if labels.is_empty() { String::new() } else { format!("{{{labels}}}") };
            let _ = writeln!(self.0, "{name}{labels} {value}");
        }
    }
}

/// Escapes a label's value.
fn quoted(value: &str) -> String {
    format!("\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"))
}

/// Metrics of the connections to the gRPC side and the HTTP side of this member.
pub(crate) fn connections(connections: &Connections) -> String {
    let mut out = Text(String::new());
    let count = |n: &std::sync::atomic::AtomicU64| {
        [(String::new(), n.load(std::sync::atomic::Ordering::Relaxed) as f64)]
    };
    out.metric(
        "probity_connections",
        "gauge",
        "Open connections to this coordinator.",
        [(String::new(), connections.count() as f64)],
    );
    out.metric(
        "probity_connections_refused_total",
        "counter",
        "Connections that were refused because of a limit.",
        count(&connections.refused),
    );
    out.metric(
        "probity_connections_closed_idle_total",
        "counter",
        "Idle connections that were closed after 20 s, or to make room for a new connection.",
        count(&connections.closed_idle),
    );
    out.metric(
        "probity_handshakes_failed_total",
        "counter",
        "TLS handshakes that failed or timed out.",
        count(&connections.failed),
    );
    out.0
}

/// Builds the response for `/metrics`. Large data is read from the state in short time slices, and
/// formatted afterwards. Only a few such long reads may run at once, so the caller must first get a
/// permit from [`api::slot`].
pub(crate) async fn scrape(node: &Node) -> Result<String, ProposeError> {
    let look = |_: &State, live: &Live<'_>| (live.status.clone(), live.violations, live.now_us);
    let (status, violations, now_us) = node.query(look).await?;
    let mut text = Text(String::new());
    member(&status, &node.shared.looks, &mut text);
    if status.role != Role::Leader {
        return Ok(text.0);
    }
    cluster(node, violations, &mut text).await?;
    slos(node, &mut text).await?;
    runs(&api::total(node, now_us).await?, &mut text);
    let verdicts = api::verdicts(node).await?;
    let samples = verdicts.iter().flat_map(|(namespace, probe, target, is)| {
        let of = format!(
            "namespace={},probe={},target={}",
            quoted(namespace),
            quoted(probe),
            quoted(target)
        );
        let sample =
            move |(word, v)| (format!("{of},verdict=\"{word}\""), f64::from(u8::from(*is == v)));
        [("up", Verdict::Up), ("down", Verdict::Down), ("unknown", Verdict::Unknown)].map(sample)
    });
    if !verdicts.is_empty() {
        text.metric("probity_check_verdict", "gauge", "1 for a check's current verdict.", samples);
    }
    Ok(text.0)
}

fn runs(total: &AccountView, out: &mut Text) {
    let one = |value: f64| [(String::new(), value)];
    let mut runs = vec![
        ("outcome=\"good\",reason=\"good\"".to_owned(), total.good as f64),
        ("outcome=\"bad\",reason=\"\"".to_owned(), total.bad as f64),
    ];
    runs.extend(total.missed.iter().map(|(r, n)| {
        (
            format!(
                "outcome=\"missed\",reason={}",
                quoted(&reason::from_number(*r as i32).label())
            ),
            *n as f64,
        )
    }));
    out.metric("probity_runs_accounted_total", "counter", "Slots whose outcome is known.", runs);
    out.metric(
        "probity_runs_planned_total",
        "counter",
        "Slots that were due.",
        one(total.planned as f64),
    );
    out.metric(
        "probity_runs_pending",
        "gauge",
        "Slots that were due and are not reported.",
        one(total.pending as f64),
    );
    out.metric(
        "probity_runs_unexplained",
        "gauge",
        "Planned runs without an explanation; any value except 0 is a bug.",
        one(total.unexplained as f64),
    );
}

/// Metrics that each member exports about itself.
fn member(status: &Status, looks: &QueryTimes, out: &mut Text) {
    let one = |value: f64| [(String::new(), value)];
    let leading = status.role == Role::Leader;
    out.metric(
        "probity_build_info",
        "gauge",
        "Version of this member.",
        [(format!("version={}", quoted(env!("CARGO_PKG_VERSION"))), 1.0)],
    );
    for (name, kind, help, value) in [
        (
            "probity_raft_leader",
            "gauge",
            "Whether this member leads.",
            f64::from(u8::from(leading)),
        ),
        ("probity_raft_term", "gauge", "The term that this member knows.", status.term as f64),
        (
            "probity_raft_applied_index",
            "gauge",
            "The newest entry that is applied here.",
            status.applied as f64,
        ),
        (
            "probity_raft_commit_index",
            "gauge",
            "The newest entry that this member knows to be committed.",
            status.commit as f64,
        ),
    ] {
        out.metric(name, kind, help, one(value));
    }
    out.metric(
        "probity_replica_slow_looks_total",
        "counter",
        "Reads of the state that took more than 5 ms on the replica's thread; each is a bug.",
        looks
            .slow_times()
            .into_iter()
            .map(|(name, times)| (format!("name={}", quoted(&name)), times as f64)),
    );
}

/// Metrics that the leader exports about the fleet, discoveries, deliveries and faults.
async fn cluster(node: &Node, violations: usize, out: &mut Text) -> Result<(), ProposeError> {
    let one = |value: f64| [(String::new(), value)];
    out.metric(
        "probity_invariant_violations",
        "gauge",
        "Invariants that the current state violates; any value except 0 is a bug.",
        one(violations as f64),
    );
    let alive = |all: &mut Vec<(String, bool)>, _: &State, _: &Live<'_>, p: &ProberRecord| {
        all.push((p.name.clone(), p.alive));
    };
    let probers = api::fold(node, |state| &state.probers, Vec::new(), alive).await?;
    let probers = probers
        .iter()
        .map(|(name, alive)| (format!("prober={}", quoted(name)), f64::from(u8::from(*alive))));
    out.metric("probity_prober_alive", "gauge", "1 while a prober sends heartbeats.", probers);
    discoveries(node, out).await?;
    let stuck = |stuck: &mut usize, _: &State, _: &Live<'_>, r: &OutboxRecord| {
        *stuck += usize::from(r.delivered_revision != r.revision);
    };
    let stuck = api::fold(node, |state| &state.outbox, 0, stuck).await?;
    out.metric(
        "probity_notifications_waiting",
        "gauge",
        "Notifications whose latest state has not been delivered to the receiver.",
        one(stuck as f64),
    );
    let active = |active: &mut usize, _: &State, _: &Live<'_>, f: &FaultRecord| {
        *active += usize::from(f.active_at_us != 0 && f.ended_at_us == 0);
    };
    let active = api::fold(node, |state| &state.faults, 0, active).await?;
    out.metric("probity_faults_active", "gauge", "Faults that are active.", one(active as f64));
    Ok(())
}

async fn discoveries(node: &Node, out: &mut Text) -> Result<(), ProposeError> {
    let add = |all: &mut Vec<_>, _: &State, _: &Live<'_>, d: &DiscoveryRecord| {
        let labels = format!("namespace={},probe={}", quoted(&d.namespace), quoted(&d.probe));
        let failing = usize::from(d.failing_since_us != 0);
        all.push((labels, [d.targets.len(), failing, d.held.len()]));
    };
    let all = api::fold(node, |state| &state.discoveries, Vec::new(), add).await?;
    for (i, (name, kind, help)) in [
        ("probity_discovery_targets", "gauge", "Discovered targets of a probe that are checked."),
        (
            "probity_discovery_failing",
            "gauge",
            "Whether the latest discovery failed or found nothing, so the old targets are kept.",
        ),
        (
            "probity_discovery_held_targets",
            "gauge",
            "Size of a much smaller target set that waits for approval; 0 if there is none.",
        ),
    ]
    .into_iter()
    .enumerate()
    {
        let samples = all.iter().map(|(labels, values)| (labels.clone(), values[i] as f64));
        out.metric(name, kind, help, samples);
    }
    Ok(())
}

async fn slos(node: &Node, out: &mut Text) -> Result<(), ProposeError> {
    let of_probes = alerts_of_probes(node).await?;
    let add = |all: &mut Vec<(String, slo::Explain)>, state: &State, _: &Live<'_>, r: &Resource| {
        if let Some(explain) = slo::explain(state, &r.namespace, &r.name) {
            let labels = format!("namespace={},slo={}", quoted(&r.namespace), quoted(&r.name));
            all.push((labels, explain));
        }
    };
    let all = api::fold_kind(node, ResourceKind::Slo.name(), Vec::new(), add).await?;
    let objective = all.iter().map(|(l, e)| (l.clone(), f64::from(e.target_ppm) / 1e6));
    out.metric("probity_slo_objective_ratio", "gauge", "The objective.", objective);
    let left = all.iter().map(|(l, e)| (l.clone(), 1.0 - e.spent_ppm as f64 / 1e6));
    out.metric(
        "probity_slo_budget_left_ratio",
        "gauge",
        "The share of the error budget that is left.",
        left,
    );
    let burns = all.iter().flat_map(|(l, e)| {
        e.rules.iter().flat_map(move |r| {
            let of = |window: &str, milli: u64| {
                (
                    format!("{l},rule={},window=\"{window}\"", quoted(&r.rule.name)),
                    milli as f64 / 1e3,
                )
            };
            [of("long", r.long_burn_milli), of("short", r.short_burn_milli)]
        })
    });
    out.metric("probity_slo_burn_rate", "gauge", "The burn rate over a rule's windows.", burns);
    let firing = all.iter().flat_map(|(l, e)| {
        e.rules.iter().map(move |r| {
            (
                format!("{l},rule={}", quoted(&r.rule.name)),
                f64::from(u8::from(r.state == AlertState::Firing)),
            )
        })
    });
    let firing = firing.chain(of_probes);
    out.metric("probity_alert_firing", "gauge", "Whether a rule fires.", firing);
    Ok(())
}

/// Returns one sample for each pending or firing alert of a probe. A sample has the alert's labels
/// and a value: 1 if firing, 0 if pending.
async fn alerts_of_probes(node: &Node) -> Result<Vec<(String, f64)>, ProposeError> {
    let add = |all: &mut Vec<_>, _: &State, _: &Live<'_>, alert: &AlertRecord| {
        let AlertSource::Probe { probe, target } = AlertSource::parse(&alert.slo) else { return };
        let labels = format!(
            "namespace={},probe={},target={},rule={}",
            quoted(&alert.namespace),
            quoted(probe),
            quoted(target),
            quoted(&alert.rule)
        );
        all.push((labels, f64::from(u8::from(alert.state() == AlertState::Firing))));
    };
    api::fold(node, |state| &state.alerts, Vec::new(), add).await
}
