//! Finds dependency cycles ("circles") between files: `a.rs` uses `b.rs`, which uses `a.rs`,
//! directly or through other files. Such files can only be understood together.
//!
//! A file uses `b.rs` if it names an item from `b.rs`, for example `crate::b::Item`. If `b.rs` only
//! re-exports the item, a file outside the module `b` uses both `b.rs` and the defining file.
//! `mod`, `use` of a whole module, and the re-export itself do not count. Code that is only
//! compiled for tests does not count either.

use std::collections::{BTreeMap, BTreeSet};

use super::product_code;

/// The path of a module within its crate, or of an item. `["api", "lists"]` is `crate::api::lists`.
type ItemPath = Vec<String>;

/// A module that has a file of its own.
#[derive(Default)]
struct Module {
    file: String,
    /// The names that `use` gives to items, with their paths as written.
    names: BTreeMap<String, ItemPath>,
    /// The Rust paths that this module mentions, such as `crate::api::lists`. Each comes with its
    /// line number.
    paths: Vec<(usize, ItemPath)>,
}

/// The dependency cycles that were found among the source files.
#[derive(Default)]
pub(crate) struct Circles {
    /// Maps each file in a cycle to a line number. The number shows where the file first uses
    /// another file of the cycle.
    pub(crate) files: BTreeMap<String, usize>,
    /// Exceptions that can be deleted. The exception `(a, b)` allows file `a` to use file `b`, even
    /// if this forms a cycle. An exception is listed here if that cycle does not exist.
    pub(crate) needlessly_allowed: Vec<(String, String)>,
}

/// Finds dependency cycles between files. `sources` maps the name of each file to its text.
/// `allowed` lists dependencies to ignore, as pairs of (file, file that it uses).
pub(crate) fn circles(sources: &BTreeMap<String, String>, allowed: &[(&str, &str)]) -> Circles {
    let mut found = Circles::default();
    for folder in product_code::crate_folders(sources) {
        let modules = modules(sources, &folder);
        let all: BTreeMap<&str, Vec<(usize, &str)>> =
            modules.iter().map(|(path, m)| (m.file.as_str(), uses(&modules, path, m))).collect();
        let mut counted = all.clone();
        for (file, used) in &mut counted {
            used.retain(|(_, other)| !allowed.contains(&(*file, *other)));
        }
        for (file, used) in &counted {
            let back = |(_, other): &&(usize, &str)| reaches(&counted, other, file);
            let line = used.iter().filter(back).map(|(line, _)| *line).min();
            found.files.extend(line.map(|line| ((*file).to_owned(), line)));
        }
        for (file, other) in allowed.iter().filter(|(file, _)| file.starts_with(&folder)) {
            let is_use = all.get(file).is_some_and(|used| used.iter().any(|(_, o)| o == other));
            if !is_use || !reaches(&counted, other, file) {
                found.needlessly_allowed.push(((*file).to_owned(), (*other).to_owned()));
            }
        }
    }
    found
}

/// Returns each use of one file by another in a crate, as (file, line number, used file). `folder`
/// is the crate's `src/`.
pub(crate) fn all_uses(
    sources: &BTreeMap<String, String>,
    folder: &str,
) -> Vec<(String, usize, String)> {
    let modules = modules(sources, folder);
    let mut found = Vec::new();
    for (path, module) in &modules {
        for (line, used) in uses(&modules, path, module) {
            found.push((module.file.clone(), line, used.to_owned()));
        }
    }
    found
}

/// Returns each place where a module uses another file, as (line number, used file).
fn uses<'a>(
    modules: &'a BTreeMap<ItemPath, Module>,
    path: &ItemPath,
    module: &Module,
) -> Vec<(usize, &'a str)> {
    let mut found = Vec::new();
    for (line, item) in &module.paths {
        let mut passed = Vec::new();
        let Some(defining) = defining_file(modules, path, item, &mut passed) else { continue };
        passed.retain(|importer| !path.starts_with(importer));
        let files = passed.iter().map(|importer| modules[importer].file.as_str()).chain([defining]);
        found.extend(files.filter(|file| *file != module.file).map(|file| (*line, file)));
    }
    found
}

