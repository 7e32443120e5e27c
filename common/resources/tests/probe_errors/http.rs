//! Tests the error messages for errors in an HTTP probe, both in its requests and in the
//! responses that it expects.

use super::{check, check_kind, problems};

#[test]
fn http_methods_headers_and_bodies() {
    check_kind(
        "http",
        "method: FETCH",
        &["2:16: spec.http.method: \"FETCH\" is unknown (expected GET, HEAD, POST, PUT, \
             PATCH, DELETE, OPTIONS)"],
    );
    check_kind(
        "http",
        "headers: {a b: x}",
        &["2:23: spec.http.headers.a b: invalid header name \"a b\" (expected for example \
             X-Request-Id)"],
    );
    check_kind(
        "http",
        r#"headers: {a: "x\ny"}"#,
        &["2:21: spec.http.headers.a: a header value cannot contain line breaks or control \
             characters"],
    );
    check_kind(
        "http",
        "body: x, json: {a: 1}",
        &["2:23: spec.http.json: several request bodies are given (keep one of body, form, json, \
             bodyFile)"],
    );
    check_kind(
        "http",
        "bodyFile: /etc/passwd",
        &["2:18: spec.http.bodyFile: is a single value, expected a mapping (write {secretRef: \
           NAME}, and put the value into the file NAME in secretsDir)"],
    );
    check_kind(
        "http",
        "bodyFile: {secretRef: ../x}",
        &["2:30: spec.http.bodyFile.secretRef: \"../x\" is not a valid name of a secret \
             (expected 1 to 249 letters, digits, -, _ and ., no . at the start, no .allow at the \
             end)"],
    );
}

