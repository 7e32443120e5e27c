//! Turns a finished review into its reply, and into the input of the review of pages.

use std::collections::BTreeMap;

use probity_core::{Key, Record, notes};
use probity_resources::{ParsedResource, Problem};
use probity_rpc::v1::{AppliedChange, ApplyReply};

use super::Review;
use crate::drafts::parse::problem_message;
use crate::grpc::resources::change_report::placed;
use crate::grpc::resources::paging_review::Edit;

/// The most lines of notes in a reply, after equal ones were folded.
const LINES_MAX: usize = 1_000;

impl Review {
    /// The change whose pages are to be reviewed.
    pub(crate) fn edit(&self) -> Option<Edit> {
        if !self.reviews_pages || !self.found.is_empty() || !self.file_problems.is_empty() {
            return None;
        }
        let all = self.change.puts.iter().zip(&self.sources).zip(&self.changes);
        let changed = all.filter(|(_, change)| change.action != "unchanged");
        let (puts, sources) = changed.map(|((new, at), _)| (new.clone(), at.clone())).unzip();
        let deletes = self.change.deletes.clone();
        Some(Edit { puts, deletes, renames: self.renames.list(), sources, secrets: None })
    }

    /// Builds the reply. This can take long, so do not call it on a thread that others wait for.
    pub(crate) fn reply(self) -> ApplyReply {
        let losses = notes::fold(&self.losses);
        let mut others = self.renames.warnings().to_vec();
        // The review of pages names the renames itself.
        if !self.reviews_pages && self.found.is_empty() && self.file_problems.is_empty() {
            others.extend(self.renames.notes());
        }
        others.extend(self.notes.into_values().chain(self.silent));
        let mut notes = [losses.clone(), notes::fold(&others)].concat();
        if notes.len() > LINES_MAX {
            let left = notes.drain(LINES_MAX..).count();
            notes.push(format!("and {left} more notes"));
        }
        notes.extend(self.unnotified.note());
        let warnings = self.file_warnings.iter().chain(self.unusable.warnings());
        notes.extend(Problem::fold_warnings(warnings));
        if self.applied {
            return ApplyReply { changes: self.changes, notes, ..ApplyReply::default() };
        }
        let mut problems: Vec<_> = self.file_problems.iter().map(problem_message).collect();
        let places: BTreeMap<Key, &ParsedResource> =
            self.change.puts.iter().map(Record::key).zip(&self.sources).collect();
        problems.extend(self.found.into_iter().map(|found| placed(found, &places)));
        let mut changes = self.changes;
        if !problems.is_empty() {
            changes.clear();
        }
        for ((change, new), old) in changes.iter_mut().zip(self.change.puts.iter()).zip(self.old) {
            if let Some(old) = old {
                old.add_diff(change, new);
            }
        }
        if problems.is_empty() {
            let deleted = self.change.deletes.into_iter();
            let deleted = deleted.filter(|key| !self.renames.is_old_name(key));
            changes.extend(deleted.map(|key| AppliedChange {
                key: Some(key),
                action: "deleted".to_owned(),
                ..AppliedChange::default()
            }));
        }
        ApplyReply { changes, problems, notes, losses, ..ApplyReply::default() }
    }
}
