//! Push checks: which reports and which silences become which runs.

use probity_core::account::AccountView;
use probity_core::alerting::outage::{self, Status};
use probity_core::alerting::words::{self, FactKind};
use probity_core::{push, slo};
use probity_proto::v1::command::Op;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

const JOB: &str = "default/job";

/// A push check with a grace time of 20 s, and an alert without a delay.
fn job(schedule: PushCheck) -> Resource {
    let push = PushCheck { grace_us: 20 * S as u64, ..schedule };
    let condition = Some(Condition::DownForUs(0));
    let spec = ProbeSpec {
        interval_us: 60 * S as u64,
        timeout_us: push.grace_us,
        targets: vec![Target::default()],
        kind: Some(CheckKind { kind: Some(check_kind::Kind::Push(push)) }),
        verdict: Some(VerdictRule { quorum: 1, down_after: 1, recover_after: 1 }),
        alerts: vec![ProbeAlert {
            name: "down".to_owned(),
            severity: "page".to_owned(),
            condition,
        }],
        ..ProbeSpec::default()
    };
    resource("Probe", "job", Spec::Probe(spec))
}

fn every_minute() -> Resource {
    job(PushCheck { every_us: 60 * S as u64, ..PushCheck::default() })
}

/// A cluster of `members` coordinators without probers. The job has just succeeded.
fn world(members: u64, probe: Resource) -> World {
    let mut world = World::new();
    for id in 1..=members {
        let name = format!("c{id}");
        let member = MemberRecord {
            id,
            name,
            max_command_version: probity_core::COMMAND_VERSION,
            ..MemberRecord::default()
        };
        world.apply(Op::AddMember(AddMember { member: Some(member) }));
    }
    world.put(vec![probe]);
    report(&mut world, JobSignal::Success);
    world
}

/// A job with a cron pattern, whose reports are due at these seconds after `START`.
fn with_cron(members: u64, due_s: &[i64]) -> World {
    let mut world = world(members, job(PushCheck { cron: "?".to_owned(), ..PushCheck::default() }));
    plan(&mut world, due_s, "");
    world
}

fn plan(world: &mut World, due_s: &[i64], problem: &str) {
    let due_us = due_s.iter().map(|s| START + s * S).collect();
    let plan =
        PushPlan { check: JOB.to_owned(), generation: 1, due_us, problem: problem.to_owned() };
    world.apply(Op::PlanPushChecks(PlanPushChecks { plans: vec![plan] }));
}

fn report(world: &mut World, signal: JobSignal) {
    report_run(world, signal, 0);
}

fn report_run(world: &mut World, signal: JobSignal, run: u64) {
    let (check, id) = (JOB.to_owned(), world.index);
    let report = PushReport { check, id, signal: signal as i32, message: String::new(), run };
    world.apply(Op::PushReport(report));
}

/// No member leads for `seconds`.
fn lose_leader(world: &mut World, seconds: i64) {
    world.time_us += seconds * S;
    world.apply(Op::LeaderStarted(LeaderStarted { member: 1, term: 2, command_version: 0 }));
}

/// The runs by their reasons, such as `1 good, 2 job_silent`.
fn runs(world: &World) -> String {
    let AccountView { good, bad_by_reason, missed, pending, .. } = world.account();
    assert_eq!(pending, 0);
    let others = bad_by_reason.iter().chain(&missed).map(|(reason, count)| {
        format!(", {count} {}", probity_proto::reason::from_number(*reason as i32).label())
    });
    format!("{good} good{}", others.collect::<String>())
}

fn pages(world: &World) -> usize {
    world.state.episodes.iter().filter(|e| e.resolved_at_us == 0 && e.rule == "down").count()
}

#[test]
fn each_period_of_silence_beyond_the_grace_time_is_a_bad_run() {
    let mut world = world(1, every_minute());
    world.pass(79 * S);
    assert_eq!((runs(&world).as_str(), world.verdict(JOB)), ("1 good", Verdict::Up));

    world.pass(2 * S);

    assert_eq!((runs(&world).as_str(), pages(&world)), ("1 good, 1 job_silent", 1));
    world.pass(120 * S);
    assert_eq!(runs(&world), "1 good, 3 job_silent");
    report(&mut world, JobSignal::Success);
    assert_eq!((world.verdict(JOB), pages(&world)), (Verdict::Up, 0));
    assert!(world.state.blindness.is_empty(), "a push check needs no prober");
}

#[test]
fn job_that_never_reports_is_silent() {
    let mut world = World::new();
    world.put(vec![every_minute()]);
    assert_eq!(world.verdict(JOB), Verdict::Unknown);

    world.pass(81 * S);

    assert_eq!(runs(&world), "0 good, 1 job_silent");
}

