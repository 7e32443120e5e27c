//! Describes UDP probes: a datagram and its answer.

use super::description::{
    Address, Description, Drill, Facts, Form, PortProtocol, SEND_FIELDS, Suggestion, Template,
};
use crate::v1::{DrillMode, UdpCheck};

impl Description for UdpCheck {
    fn facts() -> Facts {
        Facts {
            schemes: &["udp"],
            has_send_and_expect: true,
            secret_fields: &[SEND_FIELDS],
            ..Facts::USUAL
        }
    }

    fn target_text(&self) -> String {
        self.address.clone()
    }

    fn templates(&mut self) -> Vec<Template<'_>> {
        vec![Template::Text(&mut self.address)]
    }

    fn sent_texts(&self) -> Vec<&str> {
        Vec::from_iter(str::from_utf8(&self.send))
    }

    fn addresses(&self) -> Vec<Address<'_>> {
        vec![Address::new("address", Form::HostAndPort, &self.address)]
    }

    fn port_protocol(&self) -> Option<PortProtocol> {
        Some(PortProtocol::Udp)
    }

    fn drill(&self) -> Drill<'_> {
        Drill {
            address: &self.address,
            changes_target: true,
            expectation: Some(Suggestion { place: "spec.udp", line: "expect: A GOOD RESPONSE" }),
        }
    }

    fn has_drill_mode(&self, mode: DrillMode) -> bool {
        mode.is_of_any_server() || mode == DrillMode::Refused || mode.is_of_body()
    }
}
