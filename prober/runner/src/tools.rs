//! Finds the programs of commands, and the parts that journeys need.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::unistd::{AccessFlags, access};
use probity_error::Error;
use serde::{Deserialize, Serialize};

use crate::config::RunnerConfig;

/// The npm packages that journeys need, with the versions that `probity runner install` takes.
/// Only old versions of Node.js load undici, so it must be a version that they can run.
pub(crate) const PACKAGES: [(&str, &str); 3] =
    [("@playwright/test", "1.66.1"), ("web-vitals", "6.2.3"), ("undici", "6.29.2")];
pub(crate) const SYSTEM_DIR: &str = "/usr/local/lib/probity/playwright";
pub(crate) const NODE_VERSION_MIN: u32 = 20;
/// The headless shell comes first: it needs less CPU, and sends no requests of its own.
const BROWSERS: [&str; 6] = [
    "chromium-headless-shell",
    "chrome-headless-shell",
    "chromium",
    "chromium-browser",
    "google-chrome",
    "/Applications/Google Chrome.app/Contents/MacOS/Google Chrome",
];

#[derive(Serialize, Deserialize)]
pub(crate) struct Tools {
    pub node: PathBuf,
    /// The folder `node_modules` with [`PACKAGES`].
    pub modules: PathBuf,
    pub chromium: PathBuf,
}

impl Tools {
    pub(crate) fn find(config: &RunnerConfig) -> Result<Tools, String> {
        let (dirs, flag) = match &config.playwright {
            Some(dir) => (vec![dir.clone()], format!(" --dir {}", dir.display())),
            None => (user_dir().into_iter().chain([SYSTEM_DIR.into()]).collect(), String::new()),
        };
        let missing = |part: &str| format!("{part} is missing: run `probity runner install{flag}`");
        let node = find_program("node").map_err(|_| missing("Node.js"))?;
        let dir = dirs.iter().find(|dir| has_packages(dir)).ok_or_else(|| missing("Playwright"))?;
        let chromium = match &config.chromium {
            Some(path) => find_program(path)?,
            None => find_chromium(dir).ok_or_else(|| missing("Chromium"))?,
        };
        Ok(Tools { node, modules: dir.join("node_modules"), chromium })
    }
}

pub(crate) fn user_dir() -> Option<PathBuf> {
    Some(std::env::home_dir()?.join(".local/share/probity/playwright"))
}

fn has_packages(dir: &Path) -> bool {
    PACKAGES.iter().all(|(name, _)| dir.join(format!("node_modules/{name}/package.json")).exists())
}

/// Prefers a browser of the system, which gets updates, to one that Playwright put into `dir`.
pub(crate) fn find_chromium(dir: &Path) -> Option<PathBuf> {
    let list = |dir: PathBuf| dir.read_dir().into_iter().flatten().flatten().map(|e| e.path());
    let downloaded = list(dir.join("browsers")).flat_map(list).flat_map(|folder| {
        ["chrome-headless-shell", "headless_shell"].map(|name| folder.join(name))
    });
    let candidates = BROWSERS.into_iter().map(PathBuf::from).chain(downloaded);
    // Ubuntu's Chromium is a snap, which cannot start without privileges.
    let is_snap = |path: &Path| {
        path.starts_with("/snap")
            || path.ends_with("chromium-browser") && Path::new("/snap/bin/chromium").exists()
    };
    candidates.flat_map(find_program).find(|path| !is_snap(path))
}

pub(crate) fn search_path() -> OsString {
    std::env::var_os("PATH").unwrap_or_else(|| "/usr/local/bin:/usr/bin:/bin".into())
}

/// Checks an absolute path, or looks a name up on the `PATH`.
pub(crate) fn find_program(name: impl AsRef<Path>) -> Result<PathBuf, String> {
    let name = name.as_ref();
    let can_run = |path: &PathBuf| {
        path.is_absolute() && path.is_file() && access(path, AccessFlags::X_OK).is_ok()
    };
    let found = std::env::split_paths(&search_path()).map(|dir| dir.join(name)).find(can_run);
    found.ok_or_else(|| {
        format!("{name:?} is missing or not executable: install it, or correct runner.yaml")
    })
}

pub(crate) fn check_node_version(node: &Path) -> Result<(), Error> {
    let advice = format!("install Node.js {NODE_VERSION_MIN} or newer");
    let output = Command::new(node).arg("--version").output();
    let output = output
        .map_err(|error| Error::new(format!("cannot start {node:?}: {error}; {advice}"), error))?;
    let version = String::from_utf8_lossy(&output.stdout);
    let major = version.trim_start_matches('v').split('.').next().and_then(|n| n.parse().ok());
    if major < Some(NODE_VERSION_MIN) {
        return Err(format!("{node:?} has the version {:?}: {advice}", version.trim()).into());
    }
    Ok(())
}
