//! Answers of the read API for tests, with every field that the pages read.

use probity_api::{HealthState, History, Object, Probe, Series};
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::ui::surroundings::{Event, EventKind, Spending, Surroundings};
use crate::{
    Group, Incident, Namespaces, Overview, Permissions, ProbeRow, ProbeTable, Site, SloPage,
};

const NOW: &str = "2026-12-23T03:12:00Z";
const BEGAN: &str = "2026-12-23T03:04:00Z";
/// The names of the fields that hold a keyword, such as `down`. These keywords decide what a web
/// page draws.
const WORDS: [&str; 11] = [
    "kind",
    "verdict",
    "voice",
    "state",
    "phase",
    "result",
    "reason",
    "severity",
    "what",
    "probing",
    "lastReason",
];

/// Reads a sample. A sample can leave out the fields that no page reads.
pub(super) fn of<T: DeserializeOwned + JsonSchema>(mut sample: Value) -> T {
    let settings =
        SchemaSettings::draft2020_12().with(|settings| settings.inline_subschemas = true);
    complete(&mut sample, settings.into_generator().subschema_for::<T>().as_value());
    serde_json::from_value(sample).expect("a valid sample")
}

/// Adds an empty value for each field that `schema` requires and `sample` lacks.
fn complete(sample: &mut Value, schema: &Value) {
    if let Value::Array(items) = sample {
        items.iter_mut().for_each(|item| complete(item, &schema["items"]));
    }
    let Value::Object(fields) = sample else { return };
    for name in schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        let field = &schema["properties"][name];
        fields.entry(name).or_insert_with(|| match field["type"].as_str() {
            _ if field["format"] == "date-time" => json!(BEGAN),
            Some("string") => json!(""),
            Some("boolean") => json!(false),
            Some("array") => json!([]),
            Some("object") => json!({}),
            _ => json!(0),
        });
    }
    fields.iter_mut().for_each(|(name, value)| complete(value, &schema["properties"][name]));
}

fn time(text: &str) -> jiff::Timestamp {
    text.parse().expect("a time")
}

/// Replaces every string in a sample with `text`, including label names. Timestamps are kept. With
/// `keeps_words`, the fields in [`WORDS`] are kept too.
pub(super) fn fill_with(sample: &mut Value, text: &str, keeps_words: bool) {
    match sample {
        Value::String(old) if old.parse::<jiff::Timestamp>().is_err() => text.clone_into(old),
        Value::Array(items) => items.iter_mut().for_each(|v| fill_with(v, text, keeps_words)),
        Value::Object(fields) => {
            for (name, value) in fields.iter_mut() {
                if !keeps_words || !WORDS.contains(&name.as_str()) {
                    fill_with(value, text, keeps_words);
                }
            }
            if let Some(labels) = fields.get_mut("labels") {
                *labels = json!({text: text});
            }
        }
        _ => {}
    }
}

pub(super) fn status() -> Value {
    json!({
        "members": [{"reachable": true}],
        "probers": {"alive": 3, "sick": 0, "total": 3},
        "runs": {"planned": 4_318_207, "unexplained": 0},
        "halt": {"reason": "too much"},
        "problems": [{"message": "receiver oncall has no secret"}],
    })
}

pub(super) fn site() -> Site {
    Site {
        as_of: of(json!({"time": NOW, "ageSeconds": 0.4})),
        is_live: true,
        assets: ["/a.css".to_owned(), "/a.js".to_owned()],
        may: Permissions {
            publish: Namespaces(None),
            edit: Namespaces(None),
            annotate: Namespaces(None),
            end_faults: Namespaces(None),
            drill: Namespaces(None),
            start_faults: Namespaces(None),
            invite: true,
            needs_admin_link: false,
            trusted_group: None,
        },
        ..Site::default()
    }
}

fn metadata(name: &str) -> Value {
    json!({"name": name, "namespace": "shop"})
}

/// An outage that began at 03:04, with its last bad run `seconds` later.
pub(super) fn outage(state: &str, seconds: i64) -> Value {
    let end = (time(BEGAN) + jiff::SignedDuration::from_secs(seconds)).to_string();
    json!({
        "state": state, "startedAt": BEGAN, "lastBadAt": end, "endedAt": end, "seconds": seconds,
        "recoveredAt": (state == "recovered").then_some(&end), "badRuns": 3, "relapses": 0,
        "endUnseen": false, "goodRuns": 0, "goodRunsSince": 0,
    })
}

