//! Serves `/metrics` in the Prometheus text format. Only the leader exports SLO metrics, so that a
//! sum over all members counts each SLO once.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;

use probity_api::{Slo, SloUnit};
use probity_coordinator_api::{self as api, CheckRuns};
use probity_coordinator_node::query_times::QueryTimes;
use probity_coordinator_node::tasks::run_blocking;
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::account::AccountView;
use probity_core::alerting::outbox::overdue;
use probity_core::alerting::{AlertSource, HasSource};
use probity_core::alerting::{names_of_warning, warning_kinds};
use probity_core::{State, slo};
use probity_proto::ResourceKind;
use probity_proto::reason;
use probity_proto::v1::WarningKind;
use probity_proto::v1::*;
use probity_replica::{Role, Status};
use probity_server::connections::Connections;
use probity_server::metrics::{Scrape, TimeCounter};

probity_server::metrics! {
    /// The metrics that each coordinator exports about itself.
    pub const MEMBER_METRICS;
    BUILD_INFO: Gauge "probity_build_info" [version] "Version of this member.";
    LEADER: Gauge "probity_raft_leader" [] "Whether this member is the leader.";
    TERM: Gauge "probity_raft_term" [] "The current Raft term of this member.";
    APPLIED: Gauge "probity_raft_applied_index" []
        "Index of the latest Raft entry that this member has applied.";
    COMMITTED: Gauge "probity_raft_commit_index" []
        "Index of the latest Raft entry that this member knows to be committed.";
    SLOW_LOOKS: Counter "probity_replica_slow_looks_total" [name]
        "Reads of the state that took more than 5 ms on the replica's thread; each is a bug.";
    CONNECTIONS: Gauge "probity_connections" [] "Open connections to this coordinator.";
    REFUSED: Counter "probity_connections_refused_total" []
        "Connections that were rejected because of a limit.";
    CLOSED_IDLE: Counter "probity_connections_closed_idle_total" []
        "Idle connections that were closed after 20 s, or to make room for a new connection.";
    FAILED_HANDSHAKES: Counter "probity_handshakes_failed_total" []
        "TLS handshakes that failed or timed out.";
    CLOCK_OFFSET: Gauge "probity_clock_offset_seconds" []
        "How far this member's wall clock is ahead of the majority's; 0 if within one second.";
    LOG_TIME_AHEAD: Gauge "probity_log_time_ahead_seconds" []
        "How far the Raft log's time is ahead of the wall clocks, after they have stepped back.";
    BACKUP_FAILING: Gauge "probity_backup_failing" []
        "Whether the last regular backup of this member failed.";
    WARNING: Gauge "probity_member_warning" [kind]
        "Whether this member has a warning of this kind; probity status gives advice.";
    WAITING_SPANS: Gauge "probity_waiting_spans" []
        "Spans that the OpenTelemetry collector has not accepted yet.";
    DROPPED_SPANS: Counter "probity_dropped_spans_total" [trace, reason]
        "Spans that were dropped; the label `trace` is `failed` for work that ended in an error.";
    DROPPED_LINES: Counter "probity_dropped_log_lines_total" []
        "Lines that were dropped because the reader of the log was too slow.";
    PANICS: Counter "probity_contained_panics_total" []
        "Panics that failed one attempt to reach a receiver or a data source. Each is a bug.";
}