#[test]
fn http_versions_and_sizes() {
    check_kind(
        "http",
        "version: 3",
        &["1:1: spec.targets[0]: \"http://a.test:1/\" does not work with HTTP/3 (expected \
             https://)"],
    );
    check_kind(
        "http",
        "version: 3, requests: [{url: 'http://b.test/'}]",
        &["1:1: spec.targets[0]: \"http://b.test/\" does not work with HTTP/3 (expected https://)"],
    );
    check_kind(
        "http",
        "version: 3, proxy: {url: 'socks5://p:1'}, tls: {maxVersion: '1.2'}",
        &[
            "2:27: spec.http.proxy: HTTP/3 cannot use a proxy (leave out the proxy, or set version \
             to auto, 1.1 or 2)",
            "2:68: spec.http.tls.maxVersion: HTTP/3 needs TLS 1.3 (leave maxVersion out)",
        ],
    );
    check_kind(
        "http",
        "version: 4",
        &[r#"2:17: spec.http.version: "4" is unknown (expected auto, 1.1, 2, 3)"#],
    );
    check_kind(
        "http",
        "compression: [gzip, lzma]",
        &["2:28: spec.http.compression[1]: \"lzma\" is unknown (expected gzip, br, zstd, deflate)"],
    );
    check_kind(
        "http",
        "maxBodyBytes: 1GiB",
        &["2:22: spec.http.maxBodyBytes: 1GiB is too large (expected at most 100MiB)"],
    );
}

#[test]
fn http_proxies_and_authentication() {
    check_kind(
        "http",
        "proxy: {url: 'http://me:pw@p:1'}",
        &["2:21: spec.http.proxy.url: invalid proxy URL \"http://me:[secret]@p:1\": expected \
             http://host:port or socks5://host:port (set username and password separately)"],
    );
    let said = problems("target: http://me:pw@a.test:1/\nhttp: {}");
    assert!(
        said[0].contains("contains a name or a password") && !said[0].contains("pw@"),
        "{said:?}"
    );
    check_kind(
        "http",
        "proxy: {url: 'http://p:1', username: me}",
        &["2:45: spec.http.proxy.username: username needs password"],
    );
    check_kind(
        "http",
        "auth: {}",
        &["2:14: spec.http.auth: expected exactly one way to authenticate (one of bearer, \
             basic, oauth2)"],
    );
    check_kind(
        "http",
        "auth: {basic: {username: me}}",
        &["2:22: spec.http.auth.basic.password: is missing"],
    );
    check_kind(
        "http",
        "auth: {oauth2: {clientId: x, clientSecret: {secretRef: s}, tokenUrl: ftp://x}}",
        &["2:77: spec.http.auth.oauth2.tokenUrl: invalid URL \"ftp://x\": expected http:// or \
             https:// and a host"],
    );
    check(
        "target: shop.test\nhttp: {}",
        &["1:1: spec.targets[0]: invalid URL \"shop.test\": expected http:// or https:// and a \
             host"],
    );
    check(
        "target: shop.test\ntcp: {}",
        &[r#"1:1: spec.targets[0]: invalid address "shop.test": expected host:port"#],
    );
}

#[test]
fn http_expectations() {
    let expect = |fields: &str, message: &str| {
        check_kind("http", &format!("expect: {{{fields}}}"), &[message])
    };
    expect(
        "status: [700]",
        "2:26: spec.http.expect.status[0]: invalid HTTP status \"700\": expected for example 200, \
         2xx or 200-299",
    );
    expect(
        "version: ['9']",
        r#"2:27: spec.http.expect.version[0]: "9" is unknown (expected 1.0, 1.1, 2, 3)"#,
    );
    expect("size: {min: 10, max: 5}", "2:23: spec.http.expect.size: min (10) is above max (5)");
    expect(
        "maxDuration: 1s",
        "2:30: spec.http.expect.maxDuration: the time limit belongs to the probe (set \
         spec.maxDuration)",
    );
    expect(
        "body: [{matches: '('}]",
        "2:34: spec.http.expect.body[0].matches: invalid regular expression \"(\": error: unclosed \
         group",
    );
    expect(
        "body: [{contains: a, matches: b}]",
        "2:24: spec.http.expect.body[0]: expected exactly one assertion (one of contains, \
         notContains, matches, notMatches, jsonPath, schema, sha256, equals)",
    );
    expect(
        "body: [{jsonPath: $.a}]",
        "2:24: spec.http.expect.body[0]: the comparison is missing (expected one of equals, \
         notEquals, below, atMost, above, atLeast, matches, exists, count, minItems, maxAge)",
    );
    expect(
        "body: [{jsonPath: $.a, below: x}]",
        r#"2:47: spec.http.expect.body[0].below: invalid value "x" (expected a number)"#,
    );
    expect(
        "body: [{schema: {type: text}}]",
        "2:33: spec.http.expect.body[0].schema: invalid JSON Schema type \"text\": expected array, \
         boolean, integer, null, number, object, string",
    );
    expect(
        "body: [{schema: {$ref: 'http://x/y'}}]",
        "2:33: spec.http.expect.body[0].schema: $ref \"http://x/y\" refers to another document, \
         which is not supported (expected #/...)",
    );
    expect(
        "body: [{sha256: abc}]",
        "2:33: spec.http.expect.body[0].sha256: invalid SHA-256 \"abc\": expected 64 hexadecimal \
         digits",
    );
    expect(
        "headers: [{name: a}]",
        "2:27: spec.http.expect.headers[0]: expected exactly one assertion (one of equals, \
         contains, matches, notMatches, present: true, absent: true, maxAge)",
    );
    let path =
        problems("target: http://a.test/\nhttp: {expect: {body: [{jsonPath: status, equals: 1}]}}");
    assert!(
        path.len() == 1
            && path[0].starts_with(
                r#"2:35: spec.http.expect.body[0].jsonPath: invalid JSONPath "status" (RFC 9535): "#
            ),
        "{path:?}"
    );
}

#[test]
fn sequences() {
    let requests = |r: &str| format!("target: http://a.test/\nhttp:\n  requests:\n{r}");
    check(
        &requests(
            "  - {capture: {id: {jsonPath: $.id}}}\n  - {url: 'http://a.test/$(captures.ident)'}",
        ),
        &["5:5: spec.http.requests[1]: $(captures.ident) refers to nothing (captured before: id)"],
    );
    check(
        &requests("  - {url: 'http://a.test/$(captures.x)'}"),
        &["4:5: spec.http.requests[0]: $(captures.x) refers to nothing (no earlier request \
             captures a value)"],
    );
    check(
        "target: http://a.test/\nhttp: {body: $(captures.x)}",
        &["2:7: spec.http: $(captures.x) refers to nothing (no earlier request captures a value)"],
    );
    check(
        &requests("  - {capture: {id: {jsonPath: $.id, header: x}}}"),
        &["4:45: spec.http.requests[0].capture.id.header: several sources are given (keep one of \
             jsonPath, header)"],
    );
    check(
        &requests("  - {capture: [id]}"),
        &["4:15: spec.http.requests[0].capture: is a list, expected a mapping"],
    );
    check(
        &requests("  - {capture: {a-b: {header: x}}}"),
        &["4:21: spec.http.requests[0].capture.a-b: invalid capture name \"a-b\" (expected \
             letters, digits and _)"],
    );
    check(
        "target: http://a.test/\nhttp: {requests: []}",
        &["2:18: spec.http.requests: 0 requests are given (expected 1 to 20)"],
    );
    check(
        "target: http://a.test/\nhttp: {requests: [{}], method: GET}",
        &["2:18: spec.http.requests: both method and requests are given (put it into the \
             requests that need it)"],
    );
}
