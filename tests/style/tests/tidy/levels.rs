//! Holds the order of the modules in the larger crates and folders. Each one uses only those after
//! it in its list, so they form no circle. Also keeps the groups of `src/cmd/` apart.

use std::collections::BTreeSet;

use super::{imports, texts};

/// All modules, the highest first.
const COORDINATOR: &str = "lib fuzz start web grpc secret_uses drafts form_secrets game_days \
    leader members notify fleet push config auth secrets pods status_page backups \
    stored_resources member_group calendar egress parsing http_tls limited_reads \
    revocation_text";
/// All modules, the highest first.
const PROBER: &str = "lib fuzz driver runs config oneshot blackbox copies second_look paths \
    selfcheck kinds telemetry net run tls secrets connection store error failure";
/// The subjects of the web pages, the highest first.
const PAGES: &str = "lib tests overview public monthly incident probe gameday alerting slo uptime \
                     fleet health ui";
/// The subjects of the read API, the highest first.
const READS: &str = "lib serve resources overview monthly incident gameday slo probe \
                     alerting uptime health fleet read";
/// The subjects of the API's types, the highest first.
const TYPES: &str =
    "lib resources fleet monthly incident gameday probe slo alerting uptime health read";
/// The subjects of the gRPC handlers, the highest first.
const HANDLERS: &str =
    "mod form_writes reads probe gameday alerting resources fleet access service";
/// The kinds of resources, the highest first.
const KINDS: &str =
    "mod scenario status_page maintenance route openslo receiver probe burn_rate_policy";
/// Each folder with its levels, and a number of imports that shows that the test has read it.
const FOLDERS: [(&str, &str, usize); 7] = [
    ("coordinator/src/", COORDINATOR, 100),
    ("coordinator/src/grpc/", HANDLERS, 50),
    ("coordinator/api/src/", READS, 100),
    ("coordinator/pages/src/", PAGES, 100),
    ("proto/api/src/", TYPES, 50),
    ("common/resources/src/kinds/", KINDS, 50),
    ("prober/src/", PROBER, 100),
];

/// The files of `src/cmd/` that are used outside their group, each with the folders that use it.
/// This list may only shrink.
const USED_ACROSS_GROUPS: &[(&str, &str)] = &[
    ("access/authority.rs", "cluster"),
    ("access/ca.rs", "cluster probes resources servers"),
    ("alerts/incident.rs", "resources"),
    ("alerts/silence.rs", "resources"),
    ("chaos/gameday.rs", "resources"),
    ("cluster/members.rs", "render"),
    ("resources/get.rs", "access"),
    ("servers/server.rs", "chaos client cluster"),
    ("slo.rs", "resources"),
    ("up/newer_changes.rs", "cluster resources"),
];

fn module_of<'f>(file: &'f str, folder: &str) -> Option<&'f str> {
    file.strip_prefix(folder)?.split(['/', '.']).next()
}

#[test]
fn each_module_has_a_level() {
    let texts = texts();
    for (folder, levels, _) in FOLDERS {
        let modules: BTreeSet<&str> =
            texts.keys().filter_map(|file| module_of(file, folder)).collect();

        assert_eq!(modules, levels.split(' ').collect(), "{folder}");
    }
}

#[test]
fn modules_use_only_lower_levels() {
    let texts = texts();
    for (folder, levels, imports_min) in FOLDERS {
        let depth =
            |file: &str| levels.split(' ').position(|level| Some(level) == module_of(file, folder));

        let (package, _) = folder.split_once("src/").expect("a folder of a crate");

        let mut uses = imports::all_uses(&texts, &format!("{package}src/"));

        uses.retain(|(file, _, used)| file.starts_with(folder) && used.starts_with(folder));
        assert!(uses.len() > imports_min, "only {} imports were found in {folder}", uses.len());
        uses.retain(|(file, _, used)| depth(used) < depth(file));
        assert_eq!(uses, [], "move the used item down; levels: {levels}");
    }
}

/// The group of commands that has this file of `src/`, or else its top module. All files of
/// arguments count as `args`, because they form one parser.
fn group_of(file: &str) -> &str {
    if file.split(['/', '.']).any(|name| name == "args" || name.ends_with("_args")) {
        return "args";
    }
    module_of(file, "src/cmd/").or_else(|| module_of(file, "src/")).expect("a file of src/")
}

#[test]
fn commands_are_used_only_within_their_group() {
    let uses = imports::all_uses(&texts(), "src/");
    let mut found = BTreeSet::new();
    for (file, _, used) in &uses {
        let Some(command) = used.strip_prefix("src/cmd/") else { continue };
        let (user, owner) = (group_of(file), group_of(used));
        let runs_commands = ["lib", "mod", "up"].contains(&user);
        if user != owner && !runs_commands && !["args", "shared"].contains(&owner) {
            found.insert((command, user));
        }
    }
    let listed: BTreeSet<(&str, &str)> = USED_ACROSS_GROUPS
        .iter()
        .flat_map(|(file, users)| users.split(' ').map(|user| (*file, user)))
        .collect();

    let (new, gone) = (&found - &listed, &listed - &found);

    assert!(new.is_empty(), "move the used item to cmd/shared/, client/ or render/: {new:?}");
    assert!(gone.is_empty(), "remove from USED_ACROSS_GROUPS: {gone:?}");
}
