//! Further hosts join `up` with the commands that it prints.

use std::process::Command;

use super::clusters::host;
use super::up::{Up, probe, succeed};
use crate::harness::{CommandOutput, Recorder, Server, probity, wait_for};

/// A printed command, for a host whose files are in `dir`.
fn pasted(up: &Up, line: &str, dir: &str) -> Command {
    let mut command = probity(&Vec::from_iter(line.split_whitespace().skip(1)));
    command.args(["--data-dir", &up.text(dir)]);
    command
}

fn start(up: &Up, line: &str, dir: &str) -> Server {
    let log = format!("{dir}.log");
    up.write(&log, "");
    Server::spawn(pasted(up, line, dir), &up.path(&log))
}

#[track_caller]
fn assert_refused(mut command: Command, why: &str) {
    let said = CommandOutput::from(command.output().expect("it runs"));
    assert!(said.code != 0 && said.err.contains(why), "{said:?}");
}

#[test]
fn server_that_cannot_be_joined_says_what_to_change() {
    let up = Up::new();
    for (flags, why) in [(&[][..], "has no login"), (&["--login"], "only on loopback")] {
        let _server = up.start(flags);

        assert_refused(up.admin().command(&["invite", "--zone", "sin"]), why);
        assert_refused(up.admin().command(&["cluster", "grow", "b.invalid"]), "--advertise");
    }
}

#[test]
fn allowed_command_is_stored_and_survives_a_join_without_the_flag() {
    let up = Up::new();
    let _server = up.start(&["--login"]);
    let admin = up.admin();
    let made = admin.json(&["invite", "--zone", "sin", "--url", &admin.server]).expect("made");
    let command = made["command"].as_str().expect("a command");
    let get = ["get", "prober", "vps"];
    for flag in [" --allow-command count-rows", ""] {
        let mut vps = start(&up, &format!("{command} --name vps{flag}"), "vps");
        vps.wait_for_line("vps has joined the zone sin.");

        let written = std::fs::read_to_string(up.path("vps/prober.yaml")).expect("a file");

        assert!(written.contains("count-rows"), "{written}");
        assert_eq!(vps.stop(), 0);
        admin.wait_json("its silence", &get, |prober| prober["status"]["alive"] == false);
    }
}

#[test]
fn invited_host_probes_on_the_terms_of_its_invitation_until_it_is_revoked() {
    let up = Up::new();
    let shop = Recorder::start();
    let web = probe("web", shop.address.port());
    up.write("resources/a.yaml", &web.replace("tcp:", "placement: {zones: [sin]}, tcp:"));
    let _server = up.start(&["--login"]);
    let admin = up.admin();
    let made = admin.json(&["invite", "--zone", "sin", "--url", &admin.server]).expect("made");
    let [id, command] = ["id", "command"].map(|key| made[key].as_str().expect(key));
    let line = |name: &str| format!("{command} --allow-loopback --name {name}");

    assert_refused(pasted(&up, &line("admin"), "vps"), "is in use");
    let mut vps = start(&up, &line("vps"), "vps");

    vps.wait_for_line("vps has joined the zone sin.");
    vps.wait_for_line("1 check works from here.");
    assert_refused(pasted(&up, &line("second"), "second"), "works once");
    assert_eq!(vps.stop(), 0);
    let get = ["get", "prober", "vps"];
    admin.wait_json("its silence", &get, |prober| prober["status"]["alive"] == false);
    let written = std::fs::read_to_string(up.path("vps/prober.yaml")).expect("a file");
    up.write("vps/prober.yaml", &written.replace("zone: sin", "zone: office"));

    let vps = start(&up, &line("vps"), "vps");

    let prober = admin.wait_json("its return", &get, |prober| prober["status"]["alive"] == true);
    assert_eq!(prober["metadata"]["labels"]["zone"], "sin", "{prober}");
    for offer in prober["status"]["capabilities"].as_array().expect("a list") {
        let is_fault = offer["name"].as_str().is_some_and(|name| name.starts_with("fault/"));
        assert!(!is_fault || offer["available"] == false, "{offer}");
    }
    succeed(&admin, &["ca", "revoke", id, "--with-probers"]);
    vps.wait_for_line("was revoked with its invitation");
}

