//! Reads `runner.yaml`. A probe cannot run anything that this file does not list.
//! `docs.rs` describes the keys.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use probity_error::Error;
use probity_input::tree::{self, Remaining};
use serde::{Deserialize, Serialize};

use crate::arguments::{self, Parameter};

pub(crate) const DEFAULT_SOCKET: &str = "/run/probity-runner/runner.sock";
const FILE_BYTES_MAX: u64 = 256 << 10;
const OFFERS_MAX: usize = 64;
const NAMESPACES_MAX: usize = 32;
const RUNS_MAX: u32 = 256;

/// What the owner of a host lets probes run.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RunnerConfig {
    pub(crate) socket: Option<PathBuf>,
    pub(crate) commands: Vec<CommandEntry>,
    pub(crate) journeys: Vec<JourneyEntry>,
    pub(crate) chromium: Option<PathBuf>,
    pub(crate) playwright: Option<PathBuf>,
    pub(crate) limits: Limits,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CommandEntry {
    pub name: String,
    pub run: Vec<String>,
    #[serde(default)]
    pub parameters: BTreeMap<String, Parameter>,
    #[serde(default)]
    pub format: Format,
    #[serde(default, deserialize_with = "IsolationWord::deserialize")]
    pub isolation: Isolation,
    #[serde(default)]
    pub env: BTreeMap<String, String>,
    #[serde(default)]
    secrets: Vec<String>,
    #[serde(default = "default_namespaces")]
    namespaces: Vec<String>,
}

#[derive(Debug, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(variant_identifier, rename_all = "camelCase")]
pub(crate) enum Format {
    #[default]
    Plain,
    Nagios,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct JourneyEntry {
    pub name: String,
    pub dir: PathBuf,
    #[serde(default)]
    pub config: Option<PathBuf>,
    #[serde(default)]
    pub exclude: Vec<String>,
    #[serde(default, rename = "targetEnv")]
    pub target_env: Vec<String>,
    #[serde(default, deserialize_with = "IsolationWord::deserialize")]
    pub isolation: Isolation,
    #[serde(default)]
    pub env: BTreeMap<String, String>,
    #[serde(default)]
    secrets: Vec<String>,
    #[serde(default = "default_namespaces")]
    namespaces: Vec<String>,
}

/// What a cell keeps from its runs, on a host that has namespaces.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Isolation {
    #[default]
    Full,
    /// A journey can connect without the prober, as a command always can.
    HostNetwork,
    /// A run is an ordinary process of the runner's user.
    None,
}

/// Reads an [`Isolation`] from a plain word.
#[derive(Deserialize)]
#[serde(remote = "Isolation", variant_identifier, rename_all = "camelCase")]
enum IsolationWord {
    Full,
    HostNetwork,
    None,
}

fn default_namespaces() -> Vec<String> {
    vec!["default".to_owned()]
}

/// The keys that commands and journeys have in common.
pub(crate) struct Access<'c> {
    pub name: &'c str,
    pub env: &'c BTreeMap<String, String>,
    pub secrets: &'c [String],
    pub namespaces: &'c [String],
}

#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct Limits {
    pub commands: u32,
    pub journeys: u32,
    pub command_memory: Memory,
    pub journey_memory: Memory,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            commands: 16,
            journeys: 1,
            command_memory: Memory(256 << 20),
            journey_memory: Memory(2 << 30),
        }
    }
}

/// A number of bytes.
#[derive(Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Memory(pub u64);

impl TryFrom<String> for Memory {
    type Error = String;

    fn try_from(text: String) -> Result<Memory, String> {
        let units = [("MiB", 1 << 20), ("GiB", 1 << 30), ("MB", 1_000_000), ("GB", 1_000_000_000)];
        let bytes = units.into_iter().find_map(|(unit, bytes)| {
            Some(text.strip_suffix(unit)?.trim().parse::<f64>().ok()? * f64::from(bytes))
        });
        match bytes {
            Some(bytes) if (1e6..=1e12).contains(&bytes) => Ok(Memory(bytes as u64)),
            _ => Err(format!("invalid size {text:?}: expected for example 256MiB or 2GiB")),
        }
    }
}

/// The path of a key, and what is wrong with its value.
type ValidationError = (String, String);

impl RunnerConfig {
    /// Reads a file. An error names the line and the column.
    pub fn load(path: &Path) -> Result<RunnerConfig, Error> {
        let unreadable = |error| format!("cannot read {}: {error}", path.display());
        let text = probity_input::text::read_file(path, FILE_BYTES_MAX).map_err(unreadable)?;
        let file = std::path::absolute(path).map_err(unreadable)?;
        RunnerConfig::parse(&text, file.parent().unwrap_or(&file))
            .map_err(|error| Error::new(format!("{}:{error}", path.display()), error))
    }

