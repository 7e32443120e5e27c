//! The sentences about Probity's own health. Without probers, silence is not good news, so they
//! come before anything that the pages say about the targets.

use probity_api::Status;

use crate::ui::words::{count, names};

/// The title of a page while checks are blind.
pub(crate) const BLIND: &str = "Probity has no data";

/// The headline of a coordinator that cannot confirm its state, in place of "all up".
pub(crate) const NOT_LIVE: &str =
    "This coordinator reaches no majority, so it does not know what is up now.";

/// Says how many checks are blind, if any is.
pub(crate) fn blindness(status: &Status) -> Option<String> {
    let blind = Some(status.checks.blind as u64).filter(|blind| *blind > 0)?;
    Some(format!("{BLIND}: it gets no results of {}.", count(blind, "check")))
}

/// Names the coordinators that are known not to answer, if there are any.
pub(crate) fn silent_coordinators(status: &Status) -> Option<String> {
    let silent = status.members.iter().filter(|member| member.reachable == Some(false));
    let silent: Vec<&str> = silent.map(|member| member.name.as_str()).collect();
    match silent.len() {
        0 => None,
        1 => Some(format!("Coordinator {} is unreachable.", names(silent))),
        _ => Some(format!("Coordinators {} are unreachable.", names(silent))),
    }
}
