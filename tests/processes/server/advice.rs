//! Follows the advice that `add` prints, and checks the resulting probe.

use std::io::{Read, Write};
use std::sync::Arc;

use probity_test_support::{Recorder, Response};
use rustls::pki_types::PrivateKeyDer;

use super::editing::{read, run_line, start_plain};
use super::one_command::run_beside;
use super::up::Up;

const FILE: &str = "monitoring/localhost.yaml";
const RUN: &str = "probe -f monitoring --secrets-dir probity-data/secrets";

/// Accepts the token `hush`, and the login `me:hush`.
fn site_with_login() -> Recorder {
    Recorder::answering(|got| {
        let is_known = ["Bearer hush", "Basic bWU6aHVzaA=="].contains(&got.header("authorization"));
        Response::new(if is_known || got.path == "/?key=hush" { 200 } else { 401 }, "")
    })
}

/// Returns the URL and the certificate of a server with a self-signed one.
fn self_signed_site() -> (String, String) {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
    probity_rpc::crypto::install();
    let config = probity_rpc::crypto::server_config().with_no_client_auth();
    let config =
        Arc::new(config.with_single_cert(vec![made.cert.der().clone()], key).expect("TLS"));
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("https://{}", listener.local_addr().expect("an address"));
    std::thread::spawn(move || {
        while let Ok((socket, _)) = listener.accept() {
            let server = rustls::ServerConnection::new(config.clone()).expect("a connection");
            let mut stream = rustls::StreamOwned::new(server, socket);
            if stream.read(&mut [0; 4096]).is_ok_and(|count| count > 0) {
                let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n");
            }
        }
    });
    (url, made.cert.pem())
}

#[test]
fn advised_credentials_make_a_probe_that_fails_when_they_are_rejected() {
    let site = site_with_login();
    let url = format!("http://{}", site.address);
    for (flag, value, secret) in
        [("-u", "me:hush", "password"), ("-H", "Authorization: Bearer hush", "authorization")]
    {
        let up = Up::new();
        assert!(run_line(&up, &format!("add {url}"), 0).contains(&format!(" {flag} ")));

        for line in ["replaces the earlier probe", "No new file was needed"] {
            let (_, said) = run_beside(&up, &["add", &url, flag, value]);
            assert!(said.contains(line), "{said}");
        }

        assert!(!read(&up, FILE).contains("hush"));
        run_line(&up, RUN, 0);
        up.write(&format!("probity-data/secrets/localhost-{secret}"), "expired");
        run_line(&up, RUN, 1);
    }
}

#[test]
fn flags_do_not_replace_an_edited_file_but_can_add_a_second_probe() {
    let up = Up::new();
    let site = site_with_login();
    let add = format!("add http://{}", site.address);
    run_line(&up, &add, 0);
    let edited = read(&up, FILE).replace("30s", "20s");
    up.write(FILE, &edited);

    assert!(run_line(&up, &format!("{add} -u me:hush"), 1).contains("another --name"));
    run_line(&up, &format!("{add} -u me:hush --name second"), 0);

    assert_eq!(read(&up, FILE), edited);
    assert!(read(&up, "monitoring/second.yaml").contains("second-password"));
}

#[test]
fn advised_tls_flags_make_a_probe_that_also_watches_the_certificate() {
    let (url, certificate) = self_signed_site();
    for (advice, flags) in [("--cacert FILE", "--cacert ca.pem"), (" -k ", "-k")] {
        let up = Up::new();
        up.write("ca.pem", &certificate);
        assert!(run_line(&up, &format!("add {url}"), 0).contains(advice));

        run_line(&up, &format!("add {url} {flags}"), 0);

        run_line(&up, RUN, 0);
        assert!(read(&up, FILE).contains("certificateExpiresWithin"), "{flags}");
    }
}

#[test]
fn advised_scheme_replaces_the_wrong_guess() {
    let up = Up::new();
    let site = site_with_login();
    let rest = format!("{}/ -u me:hush --timeout 3s", site.address);
    assert!(run_line(&up, &format!("add {rest}"), 0).contains("write http:// before it"));

    run_line(&up, &format!("add http://{rest}"), 0);

    run_line(&up, RUN, 0);
}

#[test]
fn key_of_a_url_becomes_a_secret_once() {
    let up = Up::new();
    let site = site_with_login();
    let add = format!("add http://{}/?key=hush", site.address);

    let said = run_line(&up, &add, 0) + &run_line(&up, &add, 0);

    assert!(said.contains("No new file was needed") && !said.contains("hush"), "{said}");
    assert!(!read(&up, FILE).contains("hush"));
    run_line(&up, RUN, 0);
    up.write("probity-data/secrets/localhost-key", "expired");
    run_line(&up, RUN, 1);
}

#[test]
fn printed_commands_test_the_new_receiver_and_remove_the_old_one() {
    let up = Up::new();
    let chat = Recorder::start();
    let _server = start_plain(&up);
    run_line(&up, &format!("add --notify http://{}/old", chat.address), 0);
    let said = run_line(&up, &format!("add --notify http://{}/new", chat.address), 0);

    for command in ["receiver test notify-2", "delete -f monitoring/notify.yaml"] {
        assert!(said.contains(command), "{said}");
        run_line(&up, command, 0);
    }

    assert!(chat.count("/new") > 0);
    run_line(&up, "get receiver notify", 1);
}
