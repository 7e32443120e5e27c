//! The warnings of this member. Any task sets them, and `members/records.rs` reports them to the
//! cluster. Each becomes an alert, a metric and a line in `probity status`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use probity_proto::v1::{MemberRecord, MemberWarning, WarningKind};

/// The state must hold a detail whole. Otherwise the member would report it again and again.
const DETAIL_CHARS_MAX: usize = probity_core::bounds::TEXT_BYTES_MAX / size_of::<char>();

#[derive(Debug, Default)]
struct Known {
    found: BTreeMap<(WarningKind, String), MemberWarning>,
    unexamined: BTreeSet<(WarningKind, String)>,
}

/// A handle on the warnings of one member.
#[derive(Debug, Clone, Default)]
pub struct Warnings(Arc<Mutex<Known>>);

impl Warnings {
    fn lock(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Raises a warning, or ends it if there is no `detail`. `part` tells the sources of one kind
    /// apart, such as several heartbeats. Each change of the detail is committed.
    pub fn set(&self, kind: WarningKind, part: &str, detail: Option<String>) {
        self.put(kind, part, detail.map(|detail| MemberWarning { detail, ..Default::default() }));
    }

    /// Like [`Warnings::set`], for a warning that can be urgent.
    pub fn put(&self, kind: WarningKind, part: &str, warning: Option<MemberWarning>) {
        let mut known = self.lock();
        let key = (kind, part.to_owned());
        known.unexamined.remove(&key);
        known.found.remove(&key);
        if let Some(warning) = warning {
            let detail = warning.detail.chars().take(DETAIL_CHARS_MAX).collect();
            known.found.insert(key, MemberWarning { kind: kind.into(), detail, ..warning });
        }
    }

    /// Keeps the stored warning of a kind until it is set again: a restart does not solve it.
    pub fn keep_until_set(&self, kind: WarningKind) {
        self.keep_part_until_set(kind, "");
    }

    /// Like [`Warnings::keep_until_set`]. The stored warning stays until each such part is set.
    pub fn keep_part_until_set(&self, kind: WarningKind, part: &str) {
        self.lock().unexamined.insert((kind, part.to_owned()));
    }

    /// Takes over the warnings that are kept from before the start.
    pub fn inherit(&self, stored: &[MemberWarning]) {
        let mut known = self.lock();
        for warning in stored {
            let parts = known.unexamined.iter().filter(|(kind, _)| *kind == warning.kind());
            let parts: Vec<_> = parts.cloned().collect();
            for key in parts {
                known.unexamined.remove(&key);
                known.found.insert(key, warning.clone());
            }
        }
    }

    /// Returns the first warning of each kind.
    pub fn all(&self) -> Vec<MemberWarning> {
        let mut all: Vec<_> = self.lock().found.values().cloned().collect();
        all.dedup_by_key(|warning| warning.kind);
        all
    }

    /// Returns the detail of a kind's warning.
    pub fn detail(&self, kind: WarningKind) -> Option<String> {
        self.all().into_iter().find(|warning| warning.kind() == kind).map(|warning| warning.detail)
    }
}

/// Whether the member warns that the files of its store were deleted or replaced.
pub fn has_lost_files(member: &MemberRecord) -> bool {
    member.warnings.iter().any(|warning| warning.kind() == WarningKind::StoreDeleted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_warning_stays_until_each_part_is_set() {
        let kind = WarningKind::HeartbeatFails;
        let stored = [MemberWarning { kind: kind.into(), ..MemberWarning::default() }];
        let warnings = Warnings::default();
        warnings.keep_part_until_set(kind, "a");
        warnings.keep_part_until_set(kind, "b");

        warnings.set(kind, "a", None);
        warnings.inherit(&stored);
        assert_eq!(warnings.all(), stored);

        warnings.set(kind, "b", None);
        warnings.inherit(&stored);
        assert_eq!(warnings.detail(kind), None);
    }
}
