//! How a prober runs, traces and drills DNS probes.

use futures_util::future::BoxFuture;
use opentelemetry::KeyValue;
use probity_proto::v1::{
    DnsCheck, DnsExpect, DnsSectionExpect, DnsTransport, DrillMode, TlsOptions,
};

use crate::kinds::runnable::{Protocol, Runnable};
use crate::kinds::span_attributes;
use crate::run::{Attempt, Failure, Procedure};
use crate::telemetry::trace::KindSpan;
use crate::tls::Effects;

impl Procedure for DnsCheck {
    fn run<'a>(&'a self, attempt: &'a mut Attempt<'_>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(super::run(attempt, self))
    }
}

impl Runnable for DnsCheck {
    fn effects(&self) -> Effects {
        Effects::None
    }

    fn uses_datagrams(&self) -> bool {
        self.transport() == DnsTransport::Udp
    }

    fn span(&self) -> KindSpan {
        let mut attributes = vec![
            KeyValue::new("dns.question.name", self.name.clone()),
            KeyValue::new("probity.dns.question.type", self.record_type.clone()),
        ];
        attributes.extend(span_attributes::server(&self.server));
        KindSpan { name: None, attributes }
    }

    fn stand_in_protocol(&self) -> Protocol {
        if self.asks_over_udp() {
            Protocol::DnsOverUdp
        } else if self.transport() == DnsTransport::Https {
            Protocol::DnsOverHttps
        } else {
            Protocol::DnsOverTcp
        }
    }

    fn adapt_copy(&mut self, mode: DrillMode) -> Option<&mut Option<Box<TlsOptions>>> {
        self.validate = None;
        if self.server.is_empty() {
            self.server = "localhost".to_owned();
            self.set_transport(DnsTransport::Udp);
        }
        let real =
            self.expect.take().filter(|_| mode.changes_answer() || mode == DrillMode::DnsFailure);
        // The wrong address stands for as many records as the probe wants.
        let at_least = |count: u32| count.min(1);
        self.expect = real.map(|real| {
            Box::new(DnsExpect {
                rcodes: real.rcodes,
                min_answers: at_least(real.min_answers),
                answers: real.answers,
                answer: real.answer.map(|section| DnsSectionExpect {
                    min_count: at_least(section.min_count),
                    ttl_min_s: 0,
                    ttl_max_s: 0,
                    ..section
                }),
                ..DnsExpect::default()
            })
        });
        Some(&mut self.tls)
    }
}
