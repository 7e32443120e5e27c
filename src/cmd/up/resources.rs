//! Applies the files of `up -f`, at the start and whenever they change.
//!
//! All files are one change: after a mistake in any of them, the earlier resources keep running.
//! Without `--prune` nothing is deleted, because a file can be missing by accident. A probe that
//! has left the files can still be renamed, which loses nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::time::Duration;

use probity_coordinator::Node;
use probity_coordinator::config::UpConfig;
use probity_proto::ResourceKind;
use probity_proto::v1::{Resource, ResourceKey, WarningKind};
use probity_rpc::v1::{AppliedChange, ApplyReply, ApplyRequest, SourceFile};
use tokio::sync::Notify;

use super::left_over::AppliedList;
use super::newer_changes::{NewerChanges, names};
use super::screen::{CommandHints, ROWS_MAX};
use super::{demo, taken_names};
use crate::args::UpArgs;
use crate::client::api::{Api, request_id};
use crate::client::local_up::LocalFiles;
use crate::cmd::probes::add;
use crate::cmd::probes::add::requests::Requests;
use crate::cmd::shared::{apply, files, parameters};
use crate::render::output::{print_err, print_out};
use crate::{Fail, exit};

/// Files must stay the same for this long, so that a copy or a checkout can finish.
const QUIET: Duration = Duration::from_millis(500);
/// The kernel does not report each change, for example on NFS.
const READ_EVERY: Duration = Duration::from_secs(60);

pub(super) struct Resources {
    /// What can be read only once: standard input, pipes, and the demo.
    pub(super) fixed: Vec<SourceFile>,
    pub(super) paths: Vec<PathBuf>,
    /// Whether the only path is the folder of `add`, which the user has not named. It may be
    /// missing, or belong to another tool.
    pub(super) is_default: bool,
    pub(super) list: AppliedList,
    pub(super) parameters: BTreeMap<String, String>,
    newer: NewerChanges,
    data_dir: PathBuf,
    /// Whether a change in the store outlasts a file that has not changed.
    keeps_newer: bool,
    /// The coordinator, once it runs.
    node: Option<Node>,
    /// The hash of the last reading that was applied or refused.
    handled: Option<u64>,
    prunes: bool,
    is_demo: bool,
    /// Whether a file of the last reading was left out. Its resources must not be pruned.
    is_partial: bool,
    /// A path that had no resource in the last reading, such as a volume that is not mounted.
    empty_path: Option<PathBuf>,
}

pub(super) struct Reading {
    pub(super) files: Result<Vec<SourceFile>, Fail>,
    hash: u64,
    requests: Requests,
    empty_path: Option<PathBuf>,
    /// The files and directories whose change can alter the reading.
    places: BTreeSet<PathBuf>,
}

impl Resources {
    pub(super) fn new(args: &UpArgs, data_dir: &Path) -> Result<Resources, Fail> {
        let is_stream = |path: &PathBuf| {
            path.as_os_str() == "-" || path.exists() && !path.is_file() && !path.is_dir()
        };
        let (streams, mut paths): (Vec<_>, _) = args.file.iter().cloned().partition(is_stream);
        let is_default = args.file.is_empty() && !args.demo;
        if is_default {
            paths.push(add::USUAL_DIR.into());
        }
        if args.prune && paths.is_empty() {
            return Err(Fail::misuse("--prune needs a file or a directory: add -f PATH"));
        }
        let (fixed, list) = (files::read_files(&streams)?, AppliedList::new(data_dir));
        Ok(Resources {
            fixed,
            paths,
            is_default,
            list,
            parameters: parameters::read(&args.set)?,
            newer: NewerChanges::new(data_dir),
            data_dir: data_dir.to_owned(),
            keeps_newer: args.only_adds,
            node: None,
            handled: None,
            prunes: args.prune,
            is_demo: args.demo,
            is_partial: false,
            empty_path: None,
        })
    }

    pub(super) fn connect(&mut self, node: &Node) {
        self.list.shared = node.own_resources().clone();
        self.node = Some(node.clone());
    }

    /// Lets `add` tell whether this `up` applies its files.
    pub(super) fn announce(
        &self,
        config: &UpConfig,
        zone: Option<String>,
    ) -> Option<std::fs::File> {
        let paths = self.paths.iter().flat_map(std::path::absolute).collect();
        let secrets_dir = std::path::absolute(config.coordinator.secrets_dir.as_ref()?).ok()?;
        let data_dir = std::path::absolute(&self.data_dir).ok()?;
        let parameters = self.parameters.clone();
        LocalFiles { paths, secrets_dir, zone, data_dir, is_default: self.is_default, parameters }
            .announce(&config.data_dir)
            .ok()
    }

