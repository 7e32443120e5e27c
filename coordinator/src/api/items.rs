//! Converts records of the state to the JSON items of the read API, with one function per kind.

use probity_core::admission::Change;
use probity_core::alerting::reach::{self, Answers, ReceiverReach, RuleReach};
use probity_core::{State, access, gameday, pair_prefix, path_key, slo};
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_scenario::undo_word;
use serde_json::{Value, json};

use super::game_day_plan;
use super::handled;
use super::json::{compact, milli, rfc3339, seconds, seconds_u, text, time};
use super::kind::Kind;
use super::{maintenance, members};
use crate::node::Live;

/// The data that one item needs from the state. The replica's thread copies it, and another thread
/// turns it into JSON.
pub(super) enum Picked {
    /// A resource and its status.
    Resource(Box<Resource>, Value),
    Event(EventRecord),
    Audit(AuditRecord),
    /// A small item that is already JSON.
    Made(Value),
}

impl Picked {
    /// Returns roughly how many bytes were copied out of the state to build this value.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Picked::Resource(r, _) => r.document_json.len(),
            Picked::Event(e) => e.message.len(),
            Picked::Audit(a) => a.before_json.len() + a.after_json.len(),
            Picked::Made(_) => 0,
        }
    }

    pub(super) fn json(self) -> Value {
        match self {
            Picked::Resource(r, status) => resource(&r, status),
            Picked::Event(e) => event(&e),
            Picked::Audit(a) => audit(&a),
            Picked::Made(value) => value,
        }
    }
}

/// Looks up one object in the state, by its kind and path. Does not handle probes and probers: see
/// `listing.rs` for those.
pub(super) fn find_item(
    state: &State,
    live: &Live<'_>,
    kind: Kind,
    path: &[String],
) -> Option<Picked> {
    match (kind, path) {
        (Kind::Members, [name]) => {
            let found = state.members.iter().find(|m| &m.name == name);
            found.map(|m| Picked::Made(member(state, live, m)))
        }
        // The key of a target can contain slashes.
        (Kind::Alerts, [namespace, source @ .., rule]) => {
            let found = state.alerts.get(&path_key([namespace, &source.join("/"), rule]));
            found.map(|a| Picked::Made(alert(state, a)))
        }
        (Kind::Silences, [namespace, id]) => {
            let found = state.silences.get(&path_key([namespace, id]));
            found.map(|s| Picked::Made(silence(s)))
        }
        (Kind::GameDays, [namespace, name]) => {
            let found = state.game_days.get(&path_key([namespace, name]));
            found.map(|d| Picked::Made(super::lanes::with_lanes(state, d, game_day(state, d))))
        }
        (Kind::Resources(kind), [namespace, name]) => {
            let found = state.resources.get(&probity_core::resource_key(kind, namespace, name));
            found.map(|r| match pick_resource(state, r) {
                Picked::Resource(copy, status) if kind == "SLO" => {
                    Picked::Resource(copy, with_receivers(state, r, status))
                }
                other => other,
            })
        }
        _ => None,
    }
}

fn item(kind: &str, namespace: &str, name: &str, status: Value) -> Value {
    compact(json!({
        "apiVersion": "probity/v1", "kind": kind,
        "metadata": {"namespace": text(namespace), "name": name}, "status": status,
    }))
}

pub(super) fn member(state: &State, live: &Live<'_>, m: &MemberRecord) -> Value {
    item("Member", "", &m.name, members::member(state, live, m))
}

/// Copies a resource out of the state and computes its status, so that another thread can build the
/// JSON item. The copy omits the field `spec`, because the field `document_json` has the same
/// content.
pub(super) fn pick_resource(state: &State, r: &Resource) -> Picked {
    let status = match &r.spec {
        Some(Spec::Slo(_)) => slo_status(state, &r.namespace, &r.name).unwrap_or_default(),
        Some(Spec::Maintenance(_)) => maintenance::status(state, r),
        _ => Value::Null,
    };
    Picked::Resource(Box::new(without_spec(r)), status)
}

