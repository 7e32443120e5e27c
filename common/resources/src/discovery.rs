//! Converts the results of a discovery to the targets of a probe. It builds each target's key,
//! selects its labels, and enforces the limits.
//!
//! Labels that begin with `__` can be used in the target's key. After the key is built, these
//! labels are dropped, unless `spec.targets.labels` lists them.

use std::collections::BTreeMap;

use probity_proto::v1::*;
use probity_proto::{lower, names};

pub use crate::inventory::{
    ADDRESS, Found, Inventory, TARGETS_MAX, is_label_name, parse_groups, read_groups,
};

/// Limit for the bytes of a label's value or an address.
const VALUE_BYTES_MAX: usize = 1_024;
/// Limit for the bytes of all targets of a probe, because they go into one entry of the Raft log.
const SET_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Limit for the notes that explain why a target was left out. Beyond this limit, targets that are
/// left out are only counted.
const NOTES_MAX: usize = 5;

/// Collects a probe's usable targets. For targets that are left out, it keeps notes with the
/// reason.
#[derive(Default)]
struct Selection {
    targets: BTreeMap<String, Target>,
    bytes: usize,
    checks: lower::ChecksSize,
    /// The first [`NOTES_MAX`] notes about targets that were left out.
    left_out: Vec<String>,
    left_out_count: usize,
}

impl Selection {
    fn leave_out(&mut self, note: String) {
        self.left_out_count += 1;
        if self.left_out.len() < NOTES_MAX {
            self.left_out.push(note);
        }
    }

    /// Adds a target. The target is left out if it cannot be checked, or if another target has the
    /// same key. Fails if the total size of all targets' checks exceeds the limit.
    fn add(&mut self, spec: &ProbeSpec, target: Target) -> Result<(), String> {
        match too_long(&target).map_or_else(|| crate::target_check(spec, &target), Err) {
            Ok(check) => self.checks.add(&check)?,
            Err(problem) => {
                self.leave_out(format!("{}: {problem}", target.key));
                return Ok(());
            }
        }
        match self.targets.get(&target.key) {
            Some(first) if *first == target => {}
            Some(first) if first.address == target.address => {
                let differs = |name: &&String| first.labels.get(*name) != target.labels.get(*name);
                let label = target.labels.keys().chain(first.labels.keys()).find(differs);
                let (key, label) = (&target.key, label.map_or("", String::as_str));
                let value = target.labels.get(label).map_or("", String::as_str);
                self.leave_out(format!(
                    "{key}: a second target with this key has {label}={value:?} (add \
                     $(target.labels.{label}) to spec.targets.key)"
                ));
            }
            Some(first) => {
                let note = format!(
                    "{}: {} already uses this key, so {} is left out (spec.targets.key)",
                    target.key, first.address, target.address
                );
                self.leave_out(note);
            }
            None => {
                self.bytes += prost::Message::encoded_len(&target);
                self.targets.insert(target.key.clone(), target);
            }
        }
        Ok(())
    }

    /// Returns a message that says which discovered targets were rejected, and why. The message
    /// lists the first few targets, and only counts the rest.
    fn note(&self) -> String {
        let mut note = self.left_out.join("; ");
        let more = self.left_out_count - self.left_out.len();
        if more > 0 {
            note.push_str(&format!("; and {more} more"));
        }
        note
    }
}

/// Turns the results of a discovery into a probe's targets. Each target has a unique name, called
/// its key, and the targets are sorted by key.
///
/// Unusable results, such as those with a duplicate key, are skipped. The returned string explains
/// them to the user. Fails if all results are skipped, or if the targets exceed a limit.
pub fn targets_of(spec: &ProbeSpec, found: Vec<Found>) -> Result<(Vec<Target>, String), String> {
    let discovery = spec.discovery.as_ref().ok_or("the probe does not use target discovery")?;
    let mut selected = Selection::default();
    let mut found: Vec<Found> = found;
    // The result must not depend on the source's order. If two targets have the same key, the first
    // one in sorted order is used.
    found.sort();
    for labels in found {
        match target_of(discovery, &labels) {
            Ok(target) => selected.add(spec, target)?,
            Err(note) => selected.leave_out(note),
        }
    }
    let (note, count) = (selected.note(), selected.targets.len());
    if count == 0 && !note.is_empty() {
        return Err(format!("no usable target was found: {note}"));
    }
    if count > discovery.max as usize {
        return Err(format!("{count} targets were found, spec.targets.max is {}", discovery.max));
    }
    if selected.bytes > SET_BYTES_MAX {
        return Err(format!(
            "{} bytes of targets were found, the limit is {SET_BYTES_MAX} \
             (keep fewer labels with spec.targets.labels)",
            selected.bytes
        ));
    }
    Ok((selected.targets.into_values().collect(), note))
}

