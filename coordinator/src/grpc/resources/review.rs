//! Reviews a change of resources against the leader's state, and drafts its command.
//!
//! The state belongs to the replica's thread, and both the change and the state can be large. So
//! the review reads the state in short time slices. Work that does not need the state is done
//! before the first slice or after the last. A small change is reviewed and proposed in a single
//! slice. If other changes are committed between the review and the commit, the state machine
//! checks the command again when it applies it.

mod reply;

use std::collections::BTreeMap;

use jiff::Timestamp;
use probity_coordinator_api::{self as api, TimeSlice};
use probity_coordinator_node::ProposeError;
use probity_core::admission::{self, AdmissionProblem, Change};
use probity_core::alerting::Unnotified;
use probity_core::alerting::reach::{self, Answers};
use probity_core::notes::Note;
use probity_core::slo::losses;
use probity_core::{Key, State, bounds, capacity, placement, requests, resource_key, runner_notes};
use probity_proto::ResourceKind;
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_replica::Draft;
use probity_resources::proposal::Audience;
use probity_resources::{Parsed, ParsedResource, Problem};
use probity_rpc::access::Caller;
use probity_rpc::v1::*;

use super::change_report::{
    Replaced, key_of, maintenance_note, silent_notes, slo_note, stored_window, to_applied_change,
    would_change, would_rename,
};
use super::file_problems::problems_of_file;
use super::placements::placements;
use super::renames::Renames;
use super::unusable_targets::UnusableTargets;
use super::{discovery_rights, fault_rights, owned_slos};
use crate::auth::Admitted;
use crate::calendar::maintenance;
use crate::secret_uses::prospect;

/// The next step of a review.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Check whether the client is retrying a change that is already applied. Also check that the
    /// resources to delete exist.
    Request,
    /// Find the resources to prune.
    Prune,
    /// Find the new resources that take over the records of others.
    Renames,
    /// Check each resource that the change creates or updates (a "put").
    Puts,
    /// Check whether there are probers that can run the probes.
    Placements,
    /// Check the resources that stay as they are. They may refer to a resource that is being
    /// changed or deleted.
    Stays,
    Over,
}

/// Selects the resources to prune by namespace and labels. A selected resource is deleted unless
/// one of the applied files contains it.
struct Prune {
    namespace: String,
    selector: BTreeMap<String, String>,
}

/// A change, and the results of its review so far.
pub(crate) struct Review {
    /// Request ids are unique per caller.
    caller: Caller,
    request_id: String,
    dry_run: bool,
    from_browser: bool,
    diff: bool,
    /// Whether the review of pages follows, and replaces the warnings that guess at its result.
    reviews_pages: bool,
    prune: Option<Prune>,
    /// The file positions of the applied resources, for error messages. The `resource` field of
    /// each entry is empty, because its value was moved to `change`.
    sources: Vec<ParsedResource>,
    /// Problems that were found by checking only the files, not the state.
    pub(crate) file_problems: Vec<Problem>,
    pub(crate) file_warnings: Vec<Problem>,
    unusable: UnusableTargets,
    change: Change<'static>,
    renames: Renames,
    /// The command to propose. So far it contains only the resources to create or update. The
    /// resources to delete are added when the review ends.
    draft: Draft,
    /// The rules by which the probes in the change choose their probers. Each rule is paired with
    /// the index of its probe in `change.puts`.
    placements: Vec<(usize, Placement)>,
    /// Number of deletions that the caller requested by name.
    deletes: usize,
    part: Stage,
    after: Key,
    next: usize,
    /// The state's resource revision when the review began.
    revision: u64,
    torn: bool,
    /// The resources that should be deleted, but do not exist.
    missing: Vec<ResourceKey>,
    found: Vec<AdmissionProblem>,
    changes: Vec<AppliedChange>,
    /// For each entry in `changes`, the resource's document before the change. It is stored only in
    /// a dry run, and only if the caller asked for a diff.
    old: Vec<Option<Replaced>>,
    notes: BTreeMap<usize, Note>,
    /// For each maintenance in the change, a text that describes its current or next window. The
    /// key is the index of the maintenance in `change.puts`.
    windows: BTreeMap<usize, String>,
    /// Warnings to show to the operator. Each one explains why an alert, route or receiver may fail
    /// to notify anyone.
    silent: Vec<Note>,
    /// The warnings about dropped counts.
    losses: Vec<Note>,
    /// Probes that no alert covers.
    unnotified: Unnotified,
    /// How each receiver answered the latest notification that it was sent, including test
    /// notifications. `None` until first needed. The answers are cached here, because collecting
    /// them scans the whole outbox.
    answers: Option<Answers>,
    pub(crate) applied: bool,
}

