//! Tests that invalid input gets one clear line and the right exit code, and damages nothing.

use std::io::Write;
use std::net::{TcpListener, TcpStream};

use crate::harness;
use crate::harness::{Client, Server, free_ports, probity, run, wait_for};

fn config(dir: &std::path::Path, http: u16, grpc: u16) -> String {
    let path = dir.join("c1.yaml");
    let text = format!(
        "cluster: test\nname: c1\ndataDir: {}\nlisten: {{http: \"127.0.0.1:{http}\", grpc: \
         \"127.0.0.1:{grpc}\"}}\ninitialMembers: {{c1: \"127.0.0.1:{grpc}\"}}\n",
        dir.join("data").display()
    );
    std::fs::write(&path, text).expect("a file");
    path.display().to_string()
}

/// Checks that the command failed with one line that contains `what`.
fn assert_one_error(said: &harness::CommandOutput, code: i32, what: &str) {
    assert_eq!(said.code, code, "{said:?}");
    let errors: Vec<&str> = said.err.lines().filter(|l| l.starts_with("error: ")).collect();
    assert!(errors.len() == 1 && errors[0].contains(what), "{said:?}");
    assert!(!said.err.contains("panicked"), "{said:?}");
}

#[test]
fn servers_refuse_invalid_configurations_and_stores() {
    let dir = tempfile::tempdir().expect("a directory");
    let ports = free_ports(2);
    let config = config(dir.path(), ports[0], ports[1]);
    let coordinator = ["coordinator", "--insecure", "--config", &config];

    assert_one_error(&run(&["coordinator", "--config", &config]), 2, "tls is not set");

    let held = TcpListener::bind(("127.0.0.1", ports[0])).expect("the port is free");
    assert_one_error(&run(&coordinator), 1, &format!("cannot listen on 127.0.0.1:{}", ports[0]));
    drop(held);

    let mut first = Server::start(&coordinator, &dir.path().join("c1.log"));
    let client = Client { server: format!("127.0.0.1:{}", ports[1]), tls_dir: None };
    let status = wait_for("an answer", || {
        Some(client.run(&["status"])).filter(|s| s.err.contains("not initialised"))
    });
    assert_eq!(status.code, 1);
    assert_eq!(client.run(&["cluster", "init"]).code, 0);

    let others = free_ports(2);
    let second = self::config(dir.path(), others[0], others[1]);
    assert_one_error(
        &run(&["coordinator", "--insecure", "--config", &second]),
        1,
        "is in use by another process",
    );

    for port in &ports {
        let mut stream = TcpStream::connect(("127.0.0.1", *port)).expect("it listens");
        let garbage: Vec<u8> =
            (0..4_096u32).map(|i| (i.wrapping_mul(2_654_435_761) >> 13) as u8).collect();
        let _ = stream.write_all(&garbage);
    }
    client.wait_json("a leader", &["status"], |s| s["leader"].is_object());
    assert_eq!(first.stop(), 0);
    assert!(!first.log().contains("panicked"), "{}", first.log());

    let store = dir.path().join("data/coordinator.redb");
    let whole = std::fs::read(&store).expect("the store");
    std::fs::write(&store, &whole[..5_000]).expect("cut short");
    let second = self::config(dir.path(), others[0], others[1]);
    assert_one_error(&run(&["coordinator", "--insecure", "--config", &second]), 1, "truncated");
    assert_eq!(
        std::fs::read(&store).expect("the store").len(),
        5_000,
        "the damaged store must not be changed"
    );
    std::fs::write(&store, b"no store").expect("garbage");
    assert_one_error(&run(&["coordinator", "--insecure", "--config", &second]), 1, "cannot open");
    assert_eq!(std::fs::read(&store).expect("the store"), b"no store");
}

