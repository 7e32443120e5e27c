//! Finds the commit for `probity version`, if Cargo has fetched the sources (`cargo install`).
//!
//! Such sources never change. In a working copy this script finds nothing, because each commit
//! would then compile the package again. There, `deploy/release` sets `PROBITY_COMMIT`.

use std::path::Path;
use std::process::Command;

// These crates are dependencies only to pin their features: see Cargo.toml.
use {libc as _, memchr as _, syn as _, syn2 as _};

fn find_commit() -> Option<String> {
    // `cargo package` writes this file.
    if let Ok(origin) = std::fs::read_to_string(".cargo_vcs_info.json") {
        let hash = origin.split('"').skip_while(|word| *word != "sha1").nth(2)?;
        let mark = if origin.contains("\"dirty\": true") { "-modified" } else { "" };
        return Some(format!("{}{mark}", hash.get(..12)?));
    }
    // Cargo marks its own checkouts with this file.
    if !Path::new(".cargo-ok").exists() {
        return None;
    }
    let output = Command::new("git").args(["--git-dir=.git", "rev-parse", "HEAD"]).output().ok()?;
    Some(String::from_utf8(output.stdout).ok()?.get(..12)?.to_owned())
}

fn main() {
    println!("cargo:rerun-if-changed=build.rs");
    if let Some(commit) = find_commit() {
        println!("cargo:rustc-env=PROBITY_COMMIT={commit}");
    }
}
