//! Drills say what a real failure would do, and change nothing real.

mod bench;
mod oracle;
mod pings;
mod reviews;

use probity_core::desired::desired_set;
use probity_core::{Record, State};
use probity_proto::v1::command::Op;
use probity_proto::v1::drill_doubt::Cause;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::*;

use crate::common::*;
use bench::*;

fn slower_than() -> Condition {
    let window_us = 120 * S as u64;
    Condition::SlowerThan(SlowerThan { limit_us: 500_000, percentile_milli: 95_000, window_us })
}

#[test]
fn computed_and_measured_pages_come_when_those_of_a_real_failure_do() {
    for (resources, mode, tolerance_s) in [
        (vec![down_for(60)], DrillMode::Refused, 11),
        (vec![web(&[]), objective(999_000, 0)], DrillMode::Refused, 11),
        (vec![web(&[]), objective(999_000, 0)], DrillMode::PartialErrors, 100),
        (vec![web(&[]), objective(999_000, 500_000)], DrillMode::Slow, 11),
        (vec![web(&[("page", slower_than())])], DrillMode::Slow, 11),
    ] {
        let mut real = Bench::new(resources.clone());
        real.real = mode;
        let real_s =
            real.until(|b| b.world.state.episodes.iter().any(|e| e.severity_text == "page"));
        for quick in [true, false] {
            let mut bench = Bench::new(resources.clone());

            bench.drill(quick);

            let found = bench.finding(&mode.label());
            let is_computed = quick || mode == DrillMode::PartialErrors;
            assert_eq!(
                (bench.gap(&mode.label()), found.computed),
                (None, is_computed),
                "{found:?}"
            );
            let fired_s = found.fired_us() as i64 / S;
            assert!((fired_s - real_s).abs() <= tolerance_s, "really {real_s} s: {found:?}");
        }
    }
}

#[test]
fn distant_page_is_computed_as_the_workbook_does() {
    let mut bench = Bench::new(vec![web(&[]), objective(980_000, 0)]);
    bench.drill(false);
    // 20 % errors stay below 14.4 x 2 %, and reach 6 x 2 % after 3.6 of 6 hours.
    let found = bench.finding("partial_errors");
    assert_eq!((found.alert.as_str(), found.computed), ("shop/page-6h", true));
    assert!((210..=222).contains(&(found.fired_us() as i64 / S / 60)), "{found:?}");
}

#[test]
fn page_that_replaces_a_ticket_counts() {
    // With these starts, the errors of one trial are at first mostly in one zone.
    for start in [68, 70, 162] {
        let resources = vec![down_for(60), objective(999_000, 0)];
        let mut bench = Bench::with_probers(resources, &["a", "b"]);
        bench.world.pass(start * 13_000 + 7);

        bench.drill(true);

        assert_eq!(bench.gap("partial_errors"), None, "{start}");
    }
}

#[test]
fn each_gap_names_where_the_path_ends() {
    let ticket = web(&[("ticket", Condition::DownForUs(0)), ("ticket", slower_than())]);
    for (probe, mode, gap) in [
        (down_for(30), "wrong_body", DrillGap::Unseen),
        (down_for(900), "partial_errors", DrillGap::NoAlert),
        (down_for(90), "partial_errors", DrillGap::Sometimes),
        (down_for(30), "one_zone", DrillGap::Outvoted),
        (web(&[]), "refused", DrillGap::NoAlert),
        (ticket.clone(), "refused", DrillGap::NoAlert),
        (ticket, "slow", DrillGap::OnlySlow),
    ] {
        let mut bench = Bench::new(vec![probe]);
        assert_eq!(bench.drill(true), GameDayResult::Failed);
        assert_eq!(bench.gap(mode), Some(gap), "{mode}");
    }
    let mut bench = Bench::new(vec![down_for(30)]);
    let (namespace, alert, duration_us) = ("default".to_owned(), "web/rule0".into(), HOUR as u64);
    let silence =
        AddSilence { namespace: namespace.clone(), alert, duration_us, ..Default::default() };
    let answer = Some(ReceiverAnswer { at_us: START, status: 500, error: "500".to_owned() });
    let test = TestReceiver { namespace, name: "pager".to_owned(), answer };
    for (op, gap) in [
        (Op::AddSilence(silence), DrillGap::Held),
        (Op::TestReceiver(test), DrillGap::BrokenReceiver),
    ] {
        bench.world.apply(op);
        bench.drill(true);
        assert_eq!(bench.gap("refused"), Some(gap));
    }
}

#[test]
fn drill_changes_no_record_of_the_originals() {
    let originals = |bench: &Bench| {
        let mut state = bench.world.state.clone();
        for name in state.probers.keys() {
            state.probers.get_mut(&name).expect("listed").last_sequence = 0;
        }
        let meta = state.meta_mut();
        (meta.desired_revision, meta.next_audit, meta.next_drill, meta.drills_due_at_us) =
            (0, 0, 0, 0);
        let own = [
            DrillRecord::TABLE,
            DrillRunRecord::TABLE,
            DrillNoticeRecord::TABLE,
            ReceiverTestRecord::TABLE,
            AuditRecord::TABLE,
        ];
        state.rows().filter(|(table, ..)| !own.contains(table)).collect::<Vec<_>>()
    };
    let resources = vec![down_for(30), objective(999_000, 500_000)];
    let (mut drilled, mut quiet) = (Bench::new(resources.clone()), Bench::new(resources));

    drilled.start(false, DrillDelivery::Marked, 0);

    for _ in 0..40 {
        drilled.run(10);
        drilled.answer(true);
        quiet.run(10);
        assert_eq!(originals(&drilled), originals(&quiet));
    }
    assert_eq!(drilled.gap("partial_errors"), None);
}