/// Builds a target from the labels that a discovery found. The template in `discovery` gives the
/// target its unique name, called its key. `discovery` also selects which labels the target keeps.
pub fn target_of(discovery: &Discovery, labels: &Found) -> Result<Target, String> {
    let address = labels.get(ADDRESS).cloned().unwrap_or_default();
    let lookup = |name: &str| match name {
        "target.address" => Some(address.clone()),
        _ => name.strip_prefix("target.labels.").and_then(|l| labels.get(l)).cloned(),
    };
    let key = lower::substitute(&discovery.key, lookup)
        .map_err(|message| format!("{address}: cannot build the key: {message}"))?;
    names::target_key(&key).map_err(|message| format!("{address}: {message}"))?;
    let keeps = |name: &String| {
        if discovery.plain_labels {
            !name.starts_with("__")
        } else {
            discovery.labels.contains(name)
        }
    };
    let kept = labels.iter().filter(|(name, _)| keeps(name));
    let labels = kept.map(|(name, value)| (name.clone(), value.clone())).collect();
    Ok(Target { key, address, labels })
}

fn too_long(target: &Target) -> Option<String> {
    let values = target.labels.values().chain([&target.address]);
    values
        .into_iter()
        .find(|v| v.len() > VALUE_BYTES_MAX)
        .map(|v| format!("a label or address has {} bytes (at most {VALUE_BYTES_MAX})", v.len()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use probity_proto::v1::check_kind::Kind;

    fn spec(key: &str, labels: &[&str], plain_labels: bool) -> ProbeSpec {
        let discovery = Discovery {
            key: key.to_owned(),
            labels: labels.iter().map(|l| (*l).to_owned()).collect(),
            plain_labels,
            max: 3,
            ..Discovery::default()
        };
        ProbeSpec {
            kind: Some(CheckKind {
                kind: Some(Kind::Tcp(TcpCheck {
                    address: "$(target.address)".to_owned(),
                    ..TcpCheck::default()
                })),
            }),
            discovery: Some(Box::new(discovery)),
            ..ProbeSpec::default()
        }
    }

    #[test]
    fn groups_in_the_format_of_prometheus_are_read() {
        let json = r#"[{"targets": ["a:1", "b:2"], "labels": {"store": "s1", "__meta_x": "y"}},
                       {"targets": ["c:3"]}]"#;
        let yaml = "- targets: [a:1, 'b:2']\n  labels:\n    store: s1\n    __meta_x: y\n- \
            targets:\n  - c:3\n  labels: null\n";
        assert_eq!(parse_groups(json), parse_groups(yaml));
        let found = parse_groups(json).expect("groups");
        assert_eq!(
            found.iter().map(|f| f[ADDRESS].as_str()).collect::<Vec<_>>(),
            ["a:1", "b:2", "c:3"]
        );
        assert_eq!(found[1]["store"], "s1");
        assert_eq!(parse_groups(""), Ok(Vec::new()));
        assert_eq!(parse_groups("[]"), Ok(Vec::new()));
        for (wrong, message) in [
            ("{}", "expected one list of {targets: [...], labels: {...}}"),
            ("[1]", "group 1: expected {targets: [...], labels: {...}}"),
            (r#"{"error": "try later"}"#, "expected one list of {targets: [...], labels: {...}}"),
            (r#"[{"targets": ""}]"#, "group 1: targets is empty, expected a list"),
            (r#"[{"labels": ["a"]}]"#, "group 1: labels is a list, expected a mapping"),
            (
                r#"[{"target": ["a:1"]}]"#,
                "group 1: unknown key \"target\" (expected targets and labels)",
            ),
            (r#"[{"targets": [["a"]]}]"#, "group 1: a target is not text (expected host:port)"),
            (r#"[{"targets": ["a:1"], "labels": {"": "y"}}]"#, r#"group 1: invalid label name """#),
        ] {
            assert_eq!(parse_groups(wrong), Err(message.to_owned()), "{wrong}");
        }
        assert!(parse_groups("[").is_err_and(|m| m.starts_with("invalid YAML or JSON")));
    }

    #[test]
    fn other_spellings_of_prometheus_are_read() {
        let plain = r#"[{"targets": ["a:1"], "labels": {"service_name": "s", "_x": ""}}]"#;
        for other in [
            r#"[{"Targets": ["a:1"], "Labels": {"service.name": "s", "1x": null}}]"#,
            "[{targets: ['a:1'], labels: {service_name: s, service.name: t, _x: ''}}]",
            "[{targets: ['a:1'], labels: {service.name: t, service_name: s, _x: ''}}]",
        ] {
            assert_eq!(parse_groups(other), parse_groups(plain), "{other}");
        }
    }

    #[test]
    fn keys_labels_and_bounds() {
        let found = |text: &str| parse_groups(text).expect("groups");
        let both = r#"[{"targets": ["a:1"], "labels": {"store": "s1", "__meta_x": "m"}},
                       {"targets": ["b:2"], "labels": {"store": "s2"}}]"#;
        let (targets, note) =
            targets_of(&spec("$(target.labels.store)", &[], true), found(both)).expect("targets");
        assert_eq!(
            targets.iter().map(|t| (t.key.as_str(), t.address.as_str())).collect::<Vec<_>>(),
            [("s1", "a:1"), ("s2", "b:2")]
        );
        assert_eq!(
            (targets[0].labels.len(), note.as_str()),
            (1, ""),
            "what begins with __ is dropped"
        );
        let (targets, note) =
            targets_of(&spec("$(target.labels.__meta_x)", &["__meta_x"], false), found(both))
                .expect("targets");
        assert_eq!(
            (targets.len(), targets[0].labels.get("__meta_x").map(String::as_str)),
            (1, Some("m")),
            "kept when it is named"
        );
        assert_eq!(note, "b:2: cannot build the key: $(target.labels.__meta_x) refers to nothing");
        // An identical target is merged. Another target with the same key is left out, and the note
        // says so.
        let twice = r#"[{"targets": ["a:1", "a:1", "b:2"], "labels": {"store": "s"}}]"#;
        let (targets, note) =
            targets_of(&spec("$(target.labels.store)", &[], true), found(twice)).expect("targets");
        assert_eq!(
            (targets.len(), note.as_str()),
            (1, "s: a:1 already uses this key, so b:2 is left out (spec.targets.key)")
        );
        let paths = "[{targets: ['a:1'], labels: {p: x}}, {targets: ['a:1'], labels: {p: z}}]";
        let (_, note) =
            targets_of(&spec("$(target.address)", &[], true), found(paths)).expect("targets");
        assert!(note.contains("has p=\"z\" (add $(target.labels.p) to"), "{note}");
        let many = r#"[{"targets": ["a:1", "b:1", "c:1", "d:1"]}]"#;
        assert_eq!(
            targets_of(&spec("$(target.address)", &[], true), found(many)),
            Err("4 targets were found, spec.targets.max is 3".to_owned())
        );
        let wrong = r#"[{"targets": ["no-port"]}]"#;
        let none = targets_of(&spec("$(target.address)", &[], true), found(wrong));
        assert_eq!(
            none,
            Err("no usable target was found: no-port: \
                 invalid address \"no-port\": expected host:port"
                .to_owned())
        );
        assert_eq!(
            targets_of(&spec("$(target.address)", &[], true), Vec::new()),
            Ok((Vec::new(), String::new()))
        );
    }
}
