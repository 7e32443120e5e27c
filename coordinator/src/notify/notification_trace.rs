//! Traces notifications. A trace starts when an alert changes, for example when it fires or
//! resolves. The trace ends when the receiver accepts the notification. The root span is exported
//! only then.
//!
//! The leader may change between two delivery attempts, but all attempts belong in one trace. So
//! each leader computes the same trace id. The id is a hash of the episode, its firing time, the
//! receiver and the notification's revision. The revision is a counter that rises when the alert
//! changes.

use opentelemetry::KeyValue;
use probity_otel::work::{WORK, exported_ids, fail, join};
use probity_otel::{Otel, Span, SpanIds, traceparent};
use probity_proto::v1::{EffectDone, EpisodeRecord, OutboxRecord};
use ring::digest::{SHA256, digest};
use tracing::info_span;

/// The span of one attempt to deliver a notification.
#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) span: tracing::Span,
    /// The ids of the notification's root span, which is the parent of this attempt. `None` if
    /// tracing is off.
    ///
    /// Also `None` if this attempt only repeats an alert that the receiver already has. The
    /// original trace has ended by then, so the repeat gets a trace of its own.
    notification: Option<SpanIds>,
}

/// Derives the ids of a notification's root span. The hash includes `fired_at_us`, because another
/// cluster can have an episode with the same id.
fn ids_of(row: &OutboxRecord, fired_at_us: i64) -> SpanIds {
    let name = format!("{}\n{fired_at_us}\n{}\n{}", row.episode, row.receiver, row.revision);
    let hash = digest(&SHA256, name.as_bytes());
    let (trace, rest) = hash.as_ref().split_first_chunk().expect("32 bytes");
    let (span, _) = rest.split_first_chunk().expect("16 bytes");
    SpanIds { trace: u128::from_be_bytes(*trace), span: u64::from_be_bytes(*span) }
}

impl Attempt {
    pub(super) fn begin(row: &OutboxRecord, episode: &EpisodeRecord) -> Attempt {
        let span = info_span!(
            target: WORK,
            parent: None,
            "attempt",
            probity.receiver = row.receiver,
            probity.attempt = row.attempts + 1
        );
        let is_repeated = row.delivered_revision == row.revision;
        let notification =
            (!span.is_disabled() && !is_repeated).then(|| ids_of(row, episode.fired_at_us));
        if let Some(ids) = notification {
            join(&span, &traceparent(ids, true));
        }
        Attempt { span, notification }
    }

    /// Ends the attempt. If it delivered the notification, also exports the root span.
    pub(super) fn end(
        self,
        otel: &Otel,
        row: &OutboxRecord,
        episode: &EpisodeRecord,
        done: &EffectDone,
    ) {
        if !done.error.is_empty() {
            // Secrets have already been removed from the error.
            fail(&self.span, &done.error);
        }
        let is_exported = exported_ids(&self.span).is_some();
        let Some(ids) = self.notification.filter(|_| is_exported && done.delivered) else { return };
        let attributes = vec![
            KeyValue::new("probity.namespace", episode.namespace.clone()),
            KeyValue::new("probity.slo", episode.slo.clone()),
            KeyValue::new("probity.rule", episode.rule.clone()),
            KeyValue::new("probity.episode", episode.id.clone()),
            KeyValue::new("probity.receiver", row.receiver.clone()),
            KeyValue::new("probity.resolved", row.resolved),
        ];
        otel.export(Span {
            trace_id: ids.trace_id(),
            span_id: ids.span_id(),
            parent_id: String::new(),
            name: "notification".into(),
            client: false,
            start_us: if row.resolved { episode.resolved_at_us } else { episode.fired_at_us },
            end_us: done.at_us,
            attributes,
            links: Vec::new(),
            error: None,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_of_all_leaders_are_in_the_same_trace() {
        let row = |attempts, revision| OutboxRecord {
            episode: "e1".to_owned(),
            receiver: "pager".to_owned(),
            attempts,
            revision,
            ..OutboxRecord::default()
        };

        let ids = |row: OutboxRecord| ids_of(&row, 7).trace_id();

        assert_eq!(ids(row(0, 1)), ids(row(3, 1)));
        assert_ne!(ids(row(0, 1)), ids(row(0, 2)), "the resolve has its own trace");
    }
}
