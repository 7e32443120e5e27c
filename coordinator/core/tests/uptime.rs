//! The history records uptime by time, whatever the interval and the probers are.

use std::collections::BTreeMap;

use probity_core::assign;
use probity_core::history::{self, Piece, Selection, Tier};
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

const WEB: &str = "default/web";
const ALL: [&str; 3] = ["a", "b", "c"];

/// A probe with its history. Each prober has a zone of its own.
struct Site {
    world: World,
    files: BTreeMap<u64, Vec<u8>>,
}

/// In seconds.
#[derive(Debug, PartialEq)]
struct Sums {
    watched: i64,
    down: i64,
    outages: Vec<i64>,
}

impl Site {
    fn new(probers: &[&str], interval_s: i64) -> Site {
        let mut world = World::new();
        probers.iter().for_each(|prober| world.join(prober, prober));
        world.put(vec![probe("web", interval_s * S)]);
        Site { world, files: BTreeMap::new() }
    }

    fn run(&mut self, seconds: i64, failing: &[&str]) {
        for passed in (0..seconds).step_by(60) {
            self.world.pass((seconds - passed).min(60) * S);
            for prober in self.world.runners(WEB) {
                let fails = failing.contains(&prober.as_str());
                self.world.report(
                    WEB,
                    &prober,
                    if fails { Reason::StatusMismatch } else { Reason::Good },
                );
            }
            let sealed = history::take_sealed(&mut self.world.state);
            self.files.extend(sealed.into_iter().map(|segment| (segment.hash, segment.data)));
        }
    }

    fn sums_of(&self, tier: Tier) -> Sums {
        let mut cells = Vec::new();
        let mut outages = Vec::new();
        let state = &self.world.state;
        let time_us = START - HOUR + state.calendar().ahead_us()..i64::MAX;
        let selection = Selection::by_date(state, tier, [WEB.to_owned()].into(), time_us);
        selection.read_pieces(
            |hash| self.files.get(&hash).cloned(),
            |_, piece| {
                let Piece::Times(times) = piece else { return };
                cells.extend_from_slice(&times.total);
                times.outages.iter().for_each(|span| span.add_to(&mut outages, usize::MAX));
            },
        );
        let seconds = |ms: i64| (ms + 500) / 1_000;
        Sums {
            watched: seconds(cells.iter().map(|cell| cell.watched_ms).sum()),
            down: seconds(cells.iter().map(|cell| cell.down_ms).sum()),
            outages: outages.iter().map(|span| seconds(span.until_ms - span.from_ms)).collect(),
        }
    }

    fn sums(&self) -> Sums {
        let [fine, coarse] = Tier::ALL.map(|tier| self.sums_of(tier));
        assert_eq!((fine.watched, fine.down), (coarse.watched, coarse.down), "the tiers differ");
        coarse
    }
}

#[test]
fn further_zones_and_a_shorter_interval_do_not_move_the_uptime() {
    let mut site = Site::new(&["a"], 30);
    site.run(600, &[]);
    site.run(1_200, &ALL);
    site.run(600, &[]);

    site.world.join("b", "b");
    site.world.join("c", "c");
    site.world.put(vec![probe("web", 2 * S)]);
    site.run(1_200, &[]);

    let sums = site.sums();
    assert_eq!(sums.down, 1_200);
    assert!((3_565..=3_600).contains(&sums.watched), "{sums:?}");
}

#[test]
fn outage_stays_whole_when_it_moves_into_segments() {
    let mut site = Site::new(&ALL, 30);
    site.run(600, &[]);

    site.run(26 * 3_600, &ALL);
    site.run(3 * 3_600, &[]);

    assert_eq!(site.sums().down, 26 * 3_600);
    assert_eq!(site.sums().outages, [26 * 3_600]);
}

#[test]
fn failure_in_one_zone_costs_its_share_and_a_single_bad_run_is_not_an_outage() {
    for (seconds, outages) in [(900, &[900][..]), (30, &[])] {
        let mut site = Site::new(&ALL, 30);
        site.run(600, &[]);

        site.run(seconds, &["b"]);
        site.run(600, &[]);

        assert_eq!(site.sums().down, seconds / 3);
        assert_eq!(site.sums().outages, outages);
    }
}

#[test]
fn extra_runs_date_the_outage_of_a_rare_probe() {
    let mut site = Site::new(&["a"], 3_600);
    let a = site.world.open(WEB, "a").expect("it runs");
    let first_us = assign::schedule(&a).due(a.first_n);
    site.world.pass(first_us + 200 * S - site.world.time_us);
    site.world.report(WEB, "a", Reason::StatusMismatch);
    assert_eq!(site.sums(), Sums { watched: 200, down: 200, outages: vec![200] });

    history::on_extra_run(&mut site.world.state, &a, first_us + 90 * S, (Reason::Good, 0));

    assert_eq!(site.sums(), Sums { watched: 200, down: 90, outages: vec![90] });
}

#[test]
fn runs_of_a_prober_that_was_sick_cost_nothing() {
    let mut site = Site::new(&ALL, 10);
    site.run(600, &[]);
    site.run(120, &["a"]);

    site.world.sick_since("a", true, site.world.time_us - 130 * S);

    assert_eq!(site.sums().down, 0);
}