#[test]
fn revoked_grow_line_gives_no_certificate() {
    let up = Up::new();
    let _server = up.start(&["--login"]);
    let admin = up.admin();
    let [b, c] = ["b", "c"].map(|name| format!("{name}={}", host()));
    let grow = Server::spawn(admin.command(&["cluster", "grow", &b, &c]), &up.path("grow.log"));
    let line = grow.wait_for_line("--coordinator");

    succeed(&admin, &["ca", "revoke", &line]);

    assert_refused(pasted(&up, &line, "b"), "-c was revoked");
    assert!(!up.path("b/tls/coordinator/tls.crt").exists());
}

#[test]
fn revoked_name_can_join_again_at_once() {
    let up = Up::new();
    let _server = up.start(&["--login"]);
    let admin = up.admin();

    for dir in ["first", "second", "third"] {
        let made = admin.json(&["invite", "--zone", "sin", "--url", &admin.server]).expect("made");
        let line = format!("{} --name vps", made["command"].as_str().expect("a command"));
        let mut vps = start(&up, &line, dir);
        vps.wait_for_line("vps has joined");
        assert_eq!(vps.stop(), 0);
        let get = ["get", "prober", "vps"];
        admin.wait_json("its end", &get, |prober| prober["status"]["alive"] == false);
        succeed(&admin, &["ca", "revoke", "vps"]);
        succeed(&admin, &["delete", "prober", "vps"]);
    }
}

#[test]
fn joined_host_changes_its_address_with_a_new_line_or_without_a_token() {
    let up = Up::new();
    let _server = up.start(&["--login"]);
    let admin = up.admin();
    let invite = |url: &str| {
        let made = admin.json(&["invite", "--zone", "sin", "--url", url]).expect("made");
        format!("{} --name vps", made["command"].as_str().expect("a command"))
    };
    let web = format!("http://127.0.0.1:{}/", up.http);
    let without_token = format!("probity join {}", admin.server);
    assert_refused(pasted(&up, &without_token, "vps"), "a token is required");

    for line in [invite(&admin.server), invite(&web), without_token] {
        let mut vps = start(&up, &line, "vps");

        vps.wait_for_line("vps has joined the zone sin.");
        assert_eq!(vps.stop(), 0);
        let get = ["get", "prober", "vps"];
        admin.wait_json("its end", &get, |prober| prober["status"]["alive"] == false);
    }
}

#[test]
fn invite_without_a_certificate_names_the_flag() {
    let up = Up::new();
    let _server = up.start(&["--login"]);

    let invite = probity(&["invite", "--zone", "sin", "--server", &up.admin().server]);

    assert_refused(invite, "needs --tls-dir");
}

#[test]
fn terms_of_an_invitation_survive_the_restore_of_an_earlier_backup() {
    let up = Up::new();
    let mut server = up.start(&["--login"]);
    let admin = up.admin();
    succeed(&admin, &["cluster", "backup", &up.text("early.backup")]);
    let made = admin.json(&["invite", "--zone", "sin", "--url", &admin.server]).expect("made");
    let [id, command] = ["id", "command"].map(|key| made[key].as_str().expect(key));
    let line = format!("{command} --name vps");
    let mut vps = start(&up, &line, "vps");
    vps.wait_for_line("vps has joined");
    assert_eq!(vps.stop(), 0);
    probity_rpc::crypto::install();
    let files = probity_rpc::tls::TlsFiles::new(up.path("vps/tls/prober"));
    let renewal = probity_rpc::enrol::renew(std::slice::from_ref(&admin.server), &files);
    tokio::runtime::Runtime::new().expect("a runtime").block_on(renewal).expect("renewed");
    assert_eq!(server.stop(), 0);
    let written = std::fs::read_to_string(up.path("vps/prober.yaml")).expect("a file");
    up.write("vps/prober.yaml", &written.replace("zone: sin", "zone: office"));
    std::fs::remove_dir_all(up.path("data/coordinator")).expect("removed");
    let restored = up.command(&["--restore", "early.backup"]).output().expect("it runs");
    assert!(restored.status.success(), "{restored:?}");

    let _server = up.start(&["--login"]);
    let vps = start(&up, &line, "vps");

    let get = ["get", "prober", "vps"];
    let prober = admin.wait_json("its return", &get, |prober| prober["status"]["alive"] == true);
    assert_eq!(prober["metadata"]["labels"]["zone"], "sin", "{prober}");
    succeed(&admin, &["ca", "revoke", id, "--with-probers"]);
    vps.wait_for_line("was revoked with its invitation");
}

