//! All kinds of faults, for code that treats faults of the proxy and faults on hosts alike:
//! scenarios, plans and allow lists.

use std::collections::BTreeMap;

use probity_proto::commands::{self, Commands};
use probity_proto::v1::UndoClass;

use crate::fault::{self, FaultKind};
use crate::host::{self, Scope};
use crate::removal::RemovalKind;

/// A kind of fault.
#[derive(Debug, Clone, Copy)]
pub enum AnyKind {
    /// The prober injects it into one of its fault proxies.
    Proxy(&'static FaultKind),
    /// A kind of fault that disturbs the host itself. The prober asks the injector to inject these
    /// faults.
    Host(&'static host::Kind),
    /// The leader asks Kubernetes to remove a pod.
    Removal(RemovalKind),
    /// The prober runs another tool. `faults.commands` allows it, and `faults.allow` never does.
    Command {
        /// Whether a second command undoes the first.
        has_undo: bool,
    },
}

impl AnyKind {
    /// All kinds that an allow list can permit.
    pub fn all() -> impl Iterator<Item = AnyKind> {
        fault::KINDS.iter().map(AnyKind::Proxy).chain(host::KINDS.iter().map(AnyKind::Host))
    }

    /// Finds a kind by its name.
    pub fn find(name: &str) -> Option<AnyKind> {
        let commands = [true, false].map(|has_undo| AnyKind::Command { has_undo });
        let removals = RemovalKind::ALL.map(AnyKind::Removal);
        AnyKind::all().chain(commands).chain(removals).find(|kind| kind.name() == name)
    }

    /// The name in resources, such as `network.loss`.
    pub fn name(self) -> &'static str {
        match self {
            AnyKind::Proxy(kind) => kind.name,
            AnyKind::Host(kind) => kind.name,
            AnyKind::Removal(kind) => kind.name(),
            AnyKind::Command { has_undo: true } => commands::KIND,
            AnyKind::Command { has_undo: false } => commands::PERMANENT_KIND,
        }
    }

    /// How reliably a fault of this kind is undone.
    pub fn undo(self) -> UndoClass {
        match self {
            AnyKind::Proxy(kind) => kind.undo,
            AnyKind::Host(kind) => kind.undo,
            AnyKind::Command { has_undo: true } => UndoClass::Supervised,
            AnyKind::Command { has_undo: false } | AnyKind::Removal(_) => UndoClass::Permanent,
        }
    }

    /// The name of the capability that a prober announces for this kind.
    pub fn capability(self) -> String {
        format!("fault/{}", self.name())
    }

    /// The reason that is shown when a prober's configuration does not allow this kind.
    pub fn not_allowed(self) -> String {
        let name = self.name();
        format!("not allowed on this host (faults.allow: [{name}] in its configuration allows it)")
    }

    pub(crate) fn can_disturb_pods(self) -> bool {
        match self {
            AnyKind::Proxy(_) | AnyKind::Command { .. } => false,
            AnyKind::Host(kind) => kind.scope != Scope::Host,
            AnyKind::Removal(_) => true,
        }
    }

    /// Checks the `given` parameters, and returns each problem as (parameter name, message). Values
    /// with a reference such as `$(params.delay)` are not checked, because they are known only
    /// later.
    pub(crate) fn check(self, given: &BTreeMap<String, String>) -> Vec<(String, String)> {
        let is_unresolved = |value: &str| value.contains("$(");
        match self {
            AnyKind::Proxy(kind) => fault::check_params(kind, given, is_unresolved),
            AnyKind::Removal(kind) => {
                let mut resolved = given.clone();
                resolved.retain(|_, value| !is_unresolved(value));
                Vec::from_iter(kind.parse(&resolved).err())
            }
            AnyKind::Command { .. } => {
                let commands = Commands::from_params(given);
                if !commands.run.is_empty()
                    && commands.kind() == self.name()
                    && commands.to_params() == *given
                {
                    return Vec::new();
                }
                vec![("run".to_owned(), "write run and undoBy instead of fault".to_owned())]
            }
            AnyKind::Host(kind) => {
                let known = kind.parameters();
                let is_known_later = |name: &String| {
                    known.iter().any(|parameter| parameter.name == name)
                        && given.get(name).is_some_and(|value| is_unresolved(value))
                };
                let problems = kind.parse(given, None).problems.into_iter();
                problems
                    .filter(|p| !is_known_later(&p.parameter))
                    .map(|p| (p.parameter, p.message))
                    .collect()
            }
        }
    }
}

/// The name of the capabilities by which a prober announces its allowed commands, one in each.
pub const COMMAND_CAPABILITY: &str = "fault/command";
/// The capability that says whether a prober can list the pods on its host.
pub const PODS_CAPABILITY: &str = "target/pods";

/// The undo class of a kind of fault. Unspecified if this version does not know the kind.
pub fn undo_class(kind: &str) -> UndoClass {
    AnyKind::find(kind).map_or(UndoClass::Unspecified, AnyKind::undo)
}

/// Whether an allow list permits `kind`, either by name or by a pattern such as `network.*`.
pub fn allows(allow: &[String], kind: &str) -> bool {
    allow.iter().any(|allowed| match allowed.strip_suffix('*') {
        Some(beginning) => kind.starts_with(beginning),
        None => allowed == kind,
    })
}

/// Whether the list `allow` permits at least one kind of host fault. A prober needs the injector
/// only for host faults.
pub fn allows_host_faults(allow: &[String]) -> bool {
    host::KINDS.iter().any(|kind| allows(allow, kind.name))
}

/// Checks one entry of an allow list: it must allow at least one kind.
pub fn check_allowed(entry: &str) -> Result<(), String> {
    if AnyKind::all().any(|kind| allows(&[entry.to_owned()], kind.name())) {
        return Ok(());
    }
    if entry.starts_with("pod.") {
        return Err(format!("remove {entry:?}: a Role in Kubernetes allows such faults"));
    }
    Err(format!(
        "unknown fault {entry:?}: expected a pattern such as proxy.*, or {}",
        similar_kinds(entry)
    ))
}

/// Suggestions for an unknown kind: the kinds with the same prefix, such as `network.`, or all
/// kinds if none has that prefix.
pub fn similar_kinds(unknown: &str) -> String {
    if unknown.starts_with("pod.") {
        return RemovalKind::ALL.map(RemovalKind::name).join(", ");
    }
    let mut names: Vec<&str> = AnyKind::all().map(AnyKind::name).collect();
    let is_similar = |name: &&str| name.split('.').next() == unknown.split('.').next();
    if names.iter().any(is_similar) {
        names.retain(is_similar);
    }
    names.join(", ")
}
