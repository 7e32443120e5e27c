//! Compares the read API of today with what a release answered on the same data directory.
//!
//! The member is one of three. Alone it has no quorum, so its state stays as the release left it.

use serde_json::Value;

use crate::fixture::Fixture;
use crate::harness::{answers_text, wait_for};

/// The ends of the places whose values depend on the clock or on the encoding of the state.
const NOT_STORED: [&str; 5] =
    [".ageSeconds", ".runs.planned", ".runs.pending", ".stateHash", ".stateHashIndex"];

/// Values that today's program rightly gives in another way: the release, and the end of the place.
const CHANGED: [(&str, &str); 4] = [
    // The class `descriptor-lifetime` is called `automatic`.
    ("4742b6e", ".undo"),
    // This release counted up to the moment of the read.
    ("4742b6e", ".window.planned"),
    // These sentences have other words.
    ("4742b6e", ".degraded[]"),
    ("4742b6e", ".timeline[].detail"),
];

/// Summaries of 46b040b8, and today's. The stored title of a resolved episode is quoted, and not
/// put into the past tense.
const REWORDED: [(&str, &str); 2] = [
    (
        "resolved after 13 h: silenced was failing: 90 % of runs in the last 9 s (status_mismatch)",
        "resolved after 13 h: when it fired: silenced is failing: 90 % of runs in the last 9 s \
         (status_mismatch)",
    ),
    (
        "resolved after 13 h: burning was failing: 100 % of runs in the last 9 s (status_mismatch)",
        "resolved after 13 h: when it fired: burning is failing: 100 % of runs in the last 9 s \
         (status_mismatch)",
    ),
];

/// Stored forms, and what the upgrade to command version 8 makes of them.
pub(crate) const MIGRATED: [(&str, &str); 4] = [
    ("0 0 mon * *", "0 0 1 * *"),
    ("0 0 15W5 * *", "0 0 15W * *"),
    ("0 0 * 6 5#2L", "0 0 * 6 5#L"),
    ("guardian", "supervised"),
];

/// Removes ", 8 s before this alert" from the start of a failure. A message can be sent long after
/// its alert, so today's text has only the time.
fn without_time_to_alert(text: &str) -> String {
    let Some((start, rest)) = text.split_once(" before this alert") else { return text.to_owned() };
    let (start, _) = start.rsplit_once(", ").expect("a time, and a duration after a comma");
    format!("{start}{rest}")
}

/// Today's text does not repeat the status of the title in its count of runs.
fn without_repeated_status(text: &str) -> String {
    text.replace(" so far; status 503, want 200-299", " so far")
}

/// Whether `new` is today's wording of an alert's description. Its line "How bad" is now "Impact".
fn is_same_description(old: &str, new: &str) -> bool {
    let old = without_time_to_alert(old).replace("\nHow bad: ", "\nImpact: ");
    old == new || without_repeated_status(&old) == new
}

/// Whether `new` is today's wording of a title. It can add the probe of an SLO, the number of
/// targets, and the rate of scattered errors.
fn is_same_title(place: &str, old: &str, new: &str) -> bool {
    if place.starts_with("incidents.") && place.ends_with("[].status.headline") {
        return old.split("; ").next().is_some_and(|start| new.starts_with(start));
    }
    let Some((start, rest)) = new.split_once(": errors in ") else { return false };
    let end = rest.split_once(" % of runs").map_or(rest, |(_, end)| end);
    format!("{start}{end}") == old.replace(" was down", " was failing")
}

/// Today's audit log gives the expiry of a token as a time, and not in microseconds.
fn with_expiry_as_time(text: &str) -> Option<String> {
    let (start, rest) = text.split_once(" until ")?;
    let end = rest.trim_start_matches(|c: char| c.is_ascii_digit());
    let expiry_us: i64 = rest.strip_suffix(end)?.parse().ok()?;
    let expiry = jiff::Timestamp::from_second(expiry_us / 1_000_000).ok()?;
    Some(format!("{start} until {expiry}{end}"))
}

/// Whether `new` is today's form of a value in the audit log. The path of a webhook can be its key.
fn is_same_audit_value(place: &str, old: &str, new: &str) -> bool {
    let is_hidden = place.ends_with(".webhook.url")
        && new.strip_suffix("...").is_some_and(|origin| old.starts_with(origin));
    place.starts_with("audit.") && (is_hidden || with_expiry_as_time(old).as_deref() == Some(new))
}

