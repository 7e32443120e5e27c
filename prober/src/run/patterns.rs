//! Caches of compiled regular expressions, JSONPaths and JSON Schemas, which many runs share.

use std::borrow::Cow;
use std::sync::Arc;

#[cfg(feature = "json-schema")]
use super::json_schema::Schema;
use probity_proto::v1::Reason;
use probity_resources::json::path::Effort;
use quick_cache::sync::Cache;
use regex::bytes::{Regex, RegexBuilder};
use serde_json::Value;
use serde_json_path::JsonPath;

use super::Failure;

/// Limits each cache of compiled patterns (regular expressions, JSONPaths and JSON Schemas).
/// Probes with identical patterns, such as probes from one template, share an entry.
const COMPILED_MAX: usize = 8_192;
/// Maximum memory of a compiled regular expression. The same limit applies when a resource is
/// parsed.
const REGEX_BYTES_MAX: usize = 1 << 20;

/// A compiled JSONPath. It rejects documents on which the query would take too long.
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

/// Caches of compiled patterns, keyed by their source text.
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

/// Converts a body to valid UTF-8, because `.` and `[^x]` in regular expressions match only valid
/// UTF-8. Each invalid byte is decoded as Latin-1, an older encoding that many pages use.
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

/// Whether a regular expression matches the bytes, either as they are or after `to_utf8`.
pub(crate) fn is_match(regex: &Regex, bytes: &[u8]) -> bool {
    regex.is_match(bytes) || matches!(to_utf8(bytes), Cow::Owned(text) if regex.is_match(&text))
}

/// The failure for a pattern that this prober cannot compile. The coordinator accepted the pattern
/// when the resource was applied, so the prober and the coordinator must have different versions.
fn unusable(error: impl ToString) -> Failure {
    Failure::new(Reason::Unsupported, error.to_string())
}