#[test]
fn failure_pages_at_once_and_a_repeated_command_counts_once() {
    let mut world = world(1, every_minute());
    world.pass(10 * S);

    report(&mut world, JobSignal::Failure);
    world.command(world.log.last().expect("the report").clone());

    assert_eq!((runs(&world).as_str(), pages(&world)), ("1 good, 1 job_failed", 1));
    world.pass(79 * S);
    assert_eq!(runs(&world), "1 good, 1 job_failed", "the failure was this period's report");
}

#[test]
fn alert_of_a_job_names_its_reason_and_stays_true_until_the_next_run() {
    let mut world = with_cron(1, &[1_000, 2_000]);
    let (check, message) = (JOB.to_owned(), "exit status 3: disk full".to_owned());
    let signal = JobSignal::Failure as i32;
    world.apply(Op::PushReport(PushReport { check, id: 0, signal, message, run: 0 }));

    world.pass(900 * S);

    let episode = world.state.episodes.iter().next().expect("an episode");
    let words = words::of(&world.state, episode);
    assert_eq!(words.summary, "job is down (job_failed)");
    let facts: Vec<FactKind> = words.facts.iter().map(|fact| fact.kind).collect();
    assert_eq!(facts, [FactKind::Since, FactKind::HowBad, FactKind::Why], "no probers, no target");
    assert_eq!(words.facts[1].text, "bad runs in a row: 1; exit status 3: disk full");
    assert_eq!(words.outage.map(|outage| outage.start_us), Some(episode.fired_at_us));
}

#[test]
fn no_data_alert_of_a_job_does_not_blame_probers() {
    let mut world = with_cron(1, &[100, 9_000]);
    world.put(vec![slo("all", "job", 0)]);
    world.pass(99 * S);

    plan(&mut world, &[], "the secret is missing");
    world.pass(1_000 * S);

    let episode = world.state.episodes.iter().find(|e| e.slo == "all").expect("an episode");
    let summary = words::of(&world.state, episode).summary;
    assert!(summary.starts_with("the last result of job job is unknown"), "{summary}");
}

#[test]
fn job_that_starts_and_hangs_is_one_bad_run() {
    let mut world = with_cron(1, &[100, 1_000]);
    world.pass(101 * S);
    report(&mut world, JobSignal::Start);

    world.pass(200 * S);

    assert_eq!(runs(&world), "1 good, 1 job_unfinished");
    report(&mut world, JobSignal::Start);
    world.pass(21 * S);
    assert_eq!(runs(&world), "1 good, 2 job_unfinished", "a start outside the schedule counts too");
}

#[test]
fn report_counts_for_the_cron_time_before_it_or_just_after_it() {
    for (at_s, wanted) in [(90, "2 good, 1 job_silent"), (97, "2 good"), (119, "2 good")] {
        let mut world = with_cron(1, &[100, 1_000]);
        world.pass(at_s * S);

        report(&mut world, JobSignal::Success);
        world.pass(300 * S);

        assert_eq!(runs(&world), wanted, "at {at_s} s");
        let record = world.state.push_checks.get(JOB).expect("a record");
        assert_eq!(push::expected_us(record), Some(START + 1_000 * S));
    }
}

#[test]
fn report_that_may_have_been_lost_extends_the_wait_and_the_page_says_so() {
    for (members, at_s, gap_s, paged_at_s, has_doubt) in [
        (1, 110, 2, 132, true),
        (3, 90, 20, 130, true),
        (3, 90, 5_000, 5_110, true),
        // The other members kept the report during the election.
        (3, 99, 2, 120, false),
        // The job was not due then.
        (1, 30, 30, 120, false),
    ] {
        let case = format!("{members} members, {gap_s} s from second {at_s}");
        let mut world = with_cron(members, &[100, 2_000, 4_000]);
        world.pass(at_s * S);
        lose_leader(&mut world, gap_s);
        world.pass((paged_at_s - at_s - gap_s - 1) * S);
        assert_eq!(runs(&world), "1 good", "{case}");

        world.pass(2 * S);

        assert_eq!(runs(&world), "1 good, 1 job_silent", "{case}");
        let episode = world.state.episodes.iter().next().expect("a page");
        let text = &words::of(&world.state, episode).annotations["description"];
        assert_eq!(text.contains("the job may have run"), has_doubt, "{case}: {text}");
    }
}

#[test]
fn regular_restarts_do_not_hide_a_dead_job() {
    let mut world = world(1, every_minute());
    for _ in 0..12 {
        lose_leader(&mut world, 1);
        world.pass(14 * S);
    }
    assert_eq!(pages(&world), 1);
}