pub(super) fn probe(name: &str, verdict: &str) -> Value {
    let prober = |zone: &str| {
        let run = json!({
            "at": "2026-12-23T03:11:00Z", "durationSeconds": 0.02, "reason": "status_mismatch",
            "message": "status 502, want 200-299", "peer": "203.0.113.10:443", "traceId": "4bf9",
            "certificateExpiresAt": "2027-02-16T00:00:00Z", "path": "1 10.0.0.1 2ms, 2 *",
            "httpStatus": 502, "bodyExcerpt": "pool exhausted",
            "phases": [{"name": "connect", "startSeconds": 0.0, "durationSeconds": 0.0142}],
        });
        json!({
            "prober": format!("{zone}-1"), "zone": zone, "voice": verdict,
            "lastReason": "status_mismatch", "lastAt": NOW, "lastDurationSeconds": 0.02,
            "recent": [{"count": 12, "reason": "good"}, {"count": 3, "reason": "status_mismatch"}],
            "details": [run],
        })
    };
    let zones = [zone_runs("ams", "..xxx"), zone_runs("fra", "..xxx")];
    let evaluation =
        json!({"unit": "zones", "counted": 2, "failing": 2, "needed": 1, "zones": zones});
    let health = match verdict {
        "down" => json!({
            "state": "down", "since": BEGAN, "outage": outage("failing", 480),
            "failingZones": ["ams", "fra"],
        }),
        "unknown" => json!({"state": "no data", "since": BEGAN}),
        other => json!({"state": other, "since": BEGAN}),
    };
    json!({"metadata": metadata(name), "status": {
        "health": health,
        "outage": (verdict == "down").then(|| outage("failing", 480)),
        "kind": "http", "target": "https://shop.example.com", "verdict": verdict, "since": BEGAN,
        "lastReason": "status_mismatch", "lastMessage": "status 502, want 200-299",
        "runs": {"planned": 30, "good": 24, "bad": 6, "missed": {"prober_off": 1}},
        "checkCount": 1, "proberCount": 2,
        "checks": [{
            "target": "https://shop.example.com", "verdict": verdict, "since": BEGAN,
            "health": health,
            "probers": [prober("fra"), prober("ams")], "evaluation": evaluation,
            "findings": [{"what": "target_down", "zones": ["fra"]}],
        }],
        "maintenance": [{"name": "patching", "end": NOW, "reason": "kernel", "probing": "run"}],
    }})
}

fn explanation(headline: &str) -> Value {
    json!({
        "headline": headline, "rollback": "undo a & b", "nextStep": "run `describe`",
        "facts": [
            {"kind": "why", "text": "status 502"},
            {"kind": "changed", "text": "checkout v2 was deployed, 28 s before"},
        ],
    })
}

/// An alert whose runs fail now. It is the first alert of the incident with this number.
pub(super) fn alert_in(incident: u64, name: &str, severity: &str) -> Value {
    json!({"metadata": metadata(name), "status": {
        "state": "firing", "severity": severity, "since": BEGAN,
        "episode": format!("shop/x#{incident}"), "incident": incident,
        "labels": {"service": "shop"},
        "annotations": {"summary": format!("{name} is in danger")},
        "outage": outage("failing", 480), "explanation": explanation("in danger"),
        "receivers": [{
            "receiver": "oncall", "delivered": true, "deliveredAt": BEGAN, "lastError": "",
        }],
    }})
}

pub(super) fn alert(name: &str, severity: &str) -> Value {
    alert_in(7, name, severity)
}

pub(super) fn slo(name: &str, probe: &str) -> Value {
    json!({"metadata": metadata(name), "status": {
        "probe": probe, "unit": "runs", "targetPpm": 999_000, "windowSeconds": 2_592_000.0,
        "budget": {"leftPpm": 310_000, "leftSeconds": 800.0, "totalSeconds": 2_592.0},
        "budgetGoneAt": "2026-12-23T06:55:00Z",
        "amounts": {"good": 900.0, "bad": 3.0, "excluded": 4.0},
        "window": {"good": 900, "bad": 3, "excluded": 4, "planned": 907},
        "rules": [{
            "name": "page-1h", "severity": "page", "state": "firing", "since": BEGAN,
            "burnRate": 14.4, "longBurn": 50.0, "shortBurn": 60.0, "longSeconds": 3_600.0,
            "shortSeconds": 300.0, "fullOutageFiresAfterSeconds": 52.0,
        }],
    }})
}

