//! One encrypted file brings a server back in another directory.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use probity_test_support::skip_without;

use super::up::{Up, probe, succeed};
use crate::harness::small::SmallDisk;
use crate::harness::{CommandOutput, Recorder, Server, free_ports, probity, wait_for};

const PAGER: &str = "---\napiVersion: probity/v1\nkind: Receiver\nmetadata: {name: pager}\n\
    spec: {webhook: {url: {secretRef: pager-url}}}\n\
    ---\napiVersion: probity/v1\nkind: Route\nmetadata: {name: all}\n\
    spec: {match: {}, receivers: [pager]}\n";
const RESTORE: &str = "restore all.age --identity key.txt --dir new";

fn command(host: &Up, line: &str) -> Command {
    let mut command = probity(&Vec::from_iter(line.split_whitespace()));
    command.current_dir(&host.dir);
    command
}

#[track_caller]
fn run(host: &Up, line: &str, code: i32) -> CommandOutput {
    let said = CommandOutput::from(command(host, line).output().expect("it runs"));
    assert_eq!(said.code, code, "{line}: {said:?}");
    said
}

fn shell(host: &Up, script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).current_dir(&host.dir).output();
    let said = CommandOutput::from(output.expect("sh runs"));
    assert_eq!(said.code, 0, "{script}: {said:?}");
    said.out.trim().to_owned()
}

/// Writes key.txt, and returns its public key.
fn create_key(host: &Up) -> String {
    shell(host, "age-keygen -o key.txt; age-keygen -y key.txt")
}

/// Starts the server in `new` with a command that the restore must have printed.
fn start_restored(host: &Up, restore: &CommandOutput, line: &str) -> Server {
    assert!(restore.out.contains(&format!(" {line}\n")), "{restore:?}");
    let mut start = command(host, line);
    start.current_dir(host.path("new"));
    Server::spawn(start, &host.path("new.log"))
}

#[test]
fn restored_server_pages_for_an_outage_that_a_joined_prober_sees() {
    if skip_without("age") {
        return;
    }
    let old = Up::new();
    let new = Up::new();
    let pager = Recorder::start();
    shell(&old, &format!("mkdir vault; echo http://{}/ > vault/pager-url", pager.address));
    old.write("up.yaml", "secretsDir: vault");
    old.write("resources/pager.yaml", PAGER);
    let mut server = old.start(&["--login", "--prune"]);
    let admin = old.admin();
    let made = admin.json(&["invite", "--zone", "sin", "--url", &admin.server]).expect("made");
    let (_, join) = made["command"].as_str().and_then(|c| c.split_once(' ')).expect("a command");
    let join = command(&new, &format!("{join} --name vps --allow-loopback --data-dir vps"));
    let vps = Server::spawn(join, &new.path("vps.log"));
    vps.wait_for_line("vps has joined");
    run(&old, &format!("backup {} --encrypt-to {}", new.text("all.age"), create_key(&new)), 0);
    assert_eq!(server.stop(), 0);
    drop(old);

    let said = run(&new, &format!("{RESTORE} --listen 127.0.0.1:{}", new.http), 0);

    assert!(said.err.contains("repeat `probity ca revoke`"), "{said:?}");
    assert_eq!(shell(&new, "ls new"), "monitoring\nprobity-data\nup.yaml");
    for name in ["all.age", "new", "new/up.yaml", "new/probity-data/tls/ca.key"] {
        let mode = new.path(name).metadata().expect(name).permissions().mode();
        assert_eq!(mode & 0o077, 0, "{name}");
    }
    let secret =
        shell(&new, "age -d -i key.txt all.age | tar xOf - probity-data/secrets/pager-url");
    assert_eq!(secret, format!("http://{}/", pager.address));
    let server = start_restored(&new, &said, "up --config up.yaml -f monitoring --prune");
    server.wait_for_line("Ctrl-C stops");
    let more = "placement: {zones: [sin]}, alerts: [{downFor: 2s}], tcp:";
    new.write("new/monitoring/a.yaml", &probe("shop", free_ports(1)[0]).replace("tcp:", more));
    wait_for("a page", || pager.bodies().into_iter().find(|b| b.to_string().contains("ProbeDown")));
}

