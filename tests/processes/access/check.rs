//! Tests that `coordinator --check` and `prober --check` refuse what the start refuses, for the
//! same reason, and that they change nothing.

use std::collections::BTreeMap;
use std::net::{TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::cluster::{Secured, ca_init, error_line, text};
use crate::harness::{CommandOutput, NO_SELF_CHECK, Server, free_ports, run, wait_for};

/// A directory with certificates, and with a working configuration for `c1` and for `e1`.
struct Host(tempfile::TempDir);

impl Host {
    fn new() -> Host {
        let host = Host(tempfile::tempdir().expect("a directory"));
        ca_init(&host.path("tls"), &["--coordinator", "c1=127.0.0.1", "--prober", "e1"]);
        let (data, tls) = (text(&host.path("data")), text(&host.path("tls")));
        let closed = free_ports(1)[0];
        let listen = "listen: {http: '127.0.0.1:0', grpc: '127.0.0.1:0'}";
        host.write(
            "coordinator.yaml",
            &format!("cluster: t\nname: c1\ndataDir: {data}\n{listen}\ntls: {{dir: {tls}/c1}}\n"),
        );
        host.write(
            "prober.yaml",
            &format!(
                "name: e1\ncoordinators: ['127.0.0.1:{closed}']\ndataDir: {data}\n\
                 tls: {{dir: {tls}/e1}}\n{NO_SELF_CHECK}"
            ),
        );
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, content: &str) {
        std::fs::create_dir_all(self.path(name).parent().expect("a parent")).expect("a directory");
        std::fs::write(self.path(name), content).expect("a file");
    }

    fn edit(&self, name: &str, from: &str, to: &str) {
        let old = std::fs::read_to_string(self.path(name)).expect("a file");
        self.write(name, &old.replacen(from, to, 1));
    }

    fn copy(&self, from: &str, to: &str) {
        std::fs::copy(self.path(from), self.path(to)).expect("a copy");
    }

    /// Replaces the certificate of `name` with one that has expired.
    fn expire(&self, name: &str) {
        let key = rcgen::KeyPair::generate().expect("a key");
        let mut params = rcgen::CertificateParams::default();
        params.not_after = rcgen::date_time_ymd(2020, 1, 1);
        self.write(&format!("tls/{name}/tls.crt"), &params.self_signed(&key).expect("made").pem());
    }

    fn check(&self, server: &str, more: &[&str]) -> CommandOutput {
        check(self.0.path(), server, &self.path(&format!("{server}.yaml")), more)
    }

    fn assert_both_refuse(&self, server: &str, why: &str) {
        let checked = self.check(server, &[]);
        assert!(error_line(&checked).contains(why), "{why}: {checked:?}");

        let config = text(&self.path(&format!("{server}.yaml")));
        let mut started = Server::start(&[server, "--config", &config], &self.path("log"));
        assert_eq!(wait_for(why, || started.ended()), checked.code, "{why}");
        assert!(started.log().contains(why), "{checked:?}\n{}", started.log());
    }
}

/// The time of the last change, and the content, of all files and folders below `dir`.
fn files(dir: &Path) -> BTreeMap<PathBuf, (SystemTime, Vec<u8>)> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(dir).expect("a directory") {
        let (entry, path) = entry.map(|entry| (entry.metadata(), entry.path())).expect("an entry");
        if path.is_dir() {
            found.extend(files(&path));
        }
        let changed = entry.and_then(|entry| entry.modified()).expect("a time");
        found.insert(path.clone(), (changed, std::fs::read(path).unwrap_or_default()));
    }
    found
}

/// Runs `--check`, and asserts that nothing below `dir` changes.
fn check(dir: &Path, server: &str, config: &Path, more: &[&str]) -> CommandOutput {
    let before = files(dir);
    let said = run(&[&[server, "--check", "--config", &text(config)], more].concat());
    assert!(files(dir) == before, "--check changed a file: {said:?}");
    said
}

type Damage<'a> = &'a dyn Fn(&Host);

