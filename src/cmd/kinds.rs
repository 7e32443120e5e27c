//! The kinds of objects that `get` and other commands show. Each kind is defined in one place: the
//! words for it, its path in the read API, and the columns of its table.
//!
//! To add a column, add one line to `columns`, or to `wide` if only `-o wide` shows it.

use std::collections::BTreeMap;

use serde_json::Value;

use super::alert_cells::{acknowledged, deliveries, held_by, next_attempt};
use super::maintenance_cells;
use crate::Fail;
use crate::api::encode;
use crate::output::{
    Column, age, ago, at, cell, date_time, duration, list, pairs, percent, remaining, texts,
};

/// Describes one type of API object, such as probes or SLOs: its names on the command line, and the
/// columns of its table.
#[derive(Debug, Clone, Copy)]
pub(super) struct Kind {
    /// The plural, which is also the name in the read API.
    pub(super) plural: &'static str,
    /// Other names for this kind that the command line accepts.
    aliases: &'static [&'static str],
    /// Whether each object belongs to a namespace.
    pub(super) namespaced: bool,
    /// The `kind` in YAML documents. `None` if people do not write such objects.
    pub(super) document: Option<&'static str>,
    /// The columns of a table.
    pub(super) columns: &'static [Column],
    /// Further columns of a wide table.
    pub(super) wide: &'static [Column],
}

/// The columns of resources that have no status.
const RESOURCE_COLUMNS: &[Column] = &[
    Column::field("NAME", cell, "metadata.name"),
    Column::field("GENERATION", cell, "metadata.generation"),
    Column::field("AGE", age, "metadata.createdAt"),
];

pub(super) const PROBES: Kind = Kind {
    plural: "probes",
    aliases: &["probe"],
    namespaced: true,
    document: Some("Probe"),
    columns: &[
        Column::field("PROBE", cell, "metadata.name"),
        Column::field("KIND", cell, "status.kind"),
        Column::field("TARGET", cell, "status.target"),
        Column::computed("VERDICT", verdict),
        Column::field("GOOD", cell, "status.runs.good"),
        Column::field("BAD", cell, "status.runs.bad"),
        Column::computed("MISSED", missed_runs),
        Column::computed("LAST", last_run),
    ],
    wide: &[
        Column::field("SINCE", age, "status.since"),
        Column::field("MISSED BECAUSE", pairs, "status.runs.missed"),
        Column::field("PROBERS", cell, "status.proberCount"),
    ],
};

pub(super) const SLOS: Kind = Kind {
    plural: "slos",
    aliases: &["slo"],
    namespaced: true,
    document: Some("SLO"),
    columns: &[
        Column::field("SLO", cell, "metadata.name"),
        Column::field("PROBE", cell, "status.probe"),
        Column::field("OBJECTIVE", percent, "status.targetPpm"),
        Column::field("WINDOW", duration, "status.windowSeconds"),
        Column::computed("BUDGET LEFT", budget_left),
        Column::computed("ALERTS", active_rules),
    ],
    wide: &[],
};

const BURN_RATE_POLICIES: Kind = Kind {
    plural: "burnratepolicies",
    aliases: &["burnratepolicy", "policy", "policies"],
    namespaced: true,
    document: Some("BurnRatePolicy"),
    columns: RESOURCE_COLUMNS,
    wide: &[],
};

const RECEIVERS: Kind = Kind {
    plural: "receivers",
    aliases: &["receiver"],
    namespaced: true,
    document: Some("Receiver"),
    columns: RESOURCE_COLUMNS,
    wide: &[],
};

const ROUTES: Kind = Kind {
    plural: "routes",
    aliases: &["route"],
    namespaced: true,
    document: Some("Route"),
    columns: RESOURCE_COLUMNS,
    wide: &[],
};

pub(super) const MAINTENANCES: Kind = Kind {
    plural: "maintenances",
    aliases: &["maintenance"],
    namespaced: true,
    document: Some("Maintenance"),
    columns: &[
        Column::field("MAINTENANCE", cell, "metadata.name"),
        Column::field("STATE", cell, "status.phase"),
        Column::computed("WHEN", maintenance_cells::when),
        Column::computed("SELECTS", maintenance_cells::selects),
        Column::computed("EFFECT", maintenance_cells::effects),
        Column::field("BY", cell, "metadata.createdBy"),
        Column::field("REASON", cell, "spec.reason"),
    ],
    wide: &[],
};

