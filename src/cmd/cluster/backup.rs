//! The command `backup`: writes a complete backup of the server on this host.
//!
//! Only the state comes through the API. The command reads keys and secrets from the disk, so an
//! admin's certificate alone never yields them. Without a public key, it acts as `cluster backup`.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use probity_coordinator::CoordinatorConfig;
use probity_coordinator::complete_backup::{Archive, ArchiveError, Contents};
use probity_rpc::v1::BackupRequest;
use serde_json::json;

use super::members;
use crate::args::{BackupArgs, Format, Global};
use crate::client::api::Api;
use crate::client::local_up::LocalBackup;
use crate::client::renewal;
use crate::client::settings::Settings;
use crate::render::output::{print_err, print_result};
use crate::{Fail, Outcome, exit, guess};

pub(crate) async fn run(args: BackupArgs, global: &Global) -> Outcome {
    if let Some(word) = args.file.to_str().filter(|word| guess::is_verb(word)) {
        return Err(Fail::misuse(format!(
            "`backup` has no subcommand {word}: to write a backup with that name, use ./{word}"
        )));
    }
    let mut settings = Settings::resolve(global)?;
    let mut contents = find_server(&args, global, &mut settings)?;
    if !args.encrypt_to.is_empty() {
        contents.encrypt_to.clone_from(&args.encrypt_to);
    }
    renewal::complete_renewal(&settings);
    let mut api = Api::new(&settings)?;
    let format = global.output.format();
    let outcome = if contents.encrypt_to.is_empty() {
        write_state(&mut api, &args.file, format).await
    } else {
        write_complete(&mut api, &args.file, &contents, format).await
    };
    renewal::renew_if_due(&settings, api.operator.address()).await;
    outcome
}

/// Returns the files of the server on this host, and points `settings` at that server. The result
/// is empty if neither the flags nor that server ask for its files.
fn find_server(
    args: &BackupArgs,
    global: &Global,
    settings: &mut Settings,
) -> Result<Contents, Fail> {
    if let Some(path) = &args.config {
        let config = CoordinatorConfig::load(path, true).map_err(|problems| {
            Fail::misuse(format!("{problems}\nfor `up`, use --data-dir instead of --config"))
        })?;
        check_directories(&config)?;
        if global.server.is_empty() {
            settings.server = vec![config.advertise.clone()];
        }
        return Ok(config.backup_contents());
    }
    let is_required = !args.encrypt_to.is_empty() || args.data_dir.is_some();
    // The state of one cluster must not be combined with the keys of another.
    let is_meant = |up: &LocalBackup| {
        global.context.is_none() && global.server.iter().all(|server| *server == up.server)
    };
    match LocalBackup::find(args.data_dir.as_deref()).filter(is_meant) {
        Some(up) if is_required || !up.contents.encrypt_to.is_empty() => {
            settings.server = vec![up.server];
            settings.tls_dir = global.tls_dir.clone().or(up.tls_dir);
            Ok(up.contents)
        }
        None if is_required => Err(Fail::no(
            "cannot find a running `up`: run this as its user, in its directory or with \
             --data-dir, and without --server or --context; a coordinator needs --config",
        )),
        Some(_) | None => Ok(Contents::default()),
    }
}

/// Fails on another host or in another working directory, where the backup would miss files. A
/// coordinator without secrets needs no `secretsDir`.
fn check_directories(config: &CoordinatorConfig) -> Result<(), Fail> {
    let mut needed = Vec::from_iter(config.tls.iter().map(|tls| &tls.dir));
    needed.push(&config.data_dir);
    // Only another relative path can prove that this is the right working directory.
    let is_unproven = |dir: &&PathBuf| dir.is_relative() && needed.iter().all(|d| d.is_absolute());
    let secrets = config.secrets_dir.as_ref().filter(is_unproven);
    if let Some(dir) = needed.into_iter().chain(secrets).find(|dir| !dir.is_dir()) {
        return Err(Fail::no(format!(
            "cannot find the directory {}: run this on the coordinator's host, in its working \
             directory; if it has no secrets yet, create its secretsDir",
            dir.display()
        )));
    }
    if let Some(dir) = &config.secrets_dir
        && dir.try_exists().is_ok_and(|exists| !exists)
    {
        print_err!("note: {} does not exist, so the backup has no secrets", dir.display());
    }
    Ok(())
}

async fn write_state(api: &mut Api, path: &Path, format: Format) -> Outcome {
    if path.extension().is_some_and(|extension| extension == "age") {
        let path = path.display();
        return Err(Fail::misuse(format!("{path} needs a public key: add --encrypt-to KEY")));
    }
    let code = members::backup(api, path, true, format).await?;
    print_err!(
        "warning: this backup has no keys, secrets or settings: for a complete one, run this on \
         the server with --encrypt-to KEY"
    );
    Ok(code)
}

async fn write_complete(
    api: &mut Api,
    path: &Path,
    contents: &Contents,
    format: Format,
) -> Outcome {
    let failed = |error: ArchiveError| {
        let is_misuse = matches!(error, ArchiveError::PublicKey(_) | ArchiveError::MixedKeys);
        Fail::of(if is_misuse { exit::MISUSE } else { exit::NO }, &error)
    };
    let mut archive = Archive::create(path, contents).map_err(failed)?;
    let request = BackupRequest { stale: api.stale(), history: true };
    members::download_state(api, request, &mut archive.state).await?;
    let bytes = archive.finish().map_err(failed)?;
    let file = path.display().to_string();
    print_result(format, &json!({"file": file, "bytes": bytes, "complete": true}), || {
        vec![format!("{file}: complete and encrypted, {bytes} bytes; copy it to another host")]
    });
    Ok(ExitCode::SUCCESS)
}
