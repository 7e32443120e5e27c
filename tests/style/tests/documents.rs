//! Checks the documentation where a program can do so. ARCHITECTURE.md, CONTRIBUTING.md and
//! docs/design/threat-model.md may only mention files, functions and tests that exist. Links must
//! lead to an existing section.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use probity_style::{paths, prose_and_blocks, read, root};

/// If a page mentions a file with one of these endings, the file must be in the repository. Other
/// file names, such as `prober.yaml`, refer to files of users.
const SOURCES: [&str; 2] = [".rs", ".proto"];

/// A page's reference to a file or folder. It can also name a function or type in the file, as in
/// `tests/processes/cluster/failover.rs: name`.
#[derive(Debug, PartialEq, Eq)]
struct Reference {
    path: String,
    item: Option<String>,
}

impl Reference {
    /// Parses a code span, or a word of a code block. Returns `None` if the text does not name a
    /// file or folder of the repository.
    fn read(code: &str, paths: &BTreeSet<String>) -> Option<Reference> {
        let (path, item) = match code.split_once(": ") {
            Some((path, item)) => (path, Some(item.trim().to_owned())),
            None => (code, None),
        };
        let fits = |c: char| c.is_ascii_alphanumeric() || "/._-".contains(c);
        let path = path.trim_matches([',', ';', ':', '(', ')']).trim_end_matches('.');
        if path.is_empty() || !path.chars().all(fits) {
            return None;
        }
        let is_source = SOURCES.iter().any(|ending| path.ends_with(ending));
        let in_root = path
            .split_once('/')
            .is_some_and(|(first, _)| !first.is_empty() && paths.contains(&format!("{first}/")));
        (is_source || in_root).then(|| Reference { path: path.to_owned(), item })
    }

    /// The files that this reference can mean. ARCHITECTURE.md leaves out folders: `core/apply.rs`
    /// is `coordinator/core/src/apply/mod.rs`.
    fn candidates<'p>(&self, paths: &'p BTreeSet<String>) -> Vec<&'p String> {
        let wanted: Vec<&str> = self.path.trim_end_matches('/').split('/').collect();
        let matches = |path: &&String| {
            let parts: Vec<&str> = path.trim_end_matches('/').split('/').collect();
            let mut rest = parts.iter();
            parts.last() == wanted.last() && wanted.iter().all(|w| rest.any(|part| part == w))
        };
        paths.iter().filter(matches).collect()
    }
}

/// Returns the references to files and folders in a page's code spans and code blocks.
fn references(page: &str, paths: &BTreeSet<String>) -> Vec<Reference> {
    let (prose, blocks) = prose_and_blocks(page);
    let spans = prose.split('`').skip(1).step_by(2).map(|span| span.replace('\n', " "));
    let words = blocks.split_whitespace().map(str::to_owned);
    spans.chain(words).filter_map(|code| Reference::read(&code, paths)).collect()
}

/// Whether a source defines a test of this name.
fn has_test(source: &str, name: &str) -> bool {
    let Some((before, _)) = source.split_once(&format!("fn {name}(")) else { return false };
    let mut attributes =
        before.rsplit('\n').skip(1).take_while(|line| line.trim_start().starts_with("#["));
    attributes.any(|line| line.contains("test]") || line.contains("test("))
}

fn has_word(source: &str, word: &str) -> bool {
    source.split(|c: char| !c.is_alphanumeric() && c != '_').any(|found| found == word)
}

#[test]
fn files_and_items_of_architecture_exist() {
    assert_files_and_items_exist("ARCHITECTURE.md");
}

#[test]
fn files_and_items_of_the_guide_for_contributors_exist() {
    assert_files_and_items_exist("CONTRIBUTING.md");
}

fn assert_files_and_items_exist(page: &str) {
    let paths = paths();
    let references = references(&read(page), &paths);
    assert!(references.len() > 20, "{page} names only {references:?}");

    let mut wrong = Vec::new();
    for reference in &references {
        let found = reference.candidates(&paths);
        // After a colon there can also be a remark: `core/desired.rs: see there`.
        let item = reference.item.as_deref().filter(|item| !item.contains(' '));
        let item = item.map(|item| item.rsplit("::").next().unwrap_or(item));
        if !found.iter().any(|path| item.is_none_or(|item| has_word(&read(path), item))) {
            wrong.push(reference);
        }
    }
    assert!(wrong.is_empty(), "{page} names what does not exist: {wrong:#?}");
}

#[test]
fn tests_of_the_threat_model_exist() {
    let paths = paths();
    let references = references(&read("docs/design/threat-model.md"), &paths);
    let tests = references.iter().filter(|r| r.item.is_some()).count();
    assert!(tests > 20, "docs/design/threat-model.md names only {tests} tests");

    let exists = |reference: &&Reference| match &reference.item {
        Some(test) => paths.contains(&reference.path) && has_test(&read(&reference.path), test),
        None => !reference.candidates(&paths).is_empty(),
    };
    let wrong: Vec<_> = references.iter().filter(|r| !exists(r)).collect();
    assert!(wrong.is_empty(), "docs/design/threat-model.md names what does not exist: {wrong:#?}");
}

/// The anchors of a page's headings, as GitHub makes them.
fn anchors(page: &str) -> BTreeSet<String> {
    let (prose, _) = prose_and_blocks(page);
    let headings = prose.lines().filter(|line| line.starts_with('#'));
    let anchor = |heading: &str| -> String {
        let text = heading.trim_start_matches('#').trim().to_lowercase();
        let kept = text.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        kept.map(|c| if c == ' ' { '-' } else { c }).collect()
    };
    headings.map(anchor).collect()
}

/// The targets of all links of a page that stay within the repository.
fn links(page: &str) -> Vec<String> {
    let (prose, _) = prose_and_blocks(page);
    // Without code spans, which can contain brackets.
    let text: String = prose.split('`').step_by(2).collect();
    let targets = text.split("](").skip(1).filter_map(|rest| rest.split_once(')'));
    targets.map(|(target, _)| target.to_owned()).filter(|t| !t.contains("://")).collect()
}

#[test]
fn links_lead_to_existing_pages_and_sections() {
    let paths = paths();
    let is_page = |path: &&String| {
        path.ends_with(".md") && (path.starts_with("docs/") || !path.contains('/'))
    };
    let (mut wrong, mut checked) = (Vec::new(), 0);
    for page in paths.iter().filter(is_page) {
        let folder = Path::new(page).parent().expect("a folder");
        for link in links(&read(page)) {
            checked += 1;
            let (file, anchor) = link.split_once('#').unwrap_or((link.as_str(), ""));
            let target = if file.is_empty() { PathBuf::from(page) } else { folder.join(file) };
            let exists = root().join(&target).exists();
            let has_anchor =
                || anchor.is_empty() || anchors(&read(&target.to_string_lossy())).contains(anchor);
            if !exists || !has_anchor() {
                wrong.push(format!("{page}: {link}"));
            }
        }
    }
    assert!(checked > 50, "only {checked} links were found");
    assert!(wrong.is_empty(), "links lead nowhere: {wrong:#?}");
}
