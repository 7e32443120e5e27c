//! Reads the repository's files for the checks of style and documentation.
//! This crate has no dependencies, so its checks run without a build of the product.

use std::collections::BTreeSet;
use std::path::Path;

/// Folders with files that are not part of the repository.
const NOT_OURS: [&str; 2] = ["target", ".git"];

/// The root of the repository.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("this crate is in tests/style")
}

/// Reads a file, whose path is relative to the root.
pub fn read(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).unwrap_or_else(|e| panic!("{path}: {e}"))
}

/// All files and folders of the repository, relative to its root. Folders end with a slash.
pub fn paths() -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut folders = vec![String::new()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(root().join(&folder)).expect("a folder") {
            let entry = entry.expect("an entry");
            let name = entry.file_name().to_string_lossy().into_owned();
            if NOT_OURS.contains(&name.as_str()) {
                continue;
            }
            if entry.file_type().expect("its type").is_dir() {
                folders.push(format!("{folder}{name}/"));
                found.insert(format!("{folder}{name}/"));
            } else {
                found.insert(format!("{folder}{name}"));
            }
        }
    }
    found
}

/// Splits a page into its prose and the content of its code blocks.
pub fn prose_and_blocks(page: &str) -> (String, String) {
    let (mut prose, mut blocks, mut in_block) = (String::new(), String::new(), false);
    for line in page.lines() {
        if line.trim_start().starts_with("```") {
            in_block = !in_block;
            continue;
        }
        let part = if in_block { &mut blocks } else { &mut prose };
        part.push_str(line);
        part.push('\n');
    }
    (prose, blocks)
}
