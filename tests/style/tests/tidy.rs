//! Checks the style of the sources: width of lines, length of functions and files, phrases that
//! make a sentence hard to read, and dependency cycles between files. `signatures` has two more
//! checks, which count by crate.
//!
//! tests/style/tests/tidy/allowed.txt lists how many times each file may break a rule. The numbers
//! may only shrink.
//! `PROBITY_WRITE=1 tests/run style` lowers them after an improvement.

mod imports;
mod levels;
mod natural_circles;
mod product_code;
mod signatures;

use std::collections::BTreeMap;

use natural_circles::NATURAL_CIRCLES;
use probity_style::root;

const COLUMNS_MAX: usize = 100;
const FUNCTION_LINES_MAX: usize = 70;
const FILE_LINES_MAX: usize = 500;
/// Phrases that CONTRIBUTING.md advises against. Each is written in two parts, so that the check
/// does not find it in this file.
const PHRASES: [&str; 2] = [concat!("is ", "no "), concat!("who", "ever")];
/// Files under this path may have dependency cycles. The simulator and the benchmarks have some.
const MAY_HAVE_CIRCLES: &str = "tests/";
/// How the addresses and names of the best-known cloud metadata services begin.
const METADATA_SERVICES: [&str; 8] = [
    "169.254.169.",
    "169.254.170.",
    "100.100.100.200",
    "168.63.129.16",
    "192.0.0.192",
    "fd00:ec2:",
    "fd20:ce:",
    "metadata.google",
];
/// In these files, the tests that name such an address open no socket.
const MAY_NAME_METADATA_SERVICES: [&str; 2] =
    ["coordinator/src/egress/mod.rs", "proto/rpc/src/address.rs"];
const ALLOWED: &str = "tests/style/tests/tidy/allowed.txt";

/// For each rule and file: the lines at which the file breaks the rule.
type Findings = BTreeMap<(&'static str, String), Vec<usize>>;

/// All Rust and protobuf sources, relative to the root of the repository.
fn sources() -> Vec<String> {
    let (mut found, mut folders) = (Vec::new(), vec![String::new()]);
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(root().join(&folder)).expect("a folder") {
            let entry = entry.expect("an entry");
            let name = entry.file_name().to_string_lossy().into_owned();
            if entry.file_type().expect("its type").is_dir() {
                if name != "target" && !name.starts_with('.') {
                    folders.push(format!("{folder}{name}/"));
                }
            } else if name.ends_with(".rs") || name.ends_with(".proto") {
                found.push(format!("{folder}{name}"));
            }
        }
    }
    found
}

/// The first lines of the functions that are too long. This relies on rustfmt, which indents the
/// closing brace of a function like its first line.
fn long_functions(lines: &[&str]) -> Vec<usize> {
    let mut found = Vec::new();
    for (at, line) in lines.iter().enumerate() {
        let code = line.trim_start();
        let indent = &line[..line.len() - code.len()];
        let is_function = code.split_once("fn ").is_some_and(|(before, _)| {
            before.chars().all(|c| c.is_alphanumeric() || "(): ".contains(c))
        });
        if !is_function || code.ends_with('}') || code.ends_with(';') {
            continue;
        }
        // A trait's method can have a signature of several lines, and no body.
        let signature_end = lines[at..].iter().find(|line| line.ends_with(['{', ';']));
        if signature_end.is_some_and(|line| line.ends_with(';')) {
            continue;
        }
        let end = format!("{indent}}}");
        let length = lines[at..].iter().position(|line| *line == end).map_or(0, |n| n + 1);
        if length > FUNCTION_LINES_MAX {
            found.push(at + 1);
        }
    }
    found
}

/// Whether the line contains one of the discouraged `PHRASES`. Two common wordings do not count:
/// "there is no" and "no longer".
fn has_phrase(line: &str) -> bool {
    let line = line.to_lowercase().replace("there is no ", "").replace("is no longer", "");
    PHRASES.iter().any(|phrase| line.contains(phrase))
}

/// Returns the dependencies that are allowed to form a cycle, as pairs of (file, file that it
/// uses).
fn natural_circles() -> Vec<(&'static str, &'static str)> {
    let uses = |circle: &'static natural_circles::NaturalCircle| {
        circle.uses.iter().map(|used| (circle.file, *used))
    };
    NATURAL_CIRCLES.iter().flat_map(uses).collect()
}

/// The texts of all sources, by path.
fn texts() -> BTreeMap<String, String> {
    let read = |path: &String| std::fs::read_to_string(root().join(path)).expect("a source");
    sources().into_iter().map(|path| (path.clone(), read(&path))).collect()
}