impl Review {
    fn new(
        admitted: &Admitted,
        request_id: &str,
        purge: bool,
        put: Vec<Resource>,
        deletes: Vec<ResourceKey>,
    ) -> Result<Review, ProposeError> {
        let bounded = |op: ApplyResources| {
            let command = admitted.command(request_id, Op::ApplyResources(op));
            bounds::fit(command).map_err(ProposeError::Refused)
        };
        // The deletions are added to the draft at the end, so their names are checked here.
        if !deletes.is_empty() {
            bounded(ApplyResources { delete: deletes.clone(), ..ApplyResources::default() })?;
        }
        let mut command = bounded(ApplyResources { put, purge, ..ApplyResources::default() })?;
        let draft = Draft::of_borrowed(&mut command);
        let Some(Op::ApplyResources(ApplyResources { put: puts, .. })) = command.op else {
            unreachable!("fitting a command keeps its operation")
        };
        Ok(Review {
            caller: admitted.caller.clone(),
            request_id: request_id.to_owned(),
            dry_run: false,
            from_browser: admitted.browser_edit.is_some(),
            diff: false,
            reviews_pages: false,
            prune: None,
            sources: Vec::new(),
            file_problems: Vec::new(),
            file_warnings: Vec::new(),
            unusable: UnusableTargets::default(),
            placements: puts.iter().enumerate().flat_map(placements).collect(),
            deletes: deletes.len(),
            change: Change::new(puts, deletes),
            renames: Renames::default(),
            draft,
            part: Stage::Request,
            after: Key::default(),
            next: 0,
            revision: 0,
            torn: false,
            missing: Vec::new(),
            found: Vec::new(),
            changes: Vec::new(),
            old: Vec::new(),
            notes: BTreeMap::new(),
            windows: BTreeMap::new(),
            silent: Vec::new(),
            losses: Vec::new(),
            unnotified: Unnotified::default(),
            answers: None,
            applied: false,
        })
    }

    /// Starts the review of a `probity apply`. This can be slow, so do not call it on a thread that
    /// must stay responsive.
    pub(crate) fn of_apply(
        mut parsed: Parsed,
        asked: ApplyRequest,
        admitted: &Admitted,
    ) -> Result<Box<Self>, ProposeError> {
        let (now, is_valid) = (Timestamp::now(), parsed.problems.is_empty());
        let window = |(i, p): (usize, &ParsedResource)| match &p.resource.spec {
            Some(Spec::Maintenance(spec)) if is_valid => {
                Some((i, maintenance::describe(spec, now)))
            }
            _ => None,
        };
        let windows = parsed.resources.iter().enumerate().filter_map(window).collect();
        let prune = asked.prune.then_some(Prune {
            namespace: asked.default_namespace,
            selector: asked.prune_selector.into_iter().collect(),
        });
        let mut file_problems = parsed.problems;
        parsed.resources.iter().for_each(|p| problems_of_file(p, &mut file_problems));
        let unusable = UnusableTargets::of(&parsed.resources);
        let puts = parsed.resources.iter_mut().map(|p| std::mem::take(&mut p.resource));
        let puts = Vec::from_iter(puts);
        let renames = Renames::new(&puts, asked.gone);
        Ok(Box::new(Review {
            dry_run: asked.dry_run,
            diff: asked.diff,
            reviews_pages: asked.dry_run && asked.review,
            prune,
            file_problems,
            file_warnings: parsed.warnings,
            unusable,
            renames,
            windows,
            sources: parsed.resources,
            ..Review::new(admitted, &asked.request_id, false, puts, asked.removed)?
        }))
    }

    /// Starts the review of a `probity delete`.
    pub(crate) fn of_delete(
        asked: &DeleteRequest,
        deletes: Vec<ResourceKey>,
        admitted: &Admitted,
    ) -> Result<Box<Self>, ProposeError> {
        Review::new(admitted, &asked.request_id, asked.purge, Vec::new(), deletes).map(Box::new)
    }

    /// Whether [`Review::reply`] will be fast. This is true only if both conditions hold:
    ///
    /// - The change was applied. A dry run may have to compute diffs, which is slow.
    /// - The resources are small. Freeing large resources is slow too.
    pub(crate) fn has_quick_reply(&self) -> bool {
        const QUICK_BYTES_MAX: usize = 16 << 10;
        let bytes: usize = self.change.puts.iter().map(|r| r.document_json.len()).sum();
        self.applied && bytes <= QUICK_BYTES_MAX
    }