/// Copies a resource without its specification.
pub(super) fn without_spec(r: &Resource) -> Resource {
    Resource {
        kind: r.kind.clone(),
        namespace: r.namespace.clone(),
        name: r.name.clone(),
        labels: r.labels.clone(),
        generation: r.generation,
        document_json: r.document_json.clone(),
        created_at_us: r.created_at_us,
        updated_at_us: r.updated_at_us,
        created_by: r.created_by.clone(),
        ..Resource::default()
    }
}

/// A resource as it was applied, with its status.
pub(super) fn resource(r: &Resource, status: Value) -> Value {
    let mut document: Value = serde_json::from_str(&r.document_json).unwrap_or_default();
    let api = if r.kind == "SLO" { "openslo/v1" } else { "probity/v1" };
    let mut item = compact(json!({
        "apiVersion": api,
        "kind": r.kind,
        "metadata": {
            "namespace": r.namespace, "name": r.name, "labels": r.labels,
            "generation": r.generation,
            "createdAt": rfc3339(r.created_at_us), "updatedAt": rfc3339(r.updated_at_us),
            "createdBy": text(&r.created_by),
        },
        "status": status,
    }));
    // The author's parts keep their nulls: `json: {note: null}` is not `json: {}`.
    if let Some(spec) = document.get_mut("spec") {
        item["spec"] = spec.take();
    }
    for key in ["annotations", "displayName"] {
        if let Some(value) = document["metadata"].get(key) {
            item["metadata"][key] = value.clone();
        }
    }
    item
}

fn alert_word(state: AlertState) -> &'static str {
    match state {
        AlertState::Inactive => "inactive",
        AlertState::Pending => "pending",
        AlertState::Firing => "firing",
        AlertState::CoolingDown => "cooling down",
    }
}

/// Returns the status of an SLO as JSON, for use in notifications. Null fields are left out.
pub(crate) fn slo_summary(state: &State, namespace: &str, name: &str) -> Option<Value> {
    slo_status(state, namespace, name).map(compact)
}

/// The status of an SLO.
fn slo_status(state: &State, namespace: &str, name: &str) -> Option<Value> {
    let explain = slo::explain(state, namespace, name)?;
    let (resource, spec) = slo::find(state, namespace, name)?;
    let left_ppm = 1_000_000i64 - explain.spent_ppm as i64;
    let left_us = explain.budget_us as i128 * i128::from(left_ppm) / 1_000_000;
    let rules: Vec<Value> = explain
        .rules
        .iter()
        .map(|r| {
            json!({
                "name": r.rule.name, "severity": r.rule.severity_text(),
                "burnRate": milli(r.rule.burn_rate_milli),
                "longSeconds": seconds_u(r.rule.long_us),
                "shortSeconds": seconds_u(r.rule.short_us),
                "state": alert_word(r.state), "since": time(r.since_us),
                "longBurn": milli(r.long_burn_milli), "shortBurn": milli(r.short_burn_milli),
                "fullOutageFiresAfterSeconds": seconds_u(r.full_outage_us),
                "failuresToFire": r.failures_to_fire, "oneFailureFires": r.failures_to_fire <= 1,
            })
        })
        .collect();
    Some(json!({
        "probe": spec.probe,
        "targetPpm": explain.target_ppm,
        "windowSeconds": seconds_u(explain.window_us),
        "budget": {
            "totalSeconds": seconds_u(explain.budget_us), "leftSeconds": left_us as f64 / 1e6,
            "leftPpm": left_ppm, "spentPpm": explain.spent_ppm,
        },
        "window": {
            "planned": explain.window.planned, "good": explain.window.good,
            "bad": explain.window.bad,
            "missed": explain.window.missed, "excluded": explain.excluded,
        },
        "rules": rules,
        "noData": explain.no_data,
        "maintenance": maintenance::running_for(state, resource),
    }))
}

/// Adds the alerts of an SLO or probe to its `status`. Each alert is listed with the routes and
/// receivers that it would reach.
///
/// This function scans the whole outbox, so the API uses it only when a client asks for a single
/// resource.
pub(super) fn with_receivers(state: &State, resource: &Resource, mut status: Value) -> Value {
    let alerts = reach::of_resource(state, &Change::default(), resource, &Answers::of(state));
    status["silent"] = json!(reach::silent_rules(resource, &alerts));
    let alert = |alert: RuleReach| {
        let held_by = handled::would_be_held_by(state, resource, &alert.rule, &alert.labels);
        let mut value = alert_reach(alert);
        value["heldBy"] = held_by;
        value
    };
    status["alerts"] = alerts.into_iter().map(alert).collect();
    status
}

