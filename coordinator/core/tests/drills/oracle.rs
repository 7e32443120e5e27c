//! Drills a table of probes and routes, causes each failure, and compares who is told and when.
//! `tests/system/drills/run` does the same with real servers, for the modes that depend on them.

use std::collections::BTreeMap;

use probity_core::alerting::outbox;
use probity_core::drills::{self, words};
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::bench::*;
use crate::common::*;

/// Longer than each rule and wait in the table.
const WATCHED_S: i64 = 360;

/// A probe of a name, which the team `shop` owns.
fn site(name: &str, edit: impl Fn(&mut ProbeSpec)) -> Resource {
    let Some(Spec::Probe(mut spec)) = down_for(30).spec else { unreachable!() };
    let http =
        HttpCheck { url: "http://shop.test/".into(), method: "GET".into(), ..Default::default() };
    spec.kind = Some(CheckKind { kind: Some(check_kind::Kind::Http(http)) });
    edit(&mut spec);
    Resource { labels: team("shop"), ..resource("Probe", name, Spec::Probe(spec)) }
}

fn team(name: &str) -> BTreeMap<String, String> {
    [("team".to_owned(), name.to_owned())].into()
}

fn any_vote(spec: &mut ProbeSpec) {
    spec.verdict.get_or_insert_default().quorum = 1;
}

fn everywhere(spec: &mut ProbeSpec) {
    any_vote(spec);
    spec.placement.get_or_insert_default().all = true;
}

/// Replaces the route by one for a team, with two receivers that people read.
fn route(bench: &mut Bench, of: &str, wait_s: u64) {
    use receiver_spec::Receiver::{Pagerduty, Slack};
    let receiver = |name, kind| {
        resource(
            "Receiver",
            name,
            Spec::Receiver(ReceiverSpec { receiver: Some(kind), ..Default::default() }),
        )
    };
    let route = RouteSpec {
        r#match: team(of),
        receivers: vec!["chat".to_owned(), "pager".to_owned()],
        group_by: Vec::from_iter((wait_s > 0).then(|| "team".to_owned())),
        group_wait_us: wait_s * S as u64,
        ..RouteSpec::default()
    };
    bench.world.put(vec![
        receiver("pager", Pagerduty(Default::default())),
        receiver("chat", Slack(Default::default())),
        resource("Route", "all", Spec::Route(route)),
    ]);
}

/// Causes a failure, and returns the second in which each receiver gets a page.
fn cause(mut bench: Bench, found: &DrillFinding) -> BTreeMap<String, i64> {
    bench.real = found.mode();
    bench.zone = found.zone.clone().unwrap_or_default().leak();
    if found.of_resolver {
        bench.probers.iter().for_each(|prober| bench.world.sick(prober, true));
    }
    let mut notified = BTreeMap::new();
    for second in 1..=WATCHED_S {
        bench.run(1);
        let state = &bench.world.state;
        for row in state.outbox.iter().filter(|row| outbox::due(row, state.now())) {
            if state.episodes.get(&row.episode).is_some_and(|e| e.severity_text == "page") {
                notified.entry(row.receiver.clone()).or_insert(second);
            }
        }
    }
    notified
}