    /// Restarts the review, because the resources have changed meanwhile.
    pub(crate) fn start_again(&mut self) {
        self.change.deletes_only(self.deletes);
        (self.part, self.after, self.next, self.torn) = (Stage::Request, Key::default(), 0, false);
        self.found.clear();
        self.changes.clear();
        self.old.clear();
        self.notes.clear();
        self.silent.clear();
        self.losses.clear();
        self.unusable.start_again();
        self.renames.start_again();
        self.unnotified = Unnotified::default();
    }

    /// Continues the review until the time slice `turn` is used up. Once the review has ended
    /// without problems, returns a draft of the command that applies the change. A dry run never
    /// returns a draft.
    ///
    /// If the client is retrying a change that is already applied, the draft is returned at once,
    /// without a review.
    pub(crate) fn continue_review(&mut self, state: &State, turn: &mut TimeSlice) -> Option<Draft> {
        let revision = state.meta().resource_revision;
        if self.part == Stage::Request {
            self.revision = revision;
            // A request that was answered before gets the same answer, whatever has changed since.
            if !self.dry_run && requests::find(state, &self.caller.name, &self.request_id).is_some()
            {
                return Some(self.command(state));
            }
            let exists = |key: &ResourceKey| {
                state.resources.get(&resource_key(&key.kind, &key.namespace, &key.name)).is_some()
            };
            self.missing = self.change.deletes.iter().filter(|key| !exists(key)).cloned().collect();
            self.part = if self.missing.is_empty() { Stage::Prune } else { Stage::Over };
        }
        while self.part != Stage::Over {
            self.part = self.read_stage(state, turn)?;
            (self.after, self.next) = (Key::default(), 0);
        }
        if self.renames.spare_gone(&self.found) {
            self.start_again();
            return None;
        }
        let refused = !self.found.is_empty() || !self.file_problems.is_empty();
        // If the pieces read different revisions, a problem may not be real. A review without
        // problems needs no such check, because the state machine checks the command again.
        self.torn = refused && revision != self.revision;
        (!refused && !self.dry_run && self.missing.is_empty()).then(|| self.command(state))
    }

    /// Reads the state for the current stage of the review. Returns the next stage when the current
    /// one is finished. Returns `None` if the time slice `turn` runs out; the next call then
    /// continues the work.
    fn read_stage(&mut self, state: &State, turn: &mut TimeSlice) -> Option<Stage> {
        match self.part {
            Stage::Request | Stage::Prune => {
                let Some(prune) = &self.prune else { return Some(Stage::Renames) };
                let mut after = std::mem::take(&mut self.after);
                let change = &mut self.change;
                let over = api::walk(&state.resources, &mut after, turn, |r| {
                    let selected = prune.selector.iter().all(|(k, v)| r.labels.get(k) == Some(v));
                    if r.namespace == prune.namespace && selected && !change.puts(r) {
                        change.delete(key_of(r));
                    }
                });
                self.after = after;
                over.then_some(Stage::Renames)
            }
            Stage::Renames => {
                let Review { renames, caller, change, found, .. } = self;
                renames.search(state, caller, change, found, turn).then_some(Stage::Puts)
            }
            Stage::Puts => self.read_puts(state, turn),
            Stage::Placements => {
                while let Some((put, placement)) = self.placements.get(self.next) {
                    if !self.notes.contains_key(put)
                        && let Some(why) = placement::explain_unplaceable(state, placement)
                    {
                        let name = self.change.puts.get(*put).map_or("", |r| &r.name);
                        let note = format!(": no prober runs it yet: {why}");
                        self.notes.insert(*put, Note::new("", "probe", name, note));
                    }
                    self.next += 1;
                    if !turn.has_time() {
                        return None;
                    }
                }
                self.losses.extend(runner_notes::of_change(state, &self.change));
                Some(Stage::Stays)
            }
            Stage::Stays if !self.change.concerns_others() && !self.change.reroutes() => {
                Some(Stage::Over)
            }
            Stage::Stays => self.read_stays(state, turn),
            Stage::Over => Some(Stage::Over),
        }
    }

