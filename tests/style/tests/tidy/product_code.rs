//! Reads the code of a crate without its comments, its texts and its tests, for the checks that
//! search it. The parser only understands Rust as rustfmt formats it.

use std::collections::{BTreeMap, BTreeSet};

/// A file that is not only compiled for tests.
pub(crate) struct ProductFile<'s> {
    pub(crate) name: &'s str,
    /// The path of its module. `["api", "lists"]` is `crate::api::lists`.
    pub(crate) module: Vec<String>,
    /// Its code, with the same line numbers as in the file.
    pub(crate) code: String,
}

/// Returns the `src/` of each crate. `sources` maps the name of each file to its text.
pub(crate) fn crate_folders(sources: &BTreeMap<String, String>) -> BTreeSet<String> {
    let roots = sources.keys().filter_map(|file| {
        file.strip_suffix("src/lib.rs").or_else(|| file.strip_suffix("src/main.rs"))
    });
    roots.map(|root| format!("{root}src/")).collect()
}

/// Reads all files below a crate's `src/`, except those for tests.
pub(crate) fn read<'s>(
    sources: &'s BTreeMap<String, String>,
    folder: &str,
) -> Vec<ProductFile<'s>> {
    let mut files = Vec::new();
    let mut tests = BTreeSet::new();
    for (name, text) in sources.iter().filter(|(name, _)| name.starts_with(folder)) {
        let inner = name[folder.len()..].trim_end_matches(".rs");
        let mut module: Vec<String> = inner.split('/').map(str::to_owned).collect();
        if module.last().is_some_and(|name| ["mod", "lib", "main"].contains(&name.as_str())) {
            module.pop();
        }
        let code = without_tests(&without_texts(text), |test| {
            tests.insert([module.as_slice(), &[test.to_owned()]].concat());
        });
        files.push(ProductFile { name, module, code });
    }
    files.retain(|file| !tests.iter().any(|test| file.module.starts_with(test)));
    files
}

/// Blanks comments and the contents of strings. Line breaks stay, so that line numbers do not
/// change.
fn without_texts(text: &str) -> String {
    let (mut code, mut rest) = (String::new(), text);
    let mut skip = |rest: &mut &str, length: usize, keep: &str| {
        let (skipped, after) = rest.split_at(length.min(rest.len()));
        code.push_str(keep);
        code.extend(skipped.chars().filter(|c| *c == '\n'));
        *rest = after;
    };
    while let Some(first) = rest.chars().next() {
        if rest.starts_with("//") {
            let length = rest.find('\n').unwrap_or(rest.len());
            skip(&mut rest, length, "");
        } else if rest.starts_with("r#\"") {
            let length = rest[3..].find("\"#").map_or(rest.len(), |end| end + 5);
            skip(&mut rest, length, "\"\"");
        } else if rest.starts_with("r\"") {
            let length = rest[2..].find('"').map_or(rest.len(), |end| end + 3);
            skip(&mut rest, length, "\"\"");
        } else if rest.starts_with("'\"'") {
            skip(&mut rest, 3, "' '");
        } else if first == '"' {
            let mut escaped = false;
            let end = rest.char_indices().skip(1).find(|(_, c)| {
                let ends = *c == '"' && !escaped;
                escaped = *c == '\\' && !escaped;
                ends
            });
            let length = end.map_or(rest.len(), |(at, _)| at + 1);
            skip(&mut rest, length, "\"\"");
        } else if first == '\n' {
            skip(&mut rest, 1, "");
        } else {
            skip(&mut rest, first.len_utf8(), first.encode_utf8(&mut [0; 4]));
        }
    }
    code
}

/// Blanks the items marked `#[cfg(test)]`. Calls `test_module` with the name of each test module
/// that has its own file.
fn without_tests(code: &str, mut test_module: impl FnMut(&str)) -> String {
    let mut out = String::new();
    let mut lines = code.lines();
    while let Some(line) = lines.next() {
        out.push('\n');
        let indent = &line[..line.len() - line.trim_start().len()];
        if line.trim_start() != "#[cfg(test)]" {
            out.push_str(line);
            continue;
        }
        for line in lines.by_ref() {
            out.push('\n');
            let module = line.trim().strip_prefix("mod ").and_then(|name| name.strip_suffix(';'));
            module.into_iter().for_each(&mut test_module);
            let ends = line.ends_with(['}', ';', ',']) && !line.trim_start().starts_with('#');
            if ends && line.strip_prefix(indent).is_some_and(|code| !code.starts_with(' ')) {
                break;
            }
        }
    }
    out.split_off(1.min(out.len()))
}