fn alert_reach(alert: RuleReach) -> Value {
    let receiver = |r: &ReceiverReach| {
        let last = r.last.clone().unwrap_or_default();
        json!({
            "name": r.name, "exists": r.exists, "lastAttemptAt": time(last.at_us),
            "lastStatus": (last.status != 0).then_some(last.status),
            "lastError": text(r.failure().unwrap_or_default()),
            "usable": r.problem.is_none(),
        })
    };
    json!({
        "rule": alert.rule, "labels": alert.labels, "routes": alert.routes,
        "receivers": alert.receivers.iter().map(receiver).collect::<Vec<_>>(),
        "reason": alert.obstacle.as_ref().map(|o| &o.reason),
        "fix": alert.obstacle.as_ref().map(|o| &o.fix),
    })
}

fn receivers(state: &State, episode: &str) -> Vec<Value> {
    state
        .outbox
        .prefix(&pair_prefix(episode))
        .map(|row| {
            json!({
                "receiver": row.receiver, "resolved": row.resolved,
                "delivered": row.delivered_revision == row.revision,
                "attempts": row.attempts, "lastStatus": row.last_status,
                "lastError": text(&row.last_error),
                "deliveredAt": time(row.delivered_at_us), "suppressed": row.suppressed,
            })
        })
        .collect()
}

pub(super) fn alert(state: &State, a: &AlertRecord) -> Value {
    let episode = state.episodes.get(&a.episode);
    let status = json!({
        "state": alert_word(a.state()), "severity": a.severity_text(), "since": time(a.since_us),
        "episode": text(&a.episode),
        "longBurn": milli(a.long_burn_milli), "shortBurn": milli(a.short_burn_milli),
        "labels": episode.map(|e| e.labels.clone()),
        "annotations": episode.map(|e| e.annotations.clone()),
        "acknowledged": episode.map(handled::acknowledged),
        "heldBy": episode.map(|e| handled::held_by(state, e)),
        "receivers": receivers(state, &a.episode),
    });
    item("Alert", &a.namespace, &format!("{}/{}", a.slo, a.rule), status)
}

/// The word for the state of an episode: "firing", "cooling down" or "resolved".
pub(crate) fn episode_word(e: &EpisodeRecord) -> &'static str {
    if e.resolved_at_us != 0 {
        "resolved"
    } else if e.cooling_since_us != 0 {
        alert_word(AlertState::CoolingDown)
    } else {
        alert_word(AlertState::Firing)
    }
}

pub(super) fn annotation(a: &AnnotationRecord) -> Value {
    let status = json!({
        "at": time(a.at_us), "text": a.text, "for": text(&a.subject), "url": text(&a.url),
        "rollback": text(&a.rollback), "author": text(&a.author), "actor": text(&a.actor),
    });
    item("Annotation", &a.namespace, &a.sequence.to_string(), status)
}

pub(super) fn episode(state: &State, e: &EpisodeRecord) -> Value {
    let status = json!({
        "state": episode_word(e), "number": e.number, "traceId": text(&e.trace_id),
        "slo": e.slo, "rule": e.rule, "severity": e.severity_text(),
        "beganAt": time(e.began_at_us), "coolingSince": time(e.cooling_since_us),
        "firedAt": time(e.fired_at_us), "resolvedAt": time(e.resolved_at_us),
        "labels": e.labels, "annotations": e.annotations,
        "acknowledged": handled::acknowledged(e), "receivers": receivers(state, &e.id),
    });
    item("Episode", &e.namespace, &e.id, status)
}

pub(super) fn silence(s: &SilenceRecord) -> Value {
    item("Silence", &s.namespace, &s.id, handled::silence(s))
}

