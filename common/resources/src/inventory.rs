//! The targets that a discovery source returns, with all their labels.
//!
//! Targets come in groups, in the format of Prometheus' file_sd and http_sd:
//! <https://prometheus.io/docs/prometheus/latest/http_sd/>. Each target gets the labels of its
//! group. It also gets the label `__address__`, which holds its address.

use std::collections::BTreeMap;

use probity_input::{Node, Value, tree};

/// Limit for the targets of one probe.
pub const TARGETS_MAX: usize = 10_000;
/// Limit for the number of labels in one target group of `httpSD` or `fileSD`. All labels count,
/// even those that the probe does not keep.
const LABELS_MAX: usize = 200;
/// Limit for the total memory of the targets that one discovery source returns. All labels count,
/// even those that the probe does not keep. If several targets share a label, the label counts once
/// per target, because each target stores its own copy.
const FOUND_BYTES_MAX: usize = 64 << 20;
/// The memory that a label takes in addition to its text.
const LABEL_BYTES: usize = 64;

/// A target as it was found, with all its labels, including `__address__`.
pub type Found = BTreeMap<String, String>;

/// The targets that a source returns, with limits for their number and memory.
#[derive(Debug, Default)]
pub struct Inventory {
    targets: Vec<Found>,
    bytes: usize,
    /// Why the source could not return some targets. Each cause has one entry.
    pub gaps: Vec<String>,
}

impl Inventory {
    /// Adds a target. `shared` holds the labels of the target's group, and `own` holds the target's
    /// other labels.
    pub fn add(
        &mut self,
        shared: &Found,
        own: impl IntoIterator<Item = (String, String)>,
    ) -> Result<(), String> {
        if self.targets.len() == TARGETS_MAX {
            return Err(format!("more than {TARGETS_MAX} targets"));
        }
        let own: Vec<(String, String)> = own.into_iter().collect();
        // Check the limit before the labels are copied: a group can have megabytes of labels and
        // thousands of targets.
        self.take_room(shared.iter().chain(own.iter().map(|(name, value)| (name, value))))?;
        let mut target = shared.clone();
        target.extend(own);
        self.targets.push(target);
        Ok(())
    }

    /// Sets a label on the target at index `first` and on all later targets.
    pub fn label_from(&mut self, first: usize, name: &str, value: &str) -> Result<(), String> {
        for i in first..self.targets.len() {
            let (name, value) = (name.to_owned(), value.to_owned());
            self.take_room([(&name, &value)].into_iter())?;
            self.targets[i].insert(name, value);
        }
        Ok(())
    }

    fn take_room<'l>(
        &mut self,
        labels: impl Iterator<Item = (&'l String, &'l String)>,
    ) -> Result<(), String> {
        self.bytes +=
            labels.map(|(name, value)| name.len() + value.len() + LABEL_BYTES).sum::<usize>();
        if self.bytes <= FOUND_BYTES_MAX {
            return Ok(());
        }
        Err(format!(
            "the targets and their labels take more than {} MiB, at target {} (use fewer or \
             shorter labels)",
            FOUND_BYTES_MAX >> 20,
            self.targets.len() + 1
        ))
    }

    /// The number of targets.
    pub fn len(&self) -> usize {
        self.targets.len()
    }

    /// Whether there are no targets.
    pub fn is_empty(&self) -> bool {
        self.targets.is_empty()
    }

    /// Returns all targets.
    pub fn into_targets(self) -> Vec<Found> {
        self.targets
    }
}

/// The label that holds a target's address.
pub const ADDRESS: &str = "__address__";

/// Whether all versions of Prometheus accept a text as the name of a label.
pub fn is_label_name(text: &str) -> bool {
    !text.is_empty()
        && text.len() <= 128
        && !text.starts_with(|c: char| c.is_ascii_digit())
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_')
}

/// Parses target groups in JSON or YAML: `[{"targets": ["host:port"], "labels": {"a": "b"}}]`.
pub fn parse_groups(text: &str) -> Result<Vec<Found>, String> {
    let mut inventory = Inventory::default();
    read_groups(text, &mut inventory)?;
    Ok(inventory.into_targets())
}

/// Parses target groups, and adds their targets to an inventory.
pub fn read_groups(text: &str, inventory: &mut Inventory) -> Result<(), String> {
    let documents = tree::parse(text, &mut tree::Remaining::default())
        .map_err(|broken| format!("invalid YAML or JSON: {broken}"))?;
    let is_groups = |document: &Node| {
        matches!(&*document.value, Value::Sequence(_)) || document.get("targets").is_some()
    };
    let groups = match documents.as_slice() {
        [] => return Ok(()),
        [document] if is_groups(document) => document.items()?,
        _ => return Err("expected one list of {targets: [...], labels: {...}}".to_owned()),
    };
    for (i, node) in groups.iter().enumerate() {
        let (labels, addresses) = group(node).map_err(|what| format!("group {}: {what}", i + 1))?;
        for address in addresses {
            inventory.add(&labels, [(ADDRESS.to_owned(), address.to_owned())])?;
        }
    }
    Ok(())
}

/// Returns the labels and the addresses of a group.
fn group(node: &Node) -> Result<(Found, Vec<&str>), String> {
    let Value::Mapping(fields) = &*node.value else {
        return Err("expected {targets: [...], labels: {...}}".to_owned());
    };
    let (mut labels, mut addresses) = (Found::new(), Vec::new());
    for (key, _, value) in fields {
        // Prometheus ignores the case of these keys in JSON.
        match key.to_ascii_lowercase().as_str() {
            "labels" | "targets" if value.is_null() => {}
            "labels" => labels = group_labels(value)?,
            "targets" => {
                for item in value.items().map_err(|message| format!("targets {message}"))? {
                    let address = item.text().filter(|_| !item.is_null());
                    addresses.push(address.ok_or("a target is not text (expected host:port)")?);
                }
            }
            // Older versions of Prometheus write this key. It has no use here.
            "source" => {}
            _ => return Err(format!("unknown key {key:?} (expected targets and labels)")),
        }
    }
    Ok((labels, addresses))
}

fn group_labels(node: &Node) -> Result<Found, String> {
    let Value::Mapping(entries) = &*node.value else {
        return Err(format!("labels is {}, expected a mapping", node.what()));
    };
    if entries.len() > LABELS_MAX {
        return Err(format!("{} labels, the limit is {LABELS_MAX}", entries.len()));
    }
    let mut labels = Found::new();
    for (name, _, value) in entries {
        // As in Prometheus, a label without a value is the empty text.
        let text = if value.is_null() { Some("") } else { value.text() };
        let text = text.ok_or_else(|| format!("label {name:?} is not text"))?;
        let plain = plain_label_name(name);
        if !is_label_name(&plain) {
            return Err(format!("invalid label name {name:?}"));
        }
        // A label that has the plain name already wins over one that is renamed.
        if plain == *name || !labels.contains_key(&plain) {
            labels.insert(plain, text.to_owned());
        }
    }
    Ok(labels)
}

/// Turns `service.name` into `service_name`. Prometheus 3 allows any character in the name of a
/// label, but `$(target.labels.NAME)` does not.
fn plain_label_name(name: &str) -> String {
    let is_plain = |at: usize, c: char| c.is_ascii_alphabetic() || at > 0 && c.is_ascii_digit();
    name.char_indices().map(|(at, c)| if is_plain(at, c) { c } else { '_' }).collect()
}