    /// Records the problems and notes of each put. Returns `None` if the time slice ends first.
    fn read_puts(&mut self, state: &State, turn: &mut TimeSlice) -> Option<Stage> {
        if self.next == 0 {
            self.found.extend(owned_slos::review(state, &mut self.change));
        }
        let audience = if self.from_browser { Audience::Browser } else { Audience::Terminal };
        while let Some(new) = self.change.puts.get(self.next) {
            self.found.extend(admission::put_problems(state, &self.change, new));
            self.found.extend(fault_rights::of_put(state, &self.caller, new));
            self.found.extend(discovery_rights::of_put(state, &self.caller, new));
            self.found.extend(super::takeover::problem(state, new, self.from_browser));
            self.found.extend(self.unusable.review(state, &self.change, &self.sources, self.next));
            let note = self.windows.get(&self.next).map(|if_new| {
                let stored = stored_window(state, new, Timestamp::now());
                let window = stored.as_ref().unwrap_or(if_new);
                maintenance_note(state, &self.change, new, window, audience).into()
            });
            if let Some(note) = note.or_else(|| slo_note(state, &self.change, new)) {
                self.notes.insert(self.next, note);
            }
            let former = self.renames.former(new);
            let stored_as =
                former.map_or([&*new.namespace, &*new.name], |old| [&*old.namespace, &*old.name]);
            self.losses.extend(losses::notes_since(state, &self.change, new, stored_as));
            if !self.reviews_pages {
                self.unnotified.add(state, &self.change, new);
            }
            if matches!(
                new.resource_kind(),
                Some(
                    ResourceKind::Slo
                        | ResourceKind::Probe
                        | ResourceKind::Route
                        | ResourceKind::Scenario
                        | ResourceKind::Receiver
                )
            ) {
                let answers = self.answers.get_or_insert_with(|| Answers::of(state));
                self.silent.extend(silent_notes(state, &self.change, new, answers, audience));
            }
            // Without a dry run, the changes come from the result of the committed command.
            if self.dry_run {
                let (change, old) = match former {
                    Some(former) => would_rename(state, new, former),
                    None => would_change(state, new),
                };
                let old = old.filter(|_| self.diff);
                turn.copied(old.as_ref().map_or(0, |old| old.document.len()));
                self.changes.push(change);
                self.old.push(old);
            }
            self.next += 1;
            if !turn.has_time() {
                return None;
            }
        }
        let deletes = self.change.deletes.iter();
        self.found.extend(deletes.filter_map(|key| fault_rights::of_policy(&self.caller, key)));
        self.found.extend(capacity::problem(state, &self.change));
        Some(Stage::Placements)
    }

    /// Checks whether the change would break a resource that stays, such as the SLO of a deleted
    /// probe. Returns `None` if the time slice ends first.
    fn read_stays(&mut self, state: &State, turn: &mut TimeSlice) -> Option<Stage> {
        let mut after = std::mem::take(&mut self.after);
        let (change, found, silent) = (&self.change, &mut self.found, &mut self.silent);
        let concerns_others = change.concerns_others();
        let guesses = change.reroutes() && !self.reviews_pages;
        let answers = guesses.then(|| &*self.answers.get_or_insert_with(|| Answers::of(state)));
        let over = api::walk(&state.resources, &mut after, turn, |r| {
            if concerns_others {
                found.extend(admission::stay_problems(state, change, r));
                if !change.puts(r) {
                    self.losses.extend(losses::notes(state, change, r));
                }
            }
            if let Some(answers) = answers
                && !change.puts(r)
            {
                silent.extend(reach::silenced_rules(state, change, r, answers));
            }
        });
        self.after = after;
        over.then_some(Stage::Over)
    }

    fn command(&self, state: &State) -> Draft {
        let op = ApplyResources {
            base_revision: self.revision,
            delete: self.change.deletes.clone(),
            renames: self.renames.list(),
            grants_nothing: prospect::grants_nothing(state, &self.caller),
            ..ApplyResources::default()
        };
        let more = Command { op: Some(Op::ApplyResources(op)), ..Command::default() };
        self.draft.clone().and(more)
    }

    /// Whether the review has ended: all stages are done, or there is nothing to do.
    pub(crate) fn is_over(&self) -> bool {
        self.part == Stage::Over
    }

    /// Whether this review found problems while another request changed the stored resources. The
    /// review may then have read a mix of old and new resources, so the problems may not be real.
    pub(crate) fn is_torn(&self) -> bool {
        self.torn
    }

    /// The resources that the caller wants to delete, but that do not exist. If any resource is
    /// missing, nothing is deleted.
    pub(crate) fn missing(&self) -> &[ResourceKey] {
        if self.applied { &[] } else { &self.missing }
    }

    /// Marks the reviewed change as committed. Keeps `changes` so that the reply can list them.
    pub(crate) fn applied(&mut self, changes: Vec<ResourceChange>) {
        self.applied = true;
        self.changes = changes.into_iter().map(to_applied_change).collect();
    }
}

#[cfg(test)]
mod tests;