const SCENARIOS: Kind = Kind {
    plural: "scenarios",
    aliases: &["scenario"],
    namespaced: true,
    document: Some("Scenario"),
    columns: RESOURCE_COLUMNS,
    wide: &[],
};

pub(super) const PROBERS: Kind = Kind {
    plural: "probers",
    aliases: &["prober"],
    namespaced: false,
    document: None,
    columns: &[
        Column::field("PROBER", cell, "metadata.name"),
        Column::field("ALIVE", cell, "status.alive"),
        Column::field("ZONE", cell, "status.zone"),
        Column::field("CHECKS", cell, "status.checks"),
        Column::field("SEEN", duration, "status.lastHeartbeatSeconds"),
        Column::field("SPOOLED", cell, "status.spooledRows"),
        Column::field("VERSION", cell, "status.version"),
    ],
    wide: &[],
};

const MEMBERS: Kind = Kind {
    plural: "members",
    aliases: &["member"],
    namespaced: false,
    document: None,
    columns: &[
        Column::field("MEMBER", cell, "metadata.name"),
        Column::field("ID", cell, "status.id"),
        Column::field("ADDRESS", cell, "status.address"),
        Column::field("ROLE", cell, "status.role"),
        Column::computed("LAG", |item| super::cluster::lag(&item["status"])),
        Column::field("VERSION", cell, "status.version"),
    ],
    wide: &[],
};

pub(super) const ALERTS: Kind = Kind {
    plural: "alerts",
    aliases: &["alert"],
    namespaced: true,
    document: None,
    columns: &[
        Column::field("ALERT", cell, "metadata.name"),
        Column::field("SEVERITY", cell, "status.severity"),
        Column::field("STATE", cell, "status.state"),
        Column::field("SINCE", age, "status.since"),
        Column::field("BURN", cell, "status.longBurn"),
        Column::computed("RECEIVERS", deliveries),
        Column::computed("ACKNOWLEDGED", acknowledged),
        Column::computed("HELD BACK BY", |item| held_by(&item["status"])),
    ],
    wide: &[],
};

pub(super) const EPISODES: Kind = Kind {
    plural: "episodes",
    aliases: &["episode"],
    namespaced: true,
    document: None,
    columns: &[
        Column::field("EPISODE", cell, "metadata.name"),
        Column::field("SEVERITY", cell, "status.severity"),
        Column::field("STATE", cell, "status.state"),
        Column::field("FIRED", ago, "status.firedAt"),
        Column::field("RESOLVED", ago, "status.resolvedAt"),
    ],
    wide: &[],
};

pub(super) const SILENCES: Kind = Kind {
    plural: "silences",
    aliases: &["silence"],
    namespaced: true,
    document: None,
    columns: &[
        Column::field("SILENCE", cell, "metadata.name"),
        Column::field("ALERTS", pairs, "status.match"),
        Column::field("ENDS IN", remaining, "status.until"),
        Column::field("BY", cell, "status.by"),
        Column::field("REASON", cell, "status.reason"),
    ],
    wide: &[],
};

pub(super) const UNDELIVERED: Kind = Kind {
    plural: "undelivered",
    aliases: &[],
    namespaced: true,
    document: None,
    columns: &[
        Column::field("RECEIVER", cell, "status.receiver"),
        Column::field("ALERT", cell, "status.alert"),
        Column::field("EVENT", cell, "status.event"),
        Column::field("SINCE", ago, "status.since"),
        Column::computed("NEXT ATTEMPT", next_attempt),
        Column::field("REASON", cell, "status.reason"),
    ],
    wide: &[
        Column::field("ATTEMPTS", cell, "status.attempts"),
        Column::field("EPISODE", cell, "status.episode"),
    ],
};

pub(super) const GAME_DAYS: Kind = Kind {
    plural: "gamedays",
    aliases: &["gameday"],
    namespaced: true,
    document: None,
    columns: &[
        Column::field("GAMEDAY", cell, "metadata.name"),
        Column::field("SCENARIO", cell, "status.scenario"),
        Column::field("PHASE", cell, "status.phase"),
        Column::field("RESULT", cell, "status.result"),
        Column::field("STARTED", ago, "status.startedAt"),
        Column::field("REASON", cell, "status.reason"),
    ],
    wide: &[],
};