#[test]
fn frequent_job_whose_report_was_lost_pages_nobody() {
    for mut world in [world(1, every_minute()), with_cron(1, &[60, 120, 180])] {
        world.pass(59 * S);
        lose_leader(&mut world, 2);
        world.pass(60 * S);

        report(&mut world, JobSignal::Success);
        world.pass(60 * S);

        assert_eq!(runs(&world), "2 good");
    }
}

#[test]
fn crash_loop_does_not_move_the_deadline() {
    for has_names in [false, true] {
        let mut world = with_cron(1, &[1_000]);
        for run in 1..=41 {
            report_run(&mut world, JobSignal::Start, run * u64::from(has_names));
            world.pass(S / 2 - 1);
        }
        assert_eq!(runs(&world), "1 good, 1 job_unfinished", "names: {has_names}");
    }
}

#[test]
fn good_run_does_not_hide_a_stuck_one_with_another_name() {
    for (first, second, wanted) in
        [(1, 2, "2 good, 1 job_unfinished"), (1, 1, "2 good"), (0, 0, "2 good")]
    {
        let mut world = with_cron(1, &[1_000]);
        report_run(&mut world, JobSignal::Start, first);
        world.pass(10 * S);

        report_run(&mut world, JobSignal::Start, second);
        report_run(&mut world, JobSignal::Success, second);
        world.pass(11 * S);

        assert_eq!(runs(&world), wanted, "{first} and {second}");
    }
}

#[test]
fn silence_is_bad_again_one_period_after_an_outage_of_the_cluster() {
    let mut world = world(3, every_minute());
    lose_leader(&mut world, 600);
    world.pass(79 * S);
    assert_eq!((runs(&world).as_str(), pages(&world)), ("1 good", 0));

    world.pass(2 * S);

    assert_eq!((runs(&world).as_str(), pages(&world)), ("1 good, 1 job_silent", 1));
}

#[test]
fn outage_is_of_unknown_length_while_a_report_may_have_been_lost() {
    let mut world = world(1, every_minute());
    let outages = |world: &World| {
        let episode = world.state.episodes.iter().next().expect("an episode");
        [outage::of(&world.state, episode), outage::of_check(&world.state, JOB)]
            .map(|outage| outage.map(|o| (o.status, o.length_us() as i64 / S)))
    };
    world.pass(81 * S);
    for _ in 0..690 {
        world.pass(S / 10);
        assert_eq!(outages(&world).map(|o| o.map(|o| o.0)), [Some(Status::Failing); 2]);
    }

    lose_leader(&mut world, 100);
    assert_eq!(outages(&world), [Some((Status::Unknown, 60)); 2]);
    world.pass(79 * S);
    assert_eq!((outages(&world), pages(&world)), ([Some((Status::Unknown, 60)); 2], 1));

    world.pass(2 * S);
    assert_eq!(outages(&world), [Some((Status::Failing, 250)); 2]);
}

#[test]
fn outage_has_a_least_length_unless_a_success_follows_within_two_periods() {
    for (stop_s, silence_s, expected) in [(0, 30, "1 min 30 s"), (100, 70, "at least 2 min")] {
        let mut world = world(1, every_minute());
        world.pass(140 * S);
        lose_leader(&mut world, stop_s);
        world.pass(silence_s * S);

        report(&mut world, JobSignal::Success);

        let episode = world.state.episodes.iter().next().expect("an episode");
        let outage = outage::of(&world.state, episode).expect("an outage");
        assert_eq!(outage.length_text(), expected, "after a stop of {stop_s} s");
    }
}

#[test]
fn pending_alert_does_not_page_if_the_report_of_a_success_may_have_been_lost() {
    for (gap_s, wanted) in [(2, 1), (50, 0)] {
        let mut probe = every_minute();
        if let Some(Spec::Probe(spec)) = &mut probe.spec {
            spec.alerts[0].condition = Some(Condition::DownForUs(70 * S as u64));
        }
        let mut world = world(3, probe);
        world.pass(S);
        report(&mut world, JobSignal::Failure);
        world.pass(22 * S);

        lose_leader(&mut world, gap_s);
        world.pass((55 - gap_s) * S);

        assert_eq!(pages(&world), wanted, "no leader for {gap_s} s");
    }
}

#[test]
fn report_that_waited_for_the_election_is_in_time() {
    let mut world = world(3, every_minute());
    world.pass(78 * S);
    lose_leader(&mut world, 3);

    report(&mut world, JobSignal::Success);
    world.pass(30 * S);

    assert_eq!(runs(&world), "2 good");
}