#[test]
fn real_failure_tells_those_whom_the_drill_names_at_its_time() {
    let plain = || site("web", |_| ());
    let pair = || vec![site("web", any_vote), site("cart", any_vote)];
    let second: &[&str] = &["a2", "b2", "c2"];
    for (resources, more_probers, of, wait_s, zone_gap) in [
        (vec![plain()], &[][..], "shop", 0, Some(DrillGap::Outvoted)),
        (vec![plain(), objective(999_000, 500_000)], &[], "shop", 0, Some(DrillGap::Outvoted)),
        (vec![site("web", any_vote)], &[], "shop", 40, None),
        (vec![site("web", any_vote)], &[], "other", 0, Some(DrillGap::NoRoute)),
        (pair(), &[], "shop", 0, None),
        (vec![site("web", everywhere), site("cart", any_vote)], second, "shop", 0, None),
    ] {
        let prepare = || {
            let mut bench = Bench::new(resources.clone());
            more_probers.iter().for_each(|name| bench.join(name));
            route(&mut bench, of, wait_s);
            bench.run(40);
            bench
        };
        let mut drilled = prepare();
        drilled.drill(true);
        assert_eq!(drilled.gap("one_zone"), zone_gap);
        for mode in
            ["refused", "partial_errors", "slow", "dns_failure", "resolver_failure", "one_zone"]
        {
            let found = drilled.finding(mode);
            let promised = if drilled.gap(mode).is_none() { &found.told[..] } else { &[] };

            let real = cause(prepare(), found);

            assert!(
                real.keys().eq(promised.iter().map(|notified| &notified.receiver)),
                "{real:?}: {found:?}"
            );
            let tolerance_s = if mode == "partial_errors" { 100 } else { 11 };
            for notified in promised {
                let promised_s = (found.fired_us() + drills::wait_us(notified)) as i64 / S;
                assert!(
                    (real[&notified.receiver] - promised_s).abs() <= tolerance_s,
                    "{real:?}: {found:?}"
                );
            }
        }
    }
}

#[test]
fn broken_pager_is_a_gap_beside_a_working_chat() {
    let mut bench = Bench::new(vec![site("web", any_vote)]);
    route(&mut bench, "shop", 0);
    let answer = Some(ReceiverAnswer { at_us: START, status: 400, error: "400".to_owned() });
    bench.world.apply(Op::TestReceiver(TestReceiver {
        namespace: "default".into(),
        name: "pager".into(),
        answer,
    }));

    bench.drill(true);

    let said = words::explain(bench.record(), bench.finding("refused"), &CheckSpec::default());
    assert_eq!(said.expect("a gap").0, "receiver pager fails: 400");
}

#[test]
fn late_page_is_a_gap_and_an_accepted_gap_passes() {
    let others = probity_proto::drill_mode::names().into_iter().filter(|name| name != "refused");
    let accepted = others.map(|name| (name, "by choice".to_owned())).collect();
    let goals = DrillGoals { page_within_us: 60 * S as u64, accepted };
    for (wait_s, gap, result) in
        [(0, None, GameDayResult::Passed), (40, Some(DrillGap::TooLate), GameDayResult::Failed)]
    {
        for quick in [true, false] {
            let mut bench = Bench::new(vec![site("web", |spec| spec.drill = Some(goals.clone()))]);
            route(&mut bench, "shop", wait_s);
            assert_eq!((bench.drill(quick), bench.gap("refused")), (result, gap));
        }
    }
}

#[test]
fn kept_connection_hides_a_failed_lookup_only_without_tls() {
    for (scheme, interval_s, gap) in
        [("http", 10, Some(DrillGap::KeptConnection)), ("http", 60, None), ("https", 10, None)]
    {
        let mut bench = Bench::new(vec![site("web", |spec| {
            spec.interval_us = interval_s * S as u64;
            if let Some(CheckKind { kind: Some(check_kind::Kind::Http(http)) }) = &mut spec.kind {
                http.url = format!("{scheme}://shop.test/");
                http.reuse = true;
            }
        })]);
        bench.drill(true);
        assert_eq!(bench.gap("dns_failure"), gap, "{scheme} every {interval_s} s");
    }
}

#[test]
fn suggested_duration_is_between_the_usual_one_and_the_fault() {
    let Some(Spec::Probe(probe)) = web(&[]).spec else { unreachable!() };
    let spec = CheckSpec { kind: probe.kind, ..CheckSpec::default() };
    let outcome = Some(drill_finding::Outcome::Gap(DrillGap::Unseen.into()));
    let slow = DrillFinding { mode: DrillMode::Slow.into(), outcome, ..DrillFinding::default() };
    for (usual_us, line) in [
        (5_000, "maxDuration: 800ms"),
        (1_100_000, "maxDuration: 1.6s"),
        (1_900_000, "drill: {accept: {slow: good answers take as long}}"),
    ] {
        let said = words::explain(&DrillRecord { usual_us, ..Default::default() }, &slow, &spec);
        assert_eq!(said.and_then(|(_, fix)| fix).expect("a fix").line, line);
    }
}
