//! Caches of compiled regular expressions, JSONPaths and JSON Schemas, which many runs share.

use std::borrow::Cow;
use std::sync::Arc;

#[cfg(feature = "json-schema")]
use probity_json_schema::Schema;
use probity_proto::v1::Reason;
use probity_resources::json::path::Effort;
use regex::bytes::{Regex, RegexBuilder};
use serde_json::Value;
use serde_json_path::JsonPath;

use super::Failure;
use crate::cache::Cache;

/// Maximum number of cached patterns of each kind. Probes from one template share theirs.
const COMPILED_MAX: usize = 4_096;
/// Maximum memory of a compiled regular expression, the same as when the resource is read.
const REGEX_BYTES_MAX: usize = 1 << 20;

/// A JSONPath. It rejects documents for which it would take too long.
#[derive(Debug)]
pub(crate) struct Path {
    path: JsonPath,
    effort: Effort,
}

impl Path {
    /// The selected values, in order. The error is a message for people.
    pub(crate) fn query<'v>(&self, document: &'v Value) -> Result<Vec<&'v Value>, String> {
        self.effort.check(document)?;
        Ok(self.path.query(document).all())
    }
}

/// The caches, by source text.
#[derive(Debug)]
pub(crate) struct Patterns {
    regexes: Cache<String, Arc<Regex>>,
    paths: Cache<String, Arc<Path>>,
    #[cfg(feature = "json-schema")]
    schemas: Cache<String, Arc<Schema>>,
}

impl Patterns {
    pub(crate) fn new() -> Patterns {
        Patterns {
            regexes: Cache::new(COMPILED_MAX),
            paths: Cache::new(COMPILED_MAX),
            #[cfg(feature = "json-schema")]
            schemas: Cache::new(COMPILED_MAX),
        }
    }

    pub(crate) fn regex(&self, pattern: &str) -> Result<Arc<Regex>, Failure> {
        self.regexes.get_or_insert_with(pattern, || {
            RegexBuilder::new(pattern)
                .size_limit(REGEX_BYTES_MAX)
                .build()
                .map(Arc::new)
                .map_err(unusable)
        })
    }

    pub(crate) fn path(&self, path: &str) -> Result<Arc<Path>, Failure> {
        self.paths.get_or_insert_with(path, || {
            let effort = Effort::of(path);
            let path = JsonPath::parse(path).map_err(unusable)?;
            Ok(Arc::new(Path { path, effort }))
        })
    }

    #[cfg(feature = "json-schema")]
    pub(crate) fn schema(&self, schema: &str) -> Result<Arc<Schema>, Failure> {
        self.schemas.get_or_insert_with(schema, || {
            Schema::compile(schema, REGEX_BYTES_MAX).map(Arc::new).map_err(unusable)
        })
    }
}

/// Prepares a body for regular expressions. In them, `.` and `[^x]` match only valid UTF-8. So each
/// other byte becomes the character that it has in Latin-1, an older encoding of many pages.
pub(crate) fn to_utf8(bytes: &[u8]) -> Cow<'_, [u8]> {
    if std::str::from_utf8(bytes).is_ok() {
        return Cow::Borrowed(bytes);
    }
    let mut text = String::with_capacity(bytes.len() + bytes.len() / 8);
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|byte| char::from(*byte)));
    }
    Cow::Owned(text.into_bytes())
}

/// Whether a regular expression matches a text in UTF-8 or Latin-1, or the bytes as they are.
pub(crate) fn is_match(regex: &Regex, bytes: &[u8]) -> bool {
    regex.is_match(bytes) || matches!(to_utf8(bytes), Cow::Owned(text) if regex.is_match(&text))
}

/// A failure for a pattern that this prober cannot compile. The coordinator checked the pattern
/// when the resource was applied, so this prober has another version.
fn unusable(error: impl ToString) -> Failure {
    Failure::new(Reason::Unsupported, error.to_string())
}