#[test]
fn both_servers_refuse_unusable_certificates_and_directories() {
    for (server, name, other) in [("coordinator", "c1", "e1"), ("prober", "e1", "c1")] {
        let (config, file) = (format!("{server}.yaml"), |file| format!("tls/{name}/{file}"));
        let remove =
            |host: &Host, name| std::fs::remove_file(host.path(&file(name))).expect("gone");
        let cases: [(&str, Damage<'_>); 10] = [
            ("tls.crt (`probity ca init` writes it)", &|host| remove(host, "tls.crt")),
            ("ca.crt (`probity ca init` writes it)", &|host| remove(host, "ca.crt")),
            ("contains no PEM private key", &|host| host.write(&file("tls.key"), "x")),
            ("does not match tls.crt", &|host| host.copy("tls/ca.key", &file("tls.key"))),
            ("has expired at 2020", &|host| host.expire(name)),
            ("\"x\"", &|host| host.edit(&config, &format!("name: {name}"), "name: x")),
            (&format!("not for {server}"), &|host| {
                host.edit(&config, &format!("name: {name}"), &format!("name: {other}"));
                host.edit(&config, &format!("tls/{name}"), &format!("tls/{other}"));
            }),
            ("cannot use the data directory", &|host| host.write("data", "a file")),
            ("cannot use the data directory", &|host| {
                std::os::unix::fs::symlink("nowhere", host.path("data")).expect("a link");
            }),
            (".redb", &|host| host.write(&format!("data/{server}.redb/x"), "")),
        ];
        for (why, damage) in cases {
            let host = Host::new();
            damage(&host);
            host.assert_both_refuse(server, why);
        }
    }
}

#[test]
fn addresses_that_cannot_be_used_are_refused() {
    let tcp = TcpListener::bind("127.0.0.1:0").expect("a port");
    let udp = UdpSocket::bind("127.0.0.1:0").expect("a port");
    let (taken, taken_udp) = (tcp.local_addr().expect("bound"), udp.local_addr().expect("bound"));
    let (any, free) = ("127.0.0.1:0", format!("127.0.0.1:{}", free_ports(1)[0]));
    let proxy =
        |at: &str| format!("proxies: [{{name: a, listen: '{at}', upstream: '{free}'}}]\nname:");
    for (server, from, to) in [
        ("coordinator", any.to_owned(), taken.to_string()),
        ("coordinator", format!("{any}', grpc: '{any}"), format!("{free}', grpc: '{free}")),
        ("prober", "name:".to_owned(), format!("listen: {{http: '{taken}'}}\nname:")),
        ("prober", "name:".to_owned(), format!("toxiproxy: {{listen: '{taken}'}}\nname:")),
        ("prober", "name:".to_owned(), proxy(&taken.to_string())),
        ("prober", "name:".to_owned(), proxy(&format!("udp://{taken_udp}"))),
    ] {
        let host = Host::new();
        host.edit(&format!("{server}.yaml"), &from, &to);
        host.assert_both_refuse(server, "cannot listen on");
    }
}

#[test]
fn damaged_store_stops_a_coordinator_but_not_a_prober() {
    let host = Host::new();
    host.write("data/coordinator.redb", "not a store");
    host.write("data/prober.redb", "not a store");

    assert_eq!(host.check("prober", &[]).code, 0);
    host.assert_both_refuse("coordinator", "it is left as it is");
}

#[test]
fn store_of_a_newer_release_is_refused() {
    let host = Host::new();
    host.write("data/format", "1000\n");

    host.assert_both_refuse("coordinator", "has store format 1000");
    host.assert_both_refuse("prober", "has format 1000");
}

#[test]
fn first_start_and_interrupted_renewal_are_accepted() {
    let host = Host::new();
    for (server, name) in [("coordinator", "c1"), ("prober", "e1")] {
        let said = host.check(server, &[]);
        assert!(said.out.ends_with(": ok\n") && said.err.is_empty(), "{said:?}");

        // The crash came after the new key was in place, and before the new certificate was.
        let certificate = format!("tls/{name}/tls.crt");
        host.copy(&certificate, &format!("{certificate}.new"));
        host.expire(name);
        let said = host.check(server, &[]);
        assert_eq!(said.code, 0, "{said:?}");
    }
}

#[test]
fn join_token_is_read_but_not_used() {
    let host = Host::new();
    std::fs::remove_dir_all(host.path("tls/e1")).expect("removed");
    let check = |token: &str| {
        host.write("token", token);
        host.check("prober", &["--token-file", &text(&host.path("token"))])
    };

    assert!(error_line(&check("secret")).contains("not a join token"));
    assert_eq!(check(&format!("probity-join-t-1.secret.{}", "ab".repeat(32))).code, 0);
}

#[test]
fn missing_secret_of_a_coordinator_is_a_warning() {
    let host = Host::new();
    host.edit("coordinator.yaml", "name:", "heartbeat: {url: {secretRef: deadman}}\nname:");

    let said = host.check("coordinator", &[]);

    assert_eq!(said.code, 0, "{said:?}");
    assert!(said.err.starts_with("warning: secret \"deadman\" cannot be read"), "{said:?}");
}

#[test]
fn check_works_while_the_servers_run_and_after_they_were_killed() {
    let mut cluster = Secured::start();
    let token = cluster.token("token", &["--prober", "e1"]);
    let mut prober = cluster.prober("e1", &["--token-file", &token]);
    cluster.admin.wait_json("the prober", &["status"], |s| s["probers"]["alive"] == 1);
    let servers = [("coordinator", cluster.path("c1.yaml")), ("prober", cluster.path("e1.yaml"))];

    for (server, config) in &servers {
        let said = run(&[server, "--check", "--config", &text(config)]);
        assert!(said.code == 0 && said.err.contains("a running server uses"), "{said:?}");
    }
    assert_eq!(cluster.admin.run(&["halt"]).code, 0, "the coordinator still writes");

    prober.kill9();
    cluster.coordinator.kill9();
    for (server, config) in &servers {
        let said = check(cluster.dir.path(), server, config, &[]);
        assert!(said.code == 0 && said.err.is_empty(), "{said:?}");
    }
    for entry in std::fs::read_dir(cluster.path("c1")).expect("the data directory") {
        let path = entry.expect("an entry").path();
        if path.is_file() && !path.ends_with("coordinator.redb") && !path.ends_with("format") {
            std::fs::remove_file(path).expect("a log file is lost");
        }
    }
    let said = check(cluster.dir.path(), "coordinator", &servers[0].1, &[]);
    assert!(error_line(&said).contains("cannot use the store"), "{said:?}");
}
