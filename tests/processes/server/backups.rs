//! Backups rotate, and bring the history back.

use std::collections::BTreeSet;
use std::process::Command;

use probity_test_support::skip_without;

use super::up::{Up, good_runs, succeed};
use crate::harness::small::SmallDisk;
use crate::harness::{CommandOutput, answers_text, wait_for};

fn files(up: &Up, dir: &str, suffix: &str) -> BTreeSet<String> {
    let entries = std::fs::read_dir(up.path(dir)).into_iter().flatten().flatten();
    entries.flat_map(|e| e.file_name().into_string()).filter(|n| n.ends_with(suffix)).collect()
}

/// Runs the probe `web` with a clock that is two days behind. The next start moves these runs into
/// history files.
fn probe_in_the_past(up: &Up) {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/support/clock.c");
    let built =
        Command::new("cc").args(["-shared", "-fPIC", source, "-o", &up.text("clock.so")]).status();
    assert!(built.expect("cc runs").success());
    let mut command = up.command(&[]);
    command.env("LD_PRELOAD", up.path("clock.so")).env("CLOCK_BEHIND_SECONDS", "172800");
    up.write("resources/a.yaml", &up.probe("web"));
    let mut server = up.spawn(command);
    good_runs(&up.admin(), "web");
    assert_eq!(server.stop(), 0);
}

fn oldest_good_runs(up: &Up) -> u64 {
    let args = ["history", "web", "--since", "3d", "--step", "1h"];
    let history = up.admin().json(&args).expect("the history");
    assert_eq!(history["missingFiles"], 0);
    let hours = history["total"]["good"].as_array().expect("counts");
    hours.iter().take(48).filter_map(|good| good.as_u64()).sum()
}

#[test]
fn backups_rotate_and_restore_the_history() {
    if skip_without("cc") {
        return;
    }
    let up = Up::new();
    let Some(_disk) = SmallDisk::with_room(&up.path("backups")) else { return };
    probe_in_the_past(&up);
    up.write("up.yaml", "backups: {dir: backups, every: 1s, keep: 2}");
    let mut server = up.start(&[]);
    wait_for("a history file", || files(&up, "data/coordinator/history", ".segment").pop_first());
    let good = oldest_good_runs(&up);
    assert!(good > 0);
    let backups = || files(&up, "backups", ".backup");
    let first = wait_for("a backup", || backups().pop_last());
    wait_for("the rotation", || Some(backups()).filter(|b| b.len() == 2 && !b.contains(&first)));
    for _ in 0..3 {
        succeed(&up.admin(), &["cluster", "backup", &up.text("manual"), "--keep", "2"]);
    }
    assert_eq!(files(&up, "manual", "").len(), 2);
    assert_eq!(server.stop(), 0);

    for dir in ["backups", "manual"] {
        let before = backups();
        let newest = format!("{dir}/{}", files(&up, dir, ".backup").last().expect("a backup"));
        let restore =
            || CommandOutput::from(up.command(&["--restore", &newest]).output().expect("run"));
        succeed(&up.admin(), &["cluster", "restore", &up.text(&newest), "--check"]);
        assert!(restore().err.contains("exists already"));
        std::fs::remove_dir_all(up.path("data")).expect("removed");

        let said = restore();

        assert!(said.code == 0 && said.err.contains("repeat `probity ca revoke`"), "{said:?}");
        let _server = up.start(&[]);
        assert_eq!(oldest_good_runs(&up), good, "{dir}");
        wait_for("new backups", || backups().difference(&before).nth(1).cloned());
        assert!(backups().is_superset(&before), "the backups of the lost server stay");
    }
}

#[test]
fn backup_is_skipped_on_a_full_volume_and_the_latest_stays() {
    let up = Up::new();
    let Some(_disk) = SmallDisk::mount(&up.path("backups"), "8m") else { return };
    up.write("up.yaml", "backups: {dir: backups, every: 1s, keep: 1}");
    let _server = up.start(&[]);
    wait_for("a backup", || files(&up, "backups", ".backup").pop_last());

    std::fs::write(up.path("backups/other"), vec![1_u8; 7 << 20]).expect("a large file");

    let status = || up.admin().run(&["status"]).out;
    wait_for("the ticket", || status().contains("less than a quarter").then_some(()));
    assert_eq!(files(&up, "backups", ".backup").len(), 1);
    assert!(up.path("backups/other").exists());
}

#[test]
fn failed_backup_degrades_the_status_until_one_succeeds() {
    let up = Up::new();
    let Some(_disk) = SmallDisk::with_room(&up.path("disk")) else { return };
    up.write("up.yaml", "backups: {dir: disk/blocked/backups, every: 1s}");
    up.write("disk/blocked", "a file where the folder belongs");
    let _server = up.start(&[]);
    let status = |code| Some(up.admin().run(&["status"])).filter(|said| said.code == code);
    let metrics = || answers_text(up.http, "/metrics").expect("the metrics");

    let said = wait_for("a degraded status", || status(1));

    assert!(said.out.contains("the last backup of member local-1 failed: "), "{said:?}");
    assert!(said.out.contains("blocked/backups: File exists"), "{said:?}");
    assert!(metrics().contains("\nprobity_backup_failing 1"));
    std::fs::remove_file(up.path("disk/blocked")).expect("removed");
    wait_for("a good status", || status(0));
    assert!(metrics().contains("\nprobity_backup_failing 0"));
}
