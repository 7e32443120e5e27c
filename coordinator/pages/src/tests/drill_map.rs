//! Tests of the page of drills.

use serde_json::{Value, json};

use super::samples::{fill_with, of, site};
use crate::{Site, drills};

fn drill(name: &str, outcomes: [&str; 2]) -> Value {
    let fix = json!({"action": "add to spec", "line": "maxDuration: 800ms"});
    let modes = [("slow", outcomes[0]), ("one_zone", outcomes[1])]
        .map(|(mode, outcome)| json!({"mode": mode, "outcome": outcome, "why": "a", "fix": fix}));
    let status = json!({"result": "failed", "modes": modes});
    json!({"metadata": {"name": name, "namespace": "shop"}, "status": status})
}

fn page(site: &Site, items: &[Value]) -> String {
    drills(site, &of(json!({"items": items})), &Default::default(), "").replace('\u{a0}', " ")
}

#[test]
fn headline_claims_a_page_only_with_present_evidence() {
    for (outcomes, outdated, sentence) in [
        (["paged", "paged"], false, "All 2 failures would page."),
        (["paged", "paged"], true, "All 2 failures would have paged."),
        (["gap", "not_shown"], false, "1 of 1 failure would page nobody."),
        (["paged", "unknown"], false, "It is unknown whether 1 of 2 failures would page."),
        (["not_shown", "not_shown"], false, "No failure could be shown."),
    ] {
        let mut drill = drill("cart", outcomes);
        drill["status"]["outdated"] = outdated.into();
        let page = page(&site(), &[drill]);
        assert!(page.contains(&format!("<h1>{sentence}</h1>")), "{sentence}: {page}");
    }
}

#[test]
fn one_change_sums_its_gaps_and_the_worst_probe_comes_first() {
    let page = page(&site(), &[drill("cart", ["gap", "paged"]), drill("home", ["gap", "gap"])]);
    assert!(page.contains("3 gaps of cart and home."), "{page}");
    assert!(page.find("/probes/shop/home") < page.find("/probes/shop/cart"), "{page}");
}

#[test]
fn only_a_viewer_with_the_role_gets_the_buttons() {
    let items = [drill("cart", ["gap", "gap"])];
    assert!(page(&site(), &items).contains("data-post"));
    assert!(!page(&Site { may: Default::default(), ..site() }, &items).contains("data-post"));
}

#[test]
fn hostile_text_of_a_drill_does_nothing() {
    let mut drill = drill("cart", ["gap", "gap"]);
    fill_with(&mut drill, "\"'><img src=x>\u{202e}", false);
    drill["status"]["modes"][0]["outcome"] = "gap".into();
    let page = page(&site(), &[drill]);
    assert!(page.contains("<pre><code>&quot;'&gt;&lt;img"), "{page}");
    assert!(!page.contains("<img") && !page.contains('\u{202e}'), "{page}");
}
