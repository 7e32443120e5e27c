//! `gameday run -f`: an `up` that lives for one game day, as in a CI job.
//!
//! It keeps its data in a temporary directory, and writes only the report to standard output.

use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use clap::{Args, FromArgMatches};
use probity_proto::ResourceKind;
use probity_rpc::v1::ApplyReply;

use crate::args::{GameDayRunArgs, Global, Output, UpArgs};
use crate::client::api::{Api, request_id};
use crate::cmd::chaos::gameday;
use crate::render::junit::{Case, CaseResult, Suite};
use crate::render::output::print_text;
use crate::{Fail, Outcome, exit};

pub(crate) enum Goal {
    Plan,
    Run,
}

pub(crate) struct Job {
    goal: Goal,
    args: GameDayRunArgs,
    pub(super) output: Output,
    pub(super) namespace: Option<String>,
}

impl Job {
    pub(crate) fn new(goal: Goal, args: GameDayRunArgs, global: &Global) -> Job {
        Job { goal, args, output: global.output, namespace: global.namespace.clone() }
    }

    pub(super) fn up_args(&self, data_dir: &Path) -> Result<UpArgs, Fail> {
        let matches = UpArgs::augment_args(clap::Command::new("up")).try_get_matches_from(["up"]);
        let usual = matches.and_then(|matches| UpArgs::from_arg_matches(&matches));
        let mut usual = usual.map_err(|e| Fail::of(exit::NO, &e))?;
        let given = &self.args.alone;
        if !given.allow_faults.is_empty() {
            usual.allow_faults.clone_from(&given.allow_faults);
        }
        Ok(UpArgs {
            file: given.file.clone(),
            proxy: given.proxy.clone(),
            allow_command: given.allow_command.clone(),
            runner: given.runner.clone(),
            config: given.config.clone(),
            data_dir: Some(data_dir.to_owned()),
            ..usual
        })
    }

    /// Finds the scenario among the applied resources.
    pub(super) fn choose(&mut self, api: &mut Api, applied: &ApplyReply) -> Result<(), Fail> {
        let keys = applied.changes.iter().flat_map(|change| &change.key);
        let all = Vec::from_iter(keys.filter(|key| key.kind == ResourceKind::Scenario));
        let wanted = self.args.scenario.as_ref();
        let named = all.iter().filter(|key| wanted.is_none_or(|name| *name == key.name));
        let named = named.filter(|key| self.namespace.iter().all(|given| *given == key.namespace));
        let [key] = Vec::from_iter(named)[..] else {
            let names = Vec::from_iter(all.iter().map(|key| key.name.as_str())).join(", ");
            return Err(Fail::misuse(match all.len() {
                0 => "the files have no Scenario".to_owned(),
                _ => format!("name one scenario of the files: {names}"),
            }));
        };
        api.namespace.clone_from(&key.namespace);
        self.args.scenario = Some(key.name.clone());
        Ok(())
    }

    pub(super) async fn run(self, api: &mut Api) -> Outcome {
        match self.goal {
            Goal::Plan => gameday::plan(api, self.args, self.output.format()).await,
            Goal::Run => gameday::run(api, self.args, self.output).await,
        }
    }
}

/// A directory that is removed with this value.
pub(super) struct DataDir(pub(super) PathBuf);

impl DataDir {
    pub(super) fn create() -> Result<DataDir, Fail> {
        let path = std::env::temp_dir().join(format!("probity-{}", request_id()));
        let created = std::fs::DirBuilder::new().mode(0o700).create(&path);
        created.map_err(|e| Fail::no(format!("cannot create {}: {e}", path.display())))?;
        Ok(DataDir(path))
    }
}

impl Drop for DataDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Writes a JUnit report for a game day that did not begin, because a CI system may ignore an empty
/// file.
pub(super) fn print_junit_error(fail: &Fail) {
    let case = Case {
        class: "gameday".to_owned(),
        name: "result".to_owned(),
        seconds: 0.0,
        result: CaseResult::Unknown,
        message: probity_rpc::redact::for_log(&fail.message).to_string(),
        details: Vec::new(),
    };
    let suite = Suite {
        name: "gameday",
        started: jiff::Timestamp::now(),
        seconds: 0.0,
        properties: Vec::new(),
        cases: vec![case],
        log: Vec::new(),
    };
    print_text(&suite.xml());
}
