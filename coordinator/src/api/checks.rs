//! Converts probes and their checks to the status that the read API shows.

use probity_core::account::AccountView;
use probity_core::verdict::{self, Finding};
use probity_core::{State, account, assign, discovery, pair_key, placement};
use probity_proto::lower;
use probity_proto::v1::*;
use prost::Message;
use serde_json::{Value, json};

use super::json::{account as account_json, seconds_u, text, time};
use super::maintenance;

fn verdict_word(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Up => "up",
        Verdict::Down => "down",
        Verdict::Unknown => "unknown",
    }
}

/// The summary of a probe. It is built by adding the probe's checks one by one.
pub(super) struct ProbeSum {
    /// The kind and target as written in the probe's spec. The summary shows them only if the probe
    /// has no checks.
    of_probe: (String, String),
    /// Kind and target of the first check.
    first: Option<(String, String)>,
    checks: usize,
    /// Number of probers that run the checks. A prober that runs three of the checks counts three
    /// times.
    probers: usize,
    /// The worst verdict among the checks, and the time when that verdict began. In a tie, the
    /// check that was added first wins.
    worst: Option<(Verdict, i64)>,
    account: AccountView,
    /// The newest run by any prober.
    newest: Option<Newest>,
    /// Why a check has no prober. If several checks have none, this is the reason for the first
    /// one.
    nobody: Option<String>,
    discovery: Option<Value>,
    maintenance: Value,
}

struct Newest {
    at_us: i64,
    reason: Reason,
    duration_us: u64,
    message: String,
}

fn severity(verdict: Verdict) -> u8 {
    match verdict {
        Verdict::Down => 2,
        Verdict::Unknown => 1,
        Verdict::Up => 0,
    }
}

impl ProbeSum {
    pub(super) fn begin(state: &State, r: &Resource, spec: &ProbeSpec) -> ProbeSum {
        let described = |kind: &CheckKind| {
            let (word, target) = lower::describe(kind);
            (word.to_owned(), target)
        };
        ProbeSum {
            of_probe: spec.kind.as_ref().map_or(("unknown".to_owned(), String::new()), described),
            first: None,
            checks: 0,
            probers: 0,
            worst: None,
            account: AccountView::default(),
            newest: None,
            nobody: None,
            discovery: spec.discovery.as_ref().map(|_| discovered(state, r)),
            maintenance: maintenance::running_for(state, r),
        }
    }

    pub(super) fn account(&mut self) -> &mut AccountView {
        &mut self.account
    }

    pub(super) fn add(&mut self, state: &State, c: &CheckRecord, t: i64) {
        if self.checks == 0 {
            self.first = c
                .spec
                .as_ref()
                .and_then(|s| s.kind.as_ref())
                .map(lower::describe)
                .map(|(word, target)| (word.to_owned(), target));
        }
        self.checks += 1;
        let running = assign::of_check(state, &c.check).filter(|a| a.until_us == 0).count();
        self.probers += running;
        if running == 0 && self.nobody.is_none() {
            self.nobody = Some(why_nobody(state, c));
        }
        if self.worst.is_none_or(|(worst, _)| severity(c.verdict()) > severity(worst)) {
            self.worst = Some((c.verdict(), c.verdict_since_us));
        }
        account::add_check(state, &c.check, t, &mut self.account);
        for v in state.voters.prefix(&c.check).filter(|v| v.check == c.check) {
            if self.newest.as_ref().is_none_or(|n| v.last_at_us >= n.at_us) {
                let last = details(v).rev().find(|d| d.reason == v.last_reason);
                let (duration_us, message) = last
                    .map_or((v.last_duration_us, String::new()), |d| (d.duration_us, d.message));
                self.newest = Some(Newest {
                    at_us: v.last_at_us,
                    reason: v.last_reason(),
                    duration_us,
                    message,
                });
            }
        }
    }

    /// Returns the summary as JSON, for the probe's status. The JSON does not list the individual
    /// checks.
    pub(super) fn status(self) -> Value {
        let (kind, target) = self.first.unwrap_or(self.of_probe);
        let target = if self.checks > 1 { format!("{} targets", self.checks) } else { target };
        let last = self.newest.as_ref();
        json!({
            "kind": kind,
            "target": target,
            "verdict": self.worst.map_or("unknown", |(verdict, _)| verdict_word(verdict)),
            "since": self.worst.map_or(Value::Null, |(_, since)| time(since)),
            "runs": account_json(&self.account.finish()),
            "lastReason": last.map(|n| n.reason.label()),
            "lastDurationSeconds": last.map(|n| seconds_u(n.duration_us)).filter(|s| *s > 0.0),
            "lastAt": last.map_or(Value::Null, |n| time(n.at_us)),
            "lastMessage": last.map_or(Value::Null, |n| text(&n.message)),
            "checkCount": self.checks,
            "proberCount": self.probers,
            "nobody": self.nobody,
            "discovery": self.discovery,
            "maintenance": self.maintenance,
        })
    }
}

