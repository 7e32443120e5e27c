//! Replays logs with the decisions that the last release made for them. While members of two
//! releases run, this build must decide exactly as the earlier one. Texts and added fields may
//! differ, so `decisions` leaves them out.
//!
//! A file in `fixtures/logs/` is compressed text. `> INDEX HEX` is an entry with its encoded
//! command. The lines after it are the result (`=`), and the decisions that came (`+`) and went
//! (`-`).
//!
//! The entries are the commands of this crate's tests (`World::log`), and of seeded fleets. To
//! record a release, add a file that has only entries, and run this test with `PROBITY_RECORD=1` in
//! a checkout of that release. A file that has decisions is never written again: if it fails, make
//! the changed rule wait for the next command version.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::io::Write;
use std::path::Path;

use flate2::write::GzEncoder;
use flate2::{Compression, Crc};
use probity_core::checks::pace;
use probity_core::{COMMAND_VERSION, Record, State, account, apply, next_deadline};
use probity_proto::v1::*;
use prost::Message;

use crate::common::stored::{from_hex, unpack};

/// Returns one line for each record of `$table`, with the listed fields.
macro_rules! lines {
    ($state:ident . $table:ident, |$r:ident| $($field:expr),*) => {
        $state.$table.iter().map(|$r| {
            let fields = [$(format!("{:?}", $field)),*];
            format!("{} {}", stringify!($table), fields.join(" "))
        }).collect::<Vec<String>>()
    };
}

fn decisions(s: &State) -> BTreeSet<String> {
    let meta = s.meta();
    let runs = account::total(s, s.now());
    let cluster = vec![
        format!("cluster {} {} {}", meta.version, meta.fence, meta.halt.is_some()),
        format!("runs {} {} {:?} {}", runs.good, runs.bad, runs.missed, runs.extra),
        format!("deadline {:?}", next_deadline(s)),
    ];
    let all = [
        cluster,
        lines!(s.members, |m| m.id, m.replaces),
        lines!(s.resources, |r| r.kind, r.namespace, r.name, r.generation),
        lines!(s.probers, |p| p.name, p.alive, p.sick, p.eligible_at_us, p.last_sequence),
        lines!(s.probers, |p| p.name, p.lonely, p.self_sick, p.sick_since_us, p.sick_until_us),
        lines!(s.checks, |c| c.check, c.verdict, c.verdict_since_us, c.failing_since_us),
        lines!(s.voters, |v| v.check, v.prober, v.voice, v.failing_since_us),
        lines!(s.voters, |v| v.check, v.prober, [v.good_streak, v.bad_streak, v.missed_streak]),
        lines!(s.checks, |c| c.check, c.zones.as_deref().map(zone_decisions)),
        lines!(s.probers, |p| p.name, p.awaited_until_us, p.joined_at_us, p.former_zone),
        lines!(s.probers, |p| p.name, p.reconnects, p.cut_from_us, p.cut_until_us, p.overload),
        s.assignments.iter().map(standing_line).collect(),
        lines!(s.open_history, |h| h.check, checksum(&h.times)),
        lines!(s.history_segments, |h| h.tier, h.number, h.hash),
        lines!(s.invited, |i| i.name),
        lines!(s.assignments, |a| a.id, a.check, a.prober, a.from_us, a.until_us),
        lines!(s.discoveries, |d| d.namespace, d.probe, d.targets.len(), d.held.len()),
        lines!(s.alerts, |a| a.namespace, a.slo, a.rule, a.state, a.since_us, a.episode),
        lines!(s.episodes, |e| e.id, e.cluster_id, e.labels, e.fired_at_us, e.resolved_at_us),
        lines!(s.episodes, |e| e.id, e.cooling_since_us, e.acknowledgement.is_some()),
        lines!(s.outbox, |o| o.episode, o.receiver, o.revision, o.resolved, o.notice, o.suppressed),
        lines!(s.outbox, |o| o.episode, o.receiver, o.delivered_revision, o.next_attempt_at_us),
        lines!(s.episodes, |e| e.id, e.incident, e.calming, e.over_at_us, e.held),
        lines!(s.outbox, |o| o.episode, o.receiver, o.group, o.key_episode, o.covered),
        lines!(s.episodes, |e| e.id, e.began_at_us, e.onset_us, e.is_echo, e.is_consequence),
        lines!(s.outages, |o| o.key(), o.state, o.episodes, o.is_partial, o.relapses),
        lines!(s.outages, |o| o.key(), o.spread_zones),
        lines!(s.deleted_receivers, |r| r.namespace, r.receiver),
        lines!(s.drills, |d| d.probe, d.ended_at_us, d.probers, d.have_paged, d.regressed),
        lines!(s.drills, |d| d.probe, drill_times(d)),
        lines!(s.blind_checks, |b| b.check, b.cause, b.tell_at_us, b.alerts),
        lines!(s.silences, |x| x.namespace, x.id, x.until_us),
        lines!(s.maintenance_windows, |w| w.maintenance, w.start_us, w.end_us, w.phase),
        lines!(s.game_days, |d| d.started_at_us, d.phase, d.step, d.result),
        lines!(s.faults, |f| f.id, f.prober, f.wanted, f.state, f.not_after_us),
        lines!(s.tokens, |t| t.id, t.used_at_us, t.revoked_at_us, t.expires_at_us),
        lines!(s.revocations, |r| r.subject, r.at_us),
    ];
    all.into_iter().flatten().collect()
}