#[test]
fn scheduled_backups_are_complete_and_keep_changes_that_are_newer_than_the_files() {
    if skip_without("age") {
        return;
    }
    let up = Up::new();
    let Some(_disk) = SmallDisk::with_room(&up.path("kept")) else { return };
    shell(&up, "mkdir monitoring");
    let key = create_key(&up);
    up.write("up.yaml", &format!("backups: {{dir: kept, every: 1s, keep: 2, encryptTo: {key}}}"));
    up.write("monitoring/a.yaml", &(up.probe("web") + &up.probe("retired")));
    let mut server = Server::spawn(up.command(&["--prune"]), &up.path("up.log"));
    server.wait_for_line("Ctrl-C stops");
    succeed(&up.admin(), &["delete", "probe", "retired"]);
    assert!(run(&up, "backup manual --data-dir data", 0).out.contains("complete and encrypted"));
    let newest = || shell(&up, "ls kept | grep 'tar.age$' | tail -1");
    let first = wait_for("a backup", || Some(newest()).filter(|name| !name.is_empty()));
    wait_for("the rotation", || (!up.path("kept").join(&first).exists()).then_some(()));
    assert_eq!(server.stop(), 0);
    shell(&up, &format!("mv kept/{} all.age; rm -r data monitoring up.yaml", newest()));

    let said = run(&up, RESTORE, 0);

    let server = start_restored(&up, &said, "up --config up.yaml --prune");
    server.wait_for_line("kept changes to probe/retired");
    succeed(&up.admin(), &["get", "probe", "web"]);
}

#[test]
fn rejected_backup_or_restore_leaves_no_files() {
    if skip_without("age") {
        return;
    }
    let up = Up::new();
    let key = create_key(&up);
    let _server = up.start(&[]);
    run(&up, &format!("backup all.age --encrypt-to {key}"), 0);
    run(&up, "restore all.age -i key.txt --check", 0);
    let before = shell(&up, "age-keygen -o other.txt; head -c -1 all.age > cut.age; ls");

    for (line, code, why) in [
        ("backup all.age --encrypt-to PUBLIC", 1, "exists already"),
        ("backup b.age --encrypt-to PUBLIC --data-dir resources", 1, "cannot find a running"),
        ("backup b.age --encrypt-to AGE-SECRET-KEY-1X", 2, "is not a public key"),
        ("backup b.age --data-dir data", 2, "add --encrypt-to"),
        ("backup list --data-dir data", 2, "use ./list"),
        ("restore all.age", 2, "add --identity"),
        ("restore all.age -i AGE-SECRET-KEY-1X", 2, "name of a file"),
        ("restore all.age -i other.txt", 1, "no key in other.txt"),
        ("restore cut.age -i key.txt", 1, "truncated"),
        ("restore all.age -i key.txt --dir data", 1, "is not empty"),
        ("restore all.age -i key.txt --external-url http://a.invalid", 2, "expected https"),
        ("cluster restore all.age --check", 1, "use `probity restore`"),
    ] {
        let said = run(&up, &line.replace("PUBLIC", &key), code);

        assert!(said.err.contains(why) && !said.err.contains("AGE-SECRET"), "{line}: {said:?}");
        assert_eq!(shell(&up, "ls"), before, "{line}");
    }
}

#[test]
fn backup_without_a_key_warns_and_can_be_restored() {
    let up = Up::new();
    let _server = up.start(&[]);

    for line in ["backup plain --data-dir data", "restore plain --dir new"] {
        let said = run(&up, line, 0);

        assert!(said.err.contains("has no keys, secrets or settings"), "{said:?}");
        let warns = said.err.contains("pauses that you ended later are active again");
        assert_eq!(warns, line.starts_with("restore"), "{said:?}");
    }
    assert!(up.path("new/probity-data/coordinator/coordinator.redb").exists());
}

