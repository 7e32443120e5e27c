//! Tests the engine with real commands. A directory that exists stands for the fault.

use std::path::Path;

use probity_proto::commands::{Commands, split};
use probity_proto::v1::FaultSpec;
use probity_proto::v1::FaultState::{Active, Refused, Seen, Undone, Unknown};

use super::*;

const LONG: Duration = Duration::from_secs(600);

async fn open(dir: &Path, allowed: &[&str]) -> (Engine, mpsc::Receiver<FaultEvent>) {
    let config = EngineConfig {
        journal_dir: dir.to_owned(),
        allow: vec!["*".to_owned()],
        injector: dir.join("no-injector"),
        commands: allowed.iter().map(|line| line.parse().expect(line)).collect(),
        ..EngineConfig::default()
    };
    Engine::open(config).await.expect("opens")
}

fn order(run: &str, undo_by: &str) -> FaultOrder {
    let commands =
        Commands { run: split(run).expect(run), undo_by: split(undo_by).expect(undo_by) };
    let spec = FaultSpec { kind: commands.kind().into(), params: commands.to_params(), undo: 0 };
    FaultOrder { fault_id: "f".to_owned(), spec, lease: LONG, not_after: LONG }
}

async fn expect(events: &mut mpsc::Receiver<FaultEvent>, states: &[FaultState]) -> String {
    let mut detail = String::new();
    for state in states {
        let event = events.recv().await.expect("an event");
        assert_eq!(event.state, *state, "{event:?}");
        detail = event.detail;
    }
    detail
}

#[tokio::test]
async fn only_commands_that_succeed_count_as_injected_and_undone() {
    for (run, undo_by, until_end, at_end, is_left) in [
        ("mkdir @", "rmdir @", &[Active, Seen][..], &[Undone][..], false),
        ("mkdir @", "false", &[Active, Seen], &[Unknown], true),
        ("mkdir @ @", "rmdir @", &[Active, Refused], &[], false),
        ("mkdir @ @", "false", &[Active, Unknown], &[], true),
        ("mkdir @", "no-such-program", &[Refused], &[], false),
        ("sleep 600", "true", &[Active], &[Undone], false),
    ] {
        let dir = tempfile::tempdir().expect("a directory");
        let fault = dir.path().join("fault");
        let [run, undo_by] = [run, undo_by].map(|c| c.replace('@', &fault.to_string_lossy()));
        let (engine, mut events) = open(dir.path(), &[&run, &undo_by]).await;

        engine.start(order(&run, &undo_by)).await;
        expect(&mut events, until_end).await;
        engine.renew("f", Duration::ZERO).await;
        expect(&mut events, at_end).await;

        assert_eq!(fault.exists(), is_left, "{run}, undone by {undo_by}");
    }
}

#[tokio::test]
async fn owner_must_allow_both_commands() {
    for allowed in [&[][..], &["true a"], &["true b"]] {
        let dir = tempfile::tempdir().expect("a directory");
        let (engine, mut events) = open(dir.path(), allowed).await;

        engine.start(order("true a", "true b")).await;

        let detail = expect(&mut events, &[Refused]).await;
        assert!(detail.contains("is not allowed on this host"), "{detail}");
    }
}

#[tokio::test]
async fn next_process_finds_the_undo_that_was_written_ahead() {
    let [dir, next] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
    // The command copies the journal, as a crash at that moment would leave it.
    let journal = dir.path().join(crate::JOURNAL_FILE);
    let run = format!("cp {} {}", journal.display(), next.path().display());
    let undo_by = format!("mkdir {}/undone", next.path().display());
    let (engine, mut events) = open(dir.path(), &[&run, &undo_by]).await;
    engine.start(order(&run, &undo_by)).await;
    expect(&mut events, &[Active, Seen]).await;

    expect(&mut open(next.path(), &[]).await.1, &[Undone]).await;

    assert!(next.path().join("undone").exists());
    assert!(open(next.path(), &[]).await.1.is_empty(), "the undo runs once");
}

#[tokio::test]
async fn check_reports_its_exit_code_and_last_lines() {
    for (script, exit_code, lines) in [
        ("echo one; echo two >&2; exit 3", Some(3), "one\ntwo"),
        ("sleep 600 & seq 100000", Some(0), "99996\n99997\n99998\n99999\n100000"),
        ("kill -9 $$", Some(137), ""),
        ("exec sleep 600", None, ""),
    ] {
        let dir = tempfile::tempdir().expect("a directory");
        let run = format!("sh -c '{script}'");
        let (engine, mut events) = open(dir.path(), &[&run]).await;
        let mut check = order(&run, "unused");
        check.spec.kind = probity_proto::commands::CHECK_KIND.to_owned();
        check.spec.params.remove("undoBy[0]");

        engine.start(check).await;
        expect(&mut events, &[Active]).await;
        if exit_code.is_none() {
            engine.renew("f", Duration::ZERO).await;
        }

        let end = events.recv().await.and_then(|event| event.helper_end).expect("an end");
        assert_eq!((end.exit_code, &*end.last_lines), (exit_code, lines));
    }
}

#[tokio::test]
async fn reports_hide_the_password_of_a_command() {
    let run = "true curl -u anna:hush a.test";
    for (allowed, states) in [(run, &[Active, Seen][..]), ("true", &[Refused][..])] {
        let dir = tempfile::tempdir().expect("a directory");
        let (engine, mut events) = open(dir.path(), &[allowed]).await;

        engine.start(order(run, run)).await;

        for state in states {
            let detail = expect(&mut events, &[*state]).await;
            assert!(detail.contains("anna:[secret]"), "{detail}");
        }
    }
}
