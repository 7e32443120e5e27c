//! Tests what a member does at its start with a damaged store, or the store of an earlier build.

use probity_proto::v1::*;
use probity_replica::StoreFiles;
use prost::Message;
use redb::{ReadableDatabase, ReadableTable, TableDefinition, WriteTransaction};

use crate::common::*;

const PIECES: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("pieces");
const LOG: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("log");
const META: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("meta");

/// Lets `change` edit the files of a stopped member, for example to simulate damage.
fn tamper(net: &Net, id: u64, change: impl FnOnce(&WriteTransaction, &StoreFiles)) {
    let files = net.disks[&id].files().expect("it opens");
    let txn = files.state.begin_write().expect("begun");
    change(&txn, &files);
    txn.commit().expect("committed");
}

fn with_checksum(message: &impl Message) -> Vec<u8> {
    let mut bytes = message.encode_to_vec();
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    bytes
}

fn empty_log_files(files: &StoreFiles) {
    files.log.iter().for_each(|file| file.set_len(0).expect("emptied"));
}

#[test]
fn store_with_missing_data_is_refused_at_the_start() {
    type Change = fn(&WriteTransaction, &StoreFiles);
    let damages: [(&str, Change); 6] = [
        ("of the state is missing", |txn, _| {
            drop(txn.open_table(PIECES).expect("a table").pop_first().expect("a piece"))
        }),
        ("state hash", |txn, _| {
            // The newest piece belongs to the last write, so no newer piece contains its rows.
            let mut table = txn.open_table(PIECES).expect("a table");
            let last = table.last().expect("read");
            let (number, bytes) = last.map(|(n, b)| (n.value(), b.value().to_vec())).expect("one");
            let mut rows = StateRows::decode(&bytes[..bytes.len() - 4]).expect("rows");
            rows.rows.pop();
            table.insert(number, &with_checksum(&rows)[..]).expect("written");
        }),
        (".wal is missing or empty", |_, files| empty_log_files(files)),
        ("the identity of this member is missing", |txn, _| {
            // Only the log is left, as if the redb file had been deleted.
            assert!(txn.delete_table(META).expect("a table"));
            assert!(txn.delete_table(PIECES).expect("a table"));
        }),
        ("hard_state is missing", |txn, _| {
            drop(txn.open_table(META).expect("a table").remove("hard_state").expect("a row"))
        }),
        ("is missing", |txn, _| assert!(txn.delete_table(META).expect("a table"))),
    ];
    for (what, damage) in damages {
        let mut net = Net::on_media(&[1, 2, 3]);
        net.fill(60);
        // A heartbeat tells the follower that the last entry is committed.
        net.ticks(2);
        let follower = (1..=3).find(|id| net.leader() != Some(*id)).expect("a follower");
        net.members.get_mut(&follower).expect("it runs").flush().expect("written");
        net.crash(follower);
        tamper(&net, follower, damage);
        let refused = net.start(follower).expect_err("it does not start").to_string();
        assert!(
            refused.contains(what) && refused.contains("probity cluster replace"),
            "{what}: {refused}"
        );
    }
}

/// Rewrites a store as an earlier build would have left it, with these entries in its log.
fn move_log_to_table(txn: &WriteTransaction, files: &StoreFiles, entries: &[RaftEntry]) {
    empty_log_files(files);
    let mut meta = txn.open_table(META).expect("a table");
    let start = meta.remove("log_start").expect("removed").expect("a row").value().to_vec();
    meta.insert("truncated", &start[..]).expect("written");
    meta.remove("log_files").expect("removed");
    let last = entries.last().expect("an entry");
    let hard_state = HardStateRecord { term: last.term, vote: 1, commit: last.index - 1 };
    meta.insert("hard_state", &with_checksum(&hard_state)[..]).expect("written");
    // The first row has the oldest format, with one entry.
    let rest = RaftEntries { entries: entries[1..].to_vec(), hard_state: None };
    let mut log = txn.open_table(LOG).expect("a table");
    log.insert(entries[0].index, &with_checksum(&entries[0])[..]).expect("written");
    log.insert(entries[1].index, &with_checksum(&rest)[..]).expect("written");
}

#[test]
fn log_of_an_earlier_build_moves_to_the_log_files_even_after_a_failed_write() {
    let mut net = Net::empty(probity_replica::Config::default());
    net.form(&[1]);
    net.write("only in the log");
    net.crash(1);
    // The restarted member applies its whole log again, which shows the entries.
    net.start(1).expect("it opens");
    let (sender, applied) = std::sync::mpsc::channel();
    net.members.get_mut(&1).expect("it runs").watch_applied(move |index, term, data| {
        let entry = RaftEntry { index, term, data: data.to_vec().into(), ..RaftEntry::default() };
        sender.send(entry).expect("the test listens");
    });
    net.until("it leads", |net| net.leader().is_some());
    net.ticks(2);
    net.crash(1);
    let entries: Vec<RaftEntry> = applied.try_iter().collect();
    tamper(&net, 1, |txn, files| move_log_to_table(txn, files, &entries));
    let earlier = net.disks[&1].copy();

    for failing_write in 0..30 {
        net.disks.insert(1, earlier.copy());
        net.disks[&1].fail_writes(failing_write);
        let _ = net.start(1);
        net.crash(1);
        net.disks[&1].room_again();
        net.start(1).expect("it opens");
        net.until("it leads", |net| net.leader().is_some());
        net.ticks(2);

        let halt = net.member(1).state().meta().halt.clone().expect("the change is applied");
        assert_eq!(halt.reason, "only in the log", "write {failing_write} failed");
        net.crash(1);
        let files = net.disks[&1].files().expect("it opens");
        let table = files.state.begin_read().expect("begun").open_table(LOG).map(drop);
        assert!(table.is_err(), "the old table is left after write {failing_write} failed");
    }
}

#[test]
fn log_stays_bounded_if_a_member_never_lives_until_its_next_save() {
    let config = probity_replica::Config {
        log_bytes_max: 1_000,
        compare_every_us: i64::MAX,
        flush_ticks: 1_000_000,
        ..Default::default()
    };
    let mut net = Net::with(config, &[1, 2, 3]);
    let follower = (1..=3).find(|id| net.leader() != Some(*id)).expect("a follower");

    for _ in 0..100 {
        net.fill(5);
        net.ticks(4);
        let bytes = net.member(follower).log_bytes();
        assert!(bytes < 4_000, "{bytes}");
        net.crash(follower);
        net.start(follower).expect("it starts");
    }

    net.assert_equal();
}
