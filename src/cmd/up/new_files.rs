//! Runs `add` for the targets of `up`, and prepares the folder for secrets.

use std::path::{Path, PathBuf};

use probity_coordinator::config::UpConfig;
use probity_proto::text::shell_word;

use super::left_over::AppliedList;
use crate::Fail;
use crate::args::UpArgs;
use crate::cmd::probes::add::stored::{self, Stored};
use crate::cmd::probes::add::{self, Added, Surroundings};
use crate::cmd::shared::parameters;
use crate::render::output::{print_err, print_lines};

/// Writes the files, and adds their directory to those that `up` follows.
pub(super) async fn add(args: &mut UpArgs, config: &UpConfig) -> Result<Added, Fail> {
    if args.new.is_empty() {
        return Ok(Added::default());
    }
    let mut stored = stored::read(&config.data_dir).unwrap_or_else(|| {
        // The data of an earlier release has only this list.
        AppliedList::new(&config.data_dir).names().map(|name| Stored::named(&name)).collect()
    });
    if args.prune {
        stored = stored.into_iter().map(Stored::after_pruning).collect();
    }
    let surroundings = Surroundings {
        secrets_dir: config.coordinator.secrets_dir.as_deref().unwrap_or(&config.data_dir),
        namespaces: vec!["default".to_owned()],
        other_files: &args.file,
        parameters: parameters::read(&args.set)?,
        address_policy: config.coordinator.address_policy,
        stored,
        flags: None,
        zone: own_zone(args, config),
        is_one_host: config.coordinator.other_members.is_empty(),
    };
    let added = add::write_files(&args.new, &surroundings).await?;
    add::requests::leave(&config.data_dir, &added.names_in_files());
    print_lines(&[added.lines(), vec![String::new()]].concat());
    follow(&mut args.file, &args.new.dir);
    Ok(added)
}

/// The zone of the probers of this `up`. The demo simulates three zones instead.
pub(super) fn own_zone(args: &UpArgs, config: &UpConfig) -> Option<String> {
    if args.demo { None } else { Some(config.coordinator.name.clone()) }
}

/// Adds `dir` to the paths so that no file is read twice.
fn follow(paths: &mut Vec<PathBuf>, dir: &Path) {
    let Ok(real) = dir.canonicalize() else { return };
    if !paths.iter().any(|path| path.canonicalize().is_ok_and(|path| real.starts_with(path))) {
        paths.retain(|path| !path.canonicalize().is_ok_and(|path| path.starts_with(&real)));
        paths.push(dir.to_owned());
    }
}

/// A server without secrets must start even if it cannot write there.
pub(super) fn create_secrets_dir(config: &UpConfig) {
    if let Some(dir) = &config.coordinator.secrets_dir
        && let Err(error) = probity_server::private_dir::create(dir)
    {
        print_err!("warning: cannot create {} for secrets: {error}", dir.display());
    }
}

/// The typed arguments, with `-f DIR` in place of those for `add`. The URL of `--notify` is a
/// secret, and must not be printed.
pub(super) fn arguments_to_continue(args: &UpArgs) -> String {
    const OF_ADD: [&str; 4] = ["--notify", "--format", "--slo", "--dir"];
    let mut typed = std::env::args().skip(1);
    if args.new.is_empty() {
        return typed.map(|word| shell_word(&word)).collect::<Vec<_>>().join(" ");
    }
    let mut kept = Vec::new();
    while let Some(word) = typed.next() {
        let flag = word.split('=').next().unwrap_or_default();
        if OF_ADD.contains(&flag) || ["-f", "--file"].contains(&flag) {
            if flag == word {
                typed.next();
            }
        } else if !args.new.targets.contains(&word)
            && !word.starts_with("-f")
            && !["--", "-k", "--insecure"].contains(&flag)
        {
            kept.push(shell_word(&word));
        }
    }
    kept.extend(args.file.iter().map(|path| format!("-f {}", shell_word(&path.to_string_lossy()))));
    kept.join(" ")
}
