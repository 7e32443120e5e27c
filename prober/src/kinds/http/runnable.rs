//! How a prober runs, traces and drills HTTP probes.

use std::borrow::Cow;

use futures_util::future::BoxFuture;
use opentelemetry::KeyValue;
use probity_proto::v1::{
    DrillMode, HeaderAssertion, HttpCheck, HttpExpect, HttpVersion, TlsOptions, header_assertion,
};

use crate::kinds::runnable::{Protocol, Runnable};
use crate::kinds::span_attributes;
use crate::run::{Attempt, Failure, Procedure};
use crate::telemetry::trace::KindSpan;
use crate::tls::Effects;

impl Procedure for HttpCheck {
    fn run<'a>(&'a self, attempt: &'a mut Attempt<'_>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(super::run(attempt, self))
    }
}

impl Runnable for HttpCheck {
    fn effects(&self) -> Effects {
        // An HTTP probe concludes the tries of each request itself, so it is never repeated whole.
        Effects::Request
    }

    fn uses_datagrams(&self) -> bool {
        false
    }

    fn span(&self) -> KindSpan {
        // The first of several requests represents the probe.
        let (method, url) =
            self.steps.first().map_or((&self.method, &self.url), |step| (&step.method, &step.url));
        let mut attributes = vec![KeyValue::new("http.request.method", method.clone())];
        attributes.extend(span_attributes::url(url));
        KindSpan { name: Some(Cow::Owned(method.clone())), attributes }
    }

    fn stand_in_protocol(&self) -> Protocol {
        if self.version() == HttpVersion::HttpVersion2 { Protocol::Http2 } else { Protocol::Http }
    }

    fn adapt_copy(&mut self, mode: DrillMode) -> Option<&mut Option<Box<TlsOptions>>> {
        self.steps = self.faulty_steps().cloned().collect();
        (self.proxy, self.auth, self.reuse) = (None, None, false);
        self.body_secret_ref.clear();
        if self.version() == HttpVersion::HttpVersion3 {
            self.set_version(HttpVersion::Auto);
        }
        http_expect(&mut self.expect, mode);
        for step in &mut self.steps {
            step.auth = None;
            step.body_secret_ref.clear();
            step.captures.retain(|capture| mode.changes_answer() && capture.header.is_empty());
            http_expect(&mut step.expect, mode);
        }
        Some(&mut self.tls)
    }
}

fn http_expect(expect: &mut Option<HttpExpect>, mode: DrillMode) {
    *expect = expect.take().filter(|_| mode.changes_answer());
    if let Some(expect) = expect {
        expect.versions.clear();
        expect.headers.retain(|header| changes_header(mode, header));
    }
}

/// Whether the fault decides an assertion on a header. A server that sends a wrong body usually
/// keeps its headers.
fn changes_header(mode: DrillMode, header: &HeaderAssertion) -> bool {
    use header_assertion::Assertion::{Absent, Equals, Matches};
    let is_other_page = matches!(mode, DrillMode::LoginRedirect | DrillMode::WrongAddress);
    match (header.name.to_ascii_lowercase().as_str(), &header.assertion) {
        ("content-length", assertion) => !matches!(assertion, Some(Absent(_))),
        ("location", _) => is_other_page,
        // The other page is HTML, but a real server could spell that in any way.
        ("content-type", Some(Equals(text) | Matches(text))) => {
            is_other_page && !text.to_ascii_lowercase().contains("html")
        }
        _ => false,
    }
}
