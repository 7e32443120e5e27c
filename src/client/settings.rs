//! Decides how to reach the coordinators. A flag overrides the environment, and the environment
//! overrides the context in the user's file.
//!
//! A context is a name for servers, TLS files, a namespace and a token. Contexts are stored in
//! `contexts.yaml` below the user's configuration directory. The file can contain a token, so only
//! its owner can read it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use probity_proto::names::Name;
use serde::{Deserialize, Serialize};

use crate::Fail;
use crate::args::Global;
use crate::client::local_up::LocalUp;

/// The default address of a coordinator.
pub(crate) const SERVER: &str = "127.0.0.1:7601";
pub(crate) const NAMESPACE: &str = "default";
/// The newest format of `contexts.yaml` that this build reads.
const FORMAT: u32 = 1;

/// The settings of a command.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    pub(crate) server: Vec<String>,
    pub(crate) tls_dir: Option<PathBuf>,
    pub(crate) namespace: String,
    pub(crate) namespace_given: bool,
    pub(crate) stale: bool,
    pub(crate) token: Option<String>,
}

/// A set of connection settings that is saved under a name in `contexts.yaml`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Context {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) server: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "probity_rpc::config::resolved")]
    pub(crate) tls_dir: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) namespace: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) token: Option<String>,
}

/// The part of `contexts.yaml` that every build can read.
#[derive(Deserialize)]
struct Header {
    format: Option<u32>,
}

/// The content of the user's `contexts.yaml`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Contexts {
    /// A file without a number has format 1. This build does not add the number, because releases
    /// that know only format 1 refuse the key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    format: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) current: Option<String>,
    #[serde(default)]
    pub(crate) contexts: BTreeMap<String, Context>,
}

impl Contexts {
    /// The path of the user's `contexts.yaml`.
    pub(crate) fn path() -> Option<PathBuf> {
        let dir =
            |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|p| p.is_absolute());
        let config =
            dir("XDG_CONFIG_HOME").or_else(|| dir("HOME").map(|home| home.join(".config")))?;
        Some(config.join("probity/contexts.yaml"))
    }

    /// Reads the file. If it does not exist, there are no contexts.
    pub(crate) fn load() -> Result<Contexts, Fail> {
        match Contexts::path() {
            Some(path) => Contexts::read(&path),
            None => Ok(Contexts::default()),
        }
    }

    fn read(path: &Path) -> Result<Contexts, Fail> {
        let text = match probity_rpc::yaml::read(path) {
            Ok(text) => text,
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(Contexts::default()),
            Err(e) => return Err(Fail::misuse(format!("cannot read {}: {e}", path.display()))),
        };
        if let Ok(Header { format: Some(format) }) = probity_rpc::yaml::parse(&text)
            && format > FORMAT
        {
            return Err(Fail::misuse(format!(
                "{} has format {format}, but this build reads formats up to {FORMAT}: use a newer \
                 build, or set XDG_CONFIG_HOME to another directory for this one",
                path.display()
            )));
        }
        probity_rpc::yaml::parse(&text).map_err(|e| Fail::misuse(format!("{}:{e}", path.display())))
    }

    /// Writes the file. Only its owner can read it.
    pub(crate) fn save(&self) -> Result<PathBuf, Fail> {
        let path = Contexts::path().ok_or_else(|| {
            Fail::misuse("cannot find the directory for contexts: set XDG_CONFIG_HOME or HOME")
        })?;
        let text = serde_saphyr::to_string(self)
            .map_err(|e| Fail::no(format!("cannot write {}: {e}", path.display())))?;
        probity_rpc::enrol::write(&path, &text, 0o600)
            .map_err(|e| Fail::of(crate::exit::NO, &e))?;
        Ok(path)
    }

    /// Whether a flag, a variable or the context in use names a server.
    pub(crate) fn name_server(&self, global: &Global) -> bool {
        let name = global.context.as_ref().or(self.current.as_ref());
        let context = name.and_then(|name| self.contexts.get(name));
        !global.server.is_empty() || context.is_some_and(|context| !context.server.is_empty())
    }

    /// Returns the context with this name. The error lists the known names.
    pub(crate) fn get(&self, name: &str) -> Result<&Context, Fail> {
        self.contexts.get(name).ok_or_else(|| {
            let known: Vec<&str> = self.contexts.keys().map(String::as_str).collect();
            let known = if known.is_empty() {
                "there are none; create one with `probity context add`".to_owned()
            } else {
                format!("known: {}", known.join(", "))
            };
            Fail::misuse(format!("no context {name:?} ({known})"))
        })
    }
}

impl Settings {
    /// Combines the flags and the environment, which clap has already merged, with the user's file.
    pub(crate) fn resolve(global: &Global) -> Result<Settings, Fail> {
        let contexts = Contexts::load()?;
        let token = std::env::var("PROBITY_TOKEN").ok().filter(|t| !t.is_empty());
        let mut settings = Settings::merge(global, &contexts, token)?;
        let has_credential = settings.tls_dir.is_some() || settings.token.is_some();
        if !has_credential
            && !contexts.name_server(global)
            && let Some(up) = LocalUp::find()
        {
            settings.server = vec![up.server];
            settings.tls_dir = Some(up.tls_dir);
        }
        Ok(settings)
    }

