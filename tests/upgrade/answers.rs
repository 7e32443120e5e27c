//! Compares the read API of today with what a release answered on the same data directory.
//!
//! The member is one of three. Alone it has no quorum, so its state stays as the release left it.

use serde_json::Value;

use crate::common::{answers_text, wait_for};
use crate::fixture::Fixture;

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
        _ => vec![format!("{place}\n  was {old}\n  is  {new}")],
    }
}

fn read(fixture: &Fixture, path: &str) -> Option<Value> {
    let response = answers_text(fixture.http_port, &format!("/api/v1/{path}"))?;
    serde_json::from_str(response.split_once("\r\n\r\n")?.1).ok()
}

pub(crate) fn compare(commit: &str, capture: &str) {
    let fixture = Fixture::open(commit, capture);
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
            let new = wait_for(path, || read(&fixture, path));
            found.extend(differences(commit, path.split('?').next().unwrap_or(path), old, &new));
        }

        assert!(found.is_empty(), "after the {start} start:\n{}", found.join("\n"));
        assert_eq!(member.stop(), 0, "{}", member.log());
    }
}
