//! Compares a generated file with its copy in the repository.

use std::path::Path;

/// Fails if the file at `path` differs from `wanted`. With `PROBITY_WRITE`, it writes the file
/// first. `module` names the tests that generate it.
pub(crate) fn check(path: &str, wanted: &str, module: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    if std::env::var_os("PROBITY_WRITE").is_some() {
        std::fs::write(&file, wanted).unwrap_or_else(|e| panic!("{path}: {e}"));
    }
    assert!(
        std::fs::read_to_string(&file).is_ok_and(|found| found == wanted),
        "{path} is outdated: run PROBITY_WRITE=1 cargo test --test repository {module}"
    );
}
