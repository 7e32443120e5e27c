//! The command `restore`: turns a backup into one directory from which the server starts.
//!
//! A failed restore removes what it has written. The configuration file gets its name last, so the
//! server cannot start from an interrupted one.

mod configuration;

use std::io;
use std::path::Path;
use std::process::ExitCode;

use probity_coordinator::complete_backup::{self, Manifest, ServerKind, layout};
use probity_coordinator::config::Grown;
use probity_coordinator::{CoordinatorConfig, backup};
use probity_proto::commands::join;
use probity_proto::text::printable;
use serde_json::{Value, json};

use super::members::restore_with_warning;
use crate::args::{Format, RestoreArgs};
use crate::cmd::access::ca::write;
use crate::cmd::up::newer_changes::keep_after_restore;
use crate::render::output::{invoked, print_err, print_result, yaml_text};
use crate::{Fail, Outcome, exit};

/// The configuration file until the restore is complete.
const PARTIAL: &str = "settings.partial";

pub(crate) fn run(args: &RestoreArgs, format: Format) -> Outcome {
    let identity = identity(args)?;
    if args.check {
        return check(&args.file, identity, format);
    }
    let unusable = |e: io::Error| cannot_use(&args.dir, &e);
    let is_new = !args.dir.exists();
    probity_server::private_dir::create(&args.dir).map_err(unusable)?;
    let dir = args.dir.canonicalize().map_err(unusable)?;
    if std::fs::read_dir(&dir).map_err(unusable)?.next().is_some() {
        let dir = args.dir.display();
        return Err(Fail::no(format!("{dir} is not empty: choose another directory with --dir")));
    }
    let outcome = restore(args, identity, &dir, format);
    if outcome.is_err() {
        for name in [layout::DATA, layout::RESOURCES, layout::MAIL_TOKENS, layout::STATE, PARTIAL] {
            let path = dir.join(name);
            let _ = std::fs::remove_dir_all(&path).or_else(|_| std::fs::remove_file(&path));
        }
        if is_new {
            let _ = std::fs::remove_dir(&dir);
        }
    }
    outcome
}

fn cannot_use(path: &Path, error: &io::Error) -> Fail {
    Fail::no(format!("cannot use {}: {error}", path.display()))
}

/// The key file for a complete backup, or `None` for an intact backup of the state alone.
fn identity(args: &RestoreArgs) -> Result<Option<&Path>, Fail> {
    let file = args.file.display();
    if !complete_backup::is_encrypted(&args.file) {
        backup::read(&args.file).map_err(|e| Fail::of(exit::NO, &e))?;
        print_err!(
            "warning: {file} has no keys, secrets or settings: before the first start, copy the \
             folders tls and secrets into probity-data, or notifications and joined probers fail"
        );
        return Ok(None);
    }
    match args.identity.as_deref() {
        Some(path) if path.to_string_lossy().contains("AGE-SECRET-KEY-") => {
            Err(Fail::misuse("--identity expects the name of a file, not the key itself"))
        }
        Some(path) => Ok(Some(path)),
        None => Err(Fail::misuse(format!("{file} is encrypted: add --identity KEY_FILE"))),
    }
}

fn check(path: &Path, identity: Option<&Path>, format: Format) -> Outcome {
    if let Some(identity) = identity {
        complete_backup::check(path, identity).map_err(|e| Fail::of(exit::NO, &e))?;
    }
    let file = path.display().to_string();
    print_result(format, &json!({"file": file, "complete": identity.is_some()}), || {
        vec![format!("{file}: the backup is intact")]
    });
    Ok(ExitCode::SUCCESS)
}

