//! Tests configuration files: the documented keys, the examples and the errors.
//!
//! `PROBITY_WRITE=1 cargo test --test repository configuration` writes
//! docs/reference/configuration.md. Without `PROBITY_WRITE`, the test fails if that page is
//! outdated.

use std::fmt::Write;
use std::path::PathBuf;

use probity_coordinator::{CoordinatorConfig, config as coordinator};
use probity_host_faults as injector;
use probity_prober::selfcheck::SelfCheckConfig;
use probity_prober::{ProberConfig, config as prober};
use probity_proto::docs::FieldRow;

const INTRODUCTION: &str = "\
# Configuration files

Each server reads a configuration file:

```
probity coordinator --config coordinator.yaml
probity prober --config prober.yaml
probity runner --config runner.yaml
probity injector --config injector.yaml
```

`probity explain coordinator` shows the same keys in a terminal.
The command also takes `prober`, `runner` and `injector`.
An unknown key is an error, which names the line, the column and the known keys.

Write addresses with a port in quotes, for example `\"0.0.0.0:7600\"`.
A duration is a number with a unit, such as `500ms`, `30s` or `1h30m`.
A size is a number with a unit, such as `64MiB`.
";

const END: &str = "
## See also

- [Security](security.md): certificates, tokens, secrets and OpenID providers
- [Limits of files](limits.md): the maximum size of a configuration file
- [Faults on a host](../how-to/faults.md): the injector
- [Probers](../reference/probers.md): labels, placement and the spool
";

/// Returns the section of docs/reference/configuration.md that describes one configuration file,
/// such as `prober.yaml`. The section has an example, then a table of all keys.
fn section(name: &str, example: &str, rows: &[FieldRow]) -> String {
    let mut text = format!("\n## {name}.yaml\n\n```yaml\n{example}```\n\n");
    text.push_str("| Key | Type | Default | Meaning |\n|---|---|---|---|\n");
    let prefix = format!("{name}.");
    for (path, kind, default, meaning) in rows {
        // The first row describes the file.
        let Some(key) = path.strip_prefix(&prefix) else { continue };
        let default = match *default {
            "" | "required" => default.to_string(),
            text if text.contains(' ') => text.to_owned(),
            value => format!("`{value}`"),
        };
        writeln!(text, "| `{key}` | {kind} | {default} | {meaning} |").expect("a string");
    }
    text
}

#[test]
fn page_shows_every_key() {
    let page = [
        INTRODUCTION.to_owned(),
        section("coordinator", coordinator::EXAMPLE, &coordinator::docs()),
        section("prober", prober::EXAMPLE, &prober::docs()),
        section("runner", probity_runner::EXAMPLE, &probity_runner::docs()),
        section("injector", injector::EXAMPLE, &injector::docs()),
        END.to_owned(),
    ]
    .concat();

    crate::generated::check("docs/reference/configuration.md", &page, "configuration");
}

fn file(dir: &tempfile::TempDir, text: &str) -> PathBuf {
    let path = dir.path().join("config.yaml");
    std::fs::write(&path, text).expect("written");
    path
}

#[test]
fn examples_are_valid() {
    let dir = tempfile::tempdir().expect("a directory");

    let coordinator = CoordinatorConfig::load(&file(&dir, coordinator::EXAMPLE), false);
    let prober = ProberConfig::load(&file(&dir, prober::EXAMPLE), false);
    let injector = injector::InjectorConfig::load(&file(&dir, injector::EXAMPLE));
    let runner = probity_runner::RunnerConfig::load(&file(&dir, probity_runner::EXAMPLE));

    assert_eq!(coordinator.map(|c| c.advertise), Ok("c1.example.com:7601".to_owned()));
    assert_eq!(prober.map(|p| p.coordinators.len()), Ok(3));
    assert_eq!(injector.map(|i| i.max_faults), Ok(5));
    assert_eq!(runner.err(), None);
}

#[test]
fn absent_keys_have_the_defaults_of_the_code() {
    let dir = tempfile::tempdir().expect("a directory");
    let text = "coordinators: ['127.0.0.1:7601']\ndataDir: data\nname: p1\n";

    let config = ProberConfig::load(&file(&dir, text), true).expect("valid");

    assert_eq!(config.self_check, SelfCheckConfig::default());
    assert_eq!(config.bodies_bytes_max, None);
    assert_eq!(config.spool_age_max, prober::SPOOL_AGE_MAX);
}

#[test]
fn other_spellings_give_the_same_configuration() {
    let dir = tempfile::tempdir().expect("a directory");
    let plain = "coordinators: ['127.0.0.1:7601']\ndataDir: data\nname: p1\nallowLoopback: true\n\
        labels: {rack: '007', note: ''}\n";
    let other = "\u{feff}---\r\n# first\r\n---\r\ncoordinators: 127.0.0.1:7601\r\n\
        <<: {dataDir: data, name: p0}\r\nname: p1\r\nallowLoopback: Yes\r\n\
        labels: {rack: 007, note: }\r\n---\r\n# last\r\n";
    let load = |bytes: Vec<u8>| {
        let path = dir.path().join("prober.yaml");
        std::fs::write(&path, bytes).expect("written");
        format!("{:?}", ProberConfig::load(&path, true).expect("valid"))
    };

    assert_eq!(load(other.into()), load(plain.into()));
    assert_eq!(load(other.encode_utf16().flat_map(u16::to_le_bytes).collect()), load(plain.into()));
}

