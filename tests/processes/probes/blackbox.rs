//! Tests that `probity blackbox` runs with the flags of blackbox_exporter's service files.

use std::net::TcpListener;
use std::os::fd::OwnedFd;
use std::process::Command;

use serde_json::Value;

use crate::harness::{Server, answers_text, free_ports, inside, probity, run, wait_for};

const MODULES: &str = "modules:\n  tcp: {prober: tcp}\n  zip: {prober: http, http: {compression: \
    zip}}\n  env: {prober: http, http: {proxy_from_environment: true, \
    skip_resolve_phase_with_proxy: true}}\n";

#[test]
fn flags_of_a_service_file_take_effect() {
    let dir = tempfile::tempdir().expect("a directory");
    let (file, port) = (dir.path().join("blackbox.yml"), free_ports(1)[0]);
    std::fs::write(&file, MODULES).expect("a file");
    let config = format!("--config.file={}", file.display());
    let checked = run(&["blackbox", &config, "--config.check"]);
    assert_eq!(checked.code, 0, "{}", checked.err);
    assert!(checked.err.contains("every probe of module zip will fail"), "{}", checked.err);
    let listen = format!("--web.listen-address=localhost:{port}");
    let flags = "--log.format=json --log.level=warn --log.prober=debug --web.config.file= \
        --web.external-url=https://proxy.test/bb --no-web.systemd-socket \
        --config.enable-auto-reload --config.auto-reload-interval=1";
    let args: Vec<&str> =
        ["blackbox", &config, &listen].into_iter().chain(flags.split(' ')).collect();
    // The exporter is its own proxy.
    let mut command = probity(&args);
    command.env("HTTP_PROXY", format!("127.0.0.1:{port}")).env("NO_PROXY", "other.test");
    let server = Server::spawn(command, &dir.path().join("log"));
    let home = wait_for("the exporter", || answers_text(port, "/"));
    assert!(home.contains("location: https://proxy.test/bb/\r\n"), "{home}");

    for (path, part) in [
        ("/metrics", "HTTP/1.1 404"),
        ("/bb/metrics", "blackbox_exporter_config_last_reload_successful 1"),
        ("/bb", "location: /bb/\r\n"),
        ("/bb/probe?module=zip&target=x", "\nprobe_success 0"),
        ("/bb/probe?module=env&target=shop.test/bb/-/healthy", "\nprobe_success 1"),
    ] {
        let answer = answers_text(port, path).expect(path);
        assert!(answer.contains(part), "{path}: {answer}");
    }
    server.wait_for_line("Probe succeeded");
    let log = server.log();
    let lines = log.lines().map(|line| serde_json::from_str::<Value>(line).expect(line));
    let found: Vec<String> = lines.map(|l| format!("{} {}", l["level"], l["module"])).collect();
    assert_eq!(found, [r#""WARN" "zip""#, r#""ERROR" "zip""#, r#""DEBUG" "env""#], "{log}");

    std::fs::write(&file, "modules: {added: {prober: tcp}}").expect("a file");
    let path = format!("/bb/probe?module=added&target=127.0.0.1:{port}");
    wait_for("the reload", || answers_text(port, &path).filter(|a| a.contains("probe_success 1")));
}

#[test]
fn socket_of_systemd_is_served() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("blackbox.yml");
    std::fs::write(&file, MODULES).expect("a file");
    let config = format!("--config.file={}", file.display());
    let args = ["blackbox", &config, "--web.systemd-socket"];
    let without = run(&args);
    assert!(without.code == 1 && without.err.contains("no socket was passed"), "{}", without.err);

    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = listener.local_addr().expect("its address").port();
    let mut shell = Command::new("sh");
    shell.args(["-c", "LISTEN_FDS=1 LISTEN_PID=$$ exec \"$@\" 3<&0 </dev/null", "sh"]);
    let mut command = inside(shell, &probity(&args));
    command.stdin(OwnedFd::from(listener));
    let server = Server::spawn(command, &dir.path().join("log"));
    let answer = wait_for("the exporter", || answers_text(port, "/-/healthy"));
    assert!(answer.ends_with("Healthy"), "{answer}");
    server.wait_for_line(" level=INFO msg=\"blackbox exporter started\" ");
}