fn episode() -> Value {
    json!({"metadata": metadata("shop/probe:checkout/down#7"), "status": {
        "number": 7, "incident": 7, "state": "firing", "severity": "page", "slo": "probe:checkout",
        "source": {"kind": "probe", "name": "checkout", "origin": "resource"},
        "rule": "down", "firedAt": "2026-12-23T03:04:58Z",
        "annotations": {"summary": "checkout is down (status 502)"},
        "explanation": explanation("checkout is down"),
        "receivers": [{"receiver": "oncall", "delivered": true, "deliveredAt": BEGAN}],
    }})
}

/// An incident of checkout with one alert. Its runs have failed for 8 min.
pub(super) fn whole() -> Value {
    json!({"metadata": metadata("7"), "status": {
        "number": 7, "state": "firing", "headline": "checkout is down", "severity": "page",
        "probes": ["shop/checkout"], "outage": outage("failing", 480),
        "openedAt": "2026-12-23T03:04:58Z", "alertCount": 1, "alerts": [episode()],
        "timeline": [{"at": BEGAN, "kind": "began", "text": "the first run failed"}],
    }})
}

/// The page of an incident, without its probe.
pub(super) fn page_of(whole: &Value) -> Incident {
    let episode = of(whole["status"]["alerts"][0].clone());
    Incident { whole: of(whole.clone()), episode, ..Incident::default() }
}

fn event(offset_s: f64, what: &str) -> Value {
    let detail = "shop-http";
    json!({"at": BEGAN, "offsetSeconds": offset_s, "what": what, "detail": detail})
}

pub(super) fn game_day() -> Value {
    json!({"metadata": metadata("outage-1"), "status": {
        "scenario": "outage", "actor": "anna", "phase": "ended", "result": "failed",
        "reason": "too late", "startedAt": BEGAN, "endedAt": NOW,
        "timeline": [event(1.0, "injected"), event(2.0, "first_bad"), event(9.0, "delivered")],
        "measured": [{"what": "paged", "withinSeconds": 5.0, "measuredSeconds": 8.0, "ok": false,
                      "text": "", "limit": "", "note": "predicted 8.6 s"}],
        "faults": [{"kind": "proxy.reset", "prober": "fra-1", "activeAt": BEGAN}],
        "lanes": [
            {"subject": "shop-http", "runs": [{
                "prober": "fra-1", "from": BEGAN, "intervalSeconds": 48.0, "count": 3,
                "reason": "connect_refused",
            }]},
            {"subject": "shop/page", "limit": 14.4, "burns": [{"at": BEGAN, "long": 50.0}]},
        ],
        "accounts": [{"probe": "shop-http", "planned": 30, "good": 10, "bad": 20, "missed": 0}],
    }})
}

pub(super) fn annotation() -> Value {
    json!({"metadata": metadata("1"), "status": {
        "at": BEGAN, "text": "checkout v2 was deployed", "actor": "ci", "author": "anna",
    }})
}

pub(super) fn maintenance() -> Value {
    let status = json!({"phase": "running", "start": BEGAN, "end": NOW});
    json!({"metadata": metadata("patching"), "status": status})
}

/// The overview with the given number of probes in each state.
pub(super) fn view(probes: &[(usize, &str)], alerts: &[&Value]) -> Overview {
    let mut view = Overview { alerts: of(json!({"items": alerts})), ..Overview::default() };
    for (count, verdict) in probes {
        view.total += count;
        let probe: Object<Probe> = of(probe("checkout", verdict));
        view.table.counts.insert(probe.status.health.state.clone(), *count);
        if *verdict == "up" {
            let first = (0..*count).map(|i| ("shop".to_owned(), format!("web-{i}"))).collect();
            view.groups
                .insert("shop".to_owned(), Group { count: *count, first, ..Group::default() });
            continue;
        }
        view.affected.extend(std::iter::repeat_n(probe, *count));
    }
    view
}

