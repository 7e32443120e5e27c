//! Writes the texts of an alert from the evidence that exists when the alert fires.
//!
//! The order is always the same: what is broken for users, since when, how bad, who sees it, why,
//! what else happened, and what to do. Each source of alerts gathers its own [`Evidence`], for
//! example `slo_alerts/description.rs`; this file only turns it into text.

use probity_proto::times::{duration, moment};
use std::collections::BTreeMap;

use super::context::Context;

/// The annotation with the address of the runbook.
pub(crate) const RUNBOOK: &str = "runbook_url";

/// The texts that Probity generates for an alert. Empty texts are not added to the alert.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct AlertText {
    /// The title: what is broken for users, and how badly.
    pub(crate) summary: String,
    /// The details of the problem, one fact per line, such as when it began and how bad it is.
    pub(crate) description: String,
    /// What the person who gets the alert should do next.
    pub(crate) next_step: String,
    /// The trace of a run that shows the problem.
    pub(crate) trace_id: String,
    /// When the problem began; 0 if this is not known.
    pub(crate) since_us: i64,
}

/// What is known about a problem when its alert fires. Empty parts are left out of the text.
#[derive(Debug, Clone, Default)]
pub(crate) struct Evidence {
    /// What is broken for users: `checkout is failing`.
    pub(crate) problem: String,
    /// How bad it is, in a few words: `62 % of runs in the last 5 min`.
    pub(crate) extent: String,
    /// The consequence if it continues: `at this rate the 30 d budget is gone in 2 h`.
    pub(crate) outlook: String,
    /// The time at which the problem began, or 0 if unknown.
    pub(crate) since_us: i64,
    /// Which probers observe the problem, such as `3 of 3 probers, in eu, us`.
    pub(crate) seen_from: String,
    /// The cause, as far as a prober can tell: `connect_refused`.
    pub(crate) why: String,
    /// What else happened at that time.
    pub(crate) context: Context,
    /// The action that is suggested to the notified person: see [`next_step`].
    pub(crate) next_step: String,
    /// The trace of a run that shows the problem.
    pub(crate) trace_id: String,
}

impl Evidence {
    /// Writes the texts of an alert that fires at `now`.
    pub(crate) fn text(self, now: i64) -> AlertText {
        let mut summary = self.problem.clone();
        if !self.extent.is_empty() {
            summary = format!("{summary}: {}", self.extent);
        }
        if !self.why.is_empty() {
            summary = format!("{summary} ({})", self.why);
        }
        let since = match self.since_us {
            0 => String::new(),
            since => {
                let earlier = duration((now - since).max(0) as u64);
                format!("{}, {earlier} before this alert", moment(since, now))
            }
        };
        let parts = [self.extent.as_str(), &self.outlook];
        let how_bad = parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>();
        let facts = [
            ("Since", since),
            ("How bad", how_bad.join("; ")),
            ("Seen from", self.seen_from.clone()),
            ("Why", self.why.clone()),
        ];
        let lines = facts.into_iter().filter(|(_, fact)| !fact.is_empty());
        let mut lines: Vec<String> = lines.map(|(name, fact)| format!("{name}: {fact}")).collect();
        lines.extend(self.context.lines.iter().cloned());
        let next_step = self.next_step();
        AlertText {
            summary,
            description: lines.join("\n"),
            next_step,
            trace_id: self.trace_id,
            since_us: self.since_us,
        }
    }

    /// Returns the suggested action. If a rollback is possible, it is suggested first, because it
    /// helps even before the cause is understood.
    fn next_step(&self) -> String {
        match &self.context.rollback {
            None => self.next_step.clone(),
            Some(rollback) => {
                let otherwise = &self.next_step;
                format!("if the change is the cause, go back: `{rollback}`\nOtherwise {otherwise}")
            }
        }
    }
}

/// Returns the text "follow URL" if `annotations` contains the URL of a runbook. If not, returns
/// `otherwise`.
pub(crate) fn next_step(annotations: &BTreeMap<String, String>, otherwise: String) -> String {
    annotations.get(RUNBOOK).map_or(otherwise, |url| format!("follow {url}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_leaves_out_what_is_not_known() {
        let evidence = Evidence {
            problem: "the certificate of shop.example.com expires in 12 d".to_owned(),
            next_step: next_step(&BTreeMap::new(), "renew it".to_owned()),
            ..Evidence::default()
        };
        let text = evidence.text(0);
        assert_eq!(text.summary, "the certificate of shop.example.com expires in 12 d");
        assert_eq!(text.description, "");
        assert_eq!(text.next_step, "renew it");
    }
}
