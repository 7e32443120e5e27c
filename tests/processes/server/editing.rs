//! `add`, `edit` and `delete` keep the files and the store of a plain `up` in agreement.

use probity_test_support::{Recorder, skip_without};

use super::one_command::run_beside;
use super::up::{Up, succeed};
use crate::harness::{CommandOutput, Server, probity, wait_for};

const FILE: &str = "monitoring/shop.yaml";

/// With a login, the commands in its directory find this `up` on any port.
pub(super) fn start_plain(up: &Up) -> Server {
    up.write("up.log", "");
    let server = Server::spawn(up.command(&["--login"]), &up.path("up.log"));
    server.wait_for_line("Ctrl-C stops");
    server
}

/// Runs a command that must exit with `code`, and returns its output.
pub(super) fn run_line(up: &Up, line: &str, code: i32) -> String {
    let (found, said) = run_beside(up, &Vec::from_iter(line.split(' ')));
    assert_eq!(found, code, "{line}: {said}");
    said
}

pub(super) fn read(up: &Up, name: &str) -> String {
    std::fs::read_to_string(up.path(name)).expect(name)
}

/// Edits with a script of sed.
fn run_edit(up: &Up, args: &[&str], script: &str) -> CommandOutput {
    let mut command = probity(&["edit"]);
    command.args(args).current_dir(&up.dir).env("TMPDIR", up.dir.path());
    command.env("VISUAL", format!("sed -i.old '{script}'")).output().expect("it runs").into()
}

/// The same, but returns only the error output of a failure.
fn edit(up: &Up, args: &[&str], script: &str) -> Option<String> {
    let said = run_edit(up, args, script);
    (said.code != 0).then_some(said.err)
}

/// Runs a command in a terminal in which the user declines each question. Returns the screen.
fn run_in_terminal(up: &Up, line: &str) -> String {
    let line = format!("{} {line}", probity(&[]).get_program().display());
    let mut command = std::process::Command::new("script");
    up.write("typed", "n\nn\n");
    command.stdin(std::fs::File::open(up.path("typed")).expect("a file"));
    command.args(["-qc", &line, "/dev/null"]).current_dir(&up.dir);
    command.env("TMPDIR", up.dir.path()).env("VISUAL", "sed -i.old s/1s/3s/");
    CommandOutput::from(command.output().expect("script runs")).out
}

fn interval(up: &Up, name: &str) -> serde_json::Value {
    up.admin().json(&["get", "probe", name]).expect("a probe")["spec"]["interval"].clone()
}

#[test]
fn deleted_probe_runs_again_after_add() {
    let up = Up::new();
    let site = Recorder::start();
    let add = format!("add http://{} --name shop", site.address);
    let mut server = start_plain(&up);
    run_line(&up, &add, 0);
    assert!(run_line(&up, "delete shop", 0).contains("still in"));

    run_line(&up, &add, 0);

    run_line(&up, "delete shop", 0);
    server.stop();
    run_line(&up, &add, 0);
    let _server = start_plain(&up);
    run_line(&up, "get probe shop", 0);
}

#[test]
fn add_fails_only_if_up_reads_its_file_and_does_not_apply_it() {
    let up = Up::new();
    let site = Recorder::start();
    let add = format!("add http://{}", site.address);
    let mut server = up.start(&[]);
    assert!(run_line(&up, &add, 0).contains("resources -f monitoring"));
    server.stop();
    let _server = up.start(&["-f", "monitoring"]);
    run_line(&up, &add, 0);

    up.write("resources/a.yaml", &up.probe("web").replace("1s", "soon"));

    assert!(run_line(&up, &format!("{add}/cart"), 1).contains("a.yaml:"));
}

#[test]
fn edit_changes_the_file_and_the_store_or_neither() {
    let up = Up::new();
    let site = Recorder::start();
    let _server = start_plain(&up);
    run_line(&up, &format!("add http://{0} --name shop --notify http://{0}/a", site.address), 0);
    let before = read(&up, FILE);
    for (script, error) in [
        ("s/30s/soon/", "shop.yaml:"),
        ("s/\"shop\"/other/", "cannot rename"),
        ("/downFor/d", "the review failed"),
    ] {
        let said = edit(&up, &["shop"], script).expect(script);
        assert!(said.contains(error) && said.contains("your edit is kept"), "{said}");
        assert_eq!(read(&up, FILE), before);
    }

    assert_eq!(edit(&up, &["probe/shop", "--yes"], "s/30s/20s/"), None);

    assert_eq!(read(&up, FILE), before.replace("30s", "20s"));
    assert_eq!(interval(&up, "shop"), "20s");
}