/// Whether the file `from` depends on the file `to`, directly or through other files.
fn reaches(uses: &BTreeMap<&str, Vec<(usize, &str)>>, from: &str, to: &str) -> bool {
    let (mut seen, mut next) = (BTreeSet::new(), vec![from]);
    while let Some(file) = next.pop() {
        if file == to {
            return true;
        }
        if seen.insert(file) {
            next.extend(uses.get(file).into_iter().flatten().map(|(_, file)| *file));
        }
    }
    false
}

/// Returns the file that defines an item. `item` is a Rust path, such as `super::Foo`. `within` is
/// the module in which that path appears. `passed` collects the modules whose imports and
/// re-exports lead to the item.
///
/// Returns `None` if the path names a module, or an item of another crate. Also returns `None` for
/// a plain name that the module has not imported.
fn defining_file<'a>(
    modules: &'a BTreeMap<ItemPath, Module>,
    within: &[String],
    item: &[String],
    passed: &mut Vec<ItemPath>,
) -> Option<&'a str> {
    let (mut at, mut rest) = (within.to_vec(), item);
    while let [first, more @ ..] = rest {
        match first.as_str() {
            "crate" => at.clear(),
            "self" => {}
            "super" => drop(at.pop()),
            _ => {
                at.push(first.clone());
                if !modules.contains_key(&at) {
                    at.pop();
                    break;
                }
            }
        }
        rest = more;
    }
    let module = &modules[&at];
    let [name, more @ ..] = rest else { return None };
    let depth = passed.len();
    // Follow an import or re-export. The depth limit stops names that refer to themselves.
    if let Some(path) = module.names.get(name).filter(|_| depth < 8) {
        let path = [path.as_slice(), more].concat();
        passed.push(at.clone());
        return defining_file(modules, &at, &path, passed);
    }
    // If a path starts with neither a module nor an import, it names a local item or another crate.
    (rest.len() < item.len() || depth > 0 && at != within).then_some(module.file.as_str())
}

/// Reads all modules below a folder, except those for tests.
fn modules(sources: &BTreeMap<String, String>, folder: &str) -> BTreeMap<ItemPath, Module> {
    let mut modules = BTreeMap::new();
    for file in product_code::read(sources, folder) {
        modules.entry(file.module).or_insert_with(|| read_module(file.name, &file.code));
    }
    modules
}

fn read_module(file: &str, code: &str) -> Module {
    let mut module = Module { file: file.to_owned(), ..Module::default() };
    let (mut reexports, mut import_lines) = (Vec::new(), BTreeSet::new());
    let mut lines = (1..).zip(code.lines());
    while let Some((number, line)) = lines.next() {
        let words = line.trim_start();
        let import = words.strip_prefix("use ").or_else(|| {
            words.split_once(" use ").filter(|(before, _)| before.starts_with("pub")).map(|w| w.1)
        });
        let Some(import) = import else {
            module.paths.extend(paths_in(line).into_iter().map(|path| (number, path)));
            continue;
        };
        import_lines.insert(number);
        let mut import = import.to_owned();
        while !import.ends_with(';') {
            let Some((number, line)) = lines.next() else { break };
            import_lines.insert(number);
            import.push_str(line.trim());
        }
        for (name, path) in expanded(import.trim_end_matches(';')) {
            if words.starts_with("pub") {
                reexports.push((name.clone(), path.clone()));
            } else {
                module.paths.push((number, path.clone()));
            }
            module.names.insert(name, path);
        }
    }
    // A re-export counts if the file also uses the name itself.
    for (name, path) in reexports {
        let module_of_name = format!("mod {name};");
        let is_name =
            |line: &str| line.split(|c: char| !c.is_alphanumeric() && c != '_').any(|w| w == name);
        let used = (1..).zip(code.lines()).find(|(number, line)| {
            let is_item =
                import_lines.contains(number) || line.trim_end().ends_with(&module_of_name);
            !is_item && is_name(line)
        });
        module.paths.extend(used.map(|(number, _)| (number, path)));
    }
    module
}

