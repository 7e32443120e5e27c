//! Describes a target group that a step reaches only in part. Plans, results and reports all use
//! this text.

use crate::v1::{PlannedStep, Shortfall};

/// One text for each group that a step reaches only in part, such as `the fault reached only 1 of
/// 2 hosts of "zone": web-2 has no injector`. `verb` is `reaches` or `reached`.
pub fn describe<'a>(step: &'a PlannedStep, verb: &'a str) -> impl Iterator<Item = String> {
    let actor = if step.helpers.is_empty() { "the fault" } else { "the command" };
    step.shortfalls.iter().map(move |shortfall| {
        let Shortfall { group, reached, intended, missing, .. } = shortfall;
        let noun = if shortfall.of_pods { "pods" } else { "hosts" };
        let role = if shortfall.is_peer { "the peer " } else { "" };
        let extent = match intended {
            0 => format!("{reached} {noun} of {role}{group:?}, which may have more"),
            _ => format!("only {reached} of {intended} {noun} of {role}{group:?}"),
        };
        let more = match shortfall.missing_omitted {
            0 => String::new(),
            count => format!(", and {count} more are unavailable"),
        };
        format!("{actor} {verb} {extent}: {}{more}", missing.join(", "))
    })
}