fn zone_decisions(zones: &CheckZones) -> impl Debug {
    let all = Vec::from_iter(zones.all.iter().map(|z| {
        let times = [z.worked_at_us, z.failing_since_us, z.working_since_us, z.removed_at_us];
        (&z.name, z.is_placed, z.vote, times, z.fast_us, z.obstacle, z.is_told)
    }));
    let flags = [zones.is_searching, zones.has_quorum, zones.accepts_one_zone];
    (all, &zones.hosts, flags, zones.service_cluster)
}

fn standing_line(a: &AssignmentRecord) -> String {
    let extra_run = pace::order_of(a).map(|order| (order.due_us, order.until_us));
    format!("standing {} {} {} {extra_run:?}", a.id, a.standing, a.stale)
}

/// Stands for the settled uptime of a check. Its bytes go into segments, which members share.
fn checksum(bytes: &[u8]) -> u32 {
    let mut crc = Crc::new();
    crc.update(bytes);
    crc.sum()
}

/// For each finding of a drill: its zone, and when its failure was seen and fired an alert.
fn drill_times(drill: &DrillRecord) -> Vec<(Option<&str>, Option<u64>, Option<u64>)> {
    drill.findings.iter().map(|f| (f.zone.as_deref(), f.seen_us, f.fired_us)).collect()
}

fn result_line(result: CommandResult) -> String {
    match result.result.expect("apply always answers") {
        command_result::Result::Refused(refused) => format!("= refused {}\n", refused.code),
        command_result::Result::Applied(applied) => {
            let changes: Vec<_> =
                applied.changes.iter().map(|c| (&c.action, c.generation)).collect();
            format!("= applied {} {:?} {changes:?}\n", applied.index, applied.name)
        }
    }
}

/// Applies the entry in the first line of `record`. Returns the command, and the record that this
/// build would write, with the decisions that begin with `prefix`.
fn replay(
    state: &mut State,
    known: &mut BTreeSet<String>,
    record: &str,
    prefix: &str,
) -> (Command, String) {
    let entry = record.lines().next().expect("an entry");
    let (index, hex) = entry.split_once(' ').expect("an index and a command");
    let command = Command::decode(&from_hex(hex)[..]).expect("a command");
    let result = apply(state, index.parse().expect("an index"), &command);
    let mut now = decisions(state);
    now.retain(|line| line.starts_with(prefix));
    let gone = known.difference(&now).map(|line| format!("- {line}\n"));
    let new = now.difference(known).map(|line| format!("+ {line}\n"));
    let changes: String = gone.chain(new).collect();
    *known = now;
    (command, format!("{entry}\n{}{changes}", result_line(result)))
}