#[test]
fn reload_after_an_edit_does_not_undo_the_next_command() {
    let up = Up::new();
    let site = Recorder::start();
    let _server = start_plain(&up);
    run_line(&up, &format!("add http://{} --name shop", site.address), 0);
    assert_eq!(edit(&up, &["shop", "--yes"], "s/30s/20s/"), None);

    run_line(&up, "delete shop", 0);

    // `add` returns after a reload.
    run_line(&up, &format!("add http://{}/cart --name cart", site.address), 0);
    run_line(&up, "get probe shop", 1);
}

#[test]
fn edit_changes_a_resource_without_a_file() {
    let up = Up::new();
    let _server = start_plain(&up);
    up.admin().apply(up.dir.path(), &up.probe("manual"));

    assert_eq!(edit(&up, &["probe", "manual", "--yes"], "s/1s/2s/"), None);

    assert_eq!(interval(&up, "manual"), "2s");
}

#[test]
fn delete_removes_the_file_of_a_probe_with_its_policy() {
    let up = Up::new();
    let site = Recorder::start();
    let _server = start_plain(&up);
    run_line(&up, &format!("add http://{} --name shop --slo 99", site.address), 0);
    assert_eq!(edit(&up, &["shop", "--yes"], "s/interval: 30s/interval: 20s/"), None);
    succeed(&up.admin(), &["get", "slo", "shop-availability"]);

    let said = run_line(&up, "delete shop --remove-from-file", 0);

    assert!(said.contains("burnratepolicy/shop-availability deleted"), "{said}");
    assert!(!up.path(FILE).exists());
}

#[test]
fn pause_does_not_hide_a_lost_page() {
    let up = Up::new();
    let site = Recorder::start();
    let _server = start_plain(&up);
    run_line(&up, &format!("add http://{0} --name shop --notify http://{0}/a", site.address), 0);
    run_line(&up, "pause shop --for 1h", 0);

    let said = edit(&up, &["shop"], "/downFor/d").expect("a failure");

    assert!(said.contains("would no longer page anyone"), "{said}");
}

#[test]
fn edit_fails_until_the_secret_allows_the_new_host() {
    let up = Up::new();
    let site = Recorder::start();
    let _server = start_plain(&up);
    let url = format!("http://{}", site.address);
    run_line(&up, &format!("add {url} --name shop -H X-Api-Key:k --notify {url}/a"), 0);
    let script = "s/127.0.0.1/localhost/";

    let said = edit(&up, &["shop"], script).expect("a failure");

    assert!(said.contains("shop-x-api-key.allow on its host add `localhost` to `hosts`"), "{said}");
    up.write("data/secrets/shop-x-api-key.allow", "hosts: [localhost]\n#!route * plaintext");
    assert_eq!(edit(&up, &["shop"], script), None);
}

#[test]
fn plain_up_reports_a_file_without_its_api_version() {
    let up = Up::new();
    std::fs::create_dir(up.path("monitoring")).expect("a directory");
    up.write(FILE, &up.probe("shop"));
    let _server = start_plain(&up);

    up.write(FILE, &up.probe("shop").replace("apiVersion: probity/v1", ""));

    wait_for("the alert with the field", || {
        let alerts = up.admin().json(&["get", "alerts", "-A"])?.to_string();
        alerts.contains("apiVersion: is missing").then_some(())
    });
}

#[test]
fn prune_uses_the_default_folder() {
    let up = Up::new();
    std::fs::create_dir(up.path("monitoring")).expect("a directory");
    up.write(FILE, &[up.probe("shop"), up.probe("cart")].concat());
    let server = Server::spawn(up.command(&["--prune"]), &up.path("up.log"));
    server.wait_for_line("Ctrl-C stops");
    succeed(&up.admin(), &["get", "probe", "cart"]);

    up.write(FILE, &up.probe("shop"));

    wait_for("the deletion", || {
        (up.admin().run(&["get", "probe", "cart"]).code == 1).then_some(())
    });
}