    fn present_paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.paths.iter().filter(|path| !self.is_default || path.is_dir())
    }

    pub(super) fn read(&self) -> Reading {
        // `add` writes its files first, so this reading has the files of these requests.
        let requests = Requests::read(&self.data_dir);
        let mut places = self.paths.iter().flat_map(std::path::absolute).collect();
        let mut empty_path = None;
        let files = self.present_paths().try_fold(self.fixed.clone(), |mut all, path| {
            let mut files = files::read_with_places(path, &mut places)?;
            if self.is_default {
                files.retain(files::is_for_probity);
            }
            if self.prunes && !files.iter().any(|file| probity_resources::has_resources(&file.text))
            {
                empty_path = Some(path.clone());
            }
            all.extend(files);
            Ok::<_, Fail>(all)
        });
        let mut hasher = DefaultHasher::new();
        match &files {
            Ok(files) => files.iter().for_each(|file| (&file.name, &file.text).hash(&mut hasher)),
            Err(fail) => fail.message.hash(&mut hasher),
        }
        Reading { files, hash: hasher.finish(), requests, empty_path, places }
    }

    /// Applies the files. If they are refused, all problems are printed.
    pub(super) async fn apply(
        &mut self,
        api: &mut Api,
        mut read: Reading,
    ) -> Result<ApplyReply, Fail> {
        let mut requests = std::mem::take(&mut read.requests);
        let mut held_back = Vec::new();
        if let (Some(node), Ok(files)) = (&self.node, &mut read.files) {
            let found = taken_names::hold_back(node, files).await;
            held_back = found.inspect_err(|fail| requests.reject(&fail.message))?;
        }
        for warning in &held_back {
            print_err!("warning: {warning}");
        }
        self.is_partial = !held_back.is_empty();
        self.newer.requested = requests.names();
        let sent = self.send(api, read).await;
        let problem = match &sent {
            Ok(reply) => apply::problem_lines(reply).next(),
            Err(fail) => Some(fail.message.clone()),
        };
        if let Some(problem) = &problem {
            requests.reject(problem);
        } else if let Ok(reply) = &sent {
            requests.confirm(reply);
        }
        if let Some(node) = &self.node {
            node.warnings().set(WarningKind::FilesRefused, "", problem.or(held_back.pop()));
        }
        let mut reply = sent?;
        if self.is_demo {
            reply.notes.retain(|note| !demo::asks_for_pager_test(note));
        }
        apply::accepted(&reply)?;
        Ok(reply)
    }

    async fn send(&mut self, api: &mut Api, read: Reading) -> Result<ApplyReply, Fail> {
        self.handled = Some(read.hash);
        self.empty_path = read.empty_path;
        let mut request = ApplyRequest {
            request_id: request_id(),
            files: read.files.inspect_err(|_| self.share_remaining())?,
            default_namespace: api.namespace.clone(),
            parameters: self.parameters.clone(),
            ..ApplyRequest::default()
        };
        self.share_files(&request.files);
        let files = apply::parser_files(&request.files);
        let parsed = probity_resources::parse_to_store(&files, &api.namespace, &self.parameters);
        let present = Vec::from_iter(parsed.resources.iter().map(|one| {
            let Resource { kind, namespace, name, .. } = &one.resource;
            ResourceKey { kind: kind.clone(), namespace: namespace.clone(), name: name.clone() }
        }));
        self.newer.set_files(parsed);
        let sent = match self.find_gone(api, present).await {
            Ok(gone) => {
                request.gone = gone;
                self.send_beside_newer(api, request).await
            }
            Err(fail) => Err(fail),
        };
        sent.inspect_err(|fail| {
            if fail.code == exit::UNREACHABLE {
                self.handled = None;
            }
        })
    }

    /// The probes that can have a new name in the files. With `--prune`, also the other resources
    /// that have left the files, because they can refer to such a probe.
    async fn find_gone(
        &self,
        api: &mut Api,
        present: Vec<ResourceKey>,
    ) -> Result<Vec<ResourceKey>, Fail> {
        if self.is_partial || self.empty_path.is_some() {
            return Ok(Vec::new());
        }
        let mut gone = self.list.gone(api, present).await?;
        gone.retain(|key| self.prunes || key.kind == ResourceKind::Probe);
        Ok(gone)
    }

    /// Applies the files, and says which changes of others that keeps or overwrites.
    async fn send_beside_newer(
        &self,
        api: &mut Api,
        mut request: ApplyRequest,
    ) -> Result<ApplyReply, Fail> {
        let Some(node) = &self.node else { return apply::send(api, &request).await };
        let found = self.newer.conflicts(node).await;
        let found = found.map_err(|error| Fail::of(exit::UNREACHABLE, &error))?;
        let mut kept = found.with_same_file;
        let mut overwritten = found.with_changed_file;
        if !self.keeps_newer {
            overwritten.append(&mut kept);
        }
        request.keep =
            kept.iter().flat_map(|one| one.slo.iter().chain([&one.key])).cloned().collect();
        let mut reply = ApplyReply::default();
        if !request.files.is_empty() {
            reply = apply::send(api, &request).await?;
        }
        if !reply.problems.is_empty() {
            return Ok(reply);
        }
        // A folder can be missing by accident, and its return is then no change.
        if !request.files.is_empty() || self.present_paths().next().is_some() {
            self.newer.save(node).await;
        }
        if !overwritten.is_empty() {
            print_out!("the files have overwritten other changes to {}", names(&overwritten));
        }
        if !kept.is_empty() {
            print_out!(
                "kept changes to {} that are newer than the files; `apply -f` overwrites them",
                names(&kept)
            );
        }
        let unchanged = AppliedChange { action: "unchanged".to_owned(), ..Default::default() };
        let kept = request.keep.into_iter().map(Some);
        reply.changes.extend(kept.map(|key| AppliedChange { key, ..unchanged.clone() }));
        Ok(reply)
    }

    fn share_files(&self, files: &[SourceFile]) {
        // `up` cannot do without a file that -f names, so no page may delete it.
        let is_named = |file: &SourceFile| {
            self.fixed.contains(file) || self.paths.iter().any(|path| path == Path::new(&file.name))
        };
        let found = files.iter().filter(|file| !is_named(file));
        self.list.shared.set_files(found.map(|file| (&*file.name, &*file.text)));
    }

    /// Tells the web pages what is left after a path of `-f` has gone.
    fn share_remaining(&self) {
        let mut all = self.fixed.clone();
        for path in self.paths.iter().filter(|path| path.try_exists().unwrap_or(true)) {
            let Ok(files) = files::read_with_places(path, &mut BTreeSet::new()) else { return };
            all.extend(files);
        }
        self.share_files(&all);
        let parsed = probity_resources::parse(&apply::parser_files(&all), "default");
        if all.is_empty() || parsed.problems.is_empty() {
            self.list.share_missing(parsed.resources.into_iter().map(|one| {
                let Resource { kind, namespace, name, .. } = one.resource;
                ResourceKey { kind, namespace, name }
            }));
        }
    }

    /// Prints the notes of an apply, and the resources that are no longer in the files.
    pub(super) async fn report(&self, api: &mut Api, reply: &ApplyReply, hints: &CommandHints) {
        apply::print_notes(reply);
        if let Some(path) = &self.empty_path {
            print_err!("warning: {} has no resources, so --prune deletes nothing", path.display());
        }
        let prunes = self.prunes && self.empty_path.is_none() && !self.is_partial;
        if self.present_paths().next().is_none() {
            return self.list.share_missing(reply.changes.iter().filter_map(|c| c.key.clone()));
        }
        if let Err(fail) = self.list.update(api, reply, prunes, hints).await {
            print_err!(
                "warning: cannot determine which resources were removed from the files: {}",
                fail.message
            );
        }
    }

    /// Applies the files after each change, and when `reload` asks for it. Never returns.
    pub(super) async fn follow(&mut self, api: &mut Api, reload: &Notify, hints: &CommandHints) {
        if self.paths.is_empty() {
            return std::future::pending().await;
        }
        loop {
            let Reading { hash, places, .. } = self.read();
            let change = probity_os::next_change(places);
            tokio::time::sleep(QUIET).await;
            if !self.apply_if_steady(api, hash, hints).await {
                continue;
            }
            let shared = async { self.newer.keep_shared(self.node.as_ref()?).await.ok() };
            tokio::select! {
                Ok(()) = change => {}
                Some(()) = shared => {}
                () = Requests::wait_for_new(&self.data_dir) => {}
                () = reload.notified() => self.handled = None,
                () = tokio::time::sleep(READ_EVERY) => {}
            }
        }
    }

    /// Returns false if the files are still changing: they no longer have this hash.
    async fn apply_if_steady(&mut self, api: &mut Api, hash: u64, hints: &CommandHints) -> bool {
        let read = self.read();
        if read.hash != hash {
            return false;
        }
        if self.handled != Some(hash) || read.requests.has_new() {
            match self.apply(api, read).await {
                Ok(reply) => {
                    print_changes(&reply);
                    self.report(api, &reply, hints).await;
                }
                Err(fail) => print_refusal(&fail),
            }
        }
        true
    }
}

pub(super) fn print_refusal(fail: &Fail) {
    print_err!(
        "error: could not apply the files; the previous configuration is still active: {}",
        fail.message
    );
}

fn print_changes(reply: &ApplyReply) {
    let changed: Vec<_> = reply.changes.iter().filter(|c| c.action != "unchanged").collect();
    print_out!("applied the files: {} of {} resources changed", changed.len(), reply.changes.len());
    for change in changed.iter().take(ROWS_MAX) {
        let key = change.key.clone().unwrap_or_default();
        print_out!("  {}/{} {}", key.kind.to_ascii_lowercase(), key.name, change.action);
    }
}