/// A notification that its receiver has not accepted yet.
pub(super) fn undelivered(r: &OutboxRecord) -> Value {
    let (alert, _) = r.episode.rsplit_once('#').unwrap_or((&r.episode, ""));
    let alert = alert.split_once('/').map_or(alert, |(_, alert)| alert);
    let event = match r.notice() {
        _ if r.resolved => "resolved",
        Notice::State => "firing",
        Notice::Acknowledged => "acknowledged",
        Notice::Unacknowledged => "unacknowledged",
    };
    let status = json!({
        "receiver": r.receiver, "alert": alert, "episode": r.episode,
        "event": event,
        "reason": text(&r.last_error), "lastStatus": (r.last_status != 0).then_some(r.last_status),
        "since": time(r.undelivered_since_us), "attempts": r.attempts,
        "lastAttemptAt": time(r.attempted_at_us), "nextAttemptAt": time(r.next_attempt_at_us),
        "givenUp": r.given_up,
    });
    item("Undelivered", &r.namespace, &format!("{}/{}", r.episode, r.receiver), status)
}

/// The item for a prober. `checks` is the number of checks that it runs.
pub(super) fn prober(live: &Live<'_>, p: &ProberRecord, checks: usize) -> Value {
    let heard = live.fleet.get(&p.name);
    let capabilities: Vec<Value> = p
        .capabilities
        .iter()
        .map(|c| {
            json!({
                "name": c.name, "available": c.available, "detail": text(&c.detail),
                "undo": (c.undo != 0).then(|| undo_word(c.undo())),
            })
        })
        .collect();
    let status = json!({
        "alive": p.alive, "since": time(p.since_us), "sick": p.sick,
        "sickReason": text(&p.sick_reason),
        "sickSince": if p.sick { time(p.sick_since_us) } else { Value::Null },
        "zone": p.labels.get("zone"), "version": p.version,
        "checks": checks,
        "capabilities": capabilities,
        "proxies": p.proxies.iter().map(|x| json!({
            "name": x.name, "listen": x.listen, "upstream": x.upstream,
        })).collect::<Vec<_>>(),
        "lastHeartbeatSeconds": heard.map(|h| h.at.elapsed().as_secs_f64()),
        "spooledRows": heard.map(|h| h.heartbeat.spooled_rows),
        "spooledBytes": heard.map(|h| h.heartbeat.spooled_bytes),
        "droppedSlots": heard.map(|h| h.heartbeat.dropped_slots),
        "eligibleAt": (p.eligible_at_us > live.now_us).then(|| rfc3339(p.eligible_at_us)),
    });
    let mut value = item("Prober", "", &p.name, status);
    value["metadata"]["labels"] = json!(p.labels);
    value
}

fn fault_status(f: &FaultRecord) -> Value {
    let spec = f.spec.clone().unwrap_or_default();
    let word = f.state().as_str_name().trim_start_matches("FAULT_STATE_").to_lowercase();
    json!({
        "id": f.id, "gameDay": f.game_day, "prober": f.prober, "kind": spec.kind,
        "params": spec.params, "state": word, "undo": undo_word(spec.undo()),
        "fence": f.fence, "notAfter": time(f.not_after_us), "activeAt": time(f.active_at_us),
        "seenAt": time(f.seen_at_us), "endedAt": time(f.ended_at_us),
        "detail": text(&f.detail), "wanted": f.wanted, "holdSeconds": seconds_u(f.hold_us),
        "inForceSeconds": (f.ended_at_us != 0).then(|| seconds_u(f.in_force_us)),
    })
}

pub(super) fn fault(f: &FaultRecord) -> Value {
    item("Fault", f.game_day.split('/').next().unwrap_or_default(), &f.id, fault_status(f))
}

