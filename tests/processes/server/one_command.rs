//! `add` and `up TARGET` write files that work, and `up --prune` deletes only what they created.

use std::os::unix::fs::PermissionsExt;

use probity_test_support::{Recorder, Response};

use super::up::{Up, succeed};
use crate::harness::{probity, wait_for};

/// Runs a command in the directory of `up`, and returns its exit code and all its output.
pub(super) fn run_beside(up: &Up, args: &[&str]) -> (i32, String) {
    let output = probity(args).current_dir(&up.dir).output().expect("it runs");
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code().expect("an exit code"), said)
}

#[test]
fn one_command_writes_files_tests_the_receiver_and_can_run_again() {
    let (up, chat) = (Up::new(), Recorder::start());
    let site = Recorder::answering(|_| Response::new(200, "<title>Example Shop</title>"));
    let target = format!("http://{}/", site.address);
    let hook = format!("http://{}/s3cret-path", chat.address);
    let args = [&*target, "--notify", &hook, "--slo", "99.9", "--login"];

    let mut server = up.start(&args);

    server.wait_for_line("Sent a test message to the webhook.");
    assert!(chat.count("/s3cret-path") > 0);
    let secret = up.path("data/secrets/notify-url").metadata().expect("a secret");
    assert_eq!(secret.permissions().mode() & 0o777, 0o600);
    let (code, said) = run_beside(&up, &["get", "slo", "localhost-availability"]);
    assert_eq!(code, 0, "a command in this directory needs no flag: {said}");
    server.wait_for_line("failure modes would page");
    assert_eq!(server.stop(), 0);
    assert!(!server.log().contains("s3cret"), "{}", server.log());
    up.start(&args).wait_for_line("No new file was needed.");
}

#[test]
fn add_overwrites_nothing_and_writes_nothing_after_a_mistake() {
    let up = Up::new();
    let target = format!("http://{}", Recorder::answering(|_| Response::new(500, "")).address);
    let count = || up.path("resources").read_dir().expect("a directory").count();
    up.write("resources/localhost.yaml", "# mine\n");
    up.write("urls.txt", &format!("{target}\nour shop\n"));

    let (code, said) = run_beside(&up, &["add", "urls.txt", "--dir", "resources"]);
    assert!(code == 2 && said.contains("urls.txt:2: ") && count() == 1, "{said}");

    let (code, said) = run_beside(&up, &["add", &target, "--dir", "resources"]);
    assert!(code == 0 && said.contains("plain probe") && count() == 2, "{said}");
    assert_eq!(std::fs::read(up.path("resources/localhost.yaml")).expect("a file"), b"# mine\n");
}

#[test]
fn prune_deletes_only_what_the_files_created() {
    let up = Up::new();
    let exists = |kind, name| up.admin().run(&["get", kind, name]).code == 0;
    let replace = |text: &str| {
        up.write("next", text);
        std::fs::rename(up.path("next"), up.path("resources/a.yaml")).expect("renamed");
    };
    replace(&up.probe("web"));
    let server = up.start(&["--prune"]);
    up.admin().apply(up.dir.path(), &(up.probe("manual") + &up.probe("adopted")));
    let old = up.probe("old").replace("tcp:", "slo: 99%, tcp:");
    replace(&(up.probe("web") + &up.probe("adopted") + &old));
    server.wait_for_line("probe/old created");

    replace(&up.probe("web").replace("1s", "soon"));
    server.wait_for_line("could not apply the files");
    replace("# nothing\n");
    server.wait_for_line("--prune deletes nothing");
    server.wait_for_line("delete probe adopted old web");
    replace(&up.probe("web"));

    server.wait_for_line("slo/old-availability deleted");
    let left = ["old", "web", "manual", "adopted"].map(|name| exists("probe", name));
    assert_eq!(left, [false, true, true, true]);
}

