//! An assertion reads what a browser would show, or the run says that it cannot.

use std::io::Write;

use probity_proto::v1::Reason;

use super::ok_with;
use crate::common::*;

/// "Ошибка" in windows-1251.
const CYRILLIC: &[u8] = b"\xce\xf8\xe8\xe1\xea\xe0";

async fn message(header: &str, body: &[u8], assertion: &str) -> String {
    let server = answer(ok_with(body, &format!("{header}\r\n"))).await;
    let spec = format!("target: http://{server}/\nhttp: {{expect: {{body: [{{{assertion}}}]}}}}");
    let result = probe(&spec).await;
    assert!(matches!(result.reason, Reason::Good | Reason::BodyMismatch), "{result:?}");
    result.message
}

#[tokio::test]
async fn text_is_found_in_any_declared_charset_and_coding() {
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
    gzip.write_all(&b"Fatal error ".repeat(20)).unwrap();
    let meta = [b"<!-- <meta charset=gbk> --><META charset='cp1251'>", CYRILLIC].concat();
    for (header, body, text) in [
        ("content-type: text/html; charset=\"windows-1251\"", CYRILLIC, "Ошибка"),
        ("content-type: text/html", &meta, "Ошибка"),
        ("content-type: text/html;charset=Shift_JIS", b"\x83G\x83\x89\x81[", "エラー"),
        ("content-type: text/plain", b"\xff\xfeb\0a\0d\0", "bad"),
        ("content-type: text/plain", b"5 \x80", "5 €"),
        ("content-type: text/plain; charset=latin1", "Köln".as_bytes(), "Köln"),
        ("content-type: text/html", b"Caf&eacute;&nbsp;isn&#39;t open", "Café isn't open"),
        ("content-encoding: gzip", &gzip.finish().unwrap(), "Fatal error"),
    ] {
        let said = message(header, body, &format!("notContains: {text}")).await;
        assert!(said.starts_with("the body contains"), "{header}: {said}");
        assert_eq!(message(header, body, &format!("matches: {text}")).await, "");
    }
}

#[tokio::test]
async fn search_that_proves_nothing_fails_the_run() {
    for (header, body, text, fails) in [
        ("content-type: text/html", CYRILLIC, "Ошибка", true),
        ("content-encoding: compress", b"\x1f\x9d\x90", "error", true),
        ("content-type: text/html", CYRILLIC, "error", false),
        ("content-type: text/html", b"&lt;script&gt;", "<script>", false),
    ] {
        let said = message(header, body, &format!("notContains: {text}")).await;
        assert!(if fails { said.starts_with("cannot search") } else { said.is_empty() }, "{said}");
    }
}
