//! Entry points for tests/fuzz into the parsers of the exporter.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use regex::bytes::Regex;

use super::{cel, pattern, proxy, web};

const MATCHED_BYTES_MAX: usize = 256;

static THREE_GROUPS: LazyLock<Regex> =
    LazyLock::new(|| Regex::new("(?s)(.)(?P<n>.*)(.)").expect("a valid pattern"));

/// Reads the bytes as each of the small languages of the exporter.
pub(crate) fn fuzz_texts(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    web::fuzz(&text);
    let to = proxy::Destination { is_secure: true, host: "a.test", port: 443, address: None };
    proxy::is_direct(&text, proxy::Destination { address: Some([192, 0, 2, 1].into()), ..to });
    // Capturing is slow, and a longer text takes no other path.
    let bytes = &bytes[..bytes.len().min(MATCHED_BYTES_MAX)];
    if let Some(groups) = pattern::Groups::find(&THREE_GROUPS, bytes) {
        assert_eq!(groups.expand(b"${1}${n}${3}"), bytes, "the groups are not the whole text");
        groups.expand(bytes);
    }
}

/// Compiles the bytes as CEL, and evaluates them.
pub(crate) fn fuzz_cel(bytes: &[u8]) {
    if let Ok(program) = cel::Program::compile(&String::from_utf8_lossy(bytes)) {
        let body = serde_json::json!({"s": "qux", "n": 2, "l": [1, "a", null], "m": {"a": true}});
        let _ = program.evaluate(&body, Instant::now() + Duration::from_millis(20));
    }
}
