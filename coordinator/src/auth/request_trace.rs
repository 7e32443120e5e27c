//! Traces requests that change something. The span of a request belongs to the trace of its sender,
//! which is a client or the member that forwarded the request.
//!
//! Senders without a credential are not traced. Otherwise they could add spans to any trace, and
//! fill the queue of the exporter, which then drops other spans.

use http::{HeaderMap, HeaderValue};
use probity_otel::work::{TRACEPARENT, WORK, fail, header_of, join};
use probity_rpc::access::Credential;
use tracing::{Span, info_span};

use super::Admitted;

/// Begins the span of an admitted request, and writes its id into the headers. If this member
/// forwards the request, the leader's span then becomes a child of this span. Requests that only
/// read are not traced.
pub(super) fn begin(admitted: &Admitted, headers: &mut HeaderMap) -> Span {
    let rule = admitted.rule;
    if admitted.caller.credential == Credential::Absent {
        headers.remove(TRACEPARENT);
        return Span::none();
    }
    // A halt is a change too, but has no `handed_on` flag, because each member accepts it itself.
    if !rule.handed_on && rule.method != "Operator/Halt" {
        return Span::none();
    }
    let span = info_span!(
        target: WORK,
        parent: None,
        "request",
        otel.name = rule.method,
        otel.kind = "server",
        rpc.system = "grpc",
        rpc.system.name = "grpc",
        rpc.method = format!("probity.v1.{}", rule.method)
    );
    if let Some(sender) = headers.get(TRACEPARENT).and_then(|header| header.to_str().ok()) {
        join(&span, sender);
    }
    if let Some(own) = header_of(&span).and_then(|own| HeaderValue::try_from(own).ok()) {
        headers.insert(TRACEPARENT, own);
    }
    span
}

/// Marks the span as failed if the answer is an error. The error's message may quote text from
/// outside, so only its code is exported.
pub(super) fn end(span: &Span, answer: &HeaderMap) {
    let status = answer.get("grpc-status").and_then(|code| code.to_str().ok());
    if let Some(code) = status.filter(|code| *code != "0") {
        fail(span, &format!("gRPC status {code}"));
    }
}

#[cfg(test)]
mod tests {
    use probity_rpc::access::rule_of;
    use tracing::span::{Attributes, Id, Record};
    use tracing::{Event, Metadata, Subscriber};

    use super::*;

    /// Enables all spans, as an exporter does.
    struct Exporter;

    impl Subscriber for Exporter {
        fn enabled(&self, _: &Metadata<'_>) -> bool {
            true
        }
        fn new_span(&self, _: &Attributes<'_>) -> Id {
            Id::from_u64(1)
        }
        fn record(&self, _: &Id, _: &Record<'_>) {}
        fn record_follows_from(&self, _: &Id, _: &Id) {}
        fn event(&self, _: &Event<'_>) {}
        fn enter(&self, _: &Id) {}
        fn exit(&self, _: &Id) {}
    }

    #[test]
    fn senders_without_a_credential_are_not_traced() {
        let begun = |credential: Credential| {
            let mut admitted = Admitted::local();
            admitted.rule = rule_of("/probity.v1.Access/Enrol").expect("a method");
            admitted.caller.credential = credential;
            let header = HeaderValue::from_static("00-1-2-01");
            let mut headers =
                HeaderMap::from_iter([(TRACEPARENT.parse().expect("a name"), header)]);
            let span =
                tracing::subscriber::with_default(Exporter, || begin(&admitted, &mut headers));
            (span.is_none(), headers.contains_key(TRACEPARENT))
        };
        assert_eq!(begun(Credential::certificate("7")), (false, true));
        assert_eq!(
            begun(Credential::Absent),
            (true, false),
            "no span, and no header for the leader"
        );
    }
}
