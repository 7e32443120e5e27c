//! Tests that a coordinator refuses a damaged store with an error that says how to fix it.

use super::*;
use crate::members::form::propose_patiently;

const PAGE_BYTES: usize = 4_096;

fn config(dir: &Path) -> CoordinatorConfig {
    let file = dir.join("c1.yaml");
    let text = format!(
        "cluster: test\nname: c1\ndataDir: {}\nlisten: {{http: \"127.0.0.1:0\", grpc: \
         \"127.0.0.1:0\"}}\n",
        dir.join("data").display()
    );
    std::fs::write(&file, text).expect("written");
    CoordinatorConfig { auto_init: true, ..CoordinatorConfig::load(&file, true).expect("valid") }
}

/// Returns the bytes of a store in which a coordinator committed some changes.
async fn store_with_changes(config: &CoordinatorConfig) -> Vec<u8> {
    let stop = CancellationToken::new();
    let running = start(config.clone(), stop.clone()).await.expect("it starts");
    for _ in 0..50 {
        // The store cannot compress this text.
        let reason = (0..125).map(|_| format!("{:x}", rand::random::<u64>())).collect();
        let op = probity_proto::v1::command::Op::SetHalt(SetHalt { reason });
        propose_patiently(&running.node, Node::command(op)).await.expect("committed");
    }
    stop.cancel();
    running.wait().await.expect("it ends well");
    std::fs::read(config.data_dir.join("coordinator.redb")).expect("the file")
}

#[tokio::test(flavor = "multi_thread")]
async fn store_with_a_zeroed_page_is_refused_if_the_page_is_used() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(dir.path());
    let whole = store_with_changes(&config).await;
    let path = config.data_dir.join("coordinator.redb");
    let mut refused = 0;
    for start in (0..whole.len()).step_by(PAGE_BYTES) {
        let range = start..(start + PAGE_BYTES).min(whole.len());
        if whole[range.clone()].iter().all(|b| *b == 0) {
            continue;
        }
        let mut damaged = whole.clone();
        damaged[range].fill(0);
        std::fs::write(&path, &damaged).expect("written");
        let Err(error) = open(&config) else { continue };
        let said = error.to_string();
        assert!(said.contains("cluster replace"), "page at {start}: {said}");
        refused += 1;
    }
    assert!(refused > 10, "only {refused} pages mattered");
    std::fs::write(&path, &whole).expect("written");
    assert!(open(&config).is_ok(), "the undamaged file opens");
}

#[tokio::test(flavor = "multi_thread")]
async fn store_without_one_of_its_files_is_refused_and_works_again_with_the_file() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(dir.path());
    store_with_changes(&config).await;
    let aside = dir.path().join("aside");
    for name in ["coordinator.redb", "raft-0.wal", "raft-1.wal"] {
        let path = config.data_dir.join(name);
        std::fs::rename(&path, &aside).expect("moved");
        let error = open(&config).map(drop).expect_err(name).to_string();
        assert!(error.contains("cluster replace"), "without {name}: {error}");
        std::fs::rename(&aside, &path).expect("moved back");
        assert!(open(&config).is_ok(), "the start without {name} changed the other files");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn upgraded_store_without_its_format_number_does_not_replace_the_copy() {
    let dir = tempfile::tempdir().expect("a directory");
    let config = config(dir.path());
    store_with_changes(&config).await;
    let copy = config.data_dir.join("before-format-8");
    std::fs::create_dir(&copy).expect("created");
    std::fs::write(copy.join(STATE_FILE), "the earlier store").expect("written");
    std::fs::remove_file(config.data_dir.join("format")).expect("removed");

    assert!(open(&config).is_ok());

    assert_eq!(std::fs::read(copy.join(STATE_FILE)).expect("read"), b"the earlier store");
    assert_eq!(format::check(&config.data_dir).expect("readable"), Some(format::STORE_FORMAT));
}