/// Replays one file, which may hold several logs. A new log begins where the index goes back.
/// Returns the number of entries.
fn replay_file(path: &Path, prefix: &str) -> usize {
    let text = format!("\n{}", unpack(path));
    let is_recording = std::env::var_os("PROBITY_RECORD").is_some() && !text.contains("\n=");
    let (mut state, mut known, mut last_index) = (State::new(), BTreeSet::new(), 0);
    let mut written = Vec::new();
    for record in text.split("\n> ").skip(1) {
        let index: u64 = record.split(' ').next().and_then(|i| i.parse().ok()).expect("an index");
        if index <= std::mem::replace(&mut last_index, index) {
            (state, known) = (State::new(), BTreeSet::new());
        }
        let (command, ours) = replay(&mut state, &mut known, record, prefix);
        // Today's rules can number the incidents of an older log differently. Its page is repeated.
        let may_differ =
            !prefix.is_empty() && matches!(command.op, Some(command::Op::Acknowledge(_)));
        assert!(
            is_recording || may_differ || ours.trim_end() == record.trim_end(),
            "{}: this build decides differently on {command:?}\nrecorded: {record}\nnow: {ours}",
            path.display()
        );
        written.push(format!("> {ours}"));
    }
    if is_recording {
        let mut file =
            GzEncoder::new(std::fs::File::create(path).expect("a file"), Compression::best());
        file.write_all(written.concat().as_bytes())
            .and_then(|()| file.try_finish())
            .expect("written");
    }
    written.len()
}

/// Replays logs of an older release with its decisions in one table, for which a rule has stayed.
pub(crate) fn replay_older(commit: &str, table: &str) {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/older_logs");
    let entries = replay_file(&dir.join(format!("{commit}-{table}.txt.gz")), &format!("{table} "));
    assert!(entries > 100, "only {entries} entries were replayed");
}

#[test]
fn logs_of_the_last_release_give_the_same_decisions() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/logs");
    let files = std::fs::read_dir(dir).expect("the fixtures").map(|e| e.expect("a file").path());
    let entries: usize = files.map(|path| replay_file(&path, "")).sum();
    assert!(entries > 1_000, "only {entries} entries were replayed");
}

/// Applies the logs of a file under one command version, or each under its own. Returns who was
/// notified of which alert, with the number of the log.
fn notified(path: &Path, version: Option<u32>) -> BTreeSet<(usize, String, String)> {
    let text = format!("\n{}", unpack(path));
    let (mut state, mut log, mut last_index) = (State::new(), 0, 0);
    let mut found = BTreeSet::new();
    for record in text.split("\n> ").skip(1) {
        let entry = record.lines().next().expect("an entry");
        let (index, hex) = entry.split_once(' ').expect("an index and a command");
        let index: u64 = index.parse().expect("an index");
        if index <= std::mem::replace(&mut last_index, index) {
            (state, log) = (State::new(), log + 1);
        }
        let mut command = Command::decode(&from_hex(hex)[..]).expect("a command");
        if let (Some(command::Op::InitCluster(init)), Some(version)) = (&mut command.op, version) {
            init.version = version;
        }
        apply(&mut state, index, &command);
        found.extend(state.outbox.iter().filter(|row| row.offered).filter_map(|row| {
            Some((log, row.episode.rsplit_once('#')?.0.to_owned(), row.receiver.clone()))
        }));
    }
    found
}

#[test]
fn logs_of_the_last_release_notify_the_same_receivers_under_todays_rules() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/logs");
    let (mut compared, mut lost) = (0, Vec::new());
    for path in std::fs::read_dir(dir).expect("the fixtures").map(|e| e.expect("a file").path()) {
        let (before, now) = (notified(&path, None), notified(&path, Some(COMMAND_VERSION)));
        compared += before.len();
        // A cluster of today's version does not admit the recorded members.
        let missing = before.difference(&now).filter(|(_, alert, _)| !alert.contains("/member:"));
        lost.extend(missing.map(|one| format!("{}: {one:?}", path.display())));
    }

    assert_eq!(lost, Vec::<String>::new());
    assert!(compared > 100, "only {compared} notifications were compared");
}
