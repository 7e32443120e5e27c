//! Tests the documentation of fields: `probity explain` and docs/reference/resources.md.
//!
//! `PROBITY_WRITE=1 cargo test -p probity-resources reference` writes that page. Without
//! `PROBITY_WRITE`, the test fails if the page is outdated.

use std::fmt::Write;
use std::path::Path;

use probity_proto::ResourceKind;
use probity_proto::names::LABELS_MAX;
use probity_resources::{explain, reference};

fn introduction() -> String {
    format!(
        "\
# Fields of resources

```yaml
apiVersion: probity/v1
kind: Probe
metadata: {{name: web}}
spec: {{target: \"https://example.com/\", interval: 10s}}
```

`probity explain probe.spec.http` shows the same fields in a terminal.
`probity explain --schema` prints a JSON Schema for editors.
The schema cannot check the syntax inside strings, or rules across fields; `probity validate` does.

A duration is a number with a unit, such as `500ms`, `30s` or `1h30m`.
A size is a number of bytes, or has a unit, such as `64MiB`.
For an array, the nested fields in the table belong to each item.
A mapping whose keys you choose has at most {LABELS_MAX} entries, unless its row gives a limit.
"
    )
}

/// Keeps Markdown from reading a text as a table, emphasis, a formula or HTML.
fn escaped(text: &str) -> String {
    let escape = |(i, part): (usize, &str)| match i % 2 {
        0 => "|*_<$".chars().fold(part.to_owned(), |text, c| text.replace(c, &format!("\\{c}"))),
        _ => part.to_owned(),
    };
    text.split('`').enumerate().map(escape).collect::<Vec<_>>().join("`")
}

fn page() -> String {
    let mut page = introduction();
    for (path, kind, default, text) in reference() {
        let Some((_, field)) = path.split_once('.') else {
            let kind = ResourceKind::from_word(&path).expect("a kind");
            let version = kind.api_version();
            write!(page, "\n## {kind}\n\n{text}\nIts `apiVersion` is `{version}`.\n\n")
                .expect("text");
            page.push_str("| Field | Type | Default | Meaning |\n|---|---|---|---|\n");
            continue;
        };
        let default = match default {
            "" | "required" => default.to_owned(),
            text if text.contains(' ') => escaped(text),
            value => format!("`{value}`"),
        };
        writeln!(page, "| `{field}` | {kind} | {default} | {} |", escaped(text)).expect("text");
    }
    page
}

#[test]
fn page_shows_every_field() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/resources.md");
    if std::env::var_os("PROBITY_WRITE").is_some() {
        std::fs::write(&path, page()).expect("written");
    }

    let written = std::fs::read_to_string(&path).unwrap_or_default();

    assert!(
        written == page(),
        "docs/reference/resources.md is outdated: \
         run PROBITY_WRITE=1 cargo test -p probity-resources reference"
    );
}

#[test]
fn every_field_has_a_meaning() {
    let is_added = |text: &str| {
        let sentences = [
            "Range:",
            "Values:",
            "Items:",
            "Entries:",
            "Write it",
            "These fields",
            "Exactly",
            "At most",
        ];
        sentences.iter().any(|start| text.starts_with(&format!(" {start}")))
    };

    let rows = reference().into_iter();
    let without: Vec<_> = rows.filter(|(.., text)| text.is_empty() || is_added(text)).collect();

    assert_eq!(without, []);
}

#[test]
fn plural_means_the_singular_unless_it_is_a_field_itself() {
    for (asked, found) in [("probes", "probe"), ("probe.spec.targets", "probe.spec.targets")] {
        let text = explain(asked).expect(asked).to_string();
        assert_eq!(text.split_whitespace().next(), Some(found));
    }
}

#[test]
fn explain_shows_the_type_the_default_and_the_limits() {
    for (path, expected) in [
        (
            "probe.spec.icmp.ttl",
            "probe.spec.icmp.ttl  <integer>  (default 64)\n  \
             Time to live (IPv4) or hop limit (IPv6). Range: 1 to 255.",
        ),
        (
            "Probe.spec.grpc.tls.minversion",
            "probe.spec.grpc.tls.minVersion  <string>  (default '1.2')\n  \
             Lowest TLS version to accept. Below 1.2, the prober must be built with OpenSSL. \
             Values: 1.0, 1.1, 1.2, 1.3.",
        ),
        (
            "slo.spec.service",
            "slo.spec.service  <string>  (required)\n  \
             Name of the service. It becomes a label of the alerts.",
        ),
    ] {
        assert_eq!(explain(path).map(|doc| doc.to_string()).as_deref(), Some(expected));
    }
}
