//! Traces commands that change something: the spans of the coordinators become children of the
//! command's span. `TRACEPARENT` in the environment adds the command to the trace of its caller,
//! for example of a CI job. The command's own span is only exported if an OTLP endpoint is
//! configured, in the same way as for servers.

use std::borrow::Cow;

use probity_otel::{Span, SpanIds, is_configured, traceparent};

use crate::Outcome;
use crate::client::api::Api;
use crate::cmd::servers::server::otel;

/// The trace that a command belongs to.
pub(crate) struct CommandTrace {
    /// The command's own span. `None` if it is not exported.
    own: Option<SpanIds>,
    parent_id: String,
    start_us: i64,
}

fn now_us() -> i64 {
    jiff::Timestamp::now().as_microsecond()
}

impl CommandTrace {
    /// Starts tracing the current CLI command. Every request that `api` sends from now on becomes
    /// part of the trace. Without an OTLP endpoint or a valid `TRACEPARENT`, the command has no
    /// trace.
    pub(crate) fn begin(api: &mut Api) -> CommandTrace {
        let header = std::env::var("TRACEPARENT").unwrap_or_default();
        let parent = SpanIds::parse(&header);
        let exported = is_configured() && parent.is_none_or(|(_, sampled)| sampled);
        let own = exported.then(|| parent.map_or_else(SpanIds::root, |(ids, _)| ids.child()));
        match (own, parent) {
            (Some(own), _) => api.operator.set_traceparent(&traceparent(own, true)),
            (None, Some(_)) => api.operator.set_traceparent(&header),
            (None, None) => {}
        }
        let parent_id = parent.map(|(ids, _)| ids.span_id()).unwrap_or_default();
        CommandTrace { own, parent_id, start_us: now_us() }
    }

    /// Exports the command's span if the command changed something.
    pub(crate) async fn end(self, api: &Api, outcome: &Outcome) {
        let Some(own) = self.own.filter(|_| api.operator.has_changed()) else { return };
        // A trace that cannot be exported must not hide the outcome of the command.
        let Ok(otel) = otel("probity", &std::process::id().to_string()) else { return };
        otel.export(Span {
            trace_id: own.trace_id(),
            span_id: own.span_id(),
            parent_id: self.parent_id,
            name: Cow::Borrowed("probity"),
            client: true,
            start_us: self.start_us,
            end_us: now_us(),
            attributes: Vec::new(),
            links: Vec::new(),
            error: outcome.is_err().then(|| "the command failed".to_owned()),
        });
        otel.shutdown().await;
    }
}
