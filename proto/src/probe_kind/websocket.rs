//! Describes WebSocket probes: a connection, optionally with a dialogue.

use super::description::{
    Address, Description, Drill, Facts, Form, PortProtocol, SEND_FIELDS, Suggestion, Template,
    TlsUse, has_secure_scheme, may_begin_with, origin, server_name, value_templates, values,
};
use crate::v1::web_socket_step::Step;
use crate::v1::{DrillMode, DrillObstacle, WebSocketCheck};

impl Description for WebSocketCheck {
    fn facts() -> Facts {
        Facts {
            schemes: &["ws", "wss"],
            has_send_and_expect: true,
            secret_urls: &["url"],
            secret_fields: &[SEND_FIELDS, r"headers\..*"],
            ..Facts::USUAL
        }
    }

    fn target_text(&self) -> String {
        self.url.clone()
    }

    fn templates(&mut self) -> Vec<Template<'_>> {
        let mut all = vec![Template::Text(&mut self.url)];
        all.extend(value_templates(&mut self.headers));
        all.extend(server_name(&mut self.tls));
        all
    }

    fn sent_texts(&self) -> Vec<&str> {
        let mut texts = vec![&*self.url];
        texts.extend(values(&self.headers));
        for step in self.dialogue.iter().filter_map(|step| step.step.as_ref()) {
            match step {
                Step::Send(text) => texts.push(text),
                Step::SendBinary(bytes) => texts.extend(str::from_utf8(bytes)),
                Step::Expect(_) | Step::Ping(_) => {}
            }
        }
        texts
    }

    fn addresses(&self) -> Vec<Address<'_>> {
        vec![Address::new("url", Form::WebSocketUrl, &self.url)]
    }

    fn port_protocol(&self) -> Option<PortProtocol> {
        Some(PortProtocol::Tcp)
    }

    fn tls_use(&self) -> TlsUse<'_> {
        TlsUse {
            options: self.tls.as_deref(),
            with_drilled_server: has_secure_scheme(origin(&self.url)),
            may_have_certificate: may_begin_with(&self.url, "wss://"),
            takes_flags: self.url.starts_with("wss://"),
        }
    }

    fn drill(&self) -> Drill<'_> {
        let line = "dialogue: [{expect: A GOOD MESSAGE}]";
        Drill {
            address: origin(&self.url),
            changes_target: self.sends_messages(),
            expectation: Some(Suggestion { place: "spec.websocket", line }),
        }
    }

    fn has_drill_mode(&self, mode: DrillMode) -> bool {
        mode.is_of_connection() || mode.is_of_body()
    }

    fn drill_obstacle(&self, mode: DrillMode) -> Option<DrillObstacle> {
        let reads = self.dialogue.iter().any(|s| matches!(s.step, Some(Step::Expect(_))));
        (mode.is_of_body() && !reads).then_some(DrillObstacle::NoAnswerRead)
    }
}

impl WebSocketCheck {
    /// Whether the dialogue sends more than pings.
    pub fn sends_messages(&self) -> bool {
        self.dialogue.iter().any(|s| matches!(s.step, Some(Step::Send(_) | Step::SendBinary(_))))
    }
}
