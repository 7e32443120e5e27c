//! Compares the ledger of an objective on metrics with what its source says now.
//!
//! The source is read newest first, until the window or the time for the answer ends. It is read in
//! coarser steps than the ledger was, so the sums of an hour can differ by rounding.

use std::ops::Range;
use std::pin::Pin;

use probity_api::Verification;
use probity_core::slo::feed::{COARSE_STEP_US, REPAIR_US};
use probity_core::slo::offset_surplus;
use probity_proto::times::{DAY_US, HOUR_US, duration};
use probity_proto::v1::{Bucket, CountPoint, CountUnit, Feed};
use tokio::time::{Instant, timeout_at};

use super::hours::{Hours, add};

/// The first read is a day, so that a slow source still gives a result. The others are this long.
const READ_US: i64 = 7 * DAY_US;

/// The points of a range, or an error for people.
pub type Points<'a> = Pin<Box<dyn Future<Output = Result<Vec<CountPoint>, String>> + Send + 'a>>;

/// A way to ask the sources of objectives.
pub trait MetricSources: Sync {
    /// Reads one point for each coarse step of `time`. `objective` is a namespace and a name.
    fn read_again(&self, objective: [String; 2], time: Range<i64>) -> Points<'_>;
}

/// What the state knows about an objective on metrics.
pub(super) struct OfSource {
    pub(super) found: Verification,
    pub(super) stored: Hours,
    pub(super) feed: Feed,
    /// The start of the window.
    pub(super) start_us: i64,
    /// The length of a time slice, but at least an hour.
    pub(super) unit_us: i64,
}

pub(super) async fn compare(
    of: OfSource,
    sources: Option<&dyn MetricSources>,
    objective: [String; 2],
    deadline: Instant,
) -> Verification {
    let OfSource { mut found, stored, feed, start_us, unit_us } = of;
    let Some(sources) = sources else {
        found.not_compared.push("a watch does not read the source".to_owned());
        return found;
    };
    let from_us = start_us.max(feed.read_from_us) / HOUR_US * HOUR_US;
    let until_us = (feed.read_until_us - REPAIR_US) / unit_us * unit_us;
    if until_us <= from_us {
        found.not_compared.push("no settled hour has been read from the source yet".to_owned());
        return found;
    }
    let (mut read, mut end_us) = (Vec::new(), until_us);
    while end_us > from_us {
        let length_us = if end_us == until_us { DAY_US } else { READ_US };
        let time = from_us.max(end_us - length_us)..end_us;
        let points =
            timeout_at(deadline, sources.read_again(objective.clone(), time.clone())).await;
        match points.unwrap_or_else(|_| Err("the source did not respond in time".to_owned())) {
            Ok(points) => read = [points, read].concat(),
            Err(error) => {
                found.not_compared.push(format!("{} h: {error}", (end_us - from_us) / HOUR_US));
                break;
            }
        }
        end_us = time.start;
    }
    add_hours(&mut found, &feed, &stored, end_us / HOUR_US, &read);
    if feed.read_from_us > start_us {
        found.not_compared.push("the part of the past that is still being read".to_owned());
    }
    let newest = duration(feed.read_until_us.abs_diff(until_us));
    found.not_compared.push(format!("the last {newest}, which late samples can still change"));
    found
}

/// Compares the points in `read`, which begin with the hour `first`.
fn add_hours(
    found: &mut Verification,
    feed: &Feed,
    stored: &Hours,
    first: i64,
    read: &[CountPoint],
) {
    let unit = feed.unit();
    // One event, or one second.
    let margin = if unit == CountUnit::Time { 1_000_000 } else { 1_000 };
    let is_close = |a: u64, b: u64| a.abs_diff(b) <= margin + a.max(b) / 1_000;
    let (mut forgotten, mut has_begun, mut is_rounded) = (0, false, false);
    for (hour, points) in (first..).zip(read.chunks(HOUR_US as usize / COARSE_STEP_US as usize)) {
        let own = stored.get(&hour).copied();
        let sum = |of: fn(&CountPoint) -> u64| points.iter().map(of).fold(0, u64::saturating_add);
        if sum(|point| point.covered_us) == 0 {
            forgotten += usize::from(own.is_some());
            continue;
        }
        let [good, bad, missed] = [sum(|p| p.good), sum(|p| p.bad), sum(|p| p.surplus)];
        let net =
            offset_surplus(Bucket { good, bad, missed, ..Bucket::default() }, feed.counting());
        let (own, other) = (own.unwrap_or_default(), (net.good, net.bad));
        let is_equal = is_close(own.0, other.0) && is_close(own.1, other.1);
        // The source has forgotten the start of its oldest hour too.
        let is_cut = forgotten > 0 && !has_begun && !is_equal && other.0 <= own.0;
        has_begun = true;
        if is_cut {
            forgotten += 1;
            continue;
        }
        is_rounded |= is_equal && own != other;
        add(found, unit, hour, [own, other], is_equal);
    }
    if forgotten > 0 {
        found.not_compared.push(format!("{forgotten} h for which the source no longer has data"));
    }
    if is_rounded {
        let what = "differences within 0.1 % of an hour's amount, plus one event or second";
        found.not_compared.push(what.to_owned());
    }
}
