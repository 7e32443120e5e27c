//! Extra runs, with the sessions of real probers. The probe has `downFor: 1m`.

use std::cell::Cell;

use probity_core::{assign, desired};
use probity_proto::slots::EXTRA_RUNS;
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_session::{Config, RunDone, Session, SlotStart};
use redb::backends::InMemoryBackend;

use crate::common::*;
use crate::on_call::watched;

const WEB: &str = "default/web";
const INTERVAL_S: i64 = 900;

// The time of the current run, for the simulated targets.
thread_local!(static NOW_US: Cell<i64> = const { Cell::new(0) });

struct Fleet {
    world: World,
    sessions: Vec<(String, Session)>,
    /// When each extra run has started, in seconds.
    extra_s: Vec<i64>,
}

fn web(edit: impl FnOnce(&mut ProbeSpec)) -> Resource {
    let Some(Spec::Probe(mut spec)) = watched("web", "a", 60, &[]).spec else { panic!("a probe") };
    spec.interval_us = (INTERVAL_S * S) as u64;
    spec.targets[0].address = "shop.example:443".to_owned();
    edit(&mut spec);
    resource("Probe", "web", Spec::Probe(spec))
}

pub(crate) fn join(world: &mut World, name: String) -> (String, Session) {
    let able = Capability { name: EXTRA_RUNS.to_owned(), available: true, ..Default::default() };
    // `fra-0` is in the zone `fra`.
    let zone = name.split_once('-').map(|(zone, _)| ("zone".to_owned(), zone.to_owned()));
    let labels = zone.into_iter().collect();
    let hello =
        ProberHello { name: name.clone(), labels, capabilities: vec![able], ..Default::default() };
    let joined = vec![ProberJoined { hello: Some(hello) }];
    world.apply(Op::FleetChange(FleetChange { joined, ..FleetChange::default() }));
    let config = Config {
        prober: name.clone(),
        new_spool_id: name.clone(),
        spool_bytes_max: 1 << 20,
        flush_us: 1,
        unsteady_flush_us: 1,
        ahead_us: 0,
    };
    let db = redb::Database::builder().create_with_backend(InMemoryBackend::new()).expect("a db");
    (name, Session::open(db, config, world.time_us).expect("a session"))
}

fn good(_: &SlotStart) -> RunDone {
    RunDone::default()
}

fn refused(_: &SlotStart) -> RunDone {
    RunDone { reason: Reason::ConnectRefused, ..RunDone::default() }
}

fn limited(_: &SlotStart) -> RunDone {
    let reason = Reason::StatusMismatch;
    RunDone { reason, http_status: 429, pause_us: u64::MAX, ..RunDone::default() }
}

impl Fleet {
    fn new(probers: usize, probe: Resource) -> Fleet {
        let mut world = World::new();
        let sessions = (0..probers).map(|n| join(&mut world, format!("p{n}"))).collect();
        world.put(vec![probe]);
        Fleet { world, sessions, extra_s: Vec::new() }
    }

    /// Returns a fleet that has just made its first bad run.
    fn failing(probers: usize, probe: Resource, answer: fn(&SlotStart) -> RunDone) -> Fleet {
        let mut fleet = Fleet::new(probers, probe);
        fleet.run(90, good);
        fleet.extra_s.clear();
        fleet.run_until(answer, |world| assign::of_check(&world.state, WEB).any(|a| a.bad > 0));
        fleet
    }

    fn run(&mut self, seconds: i64, answer: fn(&SlotStart) -> RunDone) {
        for _ in 0..seconds {
            self.world.pass(S);
            let now = self.world.time_us;
            NOW_US.set(now);
            for (name, session) in &mut self.sessions {
                let set = desired::desired_since(&self.world.state, name, session.revision(), 0);
                session.on_desired(set, now);
                for start in session.due(now) {
                    self.extra_s.extend((!start.is_planned()).then_some(now / S));
                    let run = RunDone { started_at_us: now, ..answer(&start) };
                    session.on_run_done(start.assignment, start.n, run, now);
                }
                session.close_everything(now);
                session.commit().expect("stored");
                let rows = session.rows_to_send();
                if let Some(last) = rows.last() {
                    session.on_ack(&RowsAck { spool_id: name.clone(), sequence: last.sequence });
                    self.world.rows(rows);
                }
            }
        }
    }

