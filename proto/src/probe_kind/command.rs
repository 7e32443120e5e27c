//! Describes commands that a runner offers, such as Nagios plugins.

use super::description::{Address, Description, Drill, Facts, PortProtocol, Template, TlsUse};
use crate::v1::{CommandCheck, DrillMode, DrillObstacle};

impl Description for CommandCheck {
    fn facts() -> Facts {
        Facts {
            schemes: &[],
            may_be_bare: false,
            runs_in_prober: false,
            has_send_and_expect: false,
            secret_urls: &[],
            secret_fields: &[],
        }
    }

    fn target_text(&self) -> String {
        if self.address.is_empty() { self.name.clone() } else { self.address.clone() }
    }

    fn templates(&mut self) -> Vec<Template<'_>> {
        let mut all = vec![Template::Text(&mut self.address)];
        all.extend(self.parameters.values_mut().map(Template::Text));
        all
    }

    fn sent_texts(&self) -> Vec<&str> {
        Vec::new()
    }

    fn addresses(&self) -> Vec<Address<'_>> {
        Vec::new()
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
        Drill { address: "", changes_target: true, expectation: None }
    }

    fn has_drill_mode(&self, _: DrillMode) -> bool {
        false
    }

    fn drill_obstacle(&self, _: DrillMode) -> Option<DrillObstacle> {
        None
    }
}
