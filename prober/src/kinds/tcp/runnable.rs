//! How a prober runs, traces and drills TCP probes and certificate watches.

use futures_util::future::BoxFuture;
use probity_proto::v1::{DrillMode, TcpCheck, TlsCheck, TlsOptions, tcp_step};

use crate::kinds::runnable::{Protocol, Runnable};
use crate::kinds::span_attributes;
use crate::run::{Attempt, Failure, Procedure};
use crate::telemetry::trace::KindSpan;
use crate::tls::Effects;

/// A pattern that any answer matches.
const ANY_ANSWER: &str = ".";

impl Procedure for TcpCheck {
    fn run<'a>(&'a self, attempt: &'a mut Attempt<'_>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(super::run(attempt, self))
    }
}

impl Runnable for TcpCheck {
    fn effects(&self) -> Effects {
        Effects::Dialogue
    }

    fn uses_datagrams(&self) -> bool {
        false
    }

    fn span(&self) -> KindSpan {
        KindSpan { name: None, attributes: span_attributes::socket("tcp", &self.address) }
    }

    fn stand_in_protocol(&self) -> Protocol {
        Protocol::Line
    }

    fn adapt_copy(&mut self, mode: DrillMode) -> Option<&mut Option<Box<TlsOptions>>> {
        self.starttls.clear();
        self.dialogue.retain(|step| !matches!(step.step, Some(tcp_step::Step::StartTls(_))));
        self.lines.iter_mut().for_each(|line| line.start_tls = false);
        if !mode.changes_answer() && self.reads_answer() {
            self.dialogue.clear();
            self.lines.clear();
            self.expect = ANY_ANSWER.to_owned();
        }
        Some(&mut self.tls)
    }
}

impl Procedure for TlsCheck {
    fn run<'a>(&'a self, attempt: &'a mut Attempt<'_>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(super::run_certificate_watch(attempt, self))
    }
}

impl Runnable for TlsCheck {
    fn effects(&self) -> Effects {
        Effects::None
    }

    fn uses_datagrams(&self) -> bool {
        false
    }

    fn span(&self) -> KindSpan {
        KindSpan { name: None, attributes: span_attributes::socket("tcp", &self.address) }
    }

    fn stand_in_protocol(&self) -> Protocol {
        Protocol::Silence
    }

    fn adapt_copy(&mut self, _: DrillMode) -> Option<&mut Option<Box<TlsOptions>>> {
        self.starttls.clear();
        Some(&mut self.options)
    }
}