#[test]
fn add_and_delete_need_no_values_of_parameters() {
    let up = Up::new();
    let site = Recorder::start();
    std::fs::create_dir(up.path("monitoring")).expect("a directory");
    up.write(FILE, &up.probe("shop").replace("1s", "$(params.every)"));
    run_line(&up, &format!("add http://{}/a --name a", site.address), 0);
    let server = Server::spawn(up.command(&["--login", "--set", "every=1s"]), &up.path("up.log"));
    server.wait_for_line("Ctrl-C stops");

    run_line(&up, &format!("add http://{}/b --name b", site.address), 0);
    let said = run_line(&up, &format!("delete -f {FILE}"), 0);

    assert!(said.contains("probe/shop deleted"), "{said}");
}

#[test]
fn add_names_the_file_of_an_existing_credential() {
    let up = Up::new();
    let site = Recorder::start();
    let add = format!("add http://{} --name shop -H X-Api-Key:", site.address);
    run_line(&up, &format!("{add}old"), 0);

    let said = run_line(&up, &format!("{add}new"), 1);

    assert!(said.contains("secrets/shop-x-api-key\n"), "{said}");
}

#[test]
fn delete_asks_nothing_and_prints_the_command_that_removes_the_file() {
    if skip_without("script") {
        return;
    }
    let up = Up::new();
    let site = Recorder::start();
    let _server = start_plain(&up);
    run_line(&up, &format!("add http://{} --name shop --slo 99", site.address), 0);

    let screen = run_in_terminal(&up, "delete probe shop");

    assert!(screen.contains("deleted") && !screen.contains("[y/N]"), "{screen}");
    let advice = "delete probe shop -n default --remove-from-file";
    assert!(screen.contains(advice), "{screen}");
    run_line(&up, "delete probe shop typo --remove-from-file", 1);
    assert!(up.path(FILE).exists());
    run_line(&up, advice, 0);
    assert!(!up.path(FILE).exists());
}

#[test]
fn edit_reviews_the_resources_that_it_removes() {
    let up = Up::new();
    let site = Recorder::start();
    let _server = start_plain(&up);
    run_line(&up, &format!("add http://{0} --name shop --notify http://{0}/a", site.address), 0);
    let before = read(&up, "monitoring/notify.yaml");
    let without_route = "/^---/,$d";

    let said = edit(&up, &["receiver/notify"], without_route).expect("a failure");

    assert!(said.contains("FAILED") && said.contains("no longer page"), "{said}");
    assert_eq!(read(&up, "monitoring/notify.yaml"), before);
    let said = edit(&up, &["route/notify"], "1,/^---/d").expect("a failure");
    assert!(said.contains("1 problem"), "the route needs its receiver: {said}");
    let said = run_edit(&up, &["receiver/notify", "--yes"], without_route);
    assert!(said.code == 0 && said.err.contains("delete route/notify -n default"), "{said:?}");
    run_line(&up, "get route notify", 0);
}

#[test]
fn edit_warns_before_it_overwrites_a_newer_apply() {
    if skip_without("script") {
        return;
    }
    let up = Up::new();
    std::fs::create_dir(up.path("monitoring")).expect("a directory");
    up.write(FILE, &up.probe("shop"));
    up.write("monitoring/cart.yaml", &up.probe("cart"));
    let mut server = start_plain(&up);
    let apply = |name| up.admin().apply(up.dir.path(), &up.probe(name).replace("1s", "2s"));
    apply("shop");
    apply("cart");

    let screen = run_in_terminal(&up, "edit shop");

    assert!(screen.contains("Overwrite the stored changes? [y/N]"), "{screen}");
    assert_eq!(interval(&up, "shop"), "2s");
    let said = run_edit(&up, &["shop"], "s/1s/3s/");
    assert!(said.err.contains("overwrites a change to probe/shop"), "{said:?}");
    assert!(said.err.contains("\"2s\"") && !said.err.contains("probe/cart"), "{said:?}");
    assert_eq!(interval(&up, "shop"), "3s");
    assert!(!run_edit(&up, &["shop"], "s/3s/4s/").err.contains("overwrites"));
    server.stop();
    let _server = up.start(&["-f", "monitoring"]);
    apply("cart");
    let said = run_edit(&up, &["shop"], "s/4s/5s/");
    assert!(said.err.contains("overwrites a change to probe/cart"), "{said:?}");
}