fn findings() -> Findings {
    let mut found = Findings::new();
    let sources = texts();
    let in_circles = imports::circles(&sources, &natural_circles()).files.into_iter();
    let watched = in_circles.filter(|(path, _)| !path.starts_with(MAY_HAVE_CIRCLES));
    found.extend(watched.map(|(path, line)| (("import-circle", path), vec![line])));
    for (path, text) in sources {
        let lines: Vec<&str> = text.lines().collect();
        let numbers = |breaks: &dyn Fn(&str) -> bool| -> Vec<usize> {
            (1..).zip(&lines).filter(|(_, line)| breaks(line)).map(|(n, _)| n).collect()
        };
        let too_long = if lines.len() > FILE_LINES_MAX { vec![lines.len()] } else { Vec::new() };
        for (rule, at) in [
            ("line-width", numbers(&|line| line.chars().count() > COLUMNS_MAX)),
            ("phrase", numbers(&has_phrase)),
            ("function-length", long_functions(&lines)),
            ("file-length", too_long),
        ] {
            if !at.is_empty() {
                found.insert((rule, path.clone()), at);
            }
        }
    }
    found
}

/// Parses the list of tolerated style violations. Each line has the form `<rule> <file> <count>`.
/// The count says how many times the file may break the rule.
fn allowed(text: &str) -> BTreeMap<(String, String), usize> {
    let entry = |line: &str| {
        let mut words = line.split(' ').map(str::to_owned);
        let (rule, path) = (words.next()?, words.next()?);
        Some(((rule, path), words.next()?.parse().ok()?))
    };
    text.lines().map(|line| entry(line).unwrap_or_else(|| panic!("{ALLOWED}: {line:?}"))).collect()
}

#[test]
fn sources_follow_the_style() {
    let list = std::fs::read_to_string(root().join(ALLOWED)).expect("the allow-list");
    let allowed = allowed(&list);
    let findings = findings();

    let mut worse = Vec::new();
    for ((rule, path), lines) in &findings {
        let limit = allowed.get(&((*rule).to_owned(), path.clone())).copied().unwrap_or(0);
        if lines.len() > limit {
            worse.push(format!("{path}: {rule} at lines {lines:?}, {limit} allowed"));
        }
    }
    assert!(
        worse.is_empty(),
        "lines have {COLUMNS_MAX} columns at most, functions {FUNCTION_LINES_MAX} lines, files \
         {FILE_LINES_MAX} lines, no phrase of {PHRASES:?}, no circles of files:\n{}",
        worse.join("\n")
    );

    let now: String =
        findings.iter().map(|((rule, path), at)| format!("{rule} {path} {}\n", at.len())).collect();
    if std::env::var_os("PROBITY_WRITE").is_some() {
        std::fs::write(root().join(ALLOWED), now).expect("written");
    } else {
        assert!(
            now == list,
            "the style has improved: lower the numbers in {ALLOWED} with \
             `PROBITY_WRITE=1 tests/run style`"
        );
    }
}

#[test]
fn only_the_evaluator_and_its_adapter_use_streaks_and_votes() {
    const PRIVATE: [&str; 5] =
        ["good_streak", "bad_streak", "missed_streak", ".voice", "set_voice"];
    const ADAPTER: &str = "coordinator/core/src/checks/";
    let sources = texts();
    let mut found = Vec::new();

    for name in ["core/", "replica/", "node/", "api/", ""] {
        for file in product_code::read(&sources, &format!("coordinator/{name}src/")) {
            if file.name.starts_with(ADAPTER) || file.name.contains("/older_") {
                continue;
            }
            for (number, line) in (1..).zip(file.code.lines()) {
                if PRIVATE.iter().any(|field| line.contains(field)) {
                    found.push(format!("{}:{number}", file.name));
                }
            }
        }
    }

    assert!(found.is_empty(), "use `checks::prober_state::of(voter)` instead: {found:#?}");
}

#[test]
fn no_text_reads_the_counts_on_which_alerts_decide() {
    const PRIVATE: [&str; 4] = ["BadRuns", "bad_runs::", "earlier_outages", "alert_counts"];
    let sources = texts();
    let mut found = Vec::new();

    for folder in ["core/src/alerting/words/", "api/src/", "src/"] {
        for file in product_code::read(&sources, &format!("coordinator/{folder}")) {
            for (number, line) in (1..).zip(file.code.lines()) {
                if PRIVATE.iter().any(|name| line.contains(name)) {
                    found.push(format!("{}:{number}", file.name));
                }
            }
        }
    }

    assert!(found.is_empty(), "use `alerting::outage::of` instead (rule R21): {found:#?}");
}

