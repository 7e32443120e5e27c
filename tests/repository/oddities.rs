//! Tests that docs/reference/odd-servers.md lists every oddity.
//!
//! `PROBITY_WRITE=1 cargo test --test repository oddities` writes the table again.

use std::path::Path;

use probity_resources::oddity::Oddity;

const HEAD: &str = "| Oddity | Meaning |\n|---|---|\n";

#[test]
fn page_shows_every_oddity() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/reference/odd-servers.md");
    let page = std::fs::read_to_string(&path).expect("the page");
    let (before, rest) = page.split_once(HEAD).expect("the head of the table");
    let (written, after) = rest.split_once("\n\n").expect("the end of the table");
    let rows: Vec<String> =
        Oddity::ALL.iter().map(|oddity| format!("| `{oddity}` | {} |", oddity.meaning())).collect();
    let table = rows.join("\n");

    if std::env::var_os("PROBITY_WRITE").is_some() {
        return std::fs::write(&path, format!("{before}{HEAD}{table}\n\n{after}"))
            .expect("written");
    }

    assert_eq!(written, table, "run PROBITY_WRITE=1 cargo test --test repository oddities");
}