probity_server::metrics! {
    /// The metrics that only the leader exports.
    pub const LEADER_METRICS;
    OBJECTIVE: Gauge "probity_slo_objective_ratio" [namespace, slo]
        "The objective; absent for a composite SLO.";
    BUDGET_LEFT: Gauge "probity_slo_budget_left_ratio" [namespace, slo]
        "The fraction of the error budget that is left; absent while it is unknown.";
    BUDGET_ESTIMATED: Gauge "probity_slo_budget_estimated" [namespace, slo]
        "Whether the remaining budget is a lower bound.";
    STALE: Gauge "probity_slo_data_stale" [namespace, slo]
        "Whether the budget and the burn rates may lack recent failures.";
    PAST_READ: Gauge "probity_slo_past_read_ratio" [namespace, slo]
        "For an SLO on metrics: the fraction of its window that was read from the source.";
    BURN_RATE: Gauge "probity_slo_burn_rate" [namespace, slo, rule, window]
        "The burn rate over a rule's windows.";
    FIRING: Gauge "probity_alert_firing" [namespace, slo, probe, target, rule]
        "Whether a rule fires; its series has either slo, or probe and target.";
    WAITING: Gauge "probity_notifications_waiting" []
        "Notifications whose latest state has not been delivered to the receiver.";
    STUCK: Gauge "probity_notifications_stuck" [namespace, receiver]
        "Notifications that are overdue, and firing alerts that the receiver has rejected.";
    VERDICT: Gauge "probity_check_verdict" [namespace, probe, target, verdict]
        "1 for a check's current verdict.";
    DURATION: Gauge "probity_check_duration_seconds" [namespace, probe, target, zone]
        "Duration of the latest run.";
    PHASE: Gauge "probity_check_phase_duration_seconds" [namespace, probe, target, zone, phase]
        "Time that the latest run spent in a phase, such as `connect` or `tls`.";
    STATUS: Gauge "probity_check_http_status_code" [namespace, probe, target, zone]
        "Status of the last HTTP response in the latest run; 0 without a response.";
    EXPIRY: Gauge "probity_check_certificate_expiry_timestamp_seconds"
        [namespace, probe, target, zone]
        "When the first certificate expires that the latest run saw.";
    SENT: Counter "probity_check_packets_sent_total" [namespace, probe, target, zone]
        "Echo requests of the good and bad scheduled runs of a ping.";
    RECEIVED: Counter "probity_check_packets_received_total" [namespace, probe, target, zone]
        "Echo requests that got a reply; the others are lost.";
    ROUND_TRIPS: TimeCounter "probity_check_round_trip_seconds_total"
        [namespace, probe, target, zone]
        "Sum of the round trips; divide it by the received packets for the mean.";
    JITTER: TimeCounter "probity_check_jitter_seconds_total" [namespace, probe, target, zone]
        "Sum of the differences between consecutive round trips; divide it by the pairs.";
    JITTER_PAIRS: Counter "probity_check_jitter_pairs_total" [namespace, probe, target, zone]
        "Pairs of consecutive round trips.";
    DISCOVERED: Gauge "probity_discovery_targets" [namespace, probe]
        "Number of discovered targets that the probe checks.";
    DISCOVERY_FAILING: Gauge "probity_discovery_failing" [namespace, probe]
        "Whether the latest discovery failed, so the old targets are kept.";
    HELD: Gauge "probity_discovery_held_targets" [namespace, probe]
        "Size of a much smaller target set that waits for approval; 0 if there is none.";
    PLANNED: Counter "probity_runs_planned_total" [] "Scheduled runs that were due.";
    ACCOUNTED: Counter "probity_runs_accounted_total" [outcome, reason]
        "Scheduled runs whose outcome is known.";
    PENDING: Gauge "probity_runs_pending" []
        "Scheduled runs that were due, but are not reported yet.";
    UNEXPLAINED: Gauge "probity_runs_unexplained" []
        "Planned runs without an explanation; any value except 0 is a bug.";
    VIOLATIONS: Gauge "probity_invariant_violations" []
        "Invariants that the current state violates; any value except 0 is a bug.";
    ALIVE: Gauge "probity_prober_alive" [prober] "1 while a prober sends heartbeats.";
    FAULTS: Gauge "probity_faults_active" [] "Faults that are active.";
    TESTED: Gauge "probity_game_day_last_timestamp_seconds"
        [namespace, scenario, service, fault, result]
        "When the latest game day of a scenario ended, for each of its probes and kinds of fault.";
}

/// Builds the response for `/metrics`. Large data is read from the state in short time slices, and
/// formatted afterwards. Only a few such long reads may run at once, so the caller must first get a
/// permit from [`api::slot`].
pub(crate) async fn scrape(node: &Node, connections: &Connections) -> Result<String, ProposeError> {
    let look = |_: &State, live: &Live<'_>| (live.status.clone(), live.violations, live.now_us);
    let (status, violations, now_us) = node.query(look).await?;
    let mut out = Scrape::default();
    member(&status, &node.shared.looks, connections, &mut out);
    let warns = |kind| f64::from(node.warnings().detail(kind).is_some());
    out.set(&BACKUP_FAILING, warns(WarningKind::BackupFails));
    let raised = warning_kinds().filter(|kind| *kind != WarningKind::ProxyWithoutLogin);
    out.add(&WARNING, raised.map(|kind| ([names_of_warning(kind).0], warns(kind))));
    let spans = node.shared.span_exports.own_report();
    out.set(&WAITING_SPANS, spans.waiting as f64);
    out.add(&DROPPED_SPANS, spans.dropped_by_label());
    out.set(&DROPPED_LINES, probity_server::log::count_dropped());
    out.set(&PANICS, probity_server::panics::count_contained());
    if status.role == Role::Leader {
        out.set(&VIOLATIONS, violations as f64);
        cluster(node, &mut out).await?;
        receivers(node, &mut out).await?;
        discoveries(node, &mut out).await?;
        game_days(node, &mut out).await?;
        slos(node, &mut out).await?;
        runs(&api::total(node, now_us).await?, &mut out);
        let all = api::latest_runs(node).await?;
        // With 10,000 checks this takes long enough to delay other requests.
        let write = move || {
            checks(&all, &mut out);
            packets(&all, &mut out);
            out
        };
        out = run_blocking(write).await.map_err(|_| ProposeError::Stopping)?;
    }
    Ok(out.into_text())
}

