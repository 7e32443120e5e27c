//! Refuses push checks. A job reports their runs to a coordinator.

use futures_util::future::BoxFuture;
use probity_proto::v1::{DrillMode, PushCheck, TlsOptions};

use super::runnable::{Protocol, Runnable};
use crate::run::{Attempt, Failure, Procedure};
use crate::telemetry::trace::KindSpan;
use crate::tls::Effects;

impl Procedure for PushCheck {
    fn run<'a>(&'a self, _: &'a mut Attempt<'_>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(std::future::ready(Err(Failure::unsupported_kind())))
    }
}

impl Runnable for PushCheck {
    fn effects(&self) -> Effects {
        Effects::None
    }

    fn uses_datagrams(&self) -> bool {
        false
    }

    fn span(&self) -> KindSpan {
        KindSpan::default()
    }

    fn stand_in_protocol(&self) -> Protocol {
        Protocol::Silence
    }

    fn adapt_copy(&mut self, _: DrillMode) -> Option<&mut Option<Box<TlsOptions>>> {
        None
    }
}