#[test]
fn coordinator_is_restored_with_its_secrets_and_mail_tokens() {
    if skip_without("age") {
        return;
    }
    let host = Up::new();
    let admin = host.admin();
    let settings = serde_json::json!({
        "cluster": "a", "name": "c1", "dataDir": "c1", "secretsDir": "vault",
        "listen": {"http": format!("127.0.0.1:{}", host.http), "grpc": admin.server},
        "initialMembers": {"c1": admin.server}, "autoMembers": true,
    });
    host.write("coordinator.yaml", &settings.to_string());
    let line = "coordinator --config coordinator.yaml --insecure";
    let mut server = Server::spawn(command(&host, line), &host.path("c1.log"));
    host.write("a.yaml", &host.probe("web"));
    let succeeds = |args: &[&str]| Some(admin.run(args)).filter(|said| said.code == 0);
    wait_for("the cluster", || succeeds(&["apply", "-f", &host.text("a.yaml")]));
    shell(&host, "mkdir vault; echo one > vault/a; echo two > c1/mail-token-a");
    let key = create_key(&host);
    run(&host, &format!("backup all.age --config coordinator.yaml --encrypt-to {key}"), 0);
    assert_eq!(server.stop(), 0);
    shell(&host, "rm -r c1 vault");

    let said = run(&host, RESTORE, 0);

    let _server = start_restored(&host, &said, line);
    wait_for("the probe", || succeeds(&["get", "probe", "web"]));
    let read = shell(&host, "cd new/probity-data; cat secrets/a coordinator/mail-token-a");
    assert_eq!(read, "one\ntwo");
}

#[test]
fn new_cluster_without_secrets_has_a_complete_backup() {
    if skip_without("age") {
        return;
    }
    let host = Up::new();
    let address = super::clusters::host();
    run(&host, &format!("cluster create --hosts {address} --dir c"), 0);
    let config = format!("--config c/{}/coordinator.yaml", address.replace(':', "-"));
    let server = command(&host, &format!("coordinator {config}"));
    let server = Server::spawn(server, &host.path("c1.log"));
    server.wait_for_line("coordinator started");
    let admin = format!("--server {address} --tls-dir c/tls/admin");
    run(&host, &format!("cluster init {admin}"), 0);

    let said = run(
        &host,
        &format!("backup all.age {config} {admin} --encrypt-to {}", create_key(&host)),
        0,
    );

    assert!(said.err.contains("so the backup has no secrets"), "{said:?}");
    run(&host, RESTORE, 0);
    assert!(host.path("new/probity-data/tls/tls.key").exists());
}

#[test]
fn restore_prints_the_prefix_of_the_pagers_keys() {
    let up = Up::new();
    let pager = Recorder::start();
    shell(&up, "mkdir vault; echo 0123456789abcdef0123456789abcdef > vault/key");
    up.write("up.yaml", "secretsDir: vault");
    let spec =
        format!("pagerduty: {{routingKey: {{secretRef: key}}, url: 'http://{}/'}}", pager.address);
    up.write(
        "resources/pager.yaml",
        &PAGER.replace("webhook: {url: {secretRef: pager-url}}", &spec),
    );
    let _server = up.start(&[]);
    run(&up, "backup plain --data-dir data", 0);
    let failing = probe("shop", free_ports(1)[0]).replace("tcp:", "alerts: [{downFor: 2s}], tcp:");
    up.write("resources/shop.yaml", &failing);
    let key =
        wait_for("a page", || Some(pager.bodies().first()?["dedup_key"].as_str()?.to_owned()));

    let said = run(&up, "restore plain --dir new", 0);

    let prefix = said.err.lines().find_map(|line| line.split_once("their keys begin with "));
    let (_, prefix) = prefix.expect("a warning");
    assert!(!prefix.is_empty() && key.starts_with(prefix), "{prefix} and {key}");
}