    /// Returns the seconds until `is_done`.
    fn run_until(&mut self, answer: fn(&SlotStart) -> RunDone, is_done: fn(&World) -> bool) -> i64 {
        let found = (1..4 * INTERVAL_S).find(|_| {
            self.run(1, answer);
            is_done(&self.world)
        });
        found.expect("it happens within four intervals")
    }
}

fn fires(world: &World) -> bool {
    world.state.alerts.iter().any(|alert| alert.state() == AlertState::Firing)
}

#[test]
fn new_or_changed_check_runs_until_it_has_a_verdict() {
    let mut fleet = Fleet::new(3, web(|_| {}));
    for retries in 1..=2 {
        fleet.run(30, good);
        assert_eq!(fleet.world.verdict(WEB), Verdict::Up);

        fleet.run(100, good);

        assert_eq!(fleet.extra_s.len(), 6 * retries as usize, "two runs on each prober");
        fleet.world.put(vec![web(|spec| spec.retries = retries)]);
    }
}

#[test]
fn first_bad_run_of_any_prober_leads_to_the_alert_after_down_for() {
    for probers in [1, 3] {
        let mut fleet = Fleet::failing(probers, web(|_| {}), refused);

        let seconds = fleet.run_until(refused, fires);

        assert!((60..=70).contains(&seconds), "{probers} probers: {seconds} s");
        let are_apart = fleet.extra_s.windows(2).all(|pair| pair[1] - pair[0] >= 4);
        assert!(are_apart, "the probers run in step: {:?}", fleet.extra_s);
    }
}

#[test]
fn short_failure_fires_nothing_and_changes_no_count() {
    let mut with = Fleet::failing(1, web(|_| {}), refused);
    let mut without = Fleet::failing(1, web(|spec| spec.extra_pace_us = Some(0)), refused);

    for fleet in [&mut with, &mut without] {
        fleet.run(45, refused);
        fleet.run(INTERVAL_S, good);
    }

    assert!(with.world.state.episodes.is_empty());
    assert_eq!((with.extra_s.len(), without.extra_s.len()), (3, 0));
    assert_eq!(with.world.account(), without.world.account());
}

#[test]
fn open_outage_is_examined_ever_more_slowly_and_ends_soon_after_the_repair() {
    let mut fleet = Fleet::failing(1, web(|spec| spec.interval_us *= 4), refused);
    fleet.run(3_400, refused);
    let gaps: Vec<i64> = fleet.extra_s.windows(2).map(|pair| pair[1] - pair[0]).collect();

    let seconds = fleet.run_until(good, |world| world.state.outages.is_empty());

    assert!(gaps.is_sorted() && gaps[0] == 30 && gaps.last() == Some(&300), "{gaps:?}");
    assert!(seconds <= 300 + 181, "{seconds} s");
    assert_eq!(fleet.world.state.episodes.len(), 1);
}

#[test]
fn rate_limit_postpones_the_alert_by_two_minutes_at_most() {
    let mut fleet = Fleet::failing(1, web(|_| {}), limited);

    let seconds = fleet.run_until(limited, fires);

    assert!((120..=125).contains(&seconds), "{seconds} s");
}

fn status<const STATUS: u16>(_: &SlotStart) -> RunDone {
    RunDone { reason: Reason::StatusMismatch, http_status: STATUS, ..RunDone::default() }
}

/// Responds as nginx does with `limit_req` and `rate=1r/m`.
fn one_a_minute(start: &SlotStart) -> RunDone {
    thread_local!(static PASSED_US: Cell<i64> = const { Cell::new(0) });
    if (0..60 * S).contains(&(NOW_US.get() - PASSED_US.get())) {
        return status::<503>(start);
    }
    PASSED_US.set(NOW_US.get());
    good(start)
}

#[test]
fn status_429_for_extra_runs_fires_nothing() {
    let mut fleet = Fleet::new(1, web(|_| {}));
    fleet.run(2, good);

    fleet.run(
        INTERVAL_S,
        |start| if start.is_planned() { good(start) } else { status::<429>(start) },
    );

    assert!(fleet.world.state.episodes.is_empty());
    assert_eq!(fleet.world.verdict(WEB), Verdict::Up);
}

#[test]
fn new_check_behind_a_limit_of_one_request_a_minute_fires_nothing() {
    for probers in [1, 3] {
        let mut fleet = Fleet::new(probers, web(|_| {}));

        fleet.run(2 * INTERVAL_S, one_a_minute);

        assert!(fleet.world.state.episodes.is_empty(), "{probers}: {:?}", fleet.extra_s);
        assert_eq!(fleet.world.verdict(WEB), Verdict::Up, "{probers} probers");
    }
}

