//! Describes a running `up` for complete backups.
//!
//! Only the process knows its flags and the paths of `-f`. It passes them to its coordinator for
//! scheduled backups, and to `probity backup` through a file in the data directory.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;

use probity_coordinator::complete_backup::{Contents, Selection, ServerKind, layout};
use probity_coordinator::config::UpConfig;

use super::certificates::ADMIN;
use crate::args::UpArgs;
use crate::client::local_up::LocalBackup;

/// The flags with a value that have no key in the configuration file.
const KEPT_FLAGS: [&str; 6] =
    ["--set", "--proxy", "--allow-faults", "--allow-command", "--runner", "--runner-socket"];

/// `paths` has the resource files, and `name` begins the names of the probers.
pub(super) fn describe(config: &mut UpConfig, args: &UpArgs, paths: &[PathBuf], name: &str) {
    let mut contents = config.coordinator.backup_contents();
    contents.manifest.server = ServerKind::Up;
    let typed = std::env::args_os().map(|word| word.to_string_lossy().into_owned());
    contents.manifest.arguments = kept_flags(typed);
    if args.demo {
        contents.manifest.arguments.push("--demo".to_owned());
    }
    contents.include(&config.data_dir, layout::DATA, Selection::Prefix("applied-".to_owned()));
    // The next start takes the names of its probers from this folder.
    let prober = format!("{name}-a");
    let folder = format!("{}/{prober}", layout::DATA);
    contents.include(&config.data_dir.join(prober), folder, Selection::Nothing);
    if let Some(authority) = &config.authority {
        contents.include(authority, layout::TLS, Selection::All);
        // Joined probers verify this host's name, so a new host's certificate needs it too.
        let mut names = BTreeSet::from_iter(config.hosts());
        names.retain(|host| host.parse::<IpAddr>().is_err());
        names.extend(config.coordinator.http_names.iter().cloned());
        contents.manifest.settings.insert("httpNames".to_owned(), serde_json::json!(names));
    }
    include_resources(&mut contents, args, paths);
    config.coordinator.up_contents = Some(contents);
}

fn include_resources(contents: &mut Contents, args: &UpArgs, paths: &[PathBuf]) {
    for (i, path) in paths.iter().enumerate() {
        let mut name = PathBuf::from(layout::RESOURCES);
        if paths.len() > 1 {
            name.push((i + 1).to_string());
        }
        if path.is_file() {
            name.extend(path.file_name());
        }
        if !args.only_adds {
            contents.manifest.arguments.extend(["-f".to_owned(), name.display().to_string()]);
        }
        contents.include(path, name, Selection::Resources);
    }
    // Resources from a pipe are only in the state, so pruning would delete them.
    if args.prune && paths.len() >= args.file.len() {
        contents.manifest.arguments.push("--prune".to_owned());
    }
}

fn kept_flags(mut typed: impl Iterator<Item = String>) -> Vec<String> {
    let mut kept = Vec::new();
    while let Some(word) = typed.next() {
        if KEPT_FLAGS.contains(&word.as_str()) {
            kept.push(word);
            kept.extend(typed.next());
        } else if word.split_once('=').is_some_and(|(flag, _)| KEPT_FLAGS.contains(&flag)) {
            kept.push(word);
        }
    }
    kept
}

/// `probity backup` finds this `up` until the returned file is dropped.
pub(super) fn announce(config: &UpConfig) -> Option<std::fs::File> {
    let admin = config.authority.as_ref().map(|dir| dir.join(ADMIN));
    let local = LocalBackup {
        server: config.local_grpc().to_string(),
        tls_dir: admin.and_then(|dir| std::path::absolute(dir).ok()),
        contents: config.coordinator.backup_contents(),
    };
    let warn = |error: std::io::Error| tracing::warn!(%error, "could not write up-backup.lock");
    local.announce(&config.data_dir).map_err(warn).ok()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_flags_without_a_setting_are_kept() {
        let typed = "probity up a.test --notify URL --set a=b --listen :1 --set=c=d -f files";

        let kept = super::kept_flags(typed.split(' ').map(str::to_owned));

        assert_eq!(kept, ["--set", "a=b", "--set=c=d"]);
    }
}
