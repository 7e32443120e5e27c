//! How a prober traces commands and journeys. They have neither attempts nor stand-ins, because
//! the runner carries out the whole run.

use futures_util::future::BoxFuture;
use opentelemetry::KeyValue;
use probity_proto::v1::{BrowserCheck, CommandCheck, DrillMode, TlsOptions};

use crate::kinds::runnable::{Protocol, Runnable};
use crate::kinds::span_attributes;
use crate::run::{Attempt, Failure, Procedure};
use crate::telemetry::trace::KindSpan;
use crate::tls::Effects;

impl Procedure for CommandCheck {
    fn run<'a>(&'a self, _: &'a mut Attempt<'_>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(std::future::ready(Err(Failure::unsupported_kind())))
    }
}

impl Runnable for CommandCheck {
    fn effects(&self) -> Effects {
        Effects::Request
    }

    fn uses_datagrams(&self) -> bool {
        false
    }

    fn span(&self) -> KindSpan {
        KindSpan {
            name: None,
            attributes: vec![KeyValue::new("probity.command", self.name.clone())],
        }
    }

    fn stand_in_protocol(&self) -> Protocol {
        Protocol::Silence
    }

    fn adapt_copy(&mut self, _: DrillMode) -> Option<&mut Option<Box<TlsOptions>>> {
        None
    }
}

impl Procedure for BrowserCheck {
    fn run<'a>(&'a self, _: &'a mut Attempt<'_>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(std::future::ready(Err(Failure::unsupported_kind())))
    }
}

impl Runnable for BrowserCheck {
    fn effects(&self) -> Effects {
        Effects::Request
    }

    fn uses_datagrams(&self) -> bool {
        false
    }

    fn span(&self) -> KindSpan {
        let mut attributes = vec![KeyValue::new("probity.journey", self.journey.clone())];
        if !self.base_url.is_empty() {
            attributes.extend(span_attributes::url(&self.base_url));
        }
        KindSpan { name: None, attributes }
    }

    fn stand_in_protocol(&self) -> Protocol {
        Protocol::Silence
    }

    fn adapt_copy(&mut self, _: DrillMode) -> Option<&mut Option<Box<TlsOptions>>> {
        None
    }
}