/// The status of a probe's target discovery. It has the number of targets, the last error, and any
/// change to the targets that waits for a person to accept it.
fn discovered(state: &State, r: &Resource) -> Value {
    let Some(d) = discovery::of_probe(state, &r.namespace, &r.name) else {
        return json!({"targets": 0, "pending": true});
    };
    let held = (d.held_since_us != 0).then(|| {
        let keys: std::collections::BTreeSet<&str> =
            d.held.iter().map(|t| t.key.as_str()).collect();
        let lost: Vec<&str> =
            d.targets.iter().map(|t| t.key.as_str()).filter(|key| !keys.contains(key)).collect();
        json!({
            "targets": d.held.len(), "since": time(d.held_since_us), "revision": d.held_revision,
            "lost": lost.len(), "lostFirst": lost.iter().take(10).collect::<Vec<_>>(),
        })
    });
    json!({
        "targets": d.targets.len(), "changedAt": time(d.changed_at_us), "error": text(&d.error),
        "failingSince": time(d.failing_since_us),
        "note": text(&d.note), "held": held,
    })
}

pub(super) fn check(state: &State, c: &CheckRecord) -> Value {
    let mut probers: Vec<&str> = assign::of_check(state, &c.check)
        .filter(|a| a.until_us == 0)
        .map(|a| a.prober.as_str())
        .collect();
    probers.sort_unstable();
    let target = c
        .spec
        .as_ref()
        .and_then(|s| s.kind.as_ref())
        .map(|k| lower::describe(k).1)
        .unwrap_or_default();
    let voters: Vec<Value> = probers
        .into_iter()
        .map(|name| {
            let zone = state.probers.get(name).and_then(|p| p.labels.get("zone")).cloned();
            let sick = state.probers.get(name).is_some_and(|p| p.sick).then_some(true);
            let Some(v) = state.voters.get(&pair_key(&c.check, name)) else {
                return json!({
                    "prober": name, "zone": zone, "sick": sick, "voice": "unknown", "recent": [],
                    "details": [],
                });
            };
            json!({
                "prober": name,
                "zone": zone,
                "sick": sick,
                "voice": verdict_word(v.voice()),
                "lastReason": v.last_reason().label(),
                "lastAt": time(v.last_at_us),
                "lastDurationSeconds": seconds_u(v.last_duration_us),
                "recent": v.recent.iter().map(|o| json!({
                    "count": o.count, "reason": o.reason().label(),
                })).collect::<Vec<_>>(),
                "details": details(v).map(|d| detail(&d)).collect::<Vec<_>>(),
            })
        })
        .collect();
    let nobody = voters.is_empty().then(|| why_nobody(state, c));
    json!({
        "nobody": nobody,
        "check": c.check, "target": target, "verdict": verdict_word(c.verdict()),
        "since": time(c.verdict_since_us),
        "generation": c.generation, "probers": voters,
        "findings": verdict::findings(state, &c.check).iter().map(finding).collect::<Vec<_>>(),
    })
}

/// Explains why no prober runs this check. Call it only for a check without a prober.
pub(super) fn why_nobody(state: &State, c: &CheckRecord) -> String {
    if let Some(paused) = maintenance::why_paused(state, c) {
        return paused;
    }
    let why = placement::explain_unplaceable(state, &c.placement.clone().unwrap_or_default());
    why.unwrap_or_else(|| "no suitable prober is available yet".to_owned())
}

fn finding(finding: &Finding) -> Value {
    match finding {
        Finding::TargetDown { probers } => json!({"what": "target_down", "probers": probers}),
        Finding::PathBroken { zones, probers } => {
            json!({"what": "path_broken", "zones": zones, "probers": probers})
        }
        Finding::ProberSick { prober, reason } => {
            json!({"what": "prober_sick", "probers": [prober], "reason": text(reason)})
        }
    }
}

/// The details that a prober reported of its newest runs, oldest first.
fn details(v: &VoterRecord) -> impl DoubleEndedIterator<Item = RunDetail> + '_ {
    v.details.iter().filter_map(|bytes| RunDetail::decode(&bytes[..]).ok())
}

fn detail(d: &RunDetail) -> Value {
    let expires_s = Some(d.certificate_expires_s).filter(|s| *s != 0);
    let certificate = expires_s.and_then(|s| jiff::Timestamp::from_second(s).ok());
    let phases: Vec<Value> = d
        .phases
        .iter()
        .map(|p| {
            json!({
                "name": p.name, "startSeconds": seconds_u(p.start_us),
                "durationSeconds": seconds_u(p.duration_us),
            })
        })
        .collect();
    json!({
        "n": d.n, "at": time(d.started_at_us), "durationSeconds": seconds_u(d.duration_us),
        "reason": d.reason().label(),
        "message": text(&d.message), "traceId": text(&d.trace_id), "peer": text(&d.peer),
        "phases": phases,
        "certificateExpiresAt": certificate.map(|at| at.to_string()), "path": text(&d.path),
        "lagSeconds": seconds_u(d.lag_us),
        "failedAttempts": d.failed_attempts.iter().map(failed_attempt).collect::<Vec<_>>(),
    })
}

fn failed_attempt(a: &FailedAttempt) -> Value {
    json!({
        "reason": a.reason().label(), "durationSeconds": seconds_u(a.duration_us),
        "message": text(&a.message),
    })
}
