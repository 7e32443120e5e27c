//! Tests that all members get the same history files, even after joining or after damage.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use probity_core::assign;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_replica::SegmentFiles;

use crate::common::*;

const HOUR_US: i64 = 3_600_000_000;

#[derive(Clone, Default)]
struct Files(Arc<Mutex<BTreeMap<u64, Vec<u8>>>>);

impl Files {
    fn of(net: &mut Net, id: u64) -> Files {
        let files = Files::default();
        net.members.get_mut(&id).expect("it runs").keep_history(files.clone());
        files
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<u64, Vec<u8>>> {
        self.0.lock().expect("not poisoned")
    }
}

impl SegmentFiles for Files {
    fn write(&mut self, hash: u64, data: &[u8]) -> bool {
        self.all().insert(hash, data.to_vec());
        true
    }

    fn read(&self, hash: u64) -> Option<Vec<u8>> {
        self.all().get(&hash).cloned()
    }

    fn remove(&mut self, hash: u64) {
        self.all().remove(&hash);
    }

    fn list(&self) -> BTreeSet<u64> {
        self.all().keys().copied().collect()
    }
}

fn probe() -> Resource {
    let tcp = TcpCheck { address: "127.0.0.1:1".to_owned(), ..TcpCheck::default() };
    let spec = ProbeSpec {
        interval_us: 60_000_000,
        timeout_us: 1_000_000,
        targets: vec![Target::default()],
        kind: Some(CheckKind { kind: Some(check_kind::Kind::Tcp(tcp)) }),
        ..ProbeSpec::default()
    };
    Resource {
        kind: "Probe".to_owned(),
        namespace: "shop".to_owned(),
        name: "web".to_owned(),
        spec: Some(resource::Spec::Probe(spec)),
        ..Resource::default()
    }
}

/// Creates a group of three members that has accepted five hours of runs of one probe.
fn with_history() -> (Net, [Files; 3]) {
    let mut net = Net::formed(&[1, 2, 3]);
    let files = [1, 2, 3].map(|id| Files::of(&mut net, id));
    net.time_us = 480_000 * HOUR_US;
    let hello = Some(ProberHello { name: "p0".to_owned(), ..ProberHello::default() });
    let joined = vec![ProberJoined { hello }];
    net.change(Op::FleetChange(FleetChange { joined, ..Default::default() })).expect("joined");
    let put = vec![probe()];
    net.change(Op::ApplyResources(ApplyResources { put, ..Default::default() })).expect("applied");
    for sequence in 1..=5 {
        net.time_us += HOUR_US;
        net.ticks(3);
        let a = net.member(1).state().assignments.iter().next().expect("an assignment");
        let count = (assign::end_n(a, net.time_us) - a.next_n) as u32;
        let row = ReportRow {
            prober: "p0".to_owned(),
            spool_id: "s".to_owned(),
            sequence,
            assignment: a.id,
            first_n: a.next_n,
            outcomes: vec![OutcomeRun { count, ..OutcomeRun::default() }],
            ..ReportRow::default()
        };
        net.change(Op::AcceptRows(AcceptRows { rows: vec![row] })).expect("accepted");
    }
    net.ticks(3);
    assert!(files[0].list().len() >= 5, "{:?}", files[0].list());
    (net, files)
}

#[test]
fn members_write_the_same_files_and_a_new_one_fetches_them() {
    let (mut net, files) = with_history();
    let expected = files[0].all().clone();
    assert_eq!(*files[1].all(), expected);
    net.fill(300);

    net.start(4).expect("it opens");
    let new = Files::of(&mut net, 4);
    net.join(record(4, "c4")).expect("it joins");

    net.until("the new member has the files", |_| *new.all() == expected);
    net.assert_equal();
}

#[test]
fn lost_files_come_from_a_member_whose_copies_are_whole() {
    let (mut net, files) = with_history();
    let expected = files[1].all().clone();
    files[0].all().values_mut().for_each(|data| data[0] ^= 1);

    *files[2].all() = [(7, b"not in the list".to_vec())].into();

    net.until("the files are healed", |_| *files[2].all() == expected);
}

#[test]
fn files_are_removed_when_they_expire() {
    let (mut net, files) = with_history();
    let old = files[0].list();

    net.time_us += 91 * 24 * HOUR_US;
    net.write("much later");
    // A gap in the log deletes nothing for a day.
    net.time_us += 25 * HOUR_US;
    net.write("a day after the gap");

    net.until("the old files are gone", |_| files[0].list().is_disjoint(&old));
}