#[test]
fn member_that_restarts_during_a_drill_reaches_the_same_state() {
    let resources = vec![down_for(30), objective(999_900, 0)];
    let mut both = [Bench::new(resources.clone()), Bench::new(resources)];
    both.iter_mut().for_each(|bench| bench.start(false, DrillDelivery::None, 0));
    for _ in 0..100 {
        let mut loaded = State::default();
        for (table, key, value) in both[0].world.state.rows() {
            loaded.load(table, &key, &value).expect("a record");
        }
        both[0].world.state = loaded;
        both.iter_mut().for_each(|bench| bench.run(1));
    }
    assert_eq!(both[0].gap("refused"), None);
    assert!(both[0].world.state.rows().eq(both[1].world.state.rows()));
}

#[test]
fn drill_that_loses_its_footing_ends_without_a_verdict_or_copies() {
    use GameDayResult::{Aborted, Inconclusive};
    type Harm = fn(&mut Bench);
    let abort: Harm = |bench| {
        let namespace = "default".to_owned();
        bench.world.apply(Op::AbortDrill(AbortDrill { namespace, ..AbortDrill::default() }));
    };
    let halt: Harm = |bench| drop(bench.world.apply(Op::SetHalt(SetHalt::default())));
    let cases: [(i64, Harm, Cause, GameDayResult); 9] = [
        (0, |b| b.runs_copies = false, Cause::RunsMissing, Inconclusive),
        (0, |b| b.real = DrillMode::Slow, Cause::BaselineFailed, Inconclusive),
        (0, |b| b.world.join("a", "a"), Cause::OldProber, Inconclusive),
        (20, |b| b.world.leave(&["a"]), Cause::ProberLost, Inconclusive),
        (20, |b| b.world.sick("b", true), Cause::ProberLost, Inconclusive),
        (20, |b| drop(b.world.put(vec![down_for(5)])), Cause::RulesChanged, Inconclusive),
        (20, |b| b.real = DrillMode::Refused, Cause::RealPage, Aborted),
        (20, abort, Cause::Aborted, Aborted),
        (4, halt, Cause::Halted, Aborted),
    ];
    for (after_s, harm, cause, result) in cases {
        let mut bench = Bench::new(vec![down_for(0), objective(999_000, 500_000)]);
        bench.start(false, DrillDelivery::None, 0);
        bench.run(after_s);

        harm(&mut bench);

        assert_eq!(bench.finish(), result, "{cause:?}");
        assert_eq!(bench.record().stop.as_ref().map(DrillDoubt::cause), Some(cause));
        let (left, _) = desired_set(&bench.world.state, "c", 0);
        assert!(left.iter().all(|a| a.check == "default/web"), "{left:?}");
    }
}

#[test]
fn each_delivered_page_is_resolved_and_a_refusal_is_a_gap() {
    for (delivery, accepts, receiver, gap) in [
        (DrillDelivery::Marked, true, "pager", None),
        (DrillDelivery::Diverted, true, "chat", None),
        (DrillDelivery::Marked, false, "pager", Some(DrillGap::BrokenReceiver)),
    ] {
        let (mut bench, mut sent) = (Bench::new(vec![down_for(30)]), Vec::new());

        bench.start(true, delivery, 0);
        for _ in 0..20 {
            bench.run(1);
            sent.extend(bench.answer(accepts));
        }

        assert_eq!(bench.gap("refused"), gap);
        assert!(sent.iter().all(|row| row.receiver == receiver && !row.resolved), "{sent:?}");
        bench.run(60);
        let resolves = bench.answer(true);
        assert_eq!(resolves.iter().filter(|row| row.resolved).count(), 3, "one for each page");
        assert!(bench.world.state.drill_notices.is_empty());
        assert!(bench.world.state.receiver_tests.iter().any(|test| test.receiver == receiver));
    }
}

#[test]
fn schedule_alerts_while_a_mode_that_paged_no_longer_does() {
    let mut bench = Bench::new(vec![down_for(30)]);
    let after = |bench: &mut Bench, probe| {
        bench.world.put(vec![probe]);
        bench.run(90);
        bench.world.state.alerts.get("default/drills:web/regressed").is_some()
    };
    bench.start(true, DrillDelivery::None, 60 * S as u64);

    assert!(!after(&mut bench, down_for(30)), "a gap that never paged is not news");
    assert!(after(&mut bench, web(&[])));
    assert_eq!(bench.record().regressed, ["hangs", "partial_errors", "refused"]);
    assert!(!after(&mut bench, down_for(30)));
    assert!(after(&mut bench, web(&[])));

    bench.world.delete("Probe", "web");

    assert!(bench.world.state.alerts.is_empty());
    assert!(bench.world.state.drills.is_empty());
}

#[test]
fn many_probes_take_turns() {
    let probe = |n| Resource { name: format!("web-{n}"), ..down_for(30) };
    let mut bench = Bench::new((0..20).map(probe).collect());

    bench.start(true, DrillDelivery::None, 0);

    bench.until(|bench| {
        let copies = desired_set(&bench.world.state, "a", 0).0.len() - 20;
        assert!(copies <= 60, "{copies} copies at once");
        bench.world.state.drills.iter().all(|drill| drill.ended_at_us != 0)
    });
    assert!(
        bench
            .world
            .state
            .drills
            .iter()
            .all(|drill| drill.have_paged == ["hangs", "partial_errors", "refused"])
    );
}
