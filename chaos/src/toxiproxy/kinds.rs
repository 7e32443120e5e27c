//! The types of toxics, with the names and attributes that clients of Toxiproxy use.

use std::collections::BTreeMap;

use serde_json::{Map, Number, Value};

use crate::proxy::Effect;

/// The attributes of a toxic, by name. All attributes of its type are present.
pub(super) type Attributes = BTreeMap<&'static str, Number>;

/// A type of toxic.
#[derive(Debug)]
pub(super) struct ToxicKind {
    pub(super) name: &'static str,
    /// The names of the attributes, and their defaults.
    attributes: &'static [(&'static str, u32)],
    effect: fn(&Attributes) -> Result<Effect, String>,
}

const KINDS: &[ToxicKind] = &[
    ToxicKind { name: "noop", attributes: &[], effect: |_| Ok(Effect::Noop) },
    ToxicKind {
        name: "latency",
        attributes: &[("latency", 0), ("jitter", 0)],
        effect: |a| {
            Ok(Effect::Latency { delay_us: ms(a, "latency")?, jitter_us: ms(a, "jitter")? })
        },
    },
    ToxicKind {
        name: "bandwidth",
        attributes: &[("rate", 0)],
        effect: |a| Ok(Effect::Bandwidth { rate: whole(a, "rate")?.saturating_mul(1_000) }),
    },
    ToxicKind {
        name: "slow_close",
        attributes: &[("delay", 0)],
        effect: |a| Ok(Effect::SlowClose { delay_us: ms(a, "delay")? }),
    },
    ToxicKind {
        name: "timeout",
        attributes: &[("timeout", 0)],
        effect: |a| {
            let after_us = ms(a, "timeout")?;
            Ok(Effect::Timeout { after_us: if after_us == 0 { None } else { Some(after_us) } })
        },
    },
    ToxicKind {
        name: "reset_peer",
        attributes: &[("timeout", 0)],
        effect: |a| Ok(Effect::Reset { after_us: ms(a, "timeout")?, waits_for_data: true }),
    },
    ToxicKind {
        name: "slicer",
        attributes: &[("average_size", 0), ("size_variation", 0), ("delay", 0)],
        effect: |a| {
            let size = whole(a, "average_size")?;
            if size == 0 {
                return Err("invalid average_size 0: expected at least 1 byte".to_owned());
            }
            let variation = whole(a, "size_variation")?;
            Ok(Effect::Slicer { size, variation, delay_us: whole(a, "delay")? })
        },
    },
    ToxicKind {
        name: "limit_data",
        attributes: &[("bytes", 0)],
        effect: |a| Ok(Effect::LimitData { bytes: whole(a, "bytes")? }),
    },
    ToxicKind {
        name: "loss",
        attributes: &[("percent", 100)],
        effect: |a| Ok(Effect::Loss { ppm: percent(a, "percent")? }),
    },
    ToxicKind {
        name: "duplicate",
        attributes: &[("percent", 100)],
        effect: |a| Ok(Effect::Duplicate { ppm: percent(a, "percent")? }),
    },
];

/// Finds a type by its name.
pub(super) fn kind(name: &str) -> Option<&'static ToxicKind> {
    KINDS.iter().find(|kind| kind.name == name)
}

impl ToxicKind {
    pub(super) fn attribute_names(&self) -> impl Iterator<Item = &'static str> {
        self.attributes.iter().map(|(name, _)| *name)
    }

    /// Copies the given values into `attributes`, and returns the resulting effect. As in
    /// Toxiproxy, attributes that belong to other types of toxic are ignored.
    pub(super) fn set(
        &self,
        attributes: &mut Attributes,
        given: &Map<String, Value>,
    ) -> Result<Effect, String> {
        for (name, default) in self.attributes {
            let old = attributes.entry(name).or_insert_with(|| (*default).into());
            let in_any_case = || given.iter().find(|(key, _)| key.eq_ignore_ascii_case(name));
            match given.get(*name).or_else(|| in_any_case().map(|(_, value)| value)) {
                None | Some(Value::Null) => {}
                Some(Value::Number(number)) => *old = number.clone(),
                Some(other) => return Err(format!("invalid {name} {other}: expected a number")),
            }
        }
        (self.effect)(attributes)
    }
}

fn whole(attributes: &Attributes, name: &str) -> Result<u64, String> {
    let number = &attributes[name];
    number
        .as_u64()
        .ok_or_else(|| format!("invalid {name} {number}: expected a whole number, 0 or more"))
}

/// Reads an attribute that is given in milliseconds, and converts it to microseconds.
fn ms(attributes: &Attributes, name: &str) -> Result<u64, String> {
    Ok(whole(attributes, name)?.saturating_mul(1_000))
}

/// Reads an attribute that is given in percent, and converts it to parts per million.
fn percent(attributes: &Attributes, name: &str) -> Result<u32, String> {
    let number = &attributes[name];
    match number.as_f64() {
        Some(percent) if (0.0..=100.0).contains(&percent) => Ok((percent * 10_000.0) as u32),
        _ => Err(format!("invalid {name} {number}: expected 0 to 100")),
    }
}
