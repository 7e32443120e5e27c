//! Reviews generated edits, applies each, causes the failures, and compares who is told and when.
//! The probers follow the orders for extra runs, and take looks by the real rules.
//! `PROBITY_SEARCH` sets the number of edits.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use probity_core::alerting::outbox;
use probity_core::checks::pace;
use probity_core::review::{Comparison, Findings, Parsers, Way};
use probity_core::{State, assign};
use probity_proto::slots::{self, EXTRA_RUNS};
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_session::looks::{Address, Sampling, Watch};

use super::bench::{objective, web};
use crate::common::*;

const WEB: &str = "default/web";
const STEP_US: i64 = 2 * S;
const HOUR_US: i64 = 3_600 * S;

fn draw(of: impl Hash, below: usize) -> usize {
    let mut hasher = DefaultHasher::new();
    of.hash(&mut hasher);
    hasher.finish() as usize % below
}

/// The files for ten choices. Each is a number below 12.
fn files(choices: [usize; 10]) -> Vec<Resource> {
    let [down, severity, slow, interval, count, quorum, look, slo, matched, wait] = choices;
    let severity = if severity < 10 { "page" } else { "ticket" };
    let slower = SlowerThan { limit_us: 500_000, percentile_milli: 50_000, window_us: 600_000_000 };
    let mut alerts = Vec::from_iter((slow < 6).then_some(("page", Condition::SlowerThan(slower))));
    let down_s = [30, 60, 300].get(down % 4);
    alerts.extend(down_s.map(|seconds| (severity, Condition::DownForUs(seconds * S as u64))));
    let Some(Spec::Probe(mut probe)) = web(&alerts).spec else { unreachable!() };
    probe.interval_us = [10, 30, 60, 300][interval % 4] * S as u64;
    probe.placement.get_or_insert_default().count = u32::from(count < 4);
    probe.verdict.get_or_insert_default().quorum = if count < 4 || quorum < 6 { 1 } else { 2 };
    probe.set_second_look(if look < 4 { LookMode::None } else { LookMode::Safe });
    let Some(Spec::Slo(spec)) = objective(999_000, 0).spec else { unreachable!() };
    let matched = if matched < 10 { "page" } else { "critical" };
    let route = RouteSpec {
        r#match: [("severity".to_owned(), matched.to_owned())].into(),
        receivers: vec!["pager".to_owned()],
        group_by: Vec::from_iter((wait < 4).then(|| "probe".to_owned())),
        group_wait_us: if wait < 4 { 40 * S as u64 } else { 0 },
        ..RouteSpec::default()
    };
    let receiver = Some(receiver_spec::Receiver::Pagerduty(Default::default()));
    vec![
        resource("Probe", "web", Spec::Probe(probe)),
        resource("SLO", "shop", Spec::Slo(SloSpec { no_alerts: slo >= 4, ..spec })),
        resource("Route", "all", Spec::Route(route)),
        resource(
            "Receiver",
            "pager",
            Spec::Receiver(ReceiverSpec { receiver, ..Default::default() }),
        ),
    ]
}

pub(super) fn review(state: &State, puts: Vec<Resource>) -> Findings {
    let parsers = Parsers { has_page_within: |_| false, windows_in: |_, _| Vec::new() };
    let mut sides = Comparison::new(state, parsers);
    sides.set_change(puts, Vec::new());
    state.resources.iter().for_each(|one| sides.see_resource(state, one));
    sides.apply_change();
    for one in state.resources.iter() {
        if let Some(probe) = sides.copy_probe(state, one) {
            sides.compare_probe(&probe);
        }
    }
    sides.finish()
}

struct Cluster {
    world: World,
    seed: usize,
    failure: Option<Way>,
    watches: BTreeMap<u64, Watch>,
    /// The looks that are under way, each with its end.
    looks: BTreeMap<u64, (i64, SecondLook)>,
}

