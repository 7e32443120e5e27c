//! Reads the counts of SLOs from Prometheus, and commits them while this member leads.
//!
//! `plan` decides how an indicator is read, `schedule` which range comes next, and `reading` makes
//! the points of a range. A point depends only on the samples around it, and replaces the stored
//! one. So a range can be read again at any time: for late samples, or by a new leader.

pub(crate) mod again;
mod answer;
mod cells;
pub(crate) mod client;
mod counters;
mod earlier;
pub(crate) mod feeder;
mod grid;
mod groups;
mod hints;
mod idle;
mod impossible;
mod labels;
mod mending;
mod pairs;
mod pieces;
pub(crate) mod plan;
mod reading;
pub(crate) mod review;
mod schedule;
mod server;
mod sums;
mod traffic;
mod trial_read;
mod workers;

#[cfg(test)]
mod tests;

/// Parses any bytes as an answer, and counts the growth of its series.
#[cfg(feature = "fuzz")]
pub(crate) fn fuzz(bytes: &[u8]) {
    use probity_proto::times::{HOUR_US, MINUTE_US};

    let range = grid::Grid { from_us: 0, until_us: HOUR_US, step_us: MINUTE_US };
    for status in [reqwest::StatusCode::OK, reqwest::StatusCode::BAD_REQUEST] {
        if let Ok(found) = answer::parse(status, bytes, &|text| text) {
            let mut found = [mending::clean(found.series)];
            workers::separate(&mut found);
            mending::mend(&mut found);
            counters::growth(&found, range, counters::Rules::default());
        }
    }
}
