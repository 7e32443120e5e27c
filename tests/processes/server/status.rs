//! What a new server says about a probe that is only half set up.

use super::up::{Up, succeed};
use crate::harness::wait_for;

#[test]
fn probe_without_its_secret_degrades_the_status() {
    let up = Up::new();
    let probe = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: api}}\nspec: {{interval: 1s, \
         target: 'http://127.0.0.1:{}/healthz', http: {{auth: {{bearer: {{secretRef: key}}}}}}}}",
        up.http
    );
    up.write("resources/a.yaml", &probe);
    let _server = up.start(&[]);
    let status = |code| Some(up.admin().run(&["status"])).filter(|said| said.code == code);

    let said = wait_for("a degraded status", || status(1));

    assert!(said.out.contains("could not run on any of its probers (secret_missing)"), "{said:?}");
    std::fs::create_dir_all(up.path("data/secrets")).expect("a directory");
    up.write("data/secrets/key", "0123456789abcdef");
    wait_for("a good status", || status(0));
}

#[test]
fn explain_tells_a_probe_without_alerts_from_an_unknown_name() {
    let up = Up::new();
    let _server = up.start(&[]);
    up.write("web.yaml", &up.probe("web"));
    succeed(&up.admin(), &["apply", "-f", &up.text("web.yaml")]);

    for (name, expected) in [("web/down", "web has no alerts"), ("shop/down", "no probe")] {
        let said = up.admin().run(&["alert", "explain", name]);

        assert!(said.code == 1 && said.err.contains(expected), "{said:?}");
    }
}