    /// Relative paths count from `base`.
    pub(crate) fn parse(text: &str, base: &Path) -> Result<RunnerConfig, String> {
        let mut config: RunnerConfig = probity_input::deserialize(text, Remaining::default())
            .map_err(|error| error.to_string())?;
        if let Err((key, problem)) = config.complete(base) {
            let documents = tree::parse(text, &mut Remaining::default()).unwrap_or_default();
            let (line, column) = documents.first().map_or((1, 1), |node| node.place_of(&key));
            return Err(format!("{line}:{column}: {key}: {problem}"));
        }
        Ok(config)
    }

    fn complete(&mut self, base: &Path) -> Result<(), ValidationError> {
        let count = self.commands.len() + self.journeys.len();
        if !(1..=OFFERS_MAX).contains(&count) {
            let problem =
                format!("found {count} commands and journeys, expected 1 to {OFFERS_MAX}");
            return Err(("commands".into(), problem));
        }
        for (key, runs) in [("commands", self.limits.commands), ("journeys", self.limits.journeys)]
        {
            if !(1..=RUNS_MAX).contains(&runs) {
                return Err((format!("limits.{key}"), format!("expected 1 to {RUNS_MAX}")));
            }
        }
        check_list("commands", self.commands.iter().map(CommandEntry::access))?;
        check_list("journeys", self.journeys.iter().map(JourneyEntry::access))?;
        for (at, command) in self.commands.iter_mut().enumerate() {
            command.complete(base).map_err(|(key, why)| (format!("commands[{at}].{key}"), why))?;
        }
        for (at, journey) in self.journeys.iter().enumerate() {
            journey.check().map_err(|(key, why)| (format!("journeys[{at}].{key}"), why))?;
        }
        let dirs = self.journeys.iter_mut().map(|journey| &mut journey.dir);
        for path in dirs.chain(&mut self.socket).chain(&mut self.playwright) {
            *path = resolve(path, base);
        }
        self.chromium = self.chromium.as_deref().map(|path| resolve_program(path, base));
        Ok(())
    }
}

fn resolve(path: &Path, base: &Path) -> PathBuf {
    match (path.strip_prefix("~"), std::env::home_dir()) {
        (Ok(rest), Some(home)) => home.join(rest),
        _ => base.join(path).components().collect(),
    }
}

/// A bare name stays as it is, and is later looked up on the `PATH`.
fn resolve_program(path: &Path, base: &Path) -> PathBuf {
    if path.components().count() > 1 { resolve(path, base) } else { path.to_owned() }
}

impl CommandEntry {
    pub(crate) fn access(&self) -> Access<'_> {
        let CommandEntry { name, env, secrets, namespaces, .. } = self;
        Access { name, env, secrets, namespaces }
    }

    /// Resolves paths, and declares the parameters that only `run` mentions.
    fn complete(&mut self, base: &Path) -> Result<(), ValidationError> {
        if self.run.first().is_none_or(|program| program.is_empty() || program.contains("$(")) {
            let problem =
                "expected a fixed program and its arguments, such as [check, -H, $(host)]";
            return Err(("run".into(), problem.into()));
        }
        if self.isolation == Isolation::HostNetwork {
            let problem = "a command always has the host's network: for raw sockets, write `none`";
            return Err(("isolation".into(), problem.into()));
        }
        for (at, word) in self.run.iter_mut().enumerate() {
            if at == 0 || word.starts_with("./") || word.starts_with("../") {
                *word = resolve_program(Path::new(word), base).display().to_string();
            }
        }
        let mut used = BTreeSet::new();
        for (at, argument) in self.run.iter().enumerate() {
            used.extend(arguments::names_in(argument).map_err(|why| (format!("run[{at}]"), why))?);
        }
        for (name, parameter) in &self.parameters {
            let key = format!("parameters.{name}");
            if !used.contains(name.as_str()) {
                return Err((key, format!("is not used: write $({name}) in `run`")));
            }
            if let Some(value) = &parameter.default {
                parameter.check(value).map_err(|why| (format!("{key}.default"), why))?;
            }
        }
        for name in used {
            self.parameters.entry(name.to_owned()).or_default();
        }
        Ok(())
    }
}

impl JourneyEntry {
    fn check(&self) -> Result<(), ValidationError> {
        let is_inside = |part| matches!(part, Component::Normal(_) | Component::CurDir);
        if let Some(config) = &self.config
            && !(config.components().all(is_inside) && config.extension().is_some())
        {
            let hint = "expected a file inside `dir`, such as config/playwright.config.ts";
            return Err(("config".into(), format!("invalid path {config:?}: {hint}")));
        }
        for name in &self.target_env {
            check_variable(name).map_err(|why| ("targetEnv".to_owned(), why))?;
            if self.env.contains_key(name) || self.secrets.contains(name) {
                let problem = format!("{name} is also in `env` or `secrets`: remove one");
                return Err(("targetEnv".into(), problem));
            }
        }
        Ok(())
    }