/// Returns sample background data for a probe: two deployments, an incident, a maintenance and a
/// game day. Each of these events is called `name`.
pub(super) fn around(name: &str) -> Surroundings {
    let at = |clock: &str| time(&format!("2026-12-23T{clock}Z"));
    let event = |(kind, from, to): (EventKind, &str, Option<&str>)| Event {
        kind,
        from: at(from),
        to: to.map(at),
        name: name.to_owned(),
        path: "/incidents/shop/7".to_owned(),
        incidents: if kind == EventKind::Incident { vec![7] } else { Vec::new() },
        rollback: if from == "03:03:40" { "undo a & b".to_owned() } else { name.to_owned() },
        ..Event::default()
    };
    let events = [
        (EventKind::Deploy, "03:04:10", Some("03:04:10")),
        (EventKind::Incident, "03:04:00", None),
        (EventKind::Deploy, "03:03:40", Some("03:03:40")),
        (EventKind::Maintenance, "02:00:00", Some("02:30:00")),
        (EventKind::GameDay, "01:00:00", Some("01:06:00")),
    ];
    Surroundings {
        events: events.map(event).into(),
        interval_seconds: 30.0,
        fine_neighbours: vec![name.to_owned()],
        trace_url: "https://traces.example.com/{traceId}".to_owned(),
    }
}

/// A history of four hours that starts at midnight. The last hour is incomplete.
pub(super) fn history(zone: &str) -> History {
    let durations = vec![Some(0.02), None, Some(0.03), Some(0.04)];
    let total = Series {
        zone: zone.to_owned(),
        good: vec![240, 240, 240, 48],
        bad: vec![0, 0, 0, 32],
        watched_seconds: vec![3_600.0, 3_600.0, 3_600.0, 1_200.0],
        down_seconds: vec![0.0, 0.0, 0.0, 480.0],
        p50_seconds: durations.clone(),
        p95_seconds: durations.clone(),
        phase_seconds: [("connect".into(), durations.clone()), ("tls".into(), durations)].into(),
        ..Series::default()
    };
    let (from, zones) = (time("2026-12-23T00:00:00Z"), vec![total.clone(); 2]);
    History { from, step_seconds: 3_600, total, zones, ..History::default() }
}

/// The series of a zone, with a run every 30 s until 03:11:30. `x` is a bad run.
pub(super) fn zone_runs(zone: &str, runs: &str) -> Value {
    let run = |(index, mark): (usize, char)| {
        let age = jiff::SignedDuration::from_secs(30 * (runs.len() - index) as i64);
        let outcome = if mark == 'x' { "bad" } else { "good" };
        json!({
            "at": (time(NOW) - age).to_string(), "prober": zone, "outcome": outcome,
            "origin": "scheduled", "durationSeconds": 0.041,
        })
    };
    let condition = if runs.ends_with('x') { "down" } else { "up" };
    let series = Vec::from_iter(runs.char_indices().map(run));
    json!({"zone": zone, "condition": condition, "runs": series})
}

/// The row of a sample of [`probe`].
pub(super) fn row(probe: &Value, state: HealthState) -> ProbeRow {
    ProbeRow {
        metadata: of(probe["metadata"].clone()),
        state,
        kind: "http",
        targets: 1,
        check: of(probe["status"]["checks"][0].clone()),
        interval_seconds: 30.0,
        ..ProbeRow::default()
    }
}

pub(super) fn table(rows: Vec<ProbeRow>) -> ProbeTable {
    let mut table = ProbeTable { page: 1, pages: 1, rows, ..ProbeTable::default() };
    for row in &table.rows {
        *table.counts.entry(row.state.clone()).or_default() += 1;
    }
    table
}

pub(super) fn slo_page(text: &str) -> SloPage {
    let hours = vec![(time(NOW).as_second() / 3_600, 3)];
    let spending = Spending {
        hours,
        window_hours: 720,
        share_of_count: 0.23,
        amount_of_count: 1.0,
        ..Spending::default()
    };
    SloPage {
        slo: of(slo("shop", "checkout")),
        spending,
        around: around(text),
        ..SloPage::default()
    }
}

pub(super) fn incident(text: &str) -> Incident {
    let SloPage { slo, spending, around, .. } = slo_page(text);
    Incident {
        probe: Some(of(probe("checkout", "down"))),
        around,
        slo: Some((slo, spending)),
        steps: vec![format!("1. look at `{text}`\n\n- call anna")],
        ..page_of(&whole())
    }
}