/// Returns each value of `old` that `new` lacks or has changed. Added fields are no difference.
pub(crate) fn differences(commit: &str, place: &str, old: &Value, new: &Value) -> Vec<String> {
    let changed = CHANGED.iter().filter(|(release, _)| *release == commit).map(|(_, end)| end);
    if changed.chain(&NOT_STORED).any(|end| place.ends_with(end)) {
        return Vec::new();
    }
    let reworded = REWORDED.iter().find(|(was, _)| old == was).map(|(_, is)| Value::from(*is));
    let old = reworded.as_ref().unwrap_or(old);
    match (old, new) {
        (Value::Object(old), Value::Object(_)) => old
            .iter()
            .flat_map(|(key, old)| differences(commit, &format!("{place}.{key}"), old, &new[key]))
            .collect(),
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            let place = format!("{place}[]");
            old.iter()
                .zip(new)
                .flat_map(|(old, new)| differences(commit, &place, old, new))
                .collect()
        }
        _ if old == new => Vec::new(),
        (Value::String(old), Value::String(new)) if MIGRATED.contains(&(old, new)) => Vec::new(),
        // Releases up to 0.6.0 gave only the bad runs of an incident's worst probe or target.
        (Value::Number(old), Value::Number(new))
            if place == "incidents.items[].status.outage.badRuns"
                && new.as_u64() > old.as_u64() =>
        {
            Vec::new()
        }
        (Value::String(old), Value::String(new))
            if place.starts_with("status.") && new.starts_with(&format!("{old}; ")) =>
        {
            // A problem now ends with its repair.
            Vec::new()
        }
        (Value::String(old), Value::String(new)) if is_same_description(old, new) => Vec::new(),
        (Value::String(old), Value::String(new)) if is_same_title(place, old, new) => Vec::new(),
        (Value::String(old), Value::String(new)) if is_same_audit_value(place, old, new) => {
            Vec::new()
        }
        _ => vec![format!("{place}\n  was {old}\n  is  {new}")],
    }
}

/// Removes a false finding from recorded answers. Both releases called a path broken when the votes
/// turned one after the other, although the newest runs of all probers had the same result.
fn drop_false_broken_paths(answers: &mut Value) {
    let mut sentences = Vec::new();
    for answer in answers.as_object_mut().into_iter().flat_map(|all| all.values_mut()) {
        for probe in list_at(answer, "/items").into_iter().flatten() {
            for check in list_at(probe, "/status/checks").into_iter().flatten() {
                let probers = check["probers"].as_array().expect("probers");
                if probers.iter().all(|prober| prober["lastReason"] == probers[0]["lastReason"]) {
                    let name = check["check"].as_str().expect("a name");
                    sentences.push(format!("{name} cannot be reached from "));
                    let findings = list_at(check, "/findings").expect("findings");
                    findings.retain(|finding| finding["what"] != "path_broken");
                }
            }
        }
    }
    let is_false = |line: &str| sentences.iter().any(|start| line.starts_with(start));
    let degraded = list_at(&mut answers["status?stale=true"], "/degraded").expect("a list");
    degraded.retain(|line| !line.as_str().is_some_and(is_false));
}

/// Release 0.5.0 counted the outage that lasts in its fixture twice, because a restart interrupts
/// the runs for some seconds. Today's report has one outage with the same start, end and downtime.
fn join_split_outage(probe: &mut Value) -> Option<()> {
    const RESTART: &str = "2024-03-02T01:02:27";
    let outages = list_at(probe, "/outages")?;
    let [.., before, after] = outages.as_mut_slice() else { return None };
    let spans_restart = (before["end"].as_str()?..after["start"].as_str()?).contains(&RESTART);
    // The probes with shorter outages flap.
    if !spans_restart || before["downSeconds"].as_f64()? < 60.0 {
        return None;
    }
    let down_s = before["downSeconds"].as_f64()? + after["downSeconds"].as_f64()?;
    before["downSeconds"] = ((down_s * 1e3).round() / 1e3).into();
    before["end"] = after["end"].take();
    outages.pop();
    let count = outages.len();
    probe["outageCount"] = count.into();
    Some(())
}

/// Releases 0.5.0 and 0.6.0 listed one bad run in each of two zones as an outage. These are the
/// starts of such entries that were not settled yet, and so are read anew.
const SINGLE_RUNS: [(&str, &str); 3] = [
    ("b1f8c337", "2024-03-02T01:01:29.035Z"),
    ("b1f8c337", "2024-03-02T01:01:31.035Z"),
    ("6828808a", "2024-03-02T01:04:02.035Z"),
];

fn drop_single_runs(commit: &str, answers: &mut Value) {
    let is_single =
        |outage: &Value| SINGLE_RUNS.contains(&(commit, outage["start"].as_str().unwrap_or("")));
    let mut dropped = 0;
    for (path, answer) in answers.as_object_mut().into_iter().flatten() {
        if let Some(outages) = list_at(answer, "/outages").filter(|_| path.starts_with("history")) {
            dropped = outages.extract_if(.., |outage| is_single(outage)).count() as u64;
        }
    }
    for (path, answer) in answers.as_object_mut().into_iter().flatten() {
        for probe in list_at(answer, "/items").into_iter().flatten() {
            if path.starts_with("uptime") && probe["metadata"]["name"] == "flaky" {
                let count = probe["outageCount"].as_u64().expect("a count");
                probe["outageCount"] = count.saturating_sub(dropped).into();
            }
        }
    }
}

