//! The command `edit`: opens a resource in an editor, then validates, reviews and applies it.
//!
//! If the `up` in this directory has the resource in a file, the user edits a copy of that file,
//! and otherwise the stored document. After a failure, the copy is kept. The review counts a
//! resource that the edit removes from the file as deleted, but only `up --prune` deletes it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::IsTerminal;
use std::path::Path;
use std::process::Command;

use probity_api::{Metadata, ResourceOrigin};
use probity_proto::ResourceKind;
use probity_proto::v1::{Resource, ResourceKey};
use probity_resources::{as_written, owned_slo};
use probity_rpc::last_release::save_resource;
use probity_rpc::v1::{
    AppliedChange, ApplyReply, ApplyRequest, ReviewEditRequest, SaveResourceRequest, SourceFile,
};
use tonic::Request;

use super::change::review_of;
use super::source_files::{Sources, Staged, find_stored, key_of, name_of};
use crate::args::{EditArgs, Format};
use crate::client::api::{Api, parse, request_id};
use crate::client::kind::Kind;
use crate::client::lookup;
use crate::client::names::Name;
use crate::cmd::access::ca;
use crate::cmd::chaos::gameday::confirm;
use crate::cmd::shared::{apply, files};
use crate::cmd::up::newer_changes::wait_for_reload;
use crate::render::output::{invoked, print_err, print_error, yaml_text};
use crate::render::review_report;
use crate::{Fail, Outcome};

/// Where an edit is saved.
#[derive(PartialEq)]
enum Destination {
    FileAndStore,
    Store,
    /// Like the web form, so that the form can still change the probe.
    Form,
}

struct Edit {
    name: Name,
    key: ResourceKey,
    /// The stored version when the editor opened.
    metadata: Metadata,
    destination: Destination,
    /// The edited file, which is one of `sources`.
    original: SourceFile,
    sources: Sources,
}

pub(crate) async fn run(api: &mut Api, args: EditArgs, format: Format) -> Outcome {
    let query = args.name.query(&ResourceKind::ALL.map(Kind::Resource))?;
    let name = lookup::find(api, &query).await?.whole()?;
    let edit = Edit::open(api, name).await?;
    let draft = std::env::temp_dir().join(format!("probity-edit-{}.yaml", request_id()));
    ca::write(&draft, &edit.original.text, 0o600)?;
    let mut outcome = edit.attempt(api, &draft, &args, format).await;
    while let Err(fail) = &outcome
        && ask(&format!("{}. Edit again?", fail.message))
    {
        outcome = edit.attempt(api, &draft, &args, format).await;
    }
    if outcome.is_err()
        && files::read_file(&draft).ok().is_none_or(|f| f.text != edit.original.text)
    {
        print_err!("your edit is kept in {}", draft.display());
    } else {
        let _ = std::fs::remove_file(&draft);
    }
    outcome
}

fn ask(question: &str) -> bool {
    std::io::stdin().is_terminal() && confirm(question).unwrap_or(false)
}

async fn run_editor(path: &Path) -> Result<(), Fail> {
    let mut chosen = ["VISUAL", "EDITOR"].into_iter().flat_map(std::env::var);
    let editor = match chosen.find(|editor| !editor.is_empty()) {
        Some(editor) => editor,
        None if std::io::stdin().is_terminal() => "vi".to_owned(),
        None => return Err(Fail::misuse("standard input is not a terminal: set EDITOR")),
    };
    // The variable can have arguments, as in `code --wait`.
    let mut command = Command::new("sh");
    command.arg("-c").arg(format!("{editor} \"$1\"")).arg("sh").arg(path);
    match tokio::task::spawn_blocking(move || command.status()).await {
        Ok(Ok(status)) if status.success() => Ok(()),
        Ok(_) | Err(_) => Err(Fail::no(format!("the editor {editor:?} failed: check EDITOR"))),
    }
}