#[test]
fn status_503_fires_as_soon_as_502_or_at_most_two_minutes_later_after_a_good_run() {
    for probers in [1, 3] {
        let answers = [status::<502>, status::<503>];
        let plain = answers
            .map(|answer| Fleet::failing(probers, web(|_| {}), answer).run_until(answer, fires));
        let new = answers.map(|answer| {
            let mut fleet = Fleet::new(probers, web(|spec| spec.interval_us *= 48));
            fleet.run(2, good);
            fleet.run_until(answer, fires)
        });

        assert_eq!(plain[0], plain[1], "{probers} probers");
        assert!(new[1] <= new[0] + 120, "{probers} probers: {new:?}");
    }
}

#[test]
fn new_check_that_gets_only_rate_limits_fires() {
    let mut fleet = Fleet::new(1, web(|spec| spec.interval_us *= 48));

    assert!(fleet.run_until(limited, fires) <= 125);
}

#[test]
fn good_extra_runs_do_not_hide_that_each_planned_run_fails() {
    let cold = |start: &SlotStart| if start.is_planned() { refused(start) } else { good(start) };
    let mut fleet = Fleet::failing(1, web(|_| {}), cold);

    assert_eq!(fleet.run_until(cold, fires), 2 * INTERVAL_S);
}

#[test]
fn only_what_may_be_repeated_gets_extra_runs() {
    let udp = UdpCheck { address: "shop.example:9".to_owned(), ..UdpCheck::default() };
    let udp = Some(CheckKind { kind: Some(check_kind::Kind::Udp(udp)) });
    for (kind, look, pace_s, expected) in [
        (&udp, LookMode::Safe, None, 0),
        (&udp, LookMode::Full, None, 2),
        (&None, LookMode::None, None, 0),
        (&None, LookMode::None, Some(100), 1),
        (&None, LookMode::Safe, Some(INTERVAL_S), 0),
    ] {
        let probe = web(|spec| {
            spec.kind = kind.clone().or(spec.kind.take());
            spec.set_second_look(look);
            spec.extra_pace_us = pace_s.map(|seconds| (seconds * S) as u64);
        });
        let mut fleet = Fleet::new(1, probe);

        fleet.run(20, good);

        assert_eq!(fleet.extra_s.len(), expected, "{kind:?}, {look:?}, {pace_s:?}");
    }
}

#[test]
fn outage_ends_behind_a_limit_of_one_request_a_minute() {
    let mut fleet = Fleet::failing(1, web(|_| {}), refused);
    fleet.run_until(refused, fires);

    fleet.run(300, one_a_minute);

    assert_eq!(fleet.world.verdict(WEB), Verdict::Up);
}

#[test]
fn crash_loop_fires_at_a_long_interval_and_resolves_after_its_repair() {
    fn crashing(start: &SlotStart) -> RunDone {
        if NOW_US.get() / S % 97 < 50 { status::<503>(start) } else { good(start) }
    }
    for interval_s in [120, 300, 900] {
        let mut fleet =
            Fleet::failing(1, web(|spec| spec.interval_us = (interval_s * S) as u64), crashing);

        let fired_s = (0..20 * interval_s).find(|_| {
            fleet.run(1, crashing);
            fires(&fleet.world)
        });
        let resolved_s = fleet.run_until(good, |world| !fires(world));

        assert!(fired_s.is_some(), "no alert within 20 intervals of {interval_s} s");
        assert!(resolved_s <= 900, "{interval_s} s: resolved after {resolved_s} s");
    }
}

#[test]
fn other_checks_of_a_failing_host_join_its_incident() {
    let daily = |name: &str, address: &str| {
        let probe = web(|spec| {
            spec.interval_us *= 96;
            spec.targets[0].address = address.to_owned();
        });
        Resource { name: name.to_owned(), ..probe }
    };
    let mut fleet = Fleet::new(1, web(|_| {}));
    fleet.world.put(vec![daily("mail", "shop.example:25"), daily("other", "other.example:25")]);
    fleet.run(60, good);

    fleet.run_until(refused, fires);
    fleet.run(40, refused);

    let episodes = Vec::from_iter(fleet.world.state.episodes.iter());
    assert_eq!(Vec::from_iter(episodes.iter().map(|e| &e.labels["probe"])), ["mail", "web"]);
    assert_eq!(episodes[0].incident, episodes[1].incident);
}
