//! Tests that a prober's HTTP port follows the same rules as a coordinator's. It requires TLS and a
//! credential, accepts only its own host names, and rejects methods that write.

use std::path::Path;
use std::process::Command;

use probity_test_support::in_own_network;

use crate::harness::{
    NO_SELF_CHECK, Server, answers_text, free_ports, run, skip_without, wait_for,
};

const TOKEN: &str = "0123456789abcdef0123456789abcdef";

fn text(path: &Path) -> String {
    path.display().to_string()
}

/// A running prober that has no coordinator. It uses TLS, and accepts a token from HTTP clients
/// that scrape it.
struct Prober {
    dir: tempfile::TempDir,
    port: u16,
    server: Server,
}

impl Prober {
    fn start() -> Prober {
        Prober::start_with("")
    }

    /// Starts a prober. The argument holds extra lines for its configuration file.
    fn start_with(more: &str) -> Prober {
        let dir = tempfile::tempdir().expect("a directory");
        let (tls, port) = (dir.path().join("tls"), free_ports(1)[0]);
        let said = run(&[
            "ca",
            "init",
            "--dir",
            &text(&tls),
            "--coordinator",
            "c1=127.0.0.1",
            "--prober",
            "e1",
            "--client",
            "prometheus=viewer",
            "--client",
            "otto=viewer:shop",
        ]);
        assert_eq!(said.code, 0, "{said:?}");
        let secrets = dir.path().join("secrets");
        std::fs::create_dir(&secrets).expect("a directory");
        std::fs::write(secrets.join("scrape"), format!("{TOKEN}\n")).expect("a file");
        let config = format!(
            "{NO_SELF_CHECK}\
             name: e1\ncoordinators: [\"127.0.0.1:9\"]\ndataDir: {}\nlisten: {{http: \
             \"127.0.0.1:{port}\"}}\nhttpNames: [edge.example.com]\nhttpToken: {{secretRef: \
             scrape}}\nsecretsDir: {}\ntls: {{dir: {}}}\n{more}",
            text(&dir.path().join("data")),
            text(&secrets),
            text(&tls.join("e1"))
        );
        let file = dir.path().join("e1.yaml");
        std::fs::write(&file, config).expect("a file");
        let log = dir.path().join("e1.log");
        let server = Server::start(&["prober", "--config", &text(&file)], &log);
        let prober = Prober { dir, port, server };
        wait_for("the HTTP port", || (prober.get("/healthz", &[]).0 == 200).then_some(()));
        prober
    }

    /// Sends a GET by curl, as Prometheus would. Returns the status and the output.
    fn get(&self, path: &str, extra: &[&str]) -> (u32, String) {
        let ca = text(&self.dir.path().join("tls/ca.crt"));
        let here = format!("::127.0.0.1:{}", self.port);
        let url = format!("https://probity-prober{path}");
        let fixed = ["-s", "-i", "--max-time", "20", "--cacert", &ca, "--connect-to", &here];
        let output = Command::new("curl").args(fixed).args(extra).arg(url).output();
        let said = String::from_utf8_lossy(&output.expect("curl runs").stdout).into_owned();
        (said.split_whitespace().nth(1).and_then(|s| s.parse().ok()).unwrap_or(0), said)
    }

    fn get_as(&self, name: &str) -> (u32, String) {
        let dir = self.dir.path().join("tls").join(name);
        let (cert, key) = (text(&dir.join("tls.crt")), text(&dir.join("tls.key")));
        self.get("/metrics", &["--cert", &cert, "--key", &key])
    }
}