impl Cluster {
    /// Applies each version of the files in turn, and lets it run well.
    fn after(seed: usize, versions: &[[usize; 10]]) -> Cluster {
        let mut world = World::new();
        for name in [["a1", "a2", "a3"], ["a1", "a2", "b1"], ["a1", "b1", "c1"]][seed % 3] {
            world.join(name, &name[..1]);
            let able =
                Capability { name: EXTRA_RUNS.into(), available: true, ..Default::default() };
            world.state.probers.get_mut(name).expect("joined").capabilities.push(able);
        }
        let (watches, looks) = Default::default();
        let mut cluster = Cluster { world, seed, failure: None, watches, looks };
        for choices in versions {
            cluster.world.put(files(*choices));
            (0..65 + seed % 30).for_each(|_| cluster.step(10 * S));
        }
        cluster
    }

    fn answer(&self, a: &AssignmentRecord, at_us: i64) -> Reason {
        let fails = match &self.failure {
            Some(Way::Down) => true,
            Some(Way::Partial) => draw((self.seed, a.id, at_us), 5) == 0,
            Some(Way::Zone(zone)) => a.prober.starts_with(zone),
            _ => false,
        };
        if fails { Reason::ConnectRefused } else { Reason::Good }
    }

    fn step(&mut self, us: i64) {
        self.world.time_us += us;
        let open = assign::of_check(&self.world.state, WEB).filter(|a| a.until_us == 0);
        let rows = Vec::from_iter(open.cloned()).iter().filter_map(|a| self.row(a)).collect();
        self.world.rows(rows);
    }

    fn row(&mut self, a: &AssignmentRecord) -> Option<ReportRow> {
        let now = self.world.time_us;
        let is_planned = assign::schedule(a).due(a.next_n) < now;
        let is_extra = pace::order_of(a).is_some_and(|o| (o.due_us..o.until_us).contains(&now));
        if !is_planned && !is_extra {
            self.looks.get(&a.id).filter(|(end_us, _)| *end_us <= now)?;
            let (_, look) = self.looks.remove(&a.id)?;
            self.watches.get_mut(&a.id)?.end(look.repeats?);
            let row = self.world.next_row(&a.prober, a.id, a.next_n, &[]);
            return Some(ReportRow { look: Some(Box::new(look)), ..row });
        }
        let n = if is_planned { a.next_n } else { slots::extra_n(now) };
        let reason = self.answer(a, now);
        let is_looked_at = self.look(a, n, reason).is_some();
        let run = RunDetail { n, reason: reason as i32, is_looked_at, ..RunDetail::default() };
        let is_slow = matches!(self.failure, Some(Way::Slow | Way::VerySlow));
        let slower_than = if is_slow { a.thresholds_us.len() as u32 } else { 0 };
        let mut row = self.world.next_row(&a.prober, a.id, a.next_n, &[]);
        if is_planned {
            row.outcomes = vec![OutcomeRun { count: 1, reason: run.reason, slower_than }];
            row.details = vec![run];
        } else {
            row.extra_run = Some(Box::new(ExtraRun { detail: Some(run), slower_than }));
        }
        Some(row)
    }

    fn look(&mut self, a: &AssignmentRecord, n: u64, reason: Reason) -> Option<()> {
        let spec = self.world.state.checks.get(WEB)?.spec.as_ref();
        spec.filter(|spec| spec.second_look() != LookMode::None)?;
        let mut at_us = self.world.time_us;
        let watch = self.watches.entry(a.id).or_default();
        let pace = watch.on_run(reason, Address::First, at_us)?;
        watch.begin(reason, at_us);
        let mut sampling = Sampling::new(n as u32);
        while let Some(number) = sampling.tick() {
            at_us += pace.gap_us(n as u32) as i64;
            sampling.count(number, self.answer(a, at_us).class());
        }
        let repeats = Some(sampling.repeats());
        let look = SecondLook { n, reason: reason as i32, repeats, ..SecondLook::default() };
        self.looks.insert(a.id, (at_us, look));
        Some(())
    }

    fn pages_within(mut self, way: &Way, limit_us: i64) -> bool {
        self.failure = Some(way.clone());
        (0..=limit_us / STEP_US).any(|_| {
            self.step(STEP_US);
            let state = &self.world.state;
            state.outbox.iter().any(|row| outbox::due(row, state.now()))
        })
    }
}

