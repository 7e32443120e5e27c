//! Installs what journeys need: npm packages into one folder, and a browser if the host has none.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use nix::sys::stat::{Mode, umask};
use nix::unistd::geteuid;
use probity_error::{Context, Error};

use crate::tools::{self, PACKAGES, find_chromium, find_program};

/// Installs into `dir`, or into the usual folder. Calls `announce` before each command that it
/// runs. Returns the folder and the browser.
pub fn install(dir: Option<PathBuf>, announce: fn(&str)) -> Result<(PathBuf, PathBuf), Error> {
    let is_root = geteuid().is_root();
    let usual = if is_root { Some(tools::SYSTEM_DIR.into()) } else { tools::user_dir() };
    let dir = dir.or(usual).ok_or("HOME is not set: choose a folder with --dir")?;
    // The runner's user must be able to read the files.
    umask(Mode::from_bits_truncate(0o022));
    let dir = std::fs::create_dir_all(&dir)
        .and_then(|()| dir.canonicalize())
        .context(format_args!("cannot create {}", dir.display()))?;
    let has_apt = is_root && find_program("apt-get").is_ok();

    if has_apt && find_program("npm").is_err() {
        install_with_apt("npm", announce)?;
    }
    tools::check_node_version("node".as_ref())?;
    let mut npm = Command::new("npm");
    npm.args(["install", "--no-audit", "--no-fund", "--ignore-scripts", "--save-exact"]);
    npm.arg("--prefix").arg(&dir).args(PACKAGES.map(|(name, version)| format!("{name}@{version}")));
    run(&mut npm, announce)?;

    if has_apt && find_chromium(&dir).is_none() {
        install_with_apt("chromium-headless-shell", announce)?;
    }
    if find_chromium(&dir).is_none() {
        let mut download = Command::new(dir.join("node_modules/.bin/playwright"));
        download.args(["install", "--only-shell", "chromium"]);
        if has_apt {
            download.arg("--with-deps");
        }
        run(download.env("PLAYWRIGHT_BROWSERS_PATH", dir.join("browsers")), announce)?;
    }
    let chromium =
        find_chromium(&dir).ok_or("Chromium is missing: install your system's package")?;
    Ok((dir, chromium))
}

/// Installs a package, if this distribution has it.
fn install_with_apt(package: &str, announce: fn(&str)) -> Result<(), Error> {
    run(Command::new("apt-get").args(["update", "-qq"]), announce)?;
    let known = Command::new("apt-cache").args(["show", package]).output();
    if !known.is_ok_and(|output| output.status.success()) {
        return Ok(());
    }
    let mut apt = Command::new("apt-get");
    apt.args(["install", "--yes", "--no-install-recommends", package]);
    run(apt.env("DEBIAN_FRONTEND", "noninteractive"), announce)
}

fn run(command: &mut Command, announce: fn(&str)) -> Result<(), Error> {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let line = words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
    announce(&line);
    match command.stdin(Stdio::null()).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("`{line}` has failed ({status})").into()),
        Err(error) => Err(format!("cannot start {:?}: {error}", command.get_program()).into()),
    }
}