fn member(status: &Status, looks: &QueryTimes, connections: &Connections, out: &mut Scrape) {
    out.add(&BUILD_INFO, [([env!("CARGO_PKG_VERSION")], 1.0)]);
    out.set(&LEADER, f64::from(status.role == Role::Leader));
    out.set(&CLOCK_OFFSET, status.clock_off_us as f64 / 1e6);
    out.set(&LOG_TIME_AHEAD, probity_coordinator_node::dates::ahead_us() as f64 / 1e6);
    out.set(&TERM, status.term as f64);
    out.set(&APPLIED, status.applied as f64);
    out.set(&COMMITTED, status.commit as f64);
    out.add(&SLOW_LOOKS, looks.slow_times().iter().map(|(name, times)| ([name.as_str()], *times)));
    out.set(&CONNECTIONS, connections.count() as f64);
    out.set(&REFUSED, connections.refused.load(Relaxed));
    out.set(&CLOSED_IDLE, connections.closed_idle.load(Relaxed));
    out.set(&FAILED_HANDSHAKES, connections.failed.load(Relaxed));
}

fn checks(all: &[CheckRuns], out: &mut Scrape) {
    let verdicts = all.iter().flat_map(|check| {
        let CheckRuns { namespace, probe, target, .. } = check;
        [("up", Verdict::Up), ("down", Verdict::Down), ("unknown", Verdict::Unknown)].map(
            |(word, verdict)| {
                ([namespace.as_str(), probe, target, word], f64::from(check.verdict == verdict))
            },
        )
    });
    out.add(&VERDICT, verdicts);
    let runs = all.iter().flat_map(|check| {
        let CheckRuns { namespace, probe, target, runs, .. } = check;
        runs.iter().map(move |run| ([namespace.as_str(), probe, target, &run.zone], run))
    });
    out.add(&DURATION, runs.clone().map(|(of, run)| (of, run.duration_us as f64 / 1e6)));
    let phases = runs.clone().flat_map(|([namespace, probe, target, zone], run)| {
        let all = run.phases_us.iter();
        all.map(move |(name, us)| ([namespace, probe, target, zone, name], *us as f64 / 1e6))
    });
    out.add(&PHASE, phases);
    out.add(&STATUS, runs.clone().filter_map(|(of, run)| Some((of, f64::from(run.http_status?)))));
    out.add(&EXPIRY, runs.filter_map(|(of, run)| Some((of, run.certificate_expires_s? as f64))));
}

fn packets(all: &[CheckRuns], out: &mut Scrape) {
    let zones = all.iter().flat_map(|check| {
        let CheckRuns { namespace, probe, target, packets, .. } = check;
        packets.iter().map(move |(zone, counts, round_trips_us)| {
            ([namespace.as_str(), probe, target, zone], counts, *round_trips_us)
        })
    });
    let series = |read: fn(&PacketCounts) -> i64| {
        zones.clone().map(move |(of, counts, _)| (of, read(counts).cast_unsigned()))
    };
    out.add(&SENT, series(|counts| counts.sent));
    out.add(&RECEIVED, series(|counts| counts.received));
    out.add(&ROUND_TRIPS, zones.clone().map(|(of, _, us)| (of, TimeCounter(us))));
    out.add(&JITTER, series(|counts| counts.jitter_sum_us).map(|(of, us)| (of, TimeCounter(us))));
    out.add(&JITTER_PAIRS, series(|counts| counts.jitter_pairs));
}