    fn merge(
        global: &Global,
        contexts: &Contexts,
        token: Option<String>,
    ) -> Result<Settings, Fail> {
        let context = match global.context.as_ref().or(contexts.current.as_ref()) {
            Some(name) => contexts.get(name)?.clone(),
            None => Context::default(),
        };
        // If the user names another server, it must not receive the context's token, and the
        // context's TLS files do not apply to it.
        let elsewhere = !global.server.is_empty();
        let of_context =
            |elsewhere: bool| if elsewhere { Context::default() } else { context.clone() };
        let server = [global.server.clone(), context.server.clone(), vec![SERVER.to_owned()]]
            .into_iter()
            .find(|s| !s.is_empty())
            .unwrap_or_default();
        let namespace = global.namespace.clone().or(context.namespace.clone());
        let namespace = checked_namespace(namespace.as_deref().unwrap_or(NAMESPACE))?;
        Ok(Settings {
            server,
            tls_dir: global.tls_dir.clone().or(of_context(elsewhere).tls_dir),
            namespace_given: global.namespace.is_some(),
            stale: global.stale,
            namespace,
            token: token.or(of_context(elsewhere).token),
        })
    }
}

/// Checks the name of a namespace, which becomes a part of paths and requests.
pub(crate) fn checked_namespace(text: &str) -> Result<String, Fail> {
    Name::parse(text).map(String::from).map_err(|m| Fail::misuse(format!("namespace: {m}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Output;

    fn global() -> Global {
        Global {
            server: Vec::new(),
            tls_dir: None,
            namespace: None,
            context: None,
            stale: false,
            output: Output::Table,
        }
    }

    fn contexts() -> Contexts {
        let context = |server: &str, token: Option<&str>| Context {
            server: vec![server.to_owned()],
            tls_dir: Some("/tls".into()),
            namespace: Some("shop".to_owned()),
            token: token.map(str::to_owned),
        };
        let contexts = [
            ("prod".to_owned(), context("prod:7601", Some("t"))),
            ("test".to_owned(), context("test:7601", None)),
        ]
        .into();
        Contexts { format: None, current: Some("prod".to_owned()), contexts }
    }

    #[test]
    fn flags_override_environment_and_context() {
        let merge = |global: &Global, token: Option<&str>| {
            Settings::merge(global, &contexts(), token.map(str::to_owned))
        };
        let prod = merge(&global(), None).expect("settings");
        assert_eq!(
            (prod.server[0].as_str(), prod.namespace.as_str(), prod.token.as_deref()),
            ("prod:7601", "shop", Some("t"))
        );
        assert!(!prod.namespace_given);
        let test = merge(
            &Global {
                context: Some("test".to_owned()),
                namespace: Some("x".to_owned()),
                ..global()
            },
            Some("env"),
        )
        .expect("settings");
        assert_eq!(
            (test.server[0].as_str(), test.namespace.as_str(), test.token.as_deref()),
            ("test:7601", "x", Some("env"))
        );
        let elsewhere = merge(&Global { server: vec!["other:1".to_owned()], ..global() }, None)
            .expect("settings");
        assert_eq!(
            (elsewhere.server[0].as_str(), elsewhere.token, elsewhere.tls_dir),
            ("other:1", None, None)
        );
        let none = Settings::merge(&global(), &Contexts::default(), None).expect("settings");
        assert_eq!((none.server[0].as_str(), none.namespace.as_str()), (SERVER, NAMESPACE));
        for wrong in ["a/b", "", "a\0"] {
            let given = Global { namespace: Some(wrong.to_owned()), ..global() };
            let said = merge(&given, None).expect_err(wrong).message;
            assert!(said.contains("is not a name"), "{said}");
        }
        let unknown = merge(&Global { context: Some("nope".to_owned()), ..global() }, None)
            .expect_err("unknown");
        assert!(
            unknown.message.contains("no context \"nope\" (known: prod, test)"),
            "{}",
            unknown.message
        );
    }

    #[test]
    fn contexts_of_a_newer_format_are_refused_as_such() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("contexts.yaml");
        std::fs::write(&path, "later: [a]\nformat: 2\n").expect("a file");
        let said = Contexts::read(&path).expect_err("a newer format").message;
        assert!(said.contains("has format 2, but this build reads formats up to 1"), "{said}");
        std::fs::write(&path, "format: 1\n").expect("a file");
        assert!(Contexts::read(&path).is_ok());
    }

    #[test]
    fn contexts_file_survives_a_round_trip() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("contexts.yaml");
        assert_eq!(Contexts::read(&path).expect("none yet"), Contexts::default());
        std::fs::write(&path, serde_saphyr::to_string(&contexts()).expect("YAML")).expect("a file");
        assert_eq!(Contexts::read(&path).expect("contexts"), contexts());
        std::fs::write(&path, "contexts:\n  a: {sever: [x]}\n").expect("a file");
        let said = Contexts::read(&path).expect_err("a typo").message;
        assert!(said.contains("contexts.yaml:2:") && said.contains("sever"), "{said}");
    }
}
