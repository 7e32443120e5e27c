//! Describes TCP probes: a connection, optionally with TLS and a dialogue.

use super::description::{
    Address, Description, Drill, Facts, Form, PortProtocol, SEND_FIELDS, Suggestion, Template,
    TlsUse, server_name,
};
use crate::v1::tcp_step::Step;
use crate::v1::{DrillMode, DrillObstacle, TcpCheck};

impl Description for TcpCheck {
    fn facts() -> Facts {
        Facts {
            schemes: &["tcp", "redis", "rediss", "postgres", "postgresql", "smtp", "ssh"],
            has_send_and_expect: true,
            secret_fields: &[SEND_FIELDS],
            ..Facts::USUAL
        }
    }

    fn target_text(&self) -> String {
        self.address.clone()
    }

    fn templates(&mut self) -> Vec<Template<'_>> {
        let mut all = vec![Template::Text(&mut self.address)];
        all.extend(server_name(&mut self.tls));
        all
    }

    fn sent_texts(&self) -> Vec<&str> {
        let mut texts = Vec::from_iter(str::from_utf8(&self.send));
        texts.extend(self.lines.iter().map(|line| &*line.send));
        for step in &self.dialogue {
            if let Some(Step::Send(bytes)) = &step.step {
                texts.extend(str::from_utf8(bytes));
            }
        }
        texts
    }

    fn addresses(&self) -> Vec<Address<'_>> {
        vec![Address::new("address", Form::HostAndPort, &self.address)]
    }

    fn port_protocol(&self) -> Option<PortProtocol> {
        Some(PortProtocol::Tcp)
    }

    fn tls_use(&self) -> TlsUse<'_> {
        let has_handshake = self.tls.is_some()
            || !self.starttls.is_empty()
            || self.lines.iter().any(|line| line.start_tls)
            || self.dialogue.iter().any(|s| matches!(s.step, Some(Step::StartTls(_))));
        TlsUse {
            options: self.tls.as_deref(),
            with_drilled_server: has_handshake,
            may_have_certificate: has_handshake,
            takes_flags: self.tls.is_some() || !self.starttls.is_empty(),
        }
    }

    fn drill(&self) -> Drill<'_> {
        let sends = !self.send.is_empty()
            || self.lines.iter().any(|line| !line.send.is_empty())
            || self.dialogue.iter().any(|s| matches!(s.step, Some(Step::Send(_))));
        let line = "tcp: {send: REQUEST, expect: A GOOD RESPONSE}";
        Drill {
            address: &self.address,
            changes_target: sends,
            expectation: Some(Suggestion { place: "spec", line }),
        }
    }

    fn has_drill_mode(&self, mode: DrillMode) -> bool {
        mode.is_of_connection() || mode.is_of_body()
    }

    fn drill_obstacle(&self, mode: DrillMode) -> Option<DrillObstacle> {
        let needs_answer =
            mode.is_of_body() || mode == DrillMode::Slow && !self.tls_use().with_drilled_server;
        (needs_answer && !self.reads_answer()).then_some(DrillObstacle::NoAnswerRead)
    }
}

impl TcpCheck {
    /// Whether the check waits for an answer.
    pub fn reads_answer(&self) -> bool {
        !self.expect.is_empty()
            || self.lines.iter().any(|line| !line.expect.is_empty())
            || self.dialogue.iter().any(|s| matches!(s.step, Some(Step::Expect(_))))
    }
}