fn restore(args: &RestoreArgs, identity: Option<&Path>, dir: &Path, format: Format) -> Outcome {
    let mut manifest = Manifest::default();
    let mut state = args.file.clone();
    if let Some(identity) = identity {
        let unpacked = complete_backup::unpack(&args.file, identity, dir);
        manifest = unpacked.map_err(|e| Fail::of(exit::NO, &e))?;
        state = dir.join(layout::STATE);
    }
    let unusable = |e: io::Error| cannot_use(dir, &e);
    // The other members belong to the old cluster.
    remove_if_present(&dir.join(layout::TLS).join(Grown::FILE)).map_err(unusable)?;
    let server = match manifest.server {
        ServerKind::Up => "up",
        ServerKind::Coordinator => "coordinator",
    };
    let name = format!("{server}.yaml");
    let mut words = vec![program(), server.to_owned(), "--config".to_owned(), name.clone()];
    words.extend_from_slice(&manifest.arguments);
    let command = format!("cd {} && {}", join(&[dir.display().to_string()]), join(&words));
    let keys = configuration::adapt(&manifest, dir, args);
    let partial = dir.join(PARTIAL);
    let text = format!("# Start with: {}\n{}\n", printable(&command), yaml_text(&keys).trim_end());
    write(&partial, &text, 0o600)?;
    let config = configuration::load(manifest.server, &partial)?;
    let restored = restore_with_warning(&state, &config)?;
    keep_after_restore(&dir.join(layout::DATA), &restored.header.cluster_id, &restored.cluster_id)?;
    move_mail_tokens(&dir.join(layout::MAIL_TOKENS), &config.data_dir).map_err(unusable)?;
    remove_if_present(&dir.join(layout::STATE)).map_err(unusable)?;
    std::fs::rename(&partial, dir.join(&name)).map_err(unusable)?;
    print_warnings(&manifest, &keys, &config, dir);
    let result = json!({
        "clusterId": restored.cluster_id,
        "dir": dir.to_string_lossy(),
        "command": command,
        "receiversToCheck": restored.receivers_to_check,
    });
    print_result(format, &result, || next_steps(restored.backed_up_at_us, &command, &config));
    Ok(ExitCode::SUCCESS)
}

fn remove_if_present(path: &Path) -> io::Result<()> {
    if path.exists() { std::fs::remove_file(path) } else { Ok(()) }
}

fn move_mail_tokens(from: &Path, store: &Path) -> io::Result<()> {
    if !from.exists() {
        return Ok(());
    }
    for entry in std::fs::read_dir(from)? {
        let name = entry?.file_name();
        if !store.join(&name).exists() {
            std::fs::rename(from.join(&name), store.join(&name))?;
        }
    }
    std::fs::remove_dir_all(from)
}

/// A name of this binary that also works after `cd`.
fn program() -> String {
    let typed = invoked();
    match std::path::absolute(&typed) {
        Ok(path) if typed.contains('/') => path.display().to_string(),
        Ok(_) | Err(_) => typed,
    }
}

fn print_warnings(manifest: &Manifest, keys: &Value, config: &CoordinatorConfig, dir: &Path) {
    for address in configuration::foreign_addresses(keys) {
        print_err!(
            "warning: this host cannot listen on {address}: assign it that IP address, edit the \
             restored settings, or restore with --listen"
        );
    }
    let tls = dir.join(layout::TLS);
    if tls.exists() && !tls.join("ca.key").exists() {
        print_err!(
            "warning: the backup has no ca.key: you need it if the certificate of {} has expired \
             or lacks this host's name",
            config.name
        );
    }
    if !keys["httpCertificate"].is_null() {
        print_err!("warning: httpCertificate now names a copy: set up its renewal on this host");
    }
    if manifest.arguments.iter().any(|word| word.starts_with("--runner")) {
        print_err!("warning: the backup has no files of the runner: set it up before the start");
    }
}

fn next_steps(backed_up_at_us: i64, command: &str, config: &CoordinatorConfig) -> Vec<String> {
    let at = probity_proto::times::moment(backed_up_at_us, 0);
    let mut lines = vec![
        format!("Restored the backup of {at}. Make sure that the old server is off, then run:"),
        format!("  {command}"),
    ];
    if config.tls.is_some() {
        let url = &config.links.external_url;
        let address = if url.is_empty() { &config.advertise } else { url };
        lines.extend([
            "Joined probers reconnect when the old name or address leads to this host.".to_owned(),
            "Otherwise run this on each, with the flags of its first join:".to_owned(),
            format!("  probity join {}", join(std::slice::from_ref(address))),
        ]);
    }
    lines.push("No fault or game day can start until you run `probity halt lift`.".to_owned());
    lines
}