#[test]
fn excused_failures_and_time_without_runs_are_left_out() {
    let mut site = Site::new(&["a"], 10);
    let spec = MaintenanceSpec {
        names: vec!["web".to_owned()],
        exclude_budget: true,
        duration_us: 100 * S as u64,
        ..MaintenanceSpec::default()
    };
    site.run(60, &[]);
    site.world.put(vec![resource("Maintenance", "patch", Spec::Maintenance(spec))]);

    site.run(300, &ALL);
    site.world.pass(600 * S);
    site.world.report(WEB, "a", Reason::ProberOff);

    assert_eq!(site.sums(), Sums { watched: 260, down: 200, outages: vec![200] });
}

#[test]
fn window_hides_only_a_failure_that_begins_in_it() {
    for exclude_budget in [false, true] {
        for (before, down) in [(&[][..], 200), (&ALL[..], 360)] {
            let mut site = Site::new(&["a"], 10);
            let spec = MaintenanceSpec {
                names: vec!["web".to_owned()],
                exclude_budget,
                duration_us: 100 * S as u64,
                ..MaintenanceSpec::default()
            };
            site.run(60, &[]);
            site.run(60, before);
            site.world.put(vec![resource("Maintenance", "patch", Spec::Maintenance(spec))]);

            site.run(300, &ALL);
            site.run(60, &[]);

            assert_eq!(site.sums().down, down, "{exclude_budget}");
            assert_eq!(site.sums().outages, [down], "{exclude_budget}");
        }
    }
}

#[test]
fn failure_is_maintenance_while_the_window_of_a_dependency_explains_it() {
    for (suppress_dependents, of_db, down) in [
        (true, Reason::ConnectRefused, 0..=0),
        (false, Reason::ConnectRefused, 290..=310),
        // The first runs wait for the verdict of the dependency.
        (true, Reason::Good, 200..=290),
    ] {
        let mut site = Site::new(&["a"], 10);
        let mut web = probe("web", 10 * S);
        if let Some(Spec::Probe(spec)) = &mut web.spec {
            spec.depends_on = vec!["db".to_owned()];
        }
        site.world.put(vec![probe("db", 10 * S), web]);
        let run = |site: &mut Site, rounds: i64, failing: &[&str], of_db: Reason| {
            for _ in 0..rounds {
                site.run(10, failing);
                site.world.report("default/db", "a", of_db);
            }
        };
        run(&mut site, 18, &[], Reason::Good);
        let spec = MaintenanceSpec {
            names: vec!["db".to_owned()],
            suppress_dependents,
            duration_us: HOUR as u64,
            ..MaintenanceSpec::default()
        };
        site.world.put(vec![resource("Maintenance", "patch", Spec::Maintenance(spec))]);

        run(&mut site, 30, &ALL, of_db);
        run(&mut site, 6, &[], Reason::Good);

        let sums = site.sums();
        assert!(down.contains(&sums.down), "{suppress_dependents} {of_db:?}: {sums:?}");
    }
}

#[test]
fn flapping_takes_little_room_and_loses_no_downtime() {
    let mut site = Site::new(&["a"], 1);
    site.run(10, &[]);

    for _ in 0..400 {
        site.run(2, &ALL);
        site.run(2, &[]);
    }

    let record = site.world.state.open_history.get(WEB).expect("a history");
    assert!(record.timeline.len() + record.times.len() < 5_000, "{record:?}");
    assert_eq!(site.sums().down, 800);
}

#[test]
fn failed_run_of_a_daily_job_stands_until_its_next_run() {
    let mut site = Site::new(&[], 86_400);
    let job = AssignmentRecord {
        check: WEB.to_owned(),
        prober: assign::JOB.to_owned(),
        interval_us: 24 * HOUR as u64,
        ..AssignmentRecord::default()
    };

    for (reason, hours) in [(Reason::JobFailed, 25), (Reason::JobFailed, 2), (Reason::Good, 1)] {
        history::on_extra_run(&mut site.world.state, &job, site.world.time_us, (reason, 0));
        site.run(hours * 3_600, &[]);
    }

    assert_eq!(site.sums().outages, [27 * 3_600]);
}

#[test]
fn outage_keeps_its_date_after_a_wrong_step_of_the_clocks() {
    const FAR: i64 = 100 * 24 * HOUR + 2_400 * S;
    let forward = SetClock { ahead_us: 0, skipped_us: FAR };
    let back = SetClock { ahead_us: FAR, skipped_us: 0 };
    for steps in [[forward, back], [back, SetClock::default()]] {
        let mut site = Site::new(&["a"], 10);
        site.run(120, &[]);
        site.run(300, &["a"]);
        site.run(120, &[]);
        let before = site.sums();

        for step in steps {
            site.world.time_us += step.skipped_us;
            site.world.apply(command::Op::SetClock(step));
            site.run(60, &[]);
        }
        let unsettled = site.sums_of(Tier::HOURS);
        site.run(3 * 3_600, &[]);

        for after in [unsettled, site.sums_of(Tier::HOURS)] {
            assert_eq!(after.down, before.down, "{steps:?}");
            assert_eq!(after.outages, before.outages, "{steps:?}");
        }
    }
}