/// Keeps only the details of each prober's latest run, and of its latest bad run. Releases up to
/// 0.5.0 kept those of more good runs, which the replay of their logs drops a few runs earlier.
fn keep_latest_details(value: &mut Value) {
    if let Some(details) = list_at(value, "/details") {
        let bad = details.iter().rfind(|run| run["reason"] != "good");
        *details = bad.into_iter().chain(details.last()).cloned().collect();
    }
    match value {
        Value::Object(fields) => fields.values_mut().for_each(keep_latest_details),
        Value::Array(items) => items.iter_mut().for_each(keep_latest_details),
        _ => {}
    }
}

/// Two lists are ranked in another way today: the zones table by the status, and a report's longest
/// outages by their length. A report that lists only the longest can therefore have other ones.
fn align_rankings(place: &str, old: &mut Value, new: &mut Value) {
    if place == "zones" {
        for rows in [old, new].into_iter().filter_map(|table| list_at(table, "/rows")) {
            rows.sort_by_key(|row| format!("{}/{}", row["namespace"], row["name"]));
        }
    } else if place == "uptime" {
        let [old, new] = [old, new].map(|report| list_at(report, "/items").expect("probes"));
        for (old, new) in old.iter_mut().zip(new) {
            drop_joined_errors(old, new);
            let count = old["outageCount"].as_u64().expect("a count") as usize;
            let [old, new] = [old, new].map(|probe| list_at(probe, "/outages"));
            let (Some(old), Some(new)) = (old, new) else { continue };
            if count > old.len() && old.len() == new.len() {
                let listed = old.len();
                old.retain(|one| new.iter().any(|other| other["start"] == one["start"]));
                new.retain(|one| old.iter().any(|other| other["start"] == one["start"]));
                assert!(old.len() > listed / 2, "{} of {listed} outages remain", old.len());
            }
        }
    }
}

/// Recurring errors that were not settled yet are now one outage. Removes it, and the old outages
/// within it. The history lists all the others, so a report's count and selection may differ.
fn drop_joined_errors(old: &mut Value, new: &mut Value) -> Option<()> {
    let is_report = old.get("outageCount").is_some();
    let (before, now) = (list_at(old, "/outages")?, list_at(new, "/outages")?);
    let joined = now.extract_if(.., |outage| outage["errorPercent"].is_u64()).next()?;
    let time = |value: &Value| value.as_str()?.parse::<jiff::Timestamp>().ok();
    let is_within = |part: &mut Value| {
        time(&joined["start"]) <= time(&part["start"]) && time(&part["end"]) <= time(&joined["end"])
    };
    assert!(before.extract_if(.., is_within).count() > 0, "no old outage is in {joined}");
    if is_report {
        now.retain(|one| before.iter().any(|other| other["start"] == one["start"]));
        before.retain(|one| now.iter().any(|other| other["start"] == one["start"]));
        let count = before.len();
        old["outageCount"] = count.into();
        new["outageCount"] = count.into();
    }
    Some(())
}

fn list_at<'a>(value: &'a mut Value, pointer: &str) -> Option<&'a mut Vec<Value>> {
    value.pointer_mut(pointer)?.as_array_mut()
}

fn read(fixture: &Fixture, path: &str) -> Option<Value> {
    let response = answers_text(fixture.http_port, &format!("/api/v1/{path}"))?;
    serde_json::from_str(response.split_once("\r\n\r\n")?.1).ok()
}

pub(crate) fn compare(commit: &str, capture: &str) {
    let mut fixture = Fixture::open(commit, capture);
    drop_false_broken_paths(&mut fixture.answers);
    drop_single_runs(commit, &mut fixture.answers);
    for (path, answer) in fixture.answers.as_object_mut().into_iter().flatten() {
        if path.starts_with("uptime") {
            for probe in list_at(answer, "/items").into_iter().flatten() {
                join_split_outage(probe);
            }
        }
    }
    let version = fixture.answers["status?stale=true"]["cluster"]["version"].as_u64();
    let drops_details = capture == "member-killed" && version < Some(6);
    if drops_details {
        keep_latest_details(&mut fixture.answers);
    }
    let answers = fixture.answers.as_object().expect("answers by their paths");
    let index = answers["status?stale=true"]["asOf"]["index"].as_u64().expect("an index");
    // The first start migrates the directory, and the second one reads the result.
    for start in ["first", "second"] {
        let mut member = fixture.start("c1", "coordinator --config c1-plain.yaml --insecure");
        wait_for("the member to replay its log", || {
            let applied = read(&fixture, "status?stale=true")?["asOf"]["index"].as_u64()?;
            (applied >= index).then_some(())
        });

        let mut found = Vec::new();
        for (path, old) in answers {
            let mut new = wait_for(path, || read(&fixture, path));
            if drops_details {
                keep_latest_details(&mut new);
            }
            let place = path.split('?').next().unwrap_or(path);
            let mut old = old.clone();
            drop_joined_errors(&mut old, &mut new);
            align_rankings(place, &mut old, &mut new);
            found.extend(differences(commit, place, &old, &new));
        }

        assert!(found.is_empty(), "after the {start} start:\n{}", found.join("\n"));
        assert_eq!(member.stop(), 0, "{}", member.log());
    }
}