#[test]
fn prober_port_needs_tls_and_a_credential() {
    if skip_without("curl") {
        return;
    }
    let prober = Prober::start();
    let bearer = |token: &str| format!("Authorization: Bearer {token}");
    let metric = "probity_prober_connected";

    let (status, said) = prober.get("/metrics", &[]);
    assert!(status == 401 && !said.contains(metric), "without a credential: {said}");
    let (status, said) = prober.get("/metrics", &["-H", &bearer("wrong")]);
    assert!(status == 401 && !said.contains(metric), "with a wrong token: {said}");
    let (status, said) = prober.get_as("otto");
    assert!(status == 403 && said.contains("needs viewer of the whole cluster"), "{said}");

    let (status, said) = prober.get_as("prometheus");
    assert!(status == 200 && said.contains(metric), "with a viewer's certificate: {said}");
    let (status, said) = prober.get("/metrics", &["-H", &bearer(TOKEN)]);
    assert!(status == 200 && said.contains(metric), "with the token: {said}");
    let headers = said.to_ascii_lowercase();
    assert!(headers.contains("x-content-type-options: nosniff"), "{said}");

    for (host, wanted) in [("evil.example", 421), ("edge.example.com", 200)] {
        let host = format!("Host: {host}");
        let (status, said) = prober.get("/metrics", &["-H", &bearer(TOKEN), "-H", &host]);
        assert_eq!(status, wanted, "{host}: {said}");
    }
    let (status, said) = prober.get("/metrics", &["-H", &bearer(TOKEN), "-X", "POST"]);
    assert_eq!(status, 405, "{said}");
    let plain = answers_text(prober.port, "/metrics").unwrap_or_default();
    assert!(!plain.contains(metric), "in plain text: {plain}");
    assert!(!prober.server.log().contains(TOKEN), "{}", prober.server.log());
}

/// Starts a prober with the endpoints of blackbox_exporter. Keep the file while the prober runs.
fn start_with_blackbox() -> (Prober, tempfile::NamedTempFile) {
    let modules = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(modules.path(), "modules: {tcp: {prober: tcp}}\n").expect("written");
    (Prober::start_with(&format!("blackbox: {{config: {}}}\n", text(modules.path()))), modules)
}

/// Asserts that the address policy stops a probe of `target`.
fn assert_not_allowed(prober: &Prober, target: &str) {
    let path = format!("/probe?module=tcp&debug=true&target={target}");
    let (status, said) =
        prober.get(&path, &["-g", "-H", &format!("Authorization: Bearer {TOKEN}")]);
    assert!(status == 200 && said.contains("\nprobe_success 0"), "{target}: {said}");
    assert!(said.contains("is not allowed"), "{target}: {said}");
}

#[test]
fn blackbox_port_probes_only_allowed_addresses_for_known_clients() {
    if skip_without("curl") {
        return;
    }
    let (prober, _modules) = start_with_blackbox();
    let port = prober.port;
    let (status, said) = prober.get(&format!("/probe?module=tcp&target=127.0.0.1:{port}"), &[]);
    assert!(status == 401 && !said.contains("probe_success"), "without a credential: {said}");

    for host in ["127.0.0.1", "[::1]", "[::ffff:127.0.0.1]"] {
        assert_not_allowed(&prober, &format!("{host}:{port}"));
    }
    let (status, said) = prober.get("/-/reload", &["-X", "POST"]);
    assert_eq!(status, 401, "{said}");
}

#[test]
fn blackbox_port_does_not_probe_link_local_addresses() {
    if skip_without("curl") {
        return;
    }
    in_own_network(|| {
        let (prober, _modules) = start_with_blackbox();
        assert_not_allowed(&prober, "169.254.77.7:80");
    });
}

#[test]
fn prober_refuses_a_port_that_would_be_open_to_others() {
    let dir = tempfile::tempdir().expect("a directory");
    let check = |more: &str| {
        let file = dir.path().join("e1.yaml");
        let data = text(&dir.path().join("e1"));
        let config =
            format!("name: e1\ncoordinators: [\"127.0.0.1:9\"]\ndataDir: {data}\n{more}\n");
        std::fs::write(&file, config).expect("a file");
        run(&["prober", "--check", "--insecure", "--config", &text(&file)])
    };
    std::fs::write(dir.path().join("short"), "abc").expect("a file");
    let secrets = text(dir.path());
    for (more, problem) in [
        ("listen: {http: \"0.0.0.0:7602\"}".to_owned(), "listen.http: 0.0.0.0:7602 is not on this"),
        ("httpToken: {secretRef: x}".to_owned(), "httpToken needs secretsDir"),
        (format!("secretsDir: {secrets}\nhttpToken: {{secretRef: x}}"), "cannot read"),
        (format!("secretsDir: {secrets}\nhttpToken: {{secretRef: short}}"), "want at least 16"),
        (format!("secretsDir: {secrets}\nhttpToken: {{secretRef: ../x}}"), "not a valid name"),
    ] {
        let said = check(&more);
        assert!(said.code == 2 && said.err.contains(problem), "{more}: {said:?}");
    }
    let said = check(&format!("listen: {{http: \"127.0.0.1:{}\"}}", free_ports(1)[0]));
    assert_eq!(said.code, 0, "{said:?}");
}
