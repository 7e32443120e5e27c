//! Repeats a run in the weather, by the rules of a real prober's second look.

use probity_proto::reason::Class;
use probity_proto::v1::Repeats;
use probity_session::looks::{Pace, Sampling};

/// Returns the outcomes of the repeats that begin at `from_us`, their number, and when the last one
/// ends. `answer` gives the outcome and the duration of a request at a time.
pub(super) fn repeat(
    pace: Pace,
    from_us: i64,
    answer: impl Fn(i64) -> (Class, i64),
) -> (Repeats, u32, i64) {
    let chance = (from_us / 1_000_000) as u32;
    let mut sampling = Sampling::new(chance);
    let mut running: Vec<(i64, u32, Class)> = Vec::new();
    let (mut tick_us, mut now_us, mut requests) = (from_us, from_us, 0);
    while !sampling.is_over() {
        if let Some((end_us, number, outcome)) = running.pop_if(|(end_us, ..)| *end_us <= tick_us) {
            now_us = end_us;
            sampling.count(number, outcome);
            continue;
        }
        now_us = tick_us;
        tick_us += pace.gap_us(chance) as i64;
        if let Some(number) = sampling.tick() {
            let (outcome, duration_us) = answer(now_us);
            requests += 1;
            running.push((now_us + duration_us, number, outcome));
            running.sort_by_key(|(end_us, ..)| -end_us);
        }
    }
    let repeats = if sampling.suggests_limit() { Repeats::default() } else { sampling.repeats() };
    (repeats, requests, now_us)
}
