//! How a prober runs, traces and drills ICMP probes.

use futures_util::future::BoxFuture;
use opentelemetry::KeyValue;
use probity_proto::v1::{DrillMode, IcmpCheck, TlsOptions};

use crate::kinds::runnable::{Protocol, Runnable};
use crate::run::{Attempt, Failure, Procedure};
use crate::telemetry::trace::KindSpan;
use crate::tls::Effects;

impl Procedure for IcmpCheck {
    fn run<'a>(&'a self, attempt: &'a mut Attempt<'_>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(super::run(attempt, self))
    }
}

impl Runnable for IcmpCheck {
    fn effects(&self) -> Effects {
        Effects::None
    }

    fn uses_datagrams(&self) -> bool {
        false
    }

    fn span(&self) -> KindSpan {
        KindSpan {
            name: None,
            attributes: vec![KeyValue::new("server.address", self.host.clone())],
        }
    }

    fn stand_in_protocol(&self) -> Protocol {
        Protocol::Ping
    }

    fn adapt_copy(&mut self, _: DrillMode) -> Option<&mut Option<Box<TlsOptions>>> {
        *self = IcmpCheck {
            host: std::mem::take(&mut self.host),
            count: self.count,
            packet_interval_us: self.packet_interval_us,
            payload_bytes: self.payload_bytes,
            ttl: self.ttl,
            max_loss_ppm: self.max_loss_ppm,
            ..IcmpCheck::default()
        };
        None
    }
}