#[test]
fn tilde_is_the_home_directory_and_a_port_alone_is_all_addresses() {
    let dir = tempfile::tempdir().expect("a directory");
    let text = "coordinators: ['c1:7601']\ndataDir: ~/probity\ntls: {dir: tls}\n\
        proxies: [{name: a, listen: ':5353', upstream: 'a:53'}]\n";

    let config = ProberConfig::load(&file(&dir, text), false).expect("valid");

    assert_eq!(config.data_dir, std::env::home_dir().expect("a home").join("probity"));
    assert!(config.proxies[0].listen.socket.ip().is_unspecified(), "{:?}", config.proxies);
}

#[test]
fn errors_name_place_key_and_expected_value() {
    let prober = "coordinators: ['127.0.0.1:7601']\ndataDir: data\n";
    let coordinator = "cluster: a\nname: c1\ndataDir: data\n";
    let listen = "listen: {http: '127.0.0.1:1', grpc: '127.0.0.1:2'}\n";
    let table = [
        (format!("{prober}spool: {{maxAge: 5x}}"), "3:17: spool.maxAge: invalid duration \"5x\""),
        (
            format!("{prober}spool: {{maxAg: 5s}}"),
            "3:9: spool.maxAg: unknown field `maxAg`, expected `maxBytes` or `maxAge`",
        ),
        (
            format!("{prober}bodies: {{maxBytes: much}}"),
            "3:20: bodies.maxBytes: invalid size \"much\": expected for example 512, 64KiB, 256MiB",
        ),
        (
            format!("{prober}selfCheck:\n  reach: [gateway]"),
            "4:11: selfCheck.reach[0]: invalid address \"gateway\": expected HOST:PORT",
        ),
        (format!("{prober}allowLoopback: perhaps"), "3:16: allowLoopback: invalid boolean"),
        (format!("{prober}spool: 5"), "3:8: spool: is a single value, expected a mapping"),
        (format!("{prober}listen: {{http: }}"), "3:14: listen.http: has no value, expected text"),
        ("dataDir: data".to_owned(), "1:1: missing field `coordinators`"),
        (
            format!("{coordinator}listen: {{http: here, grpc: '127.0.0.1:2'}}"),
            "4:16: listen.http: invalid address \"here\": expected IP:PORT",
        ),
        (
            format!("{coordinator}{listen}heartbeat: 60s"),
            "5:12: heartbeat: is a single value, expected a mapping",
        ),
        (
            format!("{coordinator}{listen}heartbeat: [{{url: {{secretRef: a}}, every: often}}]"),
            "heartbeat[0].every: invalid duration \"often\"",
        ),
        (
            format!("{coordinator}{listen}heartbeat: {{url: {{secretRef: a}}, every: 5ms}}"),
            "heartbeat.every: 5ms is too short: expected 1s or more",
        ),
        (
            format!("{coordinator}{listen}externalUrl: probity.example.com"),
            "5:14: externalUrl: invalid URL \"probity.example.com\": expected for example https://",
        ),
        (
            format!("{coordinator}{listen}externalUrl: https://me:secret@probity.example.com"),
            "externalUrl: invalid URL: a user or password is not allowed in it",
        ),
        (
            format!("{coordinator}{listen}traceUrl: https://jaeger.example.com/trace/"),
            "{traceId} is missing, expected for example https://jaeger.example.com/trace/{traceId}",
        ),
        (
            format!("{coordinator}{listen}traceGoodRuns: 150%"),
            "traceGoodRuns: invalid percentage \"150%\": expected for example 50%",
        ),
    ];
    check_errors(&table);
}

#[test]
fn backups_need_a_valid_public_key() {
    let listen = "listen: {http: '127.0.0.1:1', grpc: '127.0.0.1:2'}";
    check_errors(&[(
        format!("cluster: a\nname: c1\ndataDir: data\n{listen}\nbackups: {{encryptTo: age1x}}"),
        "backups.encryptTo: key 1 is not a public key",
    )]);
}

#[test]
fn fault_proxies_need_valid_addresses() {
    let prober = "coordinators: ['127.0.0.1:7601']\ndataDir: data\n";
    check_errors(&[
        (
            format!("{prober}proxies: [{{name: a, listen: '53', upstream: 'a:53'}}]"),
            "proxies[0].listen: invalid address \"53\": expected IP:PORT, for example 127.0.0.1:",
        ),
        (
            format!("{prober}toxiproxy: {{listen: '0.0.0.0:8474'}}"),
            "toxiproxy.listen: 0.0.0.0:8474 is not on this host (the API has no passwords)",
        ),
    ]);
}

/// Loads each file, and checks that its error contains the expected text.
fn check_errors(table: &[(String, &str)]) {
    let dir = tempfile::tempdir().expect("a directory");
    let mut wrong = Vec::new();
    for (text, expected) in table {
        let path = file(&dir, text);
        let error = if text.starts_with("cluster") {
            CoordinatorConfig::load(&path, true).err()
        } else {
            ProberConfig::load(&path, true).err()
        };
        let error = error.map(|e| e.to_string()).unwrap_or_default();
        if !error.contains(expected) {
            wrong.push(format!("{text}\nhas the error: {error}\nexpected: {expected}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}