#[test]
fn natural_circles_still_exist() {
    let needless = imports::circles(&texts(), &natural_circles()).needlessly_allowed;
    assert!(
        needless.is_empty(),
        "remove these entries from tests/style/tests/tidy/natural_circles.rs, they close no circle \
         any more: {needless:#?}"
    );
}

/// Checks that each module in a folder of the core uses only those after it in `levels`. A module
/// that is not listed is a helper, below all levels.
fn assert_core_levels(folder: &str, levels: &str) {
    const CORE: &str = "coordinator/core/src/";
    let depth = |file: &str| {
        let module = file[CORE.len()..].strip_prefix(folder)?.split(['/', '.']).next();
        Some(levels.split(' ').position(|level| Some(level) == module).unwrap_or(usize::MAX))
    };

    let mut uses = imports::all_uses(&texts(), CORE);
    uses.retain(|(file, _, used)| depth(file).is_some() && depth(used).is_some());

    assert!(uses.len() > 100, "only {} imports were found", uses.len());
    uses.retain(|(file, _, used)| depth(used) < depth(file));
    assert_eq!(uses, [], "move the used item down, or record a fact; levels: {levels}");
}

#[test]
fn modules_of_the_core_use_only_lower_levels() {
    const LEVELS: &str = "lib apply desired review resources upgrade migrations cluster drills \
        fleet gameday alerting slo history maintenance checks state";
    assert_core_levels("", LEVELS);
}

#[test]
fn folders_of_alerting_use_only_lower_levels() {
    const LEVELS: &str = "mod words forecast built_in pages muting outbox incidents conditions \
                          outages recipients alerts";
    assert_core_levels("alerting/", LEVELS);
}

#[test]
fn folders_of_game_days_use_only_lower_levels() {
    assert_core_levels("gameday/", "mod plan run result measure faults readings");
}

/// Cargo does not compile a file that no `mod` declares, so the tests in it would never run.
#[test]
fn every_file_of_tests_is_part_of_a_program() {
    let texts = texts();
    let is_declared = |path: &str| {
        let module = path.strip_suffix("/mod.rs").or(path.strip_suffix(".rs")).expect("a source");
        let (folder, name) = module.rsplit_once('/').expect("a folder");
        let parents = ["/main.rs", "/mod.rs", ".rs"].map(|ending| format!("{folder}{ending}"));
        let mut parents = parents.iter().filter_map(|parent| texts.get(parent));
        // In a crate without `tests/main.rs`, Cargo makes a program of each file in `tests/`.
        let is_program = name == "main"
            || folder.ends_with("/tests") && !texts.contains_key(&format!("{folder}/main.rs"));
        is_program || parents.any(|text| text.contains(&format!("mod {name};")))
    };
    let has_tests = |path: &str, text: &str| {
        let in_tests = path.split('/').any(|folder| folder == "tests") && !path.contains("/src/");
        in_tests && (text.contains("#[test]") || text.contains("#[tokio::test"))
    };

    let lost: Vec<&String> = texts
        .iter()
        .filter(|(path, text)| has_tests(path, text) && !is_declared(path))
        .map(|(path, _)| path)
        .collect();

    assert!(
        lost.is_empty(),
        "declare these files with `mod` in the main.rs of a test program: {lost:#?}"
    );
}

/// If the address policy broke, a test with sockets would reach the metadata service of a CI
/// runner.
#[test]
fn only_tests_without_sockets_name_metadata_services() {
    let texts = texts();
    let names_one = |text: &str| METADATA_SERVICES.iter().any(|address| text.contains(address));

    let found: Vec<&String> = texts
        .iter()
        .filter(|(path, text)| *path != file!() && names_one(text))
        .map(|(path, _)| path)
        .collect();

    assert_eq!(found, MAY_NAME_METADATA_SERVICES, "use loopback, or `in_own_network`");
}

#[test]
fn long_functions_are_found() {
    let body = "    line();\n".repeat(FUNCTION_LINES_MAX - 2);
    let fits = format!("pub(crate) async fn fits() {{\n{body}}}\n");
    let long = format!("fn long(\n    a: u8,\n) {{\n{body}}}\n");
    let text = fits + &long;
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(long_functions(&lines), [FUNCTION_LINES_MAX + 1]);
}

#[test]
fn method_without_a_body_is_not_long() {
    let others = "    fn other();\n".repeat(FUNCTION_LINES_MAX);
    let text = format!("    fn first()\n    where\n        Self: Sized;\n{others}    }}\n");
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(long_functions(&lines), [0; 0]);
}
