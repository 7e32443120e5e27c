//! A repeated command or a deleted folder overwrites nothing, and leads to no dead end.

use std::process::Command;

use probity_test_support::{Recorder, Response};
use serde_json::{Value, json};

use super::one_command::run_beside;
use super::up::{Up, succeed};
use crate::harness::wait_for;

fn request(up: &Up, path: &str, options: &[&str]) -> String {
    let url = format!("http://127.0.0.1:{}{path}", up.http);
    let output = Command::new("curl").args(["-s", &url]).args(options).output().expect("curl");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn post(up: &Up, route: &str, mut body: Value) -> String {
    body["namespace"] = json!("default");
    let options = ["-H", "Content-Type: application/json", "-d", &body.to_string()];
    request(up, &format!("/api/v1/{route}"), &options)
}

#[test]
fn receiver_that_the_form_rejects_gets_only_the_test_and_leaves_nothing() {
    if crate::harness::skip_without("curl") {
        return;
    }
    let up = Up::new();
    let broken = || Recorder::answering(|_| Response::new(500, ""));
    let (site, wrong, hook) = (broken(), broken(), Recorder::start());
    let url = |server: &Recorder| format!("http://{}/hook", server.address);
    let has_alert = |body: &Value| body.to_string().contains("checkout");
    let _server = up.start(&[]);
    let definition = json!({
        "apiVersion": "probity/v1", "kind": "Probe", "metadata": {"name": "checkout"},
        "spec": {
            "target": url(&site), "interval": "1s", "timeout": "500ms",
            "alerts": [{"downFor": "2s"}],
        },
    });
    post(&up, "probe-edits", json!({"definition": definition.to_string()}));
    post(&up, "receiver-additions", json!({"name": "hook", "url": url(&hook)}));
    wait_for("the alert", || hook.requests().iter().map(|sent| sent.json()).find(has_alert));
    let secrets = || std::fs::read_dir(up.path("data/secrets")).expect("a folder").count();
    let before = secrets();

    let said = post(&up, "receiver-additions", json!({"name": "wrong", "url": url(&wrong)}));

    assert!(said.contains("nothing was added"), "{said}");
    assert_eq!(wrong.requests().len(), 1);
    assert_eq!(secrets(), before);
    let audit = succeed(&up.admin(), &["get", "audit", "-o", "json"]);
    assert!(!audit.contains("Receiver/wrong"), "the receiver was stored: {audit}");
}

#[test]
fn add_spares_the_work_of_forms_while_up_is_stopped() {
    if crate::harness::skip_without("curl") {
        return;
    }
    let up = Up::new();
    let site = Recorder::start();
    let [target, chat, other] =
        ["", "a", "b"].map(|path| format!("http://{}/{path}", site.address));
    let head = "apiVersion: probity/v1\nkind: Probe\nmetadata: {name: localhost}";
    let definition = format!("{head}\nspec: {{target: '{target}', interval: 7s}}");
    let list = up.path("data/coordinator/names.json");
    let mut server = up.start(&[]);
    post(&up, "probe-edits", json!({"definition": definition}));
    post(&up, "receiver-additions", json!({"name": "notify", "url": chat}));
    let twice = post(&up, "receiver-additions", json!({"url": chat}));
    assert!(twice.contains("has this URL already"), "{twice}");
    wait_for("the list", || std::fs::read_to_string(&list).ok()?.find("notify"));
    server.stop();

    for (url, line) in [
        (&chat, "exists already, and stays as it is"),
        (&chat, "Receiver notify has this URL already"),
        (&other, "Wrote monitoring/notify-2.yaml:"),
        (&other, "Alerts also go to these receivers: notify."),
    ] {
        let (_, said) =
            run_beside(&up, &["add", &target, "--notify", url, "--secrets-dir=data/secrets"]);
        assert!(said.contains(line), "{said}");
    }

    std::fs::remove_file(list).expect("a file");
    let server = up.start(&[&target]);
    server.wait_for_line("localhost.yaml is not applied");
    let probe = up.admin().json(&["get", "probe", "localhost"]).expect("a probe");
    assert_eq!(probe["spec"]["interval"], "7s");
}

#[test]
fn resources_of_a_deleted_folder_keep_their_names_and_can_be_deleted() {
    if crate::harness::skip_without("curl") {
        return;
    }
    let up = Up::new();
    let site = Recorder::start();
    let [target, chat, other] =
        ["", "a", "b"].map(|path| format!("http://{}/{path}", site.address));
    let server = up.start(&[&target, "--notify", &chat]);

    std::fs::remove_dir_all(up.path("monitoring")).expect("a folder");

    wait_for("the receiver's note", || request(&up, "/alerting", &[]).find("in no file now"));
    assert!(request(&up, "/probes/default/localhost", &[]).contains("Delete this probe"));
    for name in ["probe/localhost", "receiver/notify"] {
        let said = up.admin().run(&["describe", name]);
        assert!(said.err.contains(&format!("`probity delete {name} -n default`")), "{said:?}");
    }
    run_beside(&up, &["add", "--notify", &other, "--secrets-dir=data/secrets"]);
    server.wait_for_line("receiver/notify-2 created");
    let answer = post(&up, "receiver-removals", json!({"name": "notify"}));
    assert!(answer.contains("Deleted notify"), "{answer}");
}

#[test]
fn repeated_command_tells_the_result_of_a_drill() {
    let up = Up::new();
    let site = Recorder::start();
    let target = format!("tcp://{}", site.address);
    let mut first = up.start(&[&target]);
    wait_for("the drill", || up.admin().json(&["get", "drill", "localhost"]));
    first.stop();

    let second = up.start(&[&target, "--notify", &format!("http://{}/a", site.address)]);

    second.wait_for_line("failure modes would page");
}

#[test]
fn chat_can_be_tested_right_after_a_page() {
    let up = Up::new();
    let chat = Recorder::start();
    let down = super::up::probe("down", crate::harness::free_ports(1)[0]);
    up.write("resources/down.yaml", &down.replace("tcp: {}", "tcp: {}, alerts: [{downFor: 2s}]"));
    let _server = up.start(&["--notify", &format!("http://{}/a", chat.address), "--format=ntfy"]);

    wait_for("the page", || chat.requests().into_iter().find(|got| !got.path.contains("TEST")));

    succeed(&up.admin(), &["receiver", "test", "notify"]);
}

#[test]
fn rules_of_the_demo_do_not_stay_for_a_real_probe() {
    let up = Up::new();
    up.start(&["--demo"]).stop();
    up.write("resources/shop.yaml", &up.probe("shop-http"));

    let server = up.start(&[]);

    let left = [["probe", "shop-http"], ["slo", "shop-availability"], ["scenario", "shop-cut"]]
        .map(|[kind, name]| up.admin().run(&["get", kind, name]).code == 0);
    assert_eq!(left, [true, false, false], "{}", server.log());
    assert!(!server.log().contains("stays"), "{}", server.log());
}

#[test]
fn add_says_how_to_apply_a_folder_that_up_does_not_read() {
    let up = Up::new();
    let site = Recorder::start();
    let target = format!("tcp://{}", site.address);
    let _server = up.start(&[]);

    for flag in ["-otable", "-ojson", &format!("--server={}", up.admin().server)] {
        let (code, said) = run_beside(&up, &["add", &target, "--dir", "other", flag]);

        assert_eq!(code, 0, "{said}");
        assert_eq!(said.matches("does not read other").count(), 1, "{said}");
        assert!(said.contains("apply -f other"), "{said}");
    }
}