#[test]
fn silence_is_not_bad_while_the_token_is_missing() {
    let mut world = world(1, every_minute());
    plan(&mut world, &[], "the secret is missing");

    world.pass(95 * S);

    assert_eq!(runs(&world), "1 good, 1 secret_missing");
    assert!(world.state.blind_checks.get(JOB).is_some(), "one missed run makes a job blind");
    plan(&mut world, &[], "");
    world.pass(80 * S);
    assert_eq!(pages(&world), 1);
}

#[test]
fn slo_counts_the_runs_and_their_durations() {
    let mut world = world(1, every_minute());
    world.put(vec![slo("all", "job", 0), slo("quick", "job", 10 * S as u64)]);
    assert_eq!(world.verdict(JOB), Verdict::Up, "the new threshold keeps the verdict");

    for (seconds, signal) in
        [(5, JobSignal::Success), (15, JobSignal::Success), (5, JobSignal::Failure)]
    {
        world.pass((60 - seconds) * S);
        report(&mut world, JobSignal::Start);
        world.pass(seconds * S);
        report(&mut world, signal);
    }
    world.pass(S);

    let counts = |name| slo::window_counts(&world.state, "default", name).map(|c| (c.good, c.bad));
    assert_eq!((counts("all"), counts("quick")), (Some((2, 1)), Some((1, 2))));
    // 99 % of 1,440 runs a day allow 14.4 bad ones.
    let spent_ppm = slo::budget_spent_ppm(&world.state, "default", "all").expect("an SLO");
    assert_eq!(spent_ppm / 1_000, 69);
    assert!(world.state.open_history.get(JOB).is_some());
    assert_eq!(world.state.assignments.len(), 1, "the assignments of the runs are gone");
}

#[test]
fn paused_job_owes_no_report() {
    let mut world = world(1, every_minute());
    let pause = MaintenanceSpec {
        names: vec!["job".to_owned()],
        pause_probing: true,
        duration_us: 300 * S as u64,
        ..MaintenanceSpec::default()
    };
    world.put(vec![resource("Maintenance", "m", Spec::Maintenance(pause))]);
    report(&mut world, JobSignal::Failure);

    world.pass(379 * S);

    assert_eq!(runs(&world), "1 good");
    world.pass(2 * S);
    assert_eq!(runs(&world), "1 good, 1 job_silent");
}

#[test]
fn probe_can_change_between_a_push_check_and_one_of_probers() {
    let mut world = world(1, every_minute());
    world.join("p0", "a");
    assert_eq!(world.runners(JOB), ["(job)"]);

    world.put(vec![probe("job", S)]);

    assert_eq!(world.runners(JOB), ["p0"]);
    assert!(world.state.push_checks.is_empty());
    world.put(vec![every_minute()]);
    assert_eq!(world.runners(JOB), ["(job)"]);
    world.delete("Probe", "job");
    assert!(world.state.push_checks.is_empty() && world.state.voters.is_empty());
    let verdicts: Vec<_> = world.state.events.iter().filter(|e| e.kind == "verdict").collect();
    assert!(verdicts.first().is_some_and(|e| !e.message.contains("prober")), "{verdicts:?}");
}

fn deadline(world: &World) -> Option<i64> {
    probity_core::push::deadline_us(world.state.push_checks.get(JOB).expect("a job"))
}

#[test]
fn step_of_the_clocks_does_not_shorten_the_wait_for_a_job() {
    let mut world = world(1, every_minute());
    world.time_us += 30 * S;
    world.apply(Op::SetClock(SetClock { ahead_us: 0, skipped_us: 30 * S }));
    assert_eq!(deadline(&world), Some(world.time_us + 80 * S));
}

#[test]
fn cron_times_are_planned_again_as_dates_after_a_step_back() {
    let mut world = with_cron(1, &[600]);
    world.apply(Op::SetClock(SetClock { ahead_us: HOUR, skipped_us: 0 }));
    assert_eq!(deadline(&world), None);
    plan(&mut world, &[-3_300], "");
    assert_eq!(deadline(&world), Some(START + 320 * S));
}

#[test]
fn regular_pauses_do_not_hide_a_dead_job() {
    // The report is due in no pause, or in each.
    for (pause_s, between_s) in [(5, 40), (70, 30)] {
        let mut world = world(1, every_minute());
        for name in ["first", "second"] {
            let pause = MaintenanceSpec {
                names: vec!["job".to_owned()],
                pause_probing: true,
                duration_us: (pause_s * S) as u64,
                ..MaintenanceSpec::default()
            };
            world.put(vec![resource("Maintenance", name, Spec::Maintenance(pause))]);
            world.pass((pause_s + between_s) * S);
        }
        assert_eq!(pages(&world), 1, "pauses of {pause_s} s");
    }
}