#[test]
fn prober_without_a_name_takes_that_of_its_token() {
    let up = Up::new();
    let _server = up.start(&["--login"]);
    let admin = up.admin();
    up.write("token", &succeed(&admin, &["ca", "token", "--prober", "edge"]));
    let keys = "dataDir: edge, tls: {dir: keys}, selfCheck: {route: false, resolver: false}";
    up.write("prober.yaml", &format!("{{coordinators: ['{}'], {keys}}}", admin.server));
    let mut command = probity(&["prober", "--config", "prober.yaml", "--token-file", "token"]);
    command.current_dir(&up.dir);

    let _prober = Server::spawn(command, &up.path("edge.log"));

    admin.wait_json("edge", &["get", "prober", "edge"], |prober| prober["status"]["alive"] == true);
}

#[test]
fn grown_members_get_the_settings_and_are_not_done_until_they_can_send() {
    let up = Up::new();
    let chat = Recorder::start();
    let url = format!("http://{}/", chat.address);
    std::fs::create_dir_all(up.path("data/secrets")).expect("a directory");
    for name in ["chat", "beat", "unused"] {
        up.write(&format!("data/secrets/{name}"), &url);
    }
    let heartbeat = "heartbeat: {url: {secretRef: beat}}\n";
    up.write("up.yaml", &format!("{heartbeat}traceUrl: 'https://traces.invalid/{{traceId}}'"));
    up.write(
        "resources/a.yaml",
        "apiVersion: probity/v1\nkind: Receiver\nmetadata: {name: chat}\n\
         spec: {webhook: {url: {secretRef: chat}}}",
    );
    let mut server = up.start(&["--login"]);
    let admin = up.admin();
    let hosts = [("b", host()), ("c", host())];
    let [b, c] = hosts.each_ref().map(|(name, address)| format!("{name}={address}"));

    let mut grow = Server::spawn(admin.command(&["cluster", "grow", &b, &c]), &up.path("grow.log"));
    let hosts = hosts.map(|(name, address)| {
        start(&up, &grow.wait_for_line(&format!("--coordinator {address}")), name)
    });
    let copy = |name: &str| {
        let line = grow.wait_for_line(&format!("/{name}/secrets"));
        assert!(Command::new("sh").args(["-c", &line]).status().expect("sh").success(), "{line}");
    };
    copy("b");
    up.write("b/secrets/chat", "not a URL");
    copy("c");
    grow.wait_for_line("waiting for b: receiver default/chat");
    copy("b");

    assert_eq!(wait_for("its end", || grow.ended()), 0, "{}", grow.log());
    assert!(!hosts[0].log().contains("ca sign"), "{}", hosts[0].log());
    for (file, exists) in [("secrets/beat", true), ("secrets/unused", false), ("tls/ca.key", false)]
    {
        assert_eq!(up.path("c").join(file).exists(), exists, "{file}");
    }
    assert_eq!(server.stop(), 0);
    up.write("up.yaml", heartbeat);
    let _server = up.start(&[]);
    let status =
        admin.wait_json("a difference", &["status"], |s| s["differingSettings"].is_array());
    let lines = status["differingSettings"].as_array().expect("a list");
    assert!(matches!(&lines[..], [line] if line.to_string().contains("traceUrl")), "{lines:?}");
    // A new member leads by now, and must be able to issue certificates.
    succeed(&admin, &["ca", "token", "--prober", "edge"]);
}
