//! Drills a probe of a real server, and closes its gaps with the suggested lines.

use std::net::SocketAddr;

use probity_api::{Drill, DrillOutcome, List};

use crate::harness::{Cluster, Recorder, Response};

fn start_shop() -> SocketAddr {
    Recorder::answering(|_| Response::new(200, "Basket")).address
}

#[test]
fn suggested_lines_close_the_gaps_and_pages_are_marked() {
    let dir = tempfile::tempdir().expect("a directory");
    let (shop, pager) = (start_shop(), Recorder::start());
    let cluster = Cluster::start(dir.path(), 1);
    let _prober = cluster.prober("e1", "");
    let client = &cluster.client;
    let head = |kind| format!("---\napiVersion: probity/v1\nkind: {kind}\nmetadata: {{name: web}}");
    let mut file = format!(
        "{}\nspec: {{webhook: {{url: 'http://{}/'}}}}\n{}\nspec: {{receivers: [web]}}\n{}\n\
         spec:\n  target: http://{shop}/\n  interval: 4s\n",
        head("Receiver"),
        pager.address,
        head("Route"),
        head("Probe"),
    );
    let drill = |file: &str| {
        client.apply(dir.path(), file);
        client.wait_json("a prober", &["get", "prober", "e1"], |p| p["status"]["checks"] == 1);
        let ran = client.run(&["drill", "web", "--quick", "--deliver=marked", "--yes", "-o=json"]);
        let mut list: List<Drill> = serde_json::from_str(&ran.out).expect(&ran.err);
        (ran.code, list.items.remove(0).status)
    };

    let (code, before) = drill(&file);

    assert_eq!((code, before.count(&DrillOutcome::Gap)), (1, 7), "{before:#?}");
    let mut lines: Vec<_> =
        before.modes.iter().filter_map(|m| Some(&m.fix.as_ref()?.line)).collect();
    // Whole documents begin with a brace, which sorts last.
    lines.sort();
    lines.dedup();
    for line in lines {
        let start = if line.starts_with('{') { "---\n" } else { "  " };
        file += &format!("{start}{}\n", line.replace("TEXT OF A GOOD PAGE", "Basket"));
    }

    let (code, after) = drill(&file);

    assert_eq!(code, 0, "{after:#?}");
    let pages = pager.bodies();
    assert!(pages.len() >= 7, "{pages:?}");
    assert!(pages.iter().all(|page| page.to_string().contains("[drill] web")), "{pages:?}");
}
