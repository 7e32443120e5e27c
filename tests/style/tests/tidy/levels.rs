//! Holds the order of the modules in `coordinator/src/` and `prober/src/`. Each one uses only those
//! after it in its crate's list, so they form no circle.

use std::collections::BTreeSet;

use super::{imports, texts};

/// All modules, the highest first.
const COORDINATOR: &str = "lib fuzz start web grpc drafts game_days leader members notify fleet \
    push config auth secrets pods status_page backups stored_resources member_group calendar \
    egress parsing http_tls limited_reads";
/// All modules, the highest first.
const PROBER: &str = "lib fuzz driver runs config oneshot blackbox copies second_look selfcheck \
    kinds telemetry net run tls secrets connection store error failure cache";
const CRATES: [(&str, &str); 2] = [("coordinator/src/", COORDINATOR), ("prober/src/", PROBER)];

fn module_of<'f>(file: &'f str, folder: &str) -> Option<&'f str> {
    file.strip_prefix(folder)?.split(['/', '.']).next()
}

#[test]
fn each_module_has_a_level() {
    let texts = texts();
    for (folder, levels) in CRATES {
        let modules: BTreeSet<&str> =
            texts.keys().filter_map(|file| module_of(file, folder)).collect();

        assert_eq!(modules, levels.split(' ').collect(), "{folder}");
    }
}

#[test]
fn modules_use_only_lower_levels() {
    let texts = texts();
    for (folder, levels) in CRATES {
        let depth =
            |file: &str| levels.split(' ').position(|level| Some(level) == module_of(file, folder));

        let mut uses = imports::all_uses(&texts, folder);

        assert!(uses.len() > 100, "only {} imports were found in {folder}", uses.len());
        uses.retain(|(file, _, used)| depth(used) < depth(file));
        assert_eq!(uses, [], "move the used item down; levels: {levels}");
    }
}