const FAULTS: Kind = Kind {
    plural: "faults",
    aliases: &["fault"],
    namespaced: true,
    document: None,
    columns: &[
        Column::field("FAULT", cell, "metadata.name"),
        Column::field("KIND", cell, "status.kind"),
        Column::field("PROBER", cell, "status.prober"),
        Column::field("STATE", cell, "status.state"),
        Column::field("UNDO", cell, "status.undo"),
        Column::field("DETAIL", cell, "status.detail"),
    ],
    wide: &[],
};

pub(super) const EVENTS: Kind = Kind {
    plural: "events",
    aliases: &["event"],
    namespaced: true,
    document: None,
    columns: &[
        Column::field("AT", date_time, "status.at"),
        Column::field("KIND", cell, "status.kind"),
        Column::field("SUBJECT", cell, "status.subject"),
        Column::field("MESSAGE", cell, "status.message"),
    ],
    wide: &[],
};

pub(super) const AUDIT: Kind = Kind {
    plural: "audit",
    aliases: &[],
    namespaced: false,
    document: None,
    columns: &[
        Column::field("AT", date_time, "status.at"),
        Column::field("ACTOR", cell, "status.actor"),
        Column::field("FROM", cell, "status.origin"),
        Column::field("ACTION", cell, "status.action"),
        Column::field("SUBJECT", cell, "status.subject"),
        Column::computed("CHANGE", change),
    ],
    wide: &[],
};

const ANNOTATIONS: Kind = Kind {
    plural: "annotations",
    aliases: &["annotation"],
    namespaced: true,
    document: None,
    columns: &[
        Column::field("AT", date_time, "status.at"),
        Column::field("FOR", cell, "status.for"),
        Column::field("TEXT", cell, "status.text"),
        Column::field("BY", cell, "status.actor"),
        Column::field("ROLLBACK", cell, "status.rollback"),
    ],
    wide: &[
        Column::field("AUTHOR", cell, "status.author"),
        Column::field("URL", cell, "status.url"),
    ],
};

const TOKENS: Kind = Kind {
    plural: "tokens",
    aliases: &["token"],
    namespaced: false,
    document: None,
    columns: &[
        Column::field("TOKEN", cell, "metadata.name"),
        Column::field("USE", cell, "status.use"),
        Column::field("FOR", cell, "status.for"),
        Column::computed("ROLES", |item| texts(item, "status.roles").join(",")),
        Column::field("EXPIRES", date_time, "status.expiresAt"),
        Column::field("USED", ago, "status.usedAt"),
        Column::field("REVOKED", ago, "status.revokedAt"),
    ],
    wide: &[],
};

const REVOCATIONS: Kind = Kind {
    plural: "revocations",
    aliases: &["revocation"],
    namespaced: false,
    document: None,
    columns: &[
        Column::field("REVOKED", cell, "metadata.name"),
        Column::field("KIND", cell, "status.kind"),
        Column::field("AT", date_time, "status.at"),
        Column::field("BY", cell, "status.actor"),
        Column::field("REASON", cell, "status.reason"),
    ],
    wide: &[],
};

/// All kinds, in the order in which error messages list them.
const ALL: [Kind; 20] = [
    PROBES,
    SLOS,
    BURN_RATE_POLICIES,
    RECEIVERS,
    ROUTES,
    MAINTENANCES,
    SCENARIOS,
    PROBERS,
    MEMBERS,
    ALERTS,
    EPISODES,
    SILENCES,
    UNDELIVERED,
    GAME_DAYS,
    FAULTS,
    EVENTS,
    AUDIT,
    ANNOTATIONS,
    TOKENS,
    REVOCATIONS,
];

impl Kind {
    /// Finds the kind that a word on the command line stands for.
    pub(super) fn parse(word: &str) -> Result<Kind, Fail> {
        let lower = word.to_ascii_lowercase();
        ALL.into_iter()
            .find(|kind| kind.plural == lower || kind.aliases.contains(&lower.as_str()))
            .ok_or_else(|| {
                let known = ALL.map(|kind| kind.plural).join(", ");
                Fail::misuse(format!("unknown kind {word:?} (known: {known})"))
            })
    }