impl Edit {
    async fn open(api: &mut Api, name: Name) -> Result<Edit, Fail> {
        let stored = api.read(&lookup::summary_path(&name)).await?;
        let metadata: Metadata = parse(&stored["metadata"])?;
        if let Some(probe) = stored["metadata"]["annotations"][owned_slo::ANNOTATION].as_str() {
            let probe = Name::new(Kind::PROBE, &name.namespace, probe);
            return Err(Fail::no(format!("this SLO belongs to a probe: `probity edit {probe}`")));
        }
        let key = ResourceKey {
            kind: stored["kind"].as_str().unwrap_or_default().to_owned(),
            namespace: name.namespace.clone(),
            name: name.name.clone(),
        };
        let destination = match metadata.origin() {
            ResourceOrigin::Kubernetes => {
                return Err(Fail::no("the operator would undo this edit: use `kubectl edit`"));
            }
            ResourceOrigin::Browser if name.kind == Kind::PROBE => Destination::Form,
            ResourceOrigin::Browser => Destination::Store,
            ResourceOrigin::Files => {
                let sources = Sources::of_local_up(api).await?;
                let found = sources.defining(std::slice::from_ref(&key))?.pop().cloned();
                if let Some(original) = found {
                    // A read-only file must fail before the user has typed anything.
                    Staged::write(&original, &original.text)?;
                    let destination = Destination::FileAndStore;
                    return Ok(Edit { name, key, metadata, destination, original, sources });
                }
                Destination::Store
            }
        };
        let text = yaml_text(&as_written(stored));
        let original = SourceFile { name: format!("{}.yaml", name.name), text };
        let namespace = name.namespace.clone();
        let sources = Sources { files: vec![original.clone()], namespace, ..Sources::default() };
        Ok(Edit { name, key, metadata, destination, original, sources })
    }

    async fn attempt(
        &self,
        api: &mut Api,
        draft: &Path,
        args: &EditArgs,
        format: Format,
    ) -> Outcome {
        run_editor(draft).await?;
        let text = files::read_file(draft)?.text;
        if text == self.original.text || text.trim().is_empty() {
            print_err!("nothing was changed");
            return apply::report(&ApplyReply::default(), format, false);
        }
        let mut request = self.request(&text)?;
        request.removed = find_stored(api, &request.removed).await?;
        let trial = self.review(api, &request, &text).await?;
        apply::accepted(&trial)?;
        let removed = std::mem::take(&mut request.removed);
        if let Some(review) = review_of(&trial) {
            review_report::lines(&review).into_iter().for_each(print_error);
            print_err!("{}  {}", review_report::verdict(&review), review.summary);
            if !(review.passed || args.yes || ask("Apply it anyway?")) {
                return Err(Fail::no(
                    "the review failed, so nothing was changed; --yes accepts it",
                ));
            }
        }
        trial.new_grants.iter().for_each(|note| print_err!("{note}"));
        if !(trial.new_grants.is_empty() || args.yes || ask("Give the secret?")) {
            return Err(Fail::no(
                "the edit would give a secret, so nothing was changed; --yes accepts it",
            ));
        }
        let overwritten = self.find_overwritten(api, &request, &trial).await?;
        warn_of_overwritten(&overwritten);
        let asks = !overwritten.is_empty() && !args.yes && std::io::stdin().is_terminal();
        if asks && !ask("Overwrite the stored changes?") {
            return Err(Fail::no("nothing was changed"));
        }
        let now: Metadata = parse(&api.read(&lookup::summary_path(&self.name)).await?["metadata"])?;
        if now.updated_at != self.metadata.updated_at {
            return Err(Fail::no("the resource has changed meanwhile: repeat the command"));
        }
        let code = apply::report(&self.save(api, &request, &text).await?, format, false)?;
        for name in removed.iter().filter_map(name_of) {
            print_err!(
                "note: without `up --prune`, the removed resource stays active until you run: {} \
                 delete {name}",
                invoked()
            );
        }
        Ok(code)
    }

    /// Finds the stored changes that the files lack, and that saving the edit would undo.
    async fn find_overwritten(
        &self,
        api: &mut Api,
        request: &ApplyRequest,
        trial: &ApplyReply,
    ) -> Result<Vec<AppliedChange>, Fail> {
        if self.destination != Destination::FileAndStore {
            return Ok(Vec::new());
        }
        // After any change of a file, `up -f` applies all resources again.
        let keep = if self.sources.keeps_newer { request.keep.clone() } else { Vec::new() };
        let files = self.sources.files.clone();
        let before = ApplyRequest { files, keep, dry_run: true, diff: true, ..request.clone() };
        let mut changes = apply::send(api, &before).await?.changes;
        changes.retain(|change| {
            let Some(key) = &change.key else { return false };
            let is_applied = match action_of(trial, key) {
                Some(action) => !matches!(action, "unchanged" | "deleted"),
                None => request.keep.contains(key),
            };
            is_applied && changed_lines(&change.diff).next().is_some()
        });
        Ok(changes)
    }

