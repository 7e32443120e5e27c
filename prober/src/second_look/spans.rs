//! Exports a look as spans: one for the look, and one for each try.
//!
//! The look at a bad run is a part of that run's trace. So the link in a page leads to what the
//! application has recorded, even if the run itself was not sampled.

use std::borrow::Cow;
use std::time::Duration;

use opentelemetry::KeyValue;
use probity_otel::{Otel, Span, SpanIds};
use probity_proto::v1::SecondLook;

use super::evidence::Try;

/// Where a look stands in its trace.
pub(super) struct Place<'a> {
    pub(super) check: &'a str,
    pub(super) span: SpanIds,
    /// The span of the run, if that is exported.
    pub(super) parent: Option<SpanIds>,
    /// In Unix time.
    pub(super) start_us: i64,
    pub(super) duration: Duration,
}

pub(super) fn export(otel: &Otel, place: &Place<'_>, look: &SecondLook, tries: &[Try]) {
    let at_us = |offset: Duration| place.start_us + offset.as_micros() as i64;
    let span = |ids: SpanIds, parent: Option<SpanIds>, name: String, times: [Duration; 2]| Span {
        trace_id: ids.trace_id(),
        span_id: ids.span_id(),
        parent_id: parent.map(SpanIds::span_id).unwrap_or_default(),
        name: Cow::Owned(name),
        client: false,
        start_us: at_us(times[0]),
        end_us: at_us(times[1]),
        attributes: Vec::new(),
        links: Vec::new(),
        error: None,
    };
    for tried in tries {
        let address = tried.address.map(|address| address.to_string());
        let name = format!("{} {}", tried.step.label(), address.as_deref().unwrap_or_default());
        let times = [tried.offset, tried.offset + tried.duration];
        let mut attributes =
            Vec::from_iter(address.map(|a| KeyValue::new("network.peer.address", a)));
        if tried.has_failed() {
            attributes.push(KeyValue::new("error.type", tried.reason.label()));
        }
        otel.export(Span {
            client: true,
            attributes,
            error: tried.has_failed().then(|| tried.message.clone()),
            ..span(tried.span, Some(place.span), name.trim_end().to_owned(), times)
        });
    }
    let mut attributes = vec![KeyValue::new("probity.check", place.check.to_owned())];
    if let Some((finding, sentence)) = look.finding.as_ref().zip(look.sentence()) {
        attributes.push(KeyValue::new("probity.look.cause", finding.cause().label()));
        attributes.push(KeyValue::new("probity.look.finding", sentence));
    }
    let name = format!("second look at {}", place.check);
    let times = [Duration::ZERO, place.duration];
    otel.export(Span { attributes, ..span(place.span, place.parent, name, times) });
}
