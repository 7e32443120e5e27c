//! Certificates and tokens over months, and under a clock that is briefly wrong.

use super::up::{Up, succeed};
use crate::harness::{Client, wait_for};

/// Enrols a viewer as on a laptop: by the web address, and without `--tls-dir`.
fn enrol(up: &Up, name: &str, flags: &[&str]) -> Client {
    let holder = format!("{name}=viewer");
    let create = [&["ca", "token", "--client", holder.as_str()], flags].concat();
    up.write("token", &succeed(&up.admin(), &create));
    let laptop = Client { server: format!("http://127.0.0.1:{}/", up.http), tls_dir: None };
    succeed(&laptop, &["ca", "enrol", "--token-file", &up.text("token"), "--dir", &up.text(name)]);
    Client { tls_dir: Some(up.path(name)), ..up.admin() }
}

fn wait_for_access(client: &Client) {
    wait_for("access", || client.json(&["get", "probes"]));
}

#[test]
fn user_enrols_with_only_a_token() {
    let up = Up::new();
    let _server = up.start(&["--login"]);

    let anna = enrol(&up, "anna", &[]);

    wait_for_access(&anna);
}