#[test]
fn file_with_an_slo_has_its_own_rules_and_can_be_deleted_alone() {
    let (up, site) = (Up::new(), Recorder::start());
    for path in ["a", "b"] {
        let target = format!("http://{}/{path}", site.address);
        let (code, said) =
            run_beside(&up, &["add", &target, "--slo", "99.9", "--dir", "resources"]);
        assert_eq!(code, 0, "{said}");
    }
    let server = up.start(&["--prune"]);

    std::fs::remove_file(up.path("resources/localhost-a.yaml")).expect("a file");

    server.wait_for_line("burnratepolicy/localhost-a-availability deleted");
    let rules = succeed(&up.admin(), &["slo", "explain", "localhost-b-availability"]);
    assert!(rules.contains("ticket-6h") && !rules.contains("page-6h"), "{rules}");
}

#[test]
fn slo_of_a_probe_goes_with_its_field_and_spares_a_written_one() {
    let up = Up::new();
    let _server = up.start(&[]);
    let admin = up.admin();
    let with_slo = up.probe("web").replace("tcp:", "slo: 99%, tcp:");
    admin.apply(up.dir.path(), &with_slo);
    let copy = succeed(&admin, &["get", "slo", "web-availability", "-o", "yaml"]);
    assert!(admin.run(&["delete", "slo", "web-availability"]).err.contains("belongs to probe"));

    admin.apply(up.dir.path(), &up.probe("web"));
    assert_eq!(admin.run(&["get", "slo", "web-availability"]).code, 1);

    admin.apply(up.dir.path(), &copy.replace("probity/probe", "note"));
    up.write("web.yaml", &with_slo);
    assert!(admin.run(&["apply", "-f", &up.text("web.yaml")]).err.contains("does not belong"));
}

#[test]
fn drill_on_one_host_cuts_off_no_zone() {
    let up = Up::new();
    up.write("resources/a.yaml", &up.probe("web"));
    let _server = up.start(&[]);

    succeed(&up.admin(), &["drill", "web", "--quick", "--detach"]);

    let drill = wait_for("the drill", || {
        let status = up.admin().json(&["get", "drill", "web"])?["status"].to_string();
        Some(status).filter(|text| text.contains("refused") || text.contains("\"result\""))
    });
    assert!(!drill.contains("one_zone"), "{drill}");
}

#[test]
fn webhook_sends_secret_headers_only_to_allowed_hosts() {
    let (up, hook) = (Up::new(), Recorder::start());
    let _server = up.start(&[]);
    up.write("data/secrets/key", "k3y-0123456789\n");
    let receiver = format!(
        "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: hook}}\n\
         spec: {{webhook: {{url: 'http://{}/', headers: {{X-Key: Key $(secrets.key)}}}}}}",
        hook.address
    );
    up.admin().apply(up.dir.path(), &receiver);

    succeed(&up.admin(), &["receiver", "test", "hook"]);

    assert!(hook.requests().iter().any(|got| got.header("x-key") == "Key k3y-0123456789"));
    up.write("data/secrets/key.allow", "hosts: [far.test]");
    assert_ne!(up.admin().run(&["receiver", "test", "hook"]).code, 0);
}

#[test]
fn help_lists_each_command_once_and_the_everyday_ones_first() {
    let (_, help) = run_beside(&Up::new(), &["--help"]);

    assert!(help.contains("Start:\n  up "), "{help}");
    assert!(help.lines().count() <= 40, "{help}");
    let mut listed = Vec::new();
    for line in help.lines().filter_map(|line| line.strip_prefix("  ")) {
        let (first, rest) = line.split_once(' ').expect("two columns");
        let is_heading = first.starts_with(char::is_uppercase);
        let names = if is_heading { rest.trim() } else { first };
        listed.extend(names.split(", "));
    }
    for name in probity::command_line().get_subcommands().map(|command| command.get_name()) {
        assert_eq!(listed.iter().filter(|listed| **listed == name).count(), 1, "{name}");
    }
}

#[test]
fn help_hides_superseded_spellings() {
    let (_, help) = run_beside(&Up::new(), &["alert", "--help"]);

    assert!(help.contains("\n  explain "), "{help}");
    assert!(!help.contains("unsilence"), "{help}");
}