#[test]
fn file_with_one_mistake_changes_nothing() {
    let dir = tempfile::tempdir().expect("a directory");
    let bad = dir.path().join("bad.yaml");
    let text = "apiVersion: probity/v1\nkind: Probe\nmetadata: {name: a}\nspec:\n  \
        intervall: 5s\n  \
        timeout: 1h\n  target: https://x\n  http: {}\n";
    std::fs::write(&bad, text).expect("a file");
    let path = bad.to_str().expect("a path");
    let said = run(&["validate", "-f", path]);
    assert_eq!(said.code, 1, "{said:?}");
    for line in [
        format!(
            "{path}:5:3: spec.intervall: unknown key \"intervall\" (did you mean \"interval\"?)"
        ),
        format!("{path}:6:12: spec.timeout: 1h is above the interval"),
    ] {
        assert!(said.err.contains(&line), "{line} is not in {said:?}");
    }
    let said =
        run(&["up", "-f", path, "--data-dir", dir.path().join("never").to_str().expect("a path")]);
    assert_eq!(said.code, 1, "{said:?}");
    assert!(!dir.path().join("never").exists(), "nothing was started");
}

#[test]
fn oversized_files_do_not_harm_a_coordinator() {
    let _processors = crate::harness::take_processors();
    let dir = tempfile::tempdir().expect("a directory");
    let ports = free_ports(2);
    let config = config(dir.path(), ports[0], ports[1]);
    let coordinator = ["coordinator", "--insecure", "--config", &config];
    let mut server = Server::start(&coordinator, &dir.path().join("c1.log"));
    let client = Client { server: format!("127.0.0.1:{}", ports[1]), tls_dir: None };
    wait_for("the first command", || {
        Some(client.run(&["cluster", "init"])).filter(|said| said.code == 0)
    });
    let file = |name: &str, text: String| {
        let path = dir.path().join(name);
        std::fs::write(&path, text).expect("a file");
        path.display().to_string()
    };
    // A text of 1 MB with 150,000 aliases that refer to it. Expanded, it would take 150 GB.
    let text = format!("a: &a {}\nb: [{}*a]\n", "x".repeat(1 << 20), "*a,".repeat(150_000));
    let aliases = file("aliases.yaml", text);
    let head = "apiVersion: probity/v1\nkind: Probe\nmetadata: {name: a}\nspec:\n".to_owned();
    let keys =
        file("keys.yaml", head + &(0..90_000).map(|i| format!("  k{i}: 0\n")).collect::<String>());

    std::thread::scope(|scope| {
        let (client, aliases, keys) = (&client, &aliases, &keys);
        for _ in 0..3 {
            scope.spawn(move || {
                let said = client.run(&["apply", "-f", aliases]);
                assert!(said.err.contains("aliases repeat more than 4 MiB of text"), "{said:?}");
            });
            scope.spawn(move || {
                let said = client.run(&["apply", "-f", keys]);
                assert!(said.err.contains("more problems are not shown"), "{said:?}");
            });
        }
        let status = client.run(&["status"]);
        assert_eq!(status.code, 0, "{status:?}");
    });

    assert_eq!(server.stop(), 0, "the coordinator must survive all files");
    assert!(!server.log().contains("panicked"), "{}", server.log());
}

#[test]
fn exit_code_is_2_for_misuse_and_3_without_a_server() {
    let port = free_ports(1)[0];
    let server = format!("127.0.0.1:{port}");
    for (args, code) in [
        (vec!["frobnicate"], 2),
        (vec!["get", "nonsense", "--server", &server], 2),
        (vec!["probe", "ftp://x"], 2),
        (vec!["apply", "-f", "/nowhere/at/all.yaml", "--server", &server], 2),
        (vec!["status", "--server", &server], 3),
        (vec!["explain", "probe.spec.nonsense"], 1),
        (vec!["version"], 0),
    ] {
        let said: harness::CommandOutput = probity(&args).output().expect("probity runs").into();
        assert_eq!(said.code, code, "{args:?}: {said:?}");
    }
}