#[test]
fn review_promises_no_page_that_does_not_come_and_hides_no_lost_outage() {
    let edits = std::env::var("PROBITY_SEARCH").map_or(30, |n| n.parse().expect("a number"));
    let (mut promises, mut wrong) = (0, Vec::new());
    for seed in 0..edits {
        let old: [usize; 10] = std::array::from_fn(|place| draw((seed, place), 12));
        let mut new = old;
        (0..3).for_each(|turn| new[draw((seed, turn, 'p'), 10)] = draw((seed, turn, 'v'), 12));
        let today = Cluster::after(seed, &[old]);

        let found = review(&today.world.state, files(new)).differences;

        let pages = |way, limit_us| Cluster::after(seed, &[old, new]).pages_within(way, limit_us);
        for difference in found.keys() {
            let is_partial = difference.way == Way::Partial;
            let is_right = match difference.after.notified.first() {
                Some(notified) if notified.doubt.is_none() => {
                    promises += 1;
                    // A look takes up to 5 s, and a message waits for related ones.
                    let limit_us =
                        if is_partial { HOUR_US } else { notified.after_us as i64 + 30 * S };
                    pages(&difference.way, limit_us)
                }
                Some(_) => true,
                None => is_partial || !pages(&difference.way, 700 * S),
            };
            wrong.extend((!is_right).then(|| format!("{seed}: {old:?} {new:?} {difference:?}")));
        }
        if found.keys().all(|difference| difference.way != Way::Down)
            && today.pages_within(&Way::Down, 1_000 * S) != pages(&Way::Down, 1_000 * S)
        {
            wrong.push(format!("{seed}: {old:?} {new:?} changes the page of an outage"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(promises >= edits / 6, "only {promises} promises were tested");
}

/// A probe in all zones, which pages after 30 s and has no other alert.
const PLAIN: [usize; 10] = [0, 0, 6, 0, 4, 0, 0, 4, 0, 4];

fn cause(cluster: &mut Cluster, failure: &str) {
    let world = &mut cluster.world;
    let namespace = "default".to_owned();
    match failure {
        "failing receiver" => {
            let error = "HTTP 500".to_owned();
            let answer = Some(ReceiverAnswer { at_us: world.time_us, status: 500, error });
            let test = TestReceiver { namespace, name: "pager".to_owned(), answer };
            world.apply(command::Op::TestReceiver(test));
        }
        "silence" => {
            let alert = "web/rule0".to_owned();
            let duration_us = HOUR_US as u64;
            let silence = AddSilence { namespace, alert, duration_us, ..Default::default() };
            world.apply(command::Op::AddSilence(silence));
        }
        "silent probers" => world.leave(&["a1", "b1", "c1"]),
        "no probers" => {
            *world = World::new();
            world.put(files(PLAIN));
        }
        "outage" => {
            cluster.failure = Some(Way::Down);
            (0..20).for_each(|_| cluster.step(10 * S));
        }
        other => unreachable!("{other}"),
    }
}

#[test]
fn temporary_failure_neither_hides_nor_causes_a_loss() {
    for failure in ["failing receiver", "silence", "silent probers", "no probers", "outage"] {
        let mut cluster = Cluster::after(2, &[PLAIN]);
        cause(&mut cluster, failure);
        // A longer `downFor`, and none.
        for (down, fails) in [(1, false), (3, true)] {
            let mut new = PLAIN;
            new[0] = down;

            let found = review(&cluster.world.state, files(new));

            assert_eq!(found.failures().next().is_some(), fails, "{failure}: {found:?}");
        }
    }
}

#[test]
fn loss_of_a_zone_is_found_while_its_prober_is_silent() {
    let mut cluster = Cluster::after(1, &[PLAIN]);
    cluster.world.leave(&["b1"]);
    let mut new = files(PLAIN);
    let Some(Spec::Probe(probe)) = &mut new[0].spec else { unreachable!() };
    probe.placement.get_or_insert_default().zones = vec!["a".to_owned()];

    let found = review(&cluster.world.state, new);

    let lost = Way::Zone("b".to_owned());
    assert!(found.failures().any(|(_, difference)| difference.way == lost), "{found:?}");
}
