//! Holds the order of the modules in `coordinator/src/`. Each one uses only those after it in the
//! list, so they form no circle.

use std::collections::BTreeSet;

use super::{imports, texts};

const FOLDER: &str = "coordinator/src/";
/// All modules, the highest first.
const LEVELS: &str = "lib fuzz start web grpc drafts game_days leader members notify fleet push \
                      config auth secrets pods status_page backups stored_resources member_group \
                      calendar egress parsing http_tls limited_reads";

fn module_of(file: &str) -> Option<&str> {
    file.strip_prefix(FOLDER)?.split(['/', '.']).next()
}

fn depth(file: &str) -> Option<usize> {
    LEVELS.split(' ').position(|level| Some(level) == module_of(file))
}

#[test]
fn each_module_of_the_coordinator_has_a_level() {
    let texts = texts();

    let modules: BTreeSet<&str> = texts.keys().filter_map(|file| module_of(file)).collect();

    assert_eq!(modules, LEVELS.split(' ').collect());
}

#[test]
fn modules_of_the_coordinator_use_only_lower_levels() {
    let mut uses = imports::all_uses(&texts(), FOLDER);

    assert!(uses.len() > 100, "only {} imports were found", uses.len());
    uses.retain(|(file, _, used)| depth(used) < depth(file));
    assert_eq!(uses, [], "move the used item down; levels: {LEVELS}");
}
