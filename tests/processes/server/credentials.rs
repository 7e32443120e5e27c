//! Certificates and tokens over months, and under a clock that is briefly wrong.

use probity_rpc::tls::TlsFiles;
use probity_test_support::{WallClock, skip_without};

use super::proxies::status_of;
use super::up::{Up, succeed};
use crate::harness::{Client, CommandOutput, Server, wait_for};

const DAY_S: i64 = 86_400;

fn start_with(up: &Up, clock: &WallClock) -> Server {
    let mut command = up.command(&["--login"]);
    command.envs(clock.environment());
    up.spawn(command)
}

fn run_with(client: &Client, clock: &WallClock, args: &[&str]) -> CommandOutput {
    client.command(args).envs(clock.environment()).output().expect("it runs").into()
}

/// Enrols a viewer as on a laptop: by the web address, and without `--tls-dir`.
fn enrol(up: &Up, name: &str) -> Client {
    let holder = format!("{name}=viewer");
    let create = ["ca", "token", "--client", holder.as_str()];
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

    let anna = enrol(&up, "anna");

    wait_for_access(&anna);
}

#[test]
fn revoking_admin_locks_out_only_the_copies() {
    let up = Up::new();
    let _server = up.start(&["--login"]);
    std::fs::create_dir(up.path("copy")).expect("a directory");
    for name in ["ca.crt", "tls.crt", "tls.key"] {
        let original = up.path("data/tls/admin").join(name);
        std::fs::copy(original, up.path("copy").join(name)).expect("a copy");
    }
    let copy = Client { tls_dir: Some(up.path("copy")), ..up.admin() };

    succeed(&up.admin(), &["ca", "revoke", "admin"]);

    wait_for("the revocation", || copy.run(&["status"]).err.contains("revoked").then_some(()));
    wait_for_access(&up.admin());
}

#[test]
fn certificates_that_were_renewed_under_a_wrong_clock_work_after_its_correction() {
    if skip_without("cc") {
        return;
    }
    let up = Up::new();
    let clock = WallClock::new(&up.path("clock"));
    let _server = start_with(&up, &clock);
    let anna = enrol(&up, "anna");
    let member = TlsFiles::new(up.path("data/tls/local-1"));
    let issuer = || std::fs::read_to_string(member.path("issuer.crt")).expect("a file");
    let first_issuer = issuer();

    clock.set_ahead(200 * DAY_S);
    wait_for("a certificate for the wrong date", || member.own().err());
    let read = || run_with(&anna, &clock, &["get", "probes"]);
    wait_for("a renewal", || read().err.contains("was renewed").then_some(()));
    clock.set_ahead(0);

    wait_for_access(&anna);
    wait_for_access(&up.admin());
    assert_eq!(issuer(), first_issuer);
    assert_eq!(member.ends_s("issuer.crt"), member.ends_s("ca.crt"));
}

#[test]
fn token_in_use_is_reported_before_its_expiry_until_it_is_revoked() {
    if skip_without("cc") {
        return;
    }
    let up = Up::new();
    let clock = WallClock::new(&up.path("clock"));
    let mut server = start_with(&up, &clock);
    let token = succeed(&up.admin(), &["token", "create", "wall", "--valid", "10d"]);
    let status = || run_with(&up.admin(), &clock, &["status", "-o", "json"]).out;
    let advice = "probity token create wall --role viewer --valid 10d";

    clock.set_ahead(9 * DAY_S);
    let headers = format!("Host: localhost\r\nAuthorization: Bearer {token}\r\n");
    wait_for("a read", || (status_of(&up, "GET /api/v1/status", &headers) == 200).then_some(()));

    wait_for("the warning", || status().contains(advice).then_some(()));
    assert_eq!(server.stop(), 0);
    let _server = start_with(&up, &clock);
    assert!(status().contains(advice), "{}", status());
    succeed(&up.admin(), &["ca", "revoke", &token]);
    wait_for("its end", || Some(status()).filter(|s| !s.is_empty() && !s.contains(advice)));
}
