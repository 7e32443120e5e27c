//! Decides whether the series of a total are missing only because its service has no traffic.
//!
//! Span metrics and some exporters drop their series a few minutes after the last request. The
//! source is asked only while the series are missing, and for their past only once in each pause.

use probity_proto::times::{DAY_US, SECOND_US};
use probity_resources::promql::{Query, Selector};

use super::answer::{Failure, FailureKind, Found, Series};
use super::client::Client;
use super::grid::{Grid, ceil};
use super::plan::Objective;
use super::server::Server;
use super::traffic::{self, STEP_US};

/// The past that is asked for: the longest pause, and the week before it.
const PAST_US: i64 = 15 * DAY_US;
/// The same for a server whose limits refuse that.
const SHORT_PAST_US: i64 = 2 * DAY_US;

/// What the past says about the present pause.
#[derive(Debug, Clone, Default)]
pub(super) struct Pause {
    usual_until_us: i64,
    /// The jobs that had the last series.
    jobs: Vec<String>,
}

/// `known` keeps what was learnt for the next reads.
pub(super) async fn is_idle(
    client: &Client,
    objective: &Objective,
    now_us: i64,
    known: &mut Option<Pause>,
) -> Result<bool, Failure> {
    let [_, (source, total)] = &objective.queries()?[..] else { return Ok(false) };
    let server = client.open(&objective.namespace, source).await?;
    if objective.may_be_absent {
        return Ok(!has_stopped_scraping(&server, now_us).await?);
    }
    let pause = match known {
        Some(pause) => pause,
        None => known.insert(match examine(&server, objective, total, now_us).await {
            Err(failure) if failure.kind == FailureKind::Unavailable => return Err(failure),
            pause => pause.unwrap_or_default(),
        }),
    };
    if now_us >= pause.usual_until_us || pause.jobs.is_empty() {
        return Ok(false);
    }
    let up = Selector::up_of(pause.jobs.iter().map(String::as_str));
    let working = complete(server.at(&format!("min by (job) ({up}) == 1"), now_us).await?)?;
    Ok(working.len() == pause.jobs.len())
}

fn complete(found: Found) -> Result<Vec<Series>, Failure> {
    if found.partial.is_empty() { Ok(found.series) } else { Err(found.partial.into()) }
}

async fn read_past(server: &Server, query: &str, now_us: i64) -> Result<Vec<Series>, Failure> {
    let until_us = ceil(now_us, STEP_US);
    let last = |length_us| Grid { from_us: until_us - length_us, until_us, step_us: STEP_US };
    complete(match server.over(query, last(PAST_US)).await {
        Err(failure) if failure.kind == FailureKind::TooLarge => {
            server.over(query, last(SHORT_PAST_US)).await?
        }
        found => found?,
    })
}

/// Whether the source had working targets, and now has none at all.
async fn has_stopped_scraping(server: &Server, now_us: i64) -> Result<bool, Failure> {
    let targets = "count(up == 1)";
    Ok(complete(server.at(targets, now_us).await?)?.is_empty()
        && !read_past(server, targets, now_us).await?.is_empty())
}

async fn examine(
    server: &Server,
    objective: &Objective,
    total: &Query,
    now_us: i64,
) -> Result<Pause, Failure> {
    let window = format!("{}s", STEP_US / SECOND_US);
    let rate = objective.ask_ratio(|ratio| ratio.rate(ratio.queries[0], &window, &[]));
    // The number of a gauge's samples is not traffic.
    let Some(rate) = rate.filter(|rate| !rate.contains("count_over_time")) else {
        return Ok(Pause::default());
    };
    let rates = read_past(server, &rate, now_us).await?.pop().unwrap_or_default();
    let Some(usual_until_us) = traffic::usual_until_us(&rates.samples) else {
        return Ok(Pause::default());
    };
    let mut jobs = Vec::new();
    for selector in total.selectors() {
        let query = format!("count by (job) (last_over_time({selector}[{window}]))");
        let found = complete(server.at(&query, rates.last_us()).await?)?;
        jobs.extend(found.iter().map(|series| series.label("job").to_owned()));
    }
    jobs.sort();
    jobs.dedup();
    Ok(Pause { usual_until_us, jobs })
}
