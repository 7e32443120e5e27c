//! `up -f` follows its files, and its first screen stays short.

use nix::sys::signal::Signal;

use super::up::{Up, good_runs, probe, succeed};
use crate::harness::{answers_text, free_ports, quick_slo, wait_for};

#[test]
fn changed_files_are_applied_and_missing_resources_are_named() {
    let up = Up::new();
    let mut server = up.start(&[]);
    up.admin().apply(up.dir.path(), &up.probe("manual"));

    std::fs::create_dir(up.path("resources/shop")).expect("a directory");
    up.write("resources/shop/a.yaml", &(up.probe("web") + &up.probe("old")));
    server.wait_for_line("probe/old created");
    up.write("next", &up.probe("web"));
    std::fs::rename(up.path("next"), up.path("resources/shop/a.yaml")).expect("renamed");

    let line = server.wait_for_line("no longer in the files");
    assert!(line.contains("delete probe old -n default"), "{line}");
    assert_eq!(server.stop(), 0);
    let mut server = up.start(&[]);
    assert!(server.log().contains("delete probe old -n default"), "{}", server.log());

    succeed(&up.admin(), &["delete", "probe", "old", "web"]);
    up.admin().wait_json("the difference", &["status"], |all| all["differingFiles"].is_array());
    server.signal(Signal::SIGHUP);
    server.wait_for_line("probe/web created");
    assert!(server.log().contains("overwritten other changes to probe/web"), "{}", server.log());
    assert_eq!(server.stop(), 0);
    assert!(!up.start(&[]).log().contains("no longer"));
}

#[test]
fn mistake_in_a_file_changes_nothing_and_does_not_stop_a_server() {
    let up = Up::new();
    up.write("resources/a.yaml", &up.probe("web"));
    let mut server = up.start(&[]);

    up.write("resources/a.yaml", &(up.probe("new") + &up.probe("web").replace("1s", "soon")));

    server.wait_for_line("resources/a.yaml:10:");
    assert_eq!(up.admin().run(&["get", "probe", "new"]).code, 1);
    let warns = |answer: &serde_json::Value| answer.to_string().contains("reload failed");
    up.admin().wait_json("the ticket", &["get", "alerts"], |all| {
        all.to_string().contains("files-refused")
    });
    up.admin().wait_json("the warning", &["status"], warns);
    server.kill9();
    let server = up.start(&[]);
    server.wait_for_line("could not apply the files");
    good_runs(&up.admin(), "web");
    up.write("resources/a.yaml", &up.probe("new"));
    server.wait_for_line("probe/new renamed");
    up.admin().wait_json("the end of the warning", &["status"], |status| !warns(status));
}

#[test]
fn many_probes_and_slos_are_counted_on_the_first_screen() {
    let (up, closed) = (Up::new(), free_ports(1)[0]);
    let mut text = probe("bad-1", closed) + &probe("bad-2", closed);
    for i in 0..21 {
        let slo = quick_slo(&format!("n{i}"), "web", "web");
        text += &up.probe(&format!("web, namespace: n{i}")).replace("1s", "1h");
        text += &format!("---\n{slo}");
    }
    up.write("resources/a.yaml", &text);

    let screen = up.start(&[]).log();

    for part in ["23 probes: ", "2 probes, such as bad-1: connect", "21 SLOs: "] {
        assert!(screen.contains(part), "{part:?} is not in {screen}");
    }
    assert!(!screen.contains("MISSED"), "{screen}");
}

#[test]
fn probe_without_an_alert_for_outages_or_without_a_file_is_flagged() {
    let up = Up::new();
    let server = up.start(&[]);
    let wait_for_flag = |text: &str| {
        up.admin().wait_json(text, &["status"], |status| status.to_string().contains(text));
        wait_for("the overview", || answers_text(up.http, "/")?.find(text));
    };

    let only_slow = up.probe("web").replace("tcp:", "alerts: [{slowerThan: 900ms}], tcp:");
    up.write("resources/a.yaml", &only_slow);
    server.wait_for_line("nobody will be notified when web is down");
    wait_for_flag("nobody will be notified when web is down");

    std::fs::remove_file(up.path("resources/a.yaml")).expect("a file");
    wait_for_flag("probity delete probe/web -n default");
    succeed(&up.admin(), &["delete", "probe/web", "-n", "default"]);
    up.admin().wait_json("no flag", &["status"], |status| status["differingFiles"].is_null());
}