    /// The path of one object in the read API.
    pub(super) fn item_path(self, namespace: &str, name: &str) -> String {
        // The name of an alert is slo/rule, and its slash must not be encoded.
        let name = name.split('/').map(encode).collect::<Vec<_>>().join("/");
        if self.namespaced {
            format!("/api/v1/{}/{}/{name}", self.plural, encode(namespace))
        } else {
            format!("/api/v1/{}/{name}", self.plural)
        }
    }
}

/// The verdict of a probe, or `paused` if a maintenance has paused the probe.
fn verdict(item: &Value) -> String {
    let is_paused = list(item, "status.maintenance").any(|m| m["probing"] == "pause");
    if is_paused { "paused".to_owned() } else { cell(item, "status.verdict") }
}

/// The number of missed runs, for all reasons together.
fn missed_runs(item: &Value) -> String {
    let reasons = at(item, "status.runs.missed").as_object();
    let count: u64 = reasons.map_or(0, |r| r.values().filter_map(Value::as_u64).sum());
    count.to_string()
}

/// The duration of the last run if that run was good. Otherwise, the reason why the run was not
/// good.
fn last_run(item: &Value) -> String {
    match at(item, "status.lastReason").as_str() {
        Some("good") => duration(item, "status.lastDurationSeconds"),
        Some(reason) => reason.to_owned(),
        None => "-".to_owned(),
    }
}

/// The error budget that is left, as time and as a share.
fn budget_left(item: &Value) -> String {
    let budget = at(item, "status.budget");
    format!("{} ({})", duration(budget, "leftSeconds"), percent(budget, "leftPpm"))
}

/// The alert rules of an SLO that are pending, firing or cooling down.
fn active_rules(item: &Value) -> String {
    if !at(item, "status.rules").is_array() {
        return "-".to_owned();
    }
    let active: Vec<String> = list(item, "status.rules")
        .filter(|rule| rule["state"] != "inactive")
        .map(|rule| format!("{} {}", cell(rule, "name"), cell(rule, "state")))
        .collect();
    if active.is_empty() { "inactive".to_owned() } else { active.join(", ") }
}

/// Length limit for the column CHANGE of the audit log. `-o json` shows the whole change.
const CHANGE_CHARS_MAX: usize = 200;

/// Shows the change of an audit record on one line, as old and new values: `spec.interval: 30s ->
/// 10s`. If the values are plain text, the line has no field name.
fn change(item: &Value) -> String {
    let (before, after) = (at(item, "status.before"), at(item, "status.after"));
    let text = match (before, after) {
        (Value::Null, Value::Null) => "-".to_owned(),
        // The whole object was added or removed.
        (Value::Null, Value::Object(_)) | (Value::Object(_), Value::Null) => "-".to_owned(),
        (Value::Null, one) | (one, Value::Null) => shown(one),
        (old, new) => {
            let mut fields: BTreeMap<String, [Option<String>; 2]> = BTreeMap::new();
            for (side, value) in [old, new].into_iter().enumerate() {
                let mut add = |path, value| fields.entry(path).or_default()[side] = Some(value);
                leaves("", value, &mut add);
            }
            let mut found = Vec::new();
            for (path, [old, new]) in fields.into_iter().filter(|(_, [old, new])| old != new) {
                let colon = if path.is_empty() { "" } else { ": " };
                let text = |value: Option<String>| value.unwrap_or_else(|| "-".to_owned());
                found.push(format!("{path}{colon}{} -> {}", text(old), text(new)));
            }
            found.join(", ")
        }
    };
    match text.char_indices().nth(CHANGE_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}

/// Calls `found` with the path and the text of each value, including the values inside objects.
fn leaves(path: &str, value: &Value, found: &mut impl FnMut(String, String)) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (name, value) in fields {
                let dot = if path.is_empty() { "" } else { "." };
                leaves(&format!("{path}{dot}{name}"), value, found);
            }
        }
        value => found(path.to_owned(), shown(value)),
    }
}

fn shown(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests;