/// Expands `a::{b, c::{self, D as E}}` to the names `b`, `c` and `E` with their paths.
fn expanded(import: &str) -> Vec<(String, ItemPath)> {
    let segments = |path: &str| path.split("::").map(|s| s.trim().to_owned()).collect::<ItemPath>();
    let Some((before, group)) = import.split_once('{') else {
        let (path, name) = import.split_once(" as ").unwrap_or((import, ""));
        let mut path = segments(path);
        if path.len() > 1 && path.last().is_some_and(|last| last == "self") {
            path.pop();
        }
        let name =
            if name.is_empty() { path.last().cloned().unwrap_or_default() } else { name.into() };
        return vec![(name, path)];
    };
    let group = group.trim().strip_suffix('}').unwrap_or(group);
    let (mut depth, mut parts) = (0, vec![String::new()]);
    for c in group.chars() {
        match c {
            '{' => depth += 1,
            '}' => depth -= 1,
            _ => {}
        }
        if c == ',' && depth == 0 {
            parts.push(String::new());
        } else {
            parts.last_mut().expect("a part").push(c);
        }
    }
    let parts = parts.iter().map(|part| part.trim()).filter(|part| !part.is_empty());
    parts.flat_map(|part| expanded(&format!("{before}{part}"))).collect()
}

/// The paths with `::` in a line of code.
fn paths_in(line: &str) -> Vec<ItemPath> {
    let is_path = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
    line.split(|c| !is_path(c))
        .map(|word| word.trim_matches(':'))
        .filter(|word| word.contains("::"))
        .map(|word| word.split("::").map(str::to_owned).collect())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_circles(files: &[(&str, &str)], allowed: &[(&str, &str)]) -> Vec<(String, usize)> {
        let sources =
            files.iter().map(|(name, text)| (format!("a/src/{name}"), (*text).to_owned()));
        let found = circles(&sources.collect(), allowed);
        assert_eq!(found.needlessly_allowed, []);
        found.files.into_iter().collect()
    }

    #[test]
    fn files_that_use_each_other_are_a_circle() {
        let files = [
            ("lib.rs", "mod one;\nmod two;\nuse one::One;\n"),
            ("one.rs", "use crate::two::{Other, Two};\npub struct One(Two);\n"),
            ("two.rs", "pub struct Two;\nfn f() {\n    super::one::One::new();\n}\n"),
        ];
        let both = [("a/src/one.rs".to_owned(), 1), ("a/src/two.rs".to_owned(), 3)];
        assert_eq!(in_circles(&files, &[]), both);
        assert_eq!(in_circles(&files, &[("a/src/two.rs", "a/src/one.rs")]), []);
    }

    #[test]
    fn allowed_use_that_closes_no_circle_is_reported() {
        let sources = [
            ("a/src/lib.rs", "mod one;\nmod two;\n"),
            ("a/src/one.rs", "use crate::two::Two;\n"),
            ("a/src/two.rs", "pub struct Two;\n"),
        ];
        let sources = sources.map(|(name, text)| (name.to_owned(), text.to_owned())).into();
        let [one, two] = ["a/src/one.rs", "a/src/two.rs"];
        let found = circles(&sources, &[(one, two), (two, one)]);
        assert!(found.files.is_empty(), "{:?}", found.files);
        let pair = |from: &str, to: &str| (from.to_owned(), to.to_owned());
        assert_eq!(found.needlessly_allowed, [pair(one, two), pair(two, one)]);
    }

    #[test]
    fn re_export_closes_a_circle_with_a_file_outside_its_module() {
        let files = [
            ("lib.rs", "mod hall;\nmod room;\n"),
            ("hall.rs", "use crate::room::Door;\npub struct Hall(Door);\n"),
            ("room/mod.rs", "mod door;\npub use door::Door;\nuse crate::hall::Hall;\n"),
            ("room/door.rs", "pub struct Door;\n"),
        ];
        let both = [("a/src/hall.rs".to_owned(), 1), ("a/src/room/mod.rs".to_owned(), 3)];
        assert_eq!(in_circles(&files, &[]), both);
    }

    #[test]
    fn re_exports_texts_and_tests_make_no_circle() {
        let files = [
            (
                "room/mod.rs",
                "mod door;\nmod wall;\npub use door::{\n    Door,\n};\npub use wall::Wall;\n",
            ),
            ("room/door.rs", "use super::Wall;\npub struct Door(Wall);\n"),
            (
                "room/wall.rs",
                "pub struct Wall; // not a super::Door\nconst A: &str = \"super::Door::new()\";\n\
                 #[cfg(test)]\nmod tests {\n    use crate::room::Door;\n}\n",
            ),
            ("lib.rs", "mod room;\n"),
        ];
        assert_eq!(in_circles(&files, &[]), []);
    }
}
