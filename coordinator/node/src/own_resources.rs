//! What `up` knows about its files, for the web pages: which probes `add` has written, and which
//! resources have left the files. It is empty on any other member.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use probity_proto::ResourceKind;
use probity_proto::v1::ResourceKey;
use probity_resources::{SourceFile, proposal};

/// `add` writes no namespace, and `up` applies its files to this one.
const NAMESPACE: &str = "default";

/// Where a probe of `up` stands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Place {
    /// At the beginning of a file that `add` has written.
    Added(PathBuf),
    /// In no file any more.
    Gone,
}

#[derive(Debug, Default)]
struct Known {
    added: BTreeMap<String, PathBuf>,
    gone: BTreeSet<[String; 3]>,
    differing: Vec<(String, String)>,
}

/// A handle that `up` and its coordinator share.
#[derive(Debug, Clone, Default)]
pub struct OwnResources {
    known: Arc<Mutex<Known>>,
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl OwnResources {
    fn lock(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the path and the text of each file in the followed directories.
    pub fn set_files<'a>(&self, files: impl Iterator<Item = (&'a str, &'a str)>) {
        let mut added = BTreeMap::new();
        for (path, text) in files.filter(|(_, text)| text.starts_with(proposal::FIRST_LINE)) {
            let file = SourceFile { name: path.to_owned(), text: text.to_owned() };
            if let Some(first) = probity_resources::parse(&[file], NAMESPACE).resources.first()
                && first.resource.kind == ResourceKind::Probe
                && first.resource.namespace == NAMESPACE
            {
                added.insert(first.resource.name.clone(), path.into());
            }
        }
        self.lock().added = added;
    }

    /// Takes the kind, the namespace and the name of each resource that has left the files.
    pub fn set_gone(&self, gone: BTreeSet<[String; 3]>) {
        self.lock().gone = gone;
    }

    /// Takes a namespace and a sentence for the resources that differ from their files.
    pub fn set_differing(&self, differing: Vec<(String, String)>) {
        self.lock().differing = differing;
    }

    /// What [`OwnResources::set_differing`] has got.
    pub fn differing(&self) -> Vec<(String, String)> {
        self.lock().differing.clone()
    }

    /// What [`OwnResources::set_gone`] has got.
    pub fn gone(&self) -> BTreeSet<[String; 3]> {
        self.lock().gone.clone()
    }

    /// Whether the files of `up` no longer define this resource.
    pub fn is_gone(&self, ResourceKey { kind, namespace, name }: &ResourceKey) -> bool {
        self.lock().gone.contains(&[kind, namespace, name].map(String::clone))
    }

    /// Where the files of `up` define a probe.
    pub fn place_of(&self, namespace: &str, probe: &str) -> Option<Place> {
        let known = self.lock();
        if let (NAMESPACE, Some(path)) = (namespace, known.added.get(probe)) {
            return Some(Place::Added(path.clone()));
        }
        let key = [ResourceKind::Probe.name(), namespace, probe].map(str::to_owned);
        known.gone.contains(&key).then_some(Place::Gone)
    }

    /// Lets one form at a time change a file and its resources.
    pub async fn take_turn(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.turn.lock().await
    }
}
