//! SLOs on metrics, and all that OpenSLO adds to a plain SLO. The tests play the leader: they read
//! a service whose true counts are known, and commit them.

mod alerts;
mod budgets;
mod doubts;
mod game_days;
mod gates;
mod groups;
mod objectives;
mod unwell;

use probity_core::slo::{self, feed};
use probity_proto::v1::command::Op;
use probity_proto::v1::indicator_spec::Kind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

const MINUTE: i64 = 60 * S;
const DAY: i64 = 24 * HOUR;

/// The good and the bad requests in the second that begins at a time.
type Traffic<'a> = &'a dyn Fn(i64) -> (u64, u64);

fn healthy(_: i64) -> (u64, u64) {
    (100, 0)
}

fn broken(_: i64) -> (u64, u64) {
    (0, 100)
}

fn requests() -> IndicatorSpec {
    let query = |text: &str| Some(MetricQuery { query: text.to_owned(), ..MetricQuery::default() });
    let ratio =
        RatioIndicator { counter: true, good: None, bad: query("errors"), total: query("all") };
    IndicatorSpec { kind: Some(Kind::Ratio(ratio)), ..IndicatorSpec::default() }
}

/// 99.9 % of the requests in 30 days.
fn spec() -> SloSpec {
    SloSpec {
        service: "shop".to_owned(),
        indicator: Some(Box::new(requests())),
        window_us: 30 * DAY as u64,
        target_ppm: 999_000,
        ..SloSpec::default()
    }
}

fn named(name: &str, spec: SloSpec) -> Resource {
    resource("SLO", name, Spec::Slo(spec))
}

fn data_source() -> Resource {
    let source = DataSourceSpec { url: "http://127.0.0.1:9".to_owned(), ..Default::default() };
    resource("DataSource", "prometheus", Spec::DataSource(source))
}

fn world_with(spec: SloSpec) -> World {
    let mut world = World::new();
    world.put(vec![data_source(), named("web", spec)]);
    world
}

fn floor(at_us: i64, width_us: i64) -> i64 {
    at_us - at_us % width_us
}

fn counts(
    world: &World,
    name: &str,
    from_us: i64,
    until_us: i64,
    step_us: i64,
    traffic: Traffic,
) -> ObjectiveCounts {
    let wanted = feed::wanted(&world.state).find(|w| w.name == name).expect("a wanted objective");
    let point = |start_us: i64| {
        let seconds = (start_us..start_us + step_us).step_by(S as usize).map(traffic);
        let (good, bad) = seconds.fold((0, 0), |sum, n| (sum.0 + n.0, sum.1 + n.1));
        CountPoint {
            good: good * 1_000,
            bad: bad * 1_000,
            covered_us: step_us as u64,
            ..CountPoint::default()
        }
    };
    ObjectiveCounts {
        namespace: "default".to_owned(),
        slo: name.to_owned(),
        revision: wanted.feed.revision,
        from_us,
        step_us: step_us as u64,
        points: (from_us..until_us).step_by(step_us as usize).map(point).collect(),
        ..ObjectiveCounts::default()
    }
}

fn commit(world: &mut World, counts: ObjectiveCounts) {
    world.apply(Op::PutCounts(PutCounts { objectives: vec![counts] }));
}

/// Reads the steps that have ended since the last read.
fn read_new(world: &mut World, name: &str, traffic: Traffic) {
    let wanted = feed::wanted(&world.state).find(|w| w.name == name).expect("a wanted objective");
    let (step_us, read_us) = (wanted.step_us as i64, wanted.feed.read_until_us);
    let from_us = if read_us == 0 { wanted.fine_since_us } else { read_us };
    let until_us = floor(world.time_us, step_us);
    if from_us < until_us {
        commit(world, counts(world, name, from_us, until_us, step_us, traffic));
    }
}

fn read_past(world: &mut World, name: &str, traffic: Traffic) {
    read_new(world, name, traffic);
    let wanted = feed::wanted(&world.state).find(|w| w.name == name).expect("a wanted objective");
    let (from_us, until_us) = (wanted.since_us, wanted.feed.read_from_us);
    commit(world, counts(world, name, from_us, until_us, feed::COARSE_STEP_US as i64, traffic));
}

/// Lets time pass in steps of 30 s, and reads the SLO `web` after each.
fn live(world: &mut World, for_us: i64, traffic: Traffic) {
    let end_us = world.time_us + for_us;
    while world.time_us < end_us {
        world.pass(floor(world.time_us, 30 * S) + 30 * S - world.time_us);
        read_new(world, "web", traffic);
    }
}

/// A world whose SLO has read a healthy past. Its clock is at the start of a step.
fn healthy_world(spec: SloSpec) -> World {
    let mut world = world_with(spec);
    read_past(&mut world, "web", &healthy);
    live(&mut world, S, &healthy);
    world
}

fn explain(world: &World, name: &str) -> slo::Explain {
    slo::explain(&world.state, "default", name).expect("an SLO")
}

fn episode<'a>(world: &'a World, rule: &str) -> Option<&'a EpisodeRecord> {
    world.state.episodes.iter().filter(|episode| episode.rule == rule).max_by_key(|e| e.number)
}

/// Lets the next step pass, and returns its counts for the SLO `web`.
fn next_step(world: &mut World, traffic: Traffic) -> ObjectiveCounts {
    world.pass(30 * S);
    counts(world, "web", world.time_us - 30 * S, world.time_us, 30 * S, traffic)
}

/// The open episodes of a rule.
fn open<'a>(world: &'a World, rule: &str) -> Vec<&'a EpisodeRecord> {
    world.state.episodes.iter().filter(|e| e.rule == rule && e.resolved_at_us == 0).collect()
}
