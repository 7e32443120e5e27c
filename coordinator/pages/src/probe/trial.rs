//! Puts the results of "Test" and "Run now" into words.

use probity_api::{Changed, Outcome, TriedRun};
use probity_proto::reason::Class;

use crate::ui::words::{count, duration, optional, text};

/// Returns a sentence about all runs, and a note for each. Runs that are not good come first.
pub fn trial_result(mut runs: Vec<TriedRun>, targets_left_out: u32, is_one_host: bool) -> Changed {
    let is_good =
        |tried: &TriedRun| tried.run.as_ref().is_some_and(|run| run.reason == Outcome::GOOD);
    runs.sort_by_key(is_good);
    let mut notes: Vec<String> = runs.iter().map(|tried| describe(tried, is_one_host)).collect();
    notes.dedup();
    if targets_left_out > 0 {
        notes.push(format!("Not tried: {}.", count(targets_left_out.into(), "more target")));
    }
    notes.push("This counts for no alert and no uptime.".to_owned());
    let (message, warning) = match (runs.iter().filter(|tried| is_good(tried)).count(), runs.len())
    {
        (1, 1) => (Some("The run was good.".to_owned()), None),
        (0, 1) => (None, Some("The run was not good.".to_owned())),
        (good, all) if good == all => (Some(format!("All {all} runs were good.")), None),
        (good, all) => (None, Some(format!("Not good: {} of {all} runs.", all - good))),
    };
    Changed { message, warning, notes, runs, ..Changed::default() }
}

fn describe(tried: &TriedRun, is_one_host: bool) -> String {
    let mut subject = text(&tried.target);
    if !is_one_host && !tried.prober.is_empty() {
        subject = format!("{subject} from {}", text(&tried.prober));
    }
    let Some(run) = &tried.run else {
        return format!("{subject} has no result: {}", optional(&tried.error));
    };
    let time = duration(run.duration_seconds);
    let why =
        text(&run.message.clone().unwrap_or_else(|| run.reason.to_string().replace('_', " ")));
    match run.reason.class() {
        Class::Good => format!("{subject} was good in {time}."),
        Class::Bad => format!("{subject} failed after {time}: {why}"),
        Class::Missed => format!("{subject} could not be probed: {why}"),
    }
}
