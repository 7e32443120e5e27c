//! Converts the lanes of a game day to JSON. A lane holds the chart data for one probe (its runs)
//! or one alert (its burn rates). Lists of game days omit the lanes.

use probity_core::{State, lanes};
use probity_proto::v1::*;
use serde_json::{Value, json};

use super::json::{milli, seconds_u, time};

/// Adds chart data to `item`, the JSON of a game day. The data is divided into lanes: a lane shows
/// the runs of one probe, or the burn rates of one alert.
pub(super) fn with_lanes(state: &State, day: &GameDayRecord, mut item: Value) -> Value {
    let lanes = day.plan.iter().flat_map(|plan| lanes::of_game_day(state, plan));
    item["status"]["lanes"] = lanes.map(lane).collect();
    item
}

fn lane(lane: &GameDayLaneRecord) -> Value {
    let runs = |runs: &LaneRuns| {
        json!({
            "prober": runs.prober, "from": time(runs.from_us), "count": runs.count,
            "intervalSeconds": seconds_u(runs.interval_us), "reason": runs.reason().label(),
        })
    };
    let burn = |sample: &BurnSample| {
        let (long, short) = (milli(sample.long_milli), milli(sample.short_milli));
        json!({"at": time(sample.at_us), "long": long, "short": short})
    };
    json!({
        "subject": lane.subject, "limit": milli(lane.limit_milli), "leftOut": lane.dropped_slots,
        "runs": lane.runs.iter().map(runs).collect::<Value>(),
        "burns": lane.burns.iter().map(burn).collect::<Value>(),
    })
}