pub(super) fn game_day(state: &State, d: &GameDayRecord) -> Value {
    let plan_record = d.plan.clone().unwrap_or_default();
    let key = path_key([&plan_record.namespace, &plan_record.name]);
    let phase = d.phase().as_str_name().trim_start_matches("GAME_DAY_PHASE_").to_lowercase();
    let result = d.result().as_str_name().trim_start_matches("GAME_DAY_RESULT_").to_lowercase();
    let timeline: Vec<Value> = d
        .timeline
        .iter()
        .map(|t| {
            json!({
                "at": time(t.at_us), "offsetSeconds": seconds(t.at_us - d.started_at_us),
                "errorSeconds": seconds_u(t.clock_error_us), "what": t.what, "detail": t.detail,
            })
        })
        .collect();
    let measured: Vec<Value> = d
        .measured
        .iter()
        .map(|m| {
            json!({
                "what": m.what, "withinSeconds": (m.within_us > 0).then(|| seconds_u(m.within_us)),
                "measuredSeconds": m.text.is_empty().then(|| seconds(m.measured_us)),
                "errorSeconds": m.text.is_empty().then(|| seconds_u(m.error_us)),
                "ok": m.ok, "text": text(&m.text), "limit": text(&m.limit), "note": text(&m.note),
            })
        })
        .collect();
    let accounts: Vec<Value> = d.accounts.iter().filter_map(account_delta).collect();
    let budgets: Vec<Value> = d
        .budgets
        .iter()
        .map(|b| {
            json!({
                "slo": b.slo, "startPpm": b.start_ppm, "endPpm": b.end_ppm,
                "bad": b.bad_end.saturating_sub(b.bad_start),
            })
        })
        .collect();
    let faults = || state.faults.iter().filter(|f| f.game_day == key);
    let mut status = game_day_plan::plan(&state.meta().cluster_name, &plan_record, &[]);
    let more = json!({
        "scenario": plan_record.scenario, "phase": phase,
        "result": if result == "none" { Value::Null } else { result.into() },
        "reason": text(&d.result_reason),
        "actor": d.actor, "startedAt": time(d.started_at_us), "endedAt": time(d.ended_at_us),
        "step": d.step, "traceId": text(&d.trace_id),
        "injectedAt": time(d.injected_at_us), "undoneAt": time(d.undone_at_us),
        "timeline": timeline, "measured": measured, "accounts": accounts, "budgets": budgets,
        "faults": faults().map(fault_status).collect::<Vec<_>>(),
        "testedPpm": gameday::tested_ppm(faults()),
    });
    if let (Some(status), Value::Object(more)) = (status.as_object_mut(), more) {
        status.extend(more);
    }
    item("GameDay", &plan_record.namespace, &plan_record.name, status)
}

/// How many runs of a probe were planned, good, bad, missed and pending during a game day.
fn account_delta(a: &ProbeAccount) -> Option<Value> {
    let (start, end) = (a.start.as_ref()?, a.end.as_ref()?);
    let growth = |of: fn(&Account) -> u64| of(end).saturating_sub(of(start));
    let (planned, good, bad) = (growth(|a| a.planned), growth(|a| a.good), growth(|a| a.bad));
    let missed = growth(|a| a.missed.values().sum());
    let pending = planned.saturating_sub(good + bad + missed);
    Some(json!({
        "probe": a.probe, "planned": planned, "good": good, "bad": bad, "missed": missed,
        "pending": pending,
    }))
}

fn event(e: &EventRecord) -> Value {
    let status = json!({
        "sequence": e.sequence, "at": time(e.at_us), "kind": e.kind, "subject": e.subject,
        "namespace": text(&e.namespace), "message": e.message,
    });
    item("Event", &e.namespace, &e.sequence.to_string(), status)
}

fn audit(a: &AuditRecord) -> Value {
    let document = |t: &str| serde_json::from_str::<Value>(t).unwrap_or_else(|_| text(t));
    let status = json!({
        "sequence": a.sequence, "at": time(a.at_us), "actor": a.actor, "origin": text(&a.origin),
        "action": a.action, "subject": a.subject,
        "before": document(&a.before_json), "after": document(&a.after_json),
        "credential": text(&a.credential),
    });
    item("Audit", &a.namespace, &a.sequence.to_string(), status)
}

/// Converts a token to JSON for the read API. Leaves out the token's hash, because clients do not
/// need it.
pub(super) fn token(t: &TokenRecord) -> Value {
    let status = json!({
        "use": access::use_word(t.r#use()), "for": t.name, "roles": t.grants, "hosts": t.hosts,
        "createdAt": time(t.created_at_us), "createdBy": t.created_by,
        "expiresAt": time(t.expires_at_us),
        "usedAt": time(t.used_at_us), "usedFrom": text(&t.used_from),
        "revokedAt": time(t.revoked_at_us),
    });
    item("Token", "", &t.id, status)
}

pub(super) fn revocation(r: &RevocationRecord) -> Value {
    let (kind, of) = r.subject.split_once('/').unwrap_or(("", &r.subject));
    item(
        "Revocation",
        "",
        of,
        json!({"kind": kind, "at": time(r.at_us), "actor": r.actor, "reason": text(&r.reason)}),
    )
}