fn runs(total: &AccountView, out: &mut Scrape) {
    let label = |number| reason::from_number(number as i32).label();
    let missed: Vec<_> = total.missed.iter().map(|(r, count)| (label(*r), *count)).collect();
    let missed = missed.iter().map(|(reason, count)| (["missed", &reason[..]], *count));
    let ran = [(["good", "good"], total.good), (["bad", ""], total.bad)];
    out.add(&ACCOUNTED, ran.into_iter().chain(missed));
    out.set(&PLANNED, total.planned);
    out.set(&PENDING, total.pending as f64);
    out.set(&UNEXPLAINED, total.unexplained as f64);
}

/// Adds the metrics about the fleet, deliveries and faults.
async fn cluster(node: &Node, out: &mut Scrape) -> Result<(), ProposeError> {
    let alive = |all: &mut Vec<(String, bool)>, _: &State, _: &Live<'_>, p: &ProberRecord| {
        all.push((p.name.clone(), p.alive));
    };
    let probers = api::fold(node, |state| &state.probers, Vec::new(), alive).await?;
    out.add(&ALIVE, probers.iter().map(|(name, alive)| ([name.as_str()], f64::from(*alive))));
    let stuck = |stuck: &mut usize, _: &State, _: &Live<'_>, r: &OutboxRecord| {
        *stuck += usize::from(r.delivered_revision != r.revision);
    };
    out.set(&WAITING, api::fold(node, |state| &state.outbox, 0, stuck).await? as f64);
    let active = |active: &mut usize, _: &State, _: &Live<'_>, f: &FaultRecord| {
        *active += usize::from(f.active_at_us != 0 && f.ended_at_us == 0);
    };
    out.set(&FAULTS, api::fold(node, |state| &state.faults, 0, active).await? as f64);
    Ok(())
}

async fn receivers(node: &Node, out: &mut Scrape) -> Result<(), ProposeError> {
    type Counts = BTreeMap<[String; 2], f64>;
    let add = |all: &mut Counts, _: &State, _: &Live<'_>, receiver: &Resource| {
        all.insert([receiver.namespace.clone(), receiver.name.clone()], 0.0);
    };
    let all = api::fold_kind(node, ResourceKind::Receiver, Counts::new(), add).await?;
    let count = |all: &mut Counts, state: &State, live: &Live<'_>, row: &OutboxRecord| {
        let is_rejected = row.given_up && !row.resolved;
        if row.delivered_revision != row.revision
            && (is_rejected || overdue::since_us(state, row, live.now_us).is_some())
            && let Some(stuck) = all.get_mut(&[row.namespace.clone(), row.receiver.clone()])
        {
            *stuck += 1.0;
        }
    };
    let all = api::fold(node, |state| &state.outbox, all, count).await?;
    out.add(&STUCK, all.iter().map(|(key, stuck)| (key.each_ref().map(String::as_str), *stuck)));
    Ok(())
}

async fn game_days(node: &Node, out: &mut Scrape) -> Result<(), ProposeError> {
    let add = |all: &mut Vec<_>, state: &State, _: &Live<'_>, r: &Resource| {
        all.extend(
            api::last_result(state, r).map(|last| (r.namespace.clone(), r.name.clone(), last)),
        );
    };
    let all = api::fold_kind(node, ResourceKind::Scenario, Vec::new(), add).await?;
    let mut series = Vec::new();
    for (namespace, scenario, last) in &all {
        let result = last.result.as_ref().map_or("", |result| result.as_str());
        for service in &last.services {
            for fault in &last.faults {
                let labels = [namespace.as_str(), scenario, service, fault, result];
                series.push((labels, last.ended_at.as_second() as f64));
            }
        }
    }
    out.add(&TESTED, series);
    Ok(())
}

async fn discoveries(node: &Node, out: &mut Scrape) -> Result<(), ProposeError> {
    let add = |all: &mut Vec<_>, _: &State, _: &Live<'_>, d: &DiscoveryRecord| {
        let values = [d.targets.len(), usize::from(d.failing_since_us != 0), d.held.len()];
        all.push((d.namespace.clone(), d.probe.clone(), values));
    };
    let all = api::fold(node, |state| &state.discoveries, Vec::new(), add).await?;
    for (i, metric) in [DISCOVERED, DISCOVERY_FAILING, HELD].iter().enumerate() {
        let series = all.iter().map(|(n, probe, values)| ([n.as_str(), probe], values[i] as f64));
        out.add(metric, series);
    }
    Ok(())
}

