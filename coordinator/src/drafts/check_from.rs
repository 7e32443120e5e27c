//! Maps the field "Check from" to the keys `zones` and `count` of a placement.

use serde_json::{Value, json};

/// The text of the field. `None` if the placement has both keys, which only the YAML can show.
pub(super) fn read(placement: &Value) -> Option<String> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    Some(match (&placement["zones"], &placement["count"]) {
        (Value::Null, Value::Null) => String::new(),
        (Value::Null, count) if *count == 1 => "1 prober".to_owned(),
        (Value::Null, count) => format!("{} probers", text(count)),
        (Value::Array(zones), Value::Null) => Vec::from_iter(zones.iter().map(text)).join(", "),
        (zone, Value::Null) => text(zone),
        _ => return None,
    })
}

/// The placement with what a person has typed. It keeps its other keys.
pub(super) fn write(placement: &Value, typed: &str) -> Option<Value> {
    let mut keys = placement.as_object().cloned().unwrap_or_default();
    keys.retain(|key, _| key != "zones" && key != "count");
    let lower = typed.to_lowercase();
    let new = match Vec::from_iter(lower.split_whitespace())[..] {
        [] => None,
        ["all"] | ["all", "zones"] => Some(("zones", json!("all"))),
        [count, "prober" | "probers"] => {
            Some(("count", count.parse::<u32>().map_or_else(|_| json!(count), Value::from)))
        }
        _ => Some(("zones", typed.split(',').map(str::trim).filter(|z| !z.is_empty()).collect())),
    };
    keys.extend(new.map(|(key, value)| (key.to_owned(), value)));
    (!keys.is_empty()).then(|| keys.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_replaces_zones_and_count_and_keeps_other_keys() {
        for (typed, mut expected) in [
            ("all", json!({"zones": "all"})),
            ("office, New York", json!({"zones": ["office", "New York"]})),
            ("1 prober", json!({"count": 1})),
            ("all probers", json!({"count": "all"})),
            ("", json!({})),
        ] {
            expected["spreadBy"] = json!("node");
            assert_eq!(read(&expected).as_deref(), Some(typed));
            assert_eq!(write(&json!({"count": 2, "spreadBy": "node"}), typed), Some(expected));
        }
    }
}
