//! Discovers targets from files in the coordinator's `targetsDir`. Users who apply probes can name
//! files in this directory, but no other files of the host.

use std::path::Path;

use probity_error::{Context, Error};
use probity_proto::v1::FileDiscovery;
use probity_resources::discovery::{Inventory, read_groups};
use tokio::io::AsyncReadExt;

use super::sources::{BODY_BYTES_MAX, Sources};

/// Maximum number of files that one probe reads.
const FILES_MAX: usize = 1_000;
/// Maximum number of directory entries that are searched for matching files.
const ENTRIES_MAX: usize = 100_000;

/// Reads the targets from all files that match the configured patterns. Fails as a whole if one
/// file cannot be read and parsed completely. That file may be half written, and a partial result
/// would drop targets that still exist.
pub(super) async fn query(sources: &Sources, file: &FileDiscovery) -> Result<Inventory, Error> {
    let dir = sources.targets_dir.as_deref();
    let dir = dir.ok_or("no targetsDir is configured on this coordinator")?;
    let mut found = Inventory::default();
    for name in matching(dir, &file.files).await? {
        let path = dir.join(&name);
        let unreadable = |e: std::io::Error| format!("{name} cannot be read: {}", e.kind());
        let handle = tokio::fs::File::open(&path).await.map_err(unreadable)?;
        let mut bytes = Vec::new();
        handle.take(BODY_BYTES_MAX as u64 + 1).read_to_end(&mut bytes).await.map_err(unreadable)?;
        if bytes.len() > BODY_BYTES_MAX {
            return Err(format!("{name} has more than {} MiB", BODY_BYTES_MAX >> 20).into());
        }
        found = sources.parse(move || add_file(found, &name, bytes)).await?;
    }
    Ok(found)
}

fn add_file(mut found: Inventory, name: &str, bytes: Vec<u8>) -> Result<Inventory, Error> {
    let text = probity_input::text::decode(bytes).context(format_args!("{name}"))?;
    let first = found.len();
    read_groups(&text, &mut found)
        .and_then(|()| found.label_from(first, "__meta_filepath", name))
        .context(format_args!("{name}"))?;
    Ok(found)
}

/// Returns the file names that `patterns` select, without duplicates. A pattern without `*` is
/// returned as it is. A pattern with `*` is matched against the files in `dir`.
async fn matching(dir: &Path, patterns: &[String]) -> Result<Vec<String>, String> {
    let mut names: std::collections::BTreeSet<String> =
        patterns.iter().filter(|p| !p.contains('*')).cloned().collect();
    if patterns.iter().any(|p| p.contains('*')) {
        let unreadable = |e: std::io::Error| format!("targetsDir cannot be read: {}", e.kind());
        let mut entries = tokio::fs::read_dir(dir).await.map_err(unreadable)?;
        let mut seen = 0;
        while let Some(entry) = entries.next_entry().await.map_err(unreadable)? {
            seen += 1;
            if seen > ENTRIES_MAX {
                return Err(format!("targetsDir has more than {ENTRIES_MAX} entries"));
            }
            let name = entry.file_name().to_string_lossy().into_owned();
            if !name.starts_with('.') && patterns.iter().any(|p| matches(p, &name)) {
                names.insert(name);
            }
        }
    }
    match names.len() {
        0 => Err(format!("no file of targetsDir matches {}", patterns.join(", "))),
        n if n > FILES_MAX => Err(format!("{n} files match, but the limit is {FILES_MAX}")),
        _ => Ok(names.into_iter().collect()),
    }
}

/// Whether `name` matches `pattern`, in which `*` stands for any text. The search moves through the
/// name from left to right and never backtracks, so no pattern can make it slow.
fn matches(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split('*');
    let Some(mut rest) = parts.next().and_then(|first| name.strip_prefix(first)) else {
        return false;
    };
    let Some(last) = parts.next_back() else { return rest.is_empty() };
    for part in parts {
        let Some(at) = rest.find(part) else { return false };
        rest = &rest[at + part.len()..];
    }
    rest.ends_with(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns() {
        for (pattern, name, expected) in [
            ("a.json", "a.json", true),
            ("a.json", "a.jsonx", false),
            ("*.json", "eu.json", true),
            ("*.json", ".json", true),
            ("eu-*.yml", "eu-1.yml", true),
            ("eu-*.yml", "us-1.yml", false),
            ("a*b*c.yml", "a1b2c.yml", true),
            ("a*b*c.yml", "a1c2b.yml", false),
            ("ab*b.yml", "ab.yml", false),
        ] {
            assert_eq!(matches(pattern, name), expected, "{pattern} {name}");
        }
    }
}