    pub(crate) fn access(&self) -> Access<'_> {
        let JourneyEntry { name, env, secrets, namespaces, .. } = self;
        Access { name, env, secrets, namespaces }
    }
}

fn check_list<'c>(
    list: &str,
    entries: impl Iterator<Item = Access<'c>>,
) -> Result<(), ValidationError> {
    let mut names = BTreeSet::new();
    for (at, entry) in entries.enumerate() {
        let error = |key: &str, problem: String| (format!("{list}[{at}].{key}"), problem);
        check_label(entry.name).map_err(|why| error("name", why))?;
        if !names.insert(entry.name) {
            return Err(error("name", format!("{:?} occurs twice: rename one", entry.name)));
        }
        if !(1..=NAMESPACES_MAX).contains(&entry.namespaces.len()) {
            let problem = format!("expected 1 to {NAMESPACES_MAX} namespaces, or \"*\" for all");
            return Err(error("namespaces", problem));
        }
        for namespace in entry.namespaces.iter().filter(|namespace| *namespace != "*") {
            check_label(namespace).map_err(|why| error("namespaces", why))?;
        }
        for name in entry.secrets {
            check_variable(name).map_err(|why| error("secrets", why))?;
        }
        for name in entry.env.keys() {
            check_variable(name).map_err(|why| error("env", why))?;
        }
    }
    Ok(())
}

fn check_label(name: &str) -> Result<(), String> {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    if (1..=63).contains(&name.len())
        && name.chars().all(is_allowed)
        && name.trim_matches('-') == name
    {
        return Ok(());
    }
    Err(format!("invalid name {name:?}: expected up to 63 of a-z, 0-9 and -, such as orders-db"))
}

fn check_variable(name: &str) -> Result<(), String> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '_';
    if name.starts_with(|c: char| !c.is_ascii_digit()) && name.chars().all(is_allowed) {
        return Ok(());
    }
    Err(format!("invalid variable {name:?}: expected a name such as PGPASSWORD"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_have_a_place_and_a_reason() {
        for (entry, expected) in [
            ("name: A, run: a", "2:4: commands[0].name: invalid name"),
            ("name: a, run: []", "2:13: commands[0].run: expected a fixed program"),
            ("name: a, run: /bin/$(x)", "expected a fixed program"),
            ("name: a, run: [a, --$(x)]", "2:22: commands[0].run[1]: a probe could choose"),
            ("name: a, run: [a, -v$(x)=1]", "a probe could choose"),
            ("name: a, run: a}\n- {name: a, run: b", "3:4: commands[1].name: \"a\" occurs twice"),
            ("name: a, run: a, parameters: {x: {}}", "parameters.x: is not used"),
            ("name: a, run: [a, $(x)], parameters: {x: {default: a b}}", "does not match"),
            ("name: a, run: [a, $(x)], parameters: {x: {pattern: 'a)|(b'}}", "unopened group"),
            ("name: a, run: a, secrets: A=b", "invalid variable"),
            ("name: a, run: a, namespaces: []", "expected 1 to 32"),
            ("name: a, run: a, isolation: host", "`full`, `hostNetwork`, `none`"),
            ("name: a, run: a, isolation: hostNetwork", "always has the host's network"),
            ("name: a, run: a}\njourneys:\n- {name: a, dir: a, config: ../a.ts", "inside `dir`"),
            ("name: a, run: a, format: icinga", "`plain` or `nagios`"),
            ("name: a, run: a}\nlimits: {journeys: 0", "3:10: limits.journeys: expected 1 to"),
            ("name: a, run: a}\nlimits: {commandMemory: 5", "invalid size"),
        ] {
            let text = format!("commands:\n- {{{entry}}}");

            let error = RunnerConfig::parse(&text, Path::new("/")).expect_err(entry);

            assert!(error.contains(expected), "{entry}: {error}");
        }
    }

    #[test]
    fn relative_paths_count_from_the_file() {
        let text = "commands: [{name: a, run: [sh, ./a.sh, b/c]}, {name: b, run: bin/b}]\n\
                    journeys: [{name: a, dir: shop}]";

        let config = RunnerConfig::parse(text, Path::new("/etc")).expect("valid");

        assert_eq!(config.commands[0].run, ["sh", "/etc/a.sh", "b/c"]);
        assert_eq!(config.commands[1].run, ["/etc/bin/b"]);
        assert_eq!(config.journeys[0].dir, Path::new("/etc/shop"));
    }
}
