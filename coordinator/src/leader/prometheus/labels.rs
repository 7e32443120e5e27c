//! Asks a source whether the labels exist by which a ratio finds its good or bad events.
//!
//! `apply` rejects a label that no series of its metric has. For a stored SLO, the leader repeats
//! the question, and reports such a label as impossible data. A metric without any series proves
//! nothing, because a counter of errors often begins with the first error.

use probity_proto::text::printable;
use probity_proto::times::MINUTE_US;
use probity_proto::v1::indicator_spec::Kind;
use probity_resources::promql::{LabelUse, Selector, label_uses};

use super::answer::Failure;
use super::client::Client;
use super::plan::Objective;
use super::server::Server;

/// How long the leader relies on labels that exist.
const PRESENT_KEPT_US: i64 = 10 * MINUTE_US;
/// The pause after any other result.
const RETRY_US: i64 = MINUTE_US;

/// What the source says about some labels.
pub(super) enum Presence {
    All,
    /// No series of its metric has this label.
    Missing(UnknownLabel),
    /// A metric has no series.
    Undecided,
}

/// The words about a label that does not exist.
pub(super) struct UnknownLabel {
    pub(super) message: String,
    pub(super) hint: String,
}

impl UnknownLabel {
    fn of(used: &LabelUse) -> UnknownLabel {
        let metric = printable(used.metric.metric().unwrap_or_default());
        let label = printable(&used.label);
        UnknownLabel {
            message: format!("no series of {metric} has the label {label}"),
            hint: format!(
                "correct the label; if only errors have it, write errorLabels: [{label}] beside \
                 the query"
            ),
        }
    }
}

/// Asks for the labels at one time, so that a new series cannot appear between two questions.
pub(super) async fn find(
    server: &Server,
    uses: &[LabelUse],
    at_us: i64,
) -> Result<Presence, Failure> {
    let mut presence = Presence::All;
    for used in uses {
        if has_series(server, &used.nearby, at_us).await?
            || has_series(server, &used.labelled, at_us).await?
        {
            continue;
        }
        if has_series(server, &used.metric, at_us).await? {
            return Ok(Presence::Missing(UnknownLabel::of(used)));
        }
        presence = Presence::Undecided;
    }
    Ok(presence)
}

/// An empty response that is partial is an error.
async fn has_series(server: &Server, selector: &Selector, at_us: i64) -> Result<bool, Failure> {
    let found = server.at(&format!("count({selector})"), at_us).await?;
    if found.series.is_empty() && !found.partial.is_empty() {
        return Err(found.partial.into());
    }
    Ok(!found.series.is_empty())
}

/// The latest result for a stored objective.
#[derive(Debug, Clone, Default)]
pub(super) struct LabelCheck {
    due_us: i64,
    /// The error about a missing label.
    pub(super) error: Option<String>,
}

impl LabelCheck {
    /// For a read whose labels the caller has verified.
    pub(super) const DONE: LabelCheck = LabelCheck { due_us: i64::MAX, error: None };

    /// Asks the source again, if that is due. A failure keeps the earlier result, and does not
    /// fail the read, because burn alerts need its counts.
    pub(super) async fn update(&mut self, client: &Client, objective: &Objective, at_us: i64) {
        if at_us < self.due_us {
            return;
        }
        self.due_us = at_us + RETRY_US;
        match ask(client, objective, at_us).await {
            Ok(Presence::All) => {
                self.due_us = at_us + PRESENT_KEPT_US;
                self.error = None;
            }
            Ok(Presence::Missing(UnknownLabel { message, hint })) => {
                self.error = Some(format!("{message}; {hint}"));
            }
            Ok(Presence::Undecided) | Err(_) => {}
        }
    }
}

async fn ask(client: &Client, objective: &Objective, at_us: i64) -> Result<Presence, Failure> {
    let Some(Kind::Ratio(ratio)) = &objective.indicator else { return Ok(Presence::All) };
    let part = ratio.good.as_ref().or(ratio.bad.as_ref());
    let Some(source) = part.and_then(|query| query.connection.as_deref()) else {
        return Ok(Presence::Undecided);
    };
    let server = client.open(&objective.namespace, source).await?;
    find(&server, &label_uses(ratio), at_us).await
}