async fn slos(node: &Node, out: &mut Scrape) -> Result<(), ProposeError> {
    let of_probes = alerts_of_probes(node).await?;
    let add = |all: &mut Vec<_>, state: &State, _: &Live<'_>, r: &Resource| {
        for (objective, _) in slo::objectives_of(state, &r.namespace, &r.name) {
            let status = api::slo_status(state, &r.namespace, &objective.name);
            all.extend(status.map(|status| (r.namespace.clone(), objective.name.clone(), status)));
        }
    };
    let all: Vec<(String, String, Slo)> =
        api::fold_kind(node, ResourceKind::Slo, Vec::new(), add).await?;
    let slos = all.iter().map(|(namespace, name, s)| ([namespace.as_str(), name], s));
    let simple = slos.clone().filter(|(_, s)| s.unit != SloUnit::Composite);
    out.add(&OBJECTIVE, simple.clone().map(|(slo, s)| (slo, f64::from(s.target_ppm) / 1e6)));
    out.add(&BUDGET_LEFT, slos.clone().filter_map(|(slo, s)| Some((slo, s.left()?))));
    out.add(&BUDGET_ESTIMATED, slos.clone().map(|(slo, s)| (slo, f64::from(s.budget.estimated))));
    out.add(&STALE, slos.clone().map(|(slo, s)| (slo, f64::from(s.stale.is_some()))));
    let of_metrics = simple.filter(|(_, s)| s.probe.is_empty());
    let read = |s: &Slo| s.progress_ppm.map_or(1.0, |ppm| ppm as f64 / 1e6);
    out.add(&PAST_READ, of_metrics.map(|(slo, s)| (slo, read(s))));
    let rules = slos.flat_map(|(slo, s)| s.rules.iter().map(move |rule| (slo, rule)));
    let measured = rules.clone().filter(|(_, rule)| !rule.burn_unknown);
    let burns = measured.flat_map(|([namespace, slo], r)| {
        [("long", r.long_burn), ("short", r.short_burn)]
            .map(|(window, rate)| ([namespace, slo, &r.name, window], rate))
    });
    out.add(&BURN_RATE, burns);
    let of_slos = rules.map(|([namespace, slo], r)| {
        let is_firing = r.state == probity_api::AlertState::Firing;
        ([Some(namespace), Some(slo), None, None, Some(r.name.as_str())], is_firing)
    });
    let of_probes = of_probes.iter().map(|(labels, state)| {
        let [namespace, probe, target, rule] = labels.each_ref().map(|l| Some(l.as_str()));
        ([namespace, None, probe, target, rule], *state == AlertState::Firing)
    });
    let alerts = of_slos.chain(of_probes);
    out.add(&FIRING, alerts.map(|(of, is_firing)| (of, f64::from(is_firing))));
    Ok(())
}

/// Returns the namespace, probe, target and rule of each alert of a probe, with its state.
async fn alerts_of_probes(node: &Node) -> Result<Vec<([String; 4], AlertState)>, ProposeError> {
    let add = |all: &mut Vec<_>, _: &State, _: &Live<'_>, alert: &AlertRecord| {
        let AlertSource::Probe { probe, target } = alert.source() else { return };
        let labels = [alert.namespace.as_str(), probe, target, &alert.rule];
        all.push((labels.map(str::to_owned), alert.state()));
    };
    api::fold(node, |state| &state.alerts, Vec::new(), add).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_are_counters_and_their_times_are_seconds() {
        let counts =
            PacketCounts { sent: 20, received: 16, jitter_sum_us: 1_500, jitter_pairs: 15 };
        let check = CheckRuns {
            namespace: "net".to_owned(),
            probe: "link".to_owned(),
            target: "lon".to_owned(),
            verdict: Verdict::Up,
            runs: Vec::new(),
            packets: vec![("ams".to_owned(), counts, 125_000)],
        };
        let mut out = Scrape::default();

        packets(&[check], &mut out);

        let text = out.into_text();
        let labels = r#"{namespace="net",probe="link",target="lon",zone="ams"}"#;
        for (name, value) in [
            ("packets_sent", "20"),
            ("packets_received", "16"),
            ("round_trip_seconds", "0.125"),
            ("jitter_seconds", "0.0015"),
            ("jitter_pairs", "15"),
        ] {
            assert!(
                text.contains(&format!("probity_check_{name}_total{labels} {value}\n")),
                "{text}"
            );
        }
    }
}
