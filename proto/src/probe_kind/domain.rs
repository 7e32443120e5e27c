//! Describes domain probes: a question to the registry of a domain.

use super::description::{
    Address, Description, Drill, Facts, Form, PortProtocol, Template, TlsUse,
};
use crate::v1::{DomainCheck, DrillMode, DrillObstacle};

impl Description for DomainCheck {
    fn facts() -> Facts {
        Facts {
            schemes: &["domain"],
            may_be_bare: true,
            runs_in_prober: true,
            has_send_and_expect: false,
            secret_urls: &[],
            secret_fields: &[],
        }
    }

    fn target_text(&self) -> String {
        self.name.clone()
    }

    fn templates(&mut self) -> Vec<Template<'_>> {
        vec![Template::Text(&mut self.name)]
    }

    fn sent_texts(&self) -> Vec<&str> {
        Vec::new()
    }

    fn addresses(&self) -> Vec<Address<'_>> {
        vec![Address::new("name", Form::Host, &self.name)]
    }

    fn second_host_option(&self) -> Option<&'static str> {
        None
    }

    fn port_protocol(&self) -> Option<PortProtocol> {
        None
    }

    fn tls_use(&self) -> TlsUse<'_> {
        TlsUse::NONE
    }

    fn drill(&self) -> Drill<'_> {
        Drill { address: "", changes_target: false, expectation: None }
    }

    fn has_drill_mode(&self, mode: DrillMode) -> bool {
        mode == DrillMode::Hangs
    }

    fn drill_obstacle(&self, _: DrillMode) -> Option<DrillObstacle> {
        Some(DrillObstacle::Registry)
    }
}