    /// Validates all files together, and applies only the resources that the edit changes.
    fn request(&self, text: &str) -> Result<ApplyRequest, Fail> {
        let mut edited = self.sources.clone();
        for file in edited.files.iter_mut().filter(|file| file.name == self.original.name) {
            text.clone_into(&mut file.text);
        }
        let parsed = edited.parse();
        if !parsed.problems.is_empty() {
            parsed.problems.iter().for_each(|problem| print_err!("{problem}"));
            return Err(Fail::no("the edit is invalid, so nothing was changed"));
        }
        let after = Vec::from_iter(parsed.resources.into_iter().map(|one| one.resource));
        if !after.iter().any(|one| key_of(one) == self.key) {
            return Err(Fail::no(
                "an edit cannot rename or remove its resource: set metadata.displayName, or use \
                 `probity delete`",
            ));
        }
        let before = self.sources.parse().resources.into_iter().map(|one| one.resource);
        let before = BTreeMap::from_iter(before.map(|one| (id(&one), one)));
        let remaining = BTreeSet::from_iter(after.iter().map(id));
        let removed = before.values().filter(|one| !remaining.contains(&id(one)));
        // The server removes the SLO of a probe together with that probe, or with its field.
        let removed = removed.filter(|one| owned_slo::owner(one).is_none());
        let differs = |one: &&Resource| {
            before.get(&id(one)).is_none_or(|old| old.document_json != one.document_json)
        };
        let changed = BTreeSet::from_iter(after.iter().filter(differs).map(owner_id));
        let unchanged = after.iter().filter(|one| !changed.contains(&owner_id(one)));
        Ok(ApplyRequest {
            request_id: request_id(),
            files: edited.files,
            default_namespace: edited.namespace,
            parameters: edited.parameters,
            keep: unchanged.map(key_of).collect(),
            removed: removed.map(key_of).collect(),
            ..ApplyRequest::default()
        })
    }

    async fn review(
        &self,
        api: &mut Api,
        request: &ApplyRequest,
        text: &str,
    ) -> Result<ApplyReply, Fail> {
        if self.destination != Destination::Form {
            let trial = ApplyRequest { dry_run: true, review: true, ..request.clone() };
            return apply::send(api, &trial).await;
        }
        let asked = ReviewEditRequest {
            namespace: self.key.namespace.clone(),
            definition: text.to_owned(),
            ..ReviewEditRequest::default()
        };
        api.call(async |mut c| c.review_edit(asked.clone()).await).await
    }

    async fn save(
        &self,
        api: &mut Api,
        request: &ApplyRequest,
        text: &str,
    ) -> Result<ApplyReply, Fail> {
        let staged = match self.destination {
            Destination::FileAndStore => Some(Staged::write(&self.original, text)?),
            Destination::Store => None,
            Destination::Form => {
                let asked = SaveResourceRequest {
                    kind: ResourceKind::Probe.into(),
                    request_id: request_id(),
                    namespace: self.key.namespace.clone(),
                    definition: text.to_owned(),
                    name: self.key.name.clone(),
                    updated_at_us: self.metadata.updated_at.unwrap_or_default().as_microsecond(),
                };
                return api
                    .call(async |c| save_resource(c, Request::new(asked.clone())).await)
                    .await;
            }
        };
        let reply = apply::send(api, request).await?;
        apply::accepted(&reply)?;
        match staged {
            Some(staged) => {
                print_error(staged.commit()?);
                wait_for_reload().await;
            }
            None => print_err!("note: no file was changed; if one has this resource, edit it too"),
        }
        Ok(reply)
    }
}

fn action_of<'a>(reply: &'a ApplyReply, key: &ResourceKey) -> Option<&'a str> {
    let change = reply.changes.iter().find(|change| change.key.as_ref() == Some(key))?;
    Some(&change.action)
}

/// The lines that a diff adds or removes. It has none if only the window of a maintenance moves.
fn changed_lines(diff: &str) -> impl Iterator<Item = &str> {
    const HEADER_LINES: usize = 2;
    diff.lines().skip(HEADER_LINES).filter(|line| line.starts_with(['+', '-']))
}

fn warn_of_overwritten(changes: &[AppliedChange]) {
    for change in changes {
        let ResourceKey { kind, name, .. } = change.key.clone().unwrap_or_default();
        let kind = kind.to_ascii_lowercase();
        print_err!(
            "warning: this edit overwrites a change to {kind}/{name} that is not in its file \
             (- stored, + file):"
        );
        changed_lines(&change.diff).for_each(|line| print_err!("  {line}"));
    }
}

fn id(resource: &Resource) -> [String; 3] {
    [&resource.kind, &resource.namespace, &resource.name].map(String::clone)
}

/// The SLO of a probe must be applied together with that probe, so both have the probe's id.
fn owner_id(resource: &Resource) -> [String; 3] {
    let Some(probe) = owned_slo::owner(resource) else { return id(resource) };
    [ResourceKind::Probe.name(), resource.namespace.as_str(), probe].map(str::to_owned)
}
