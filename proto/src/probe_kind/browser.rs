//! Describes journeys: Playwright tests that a runner offers.

use super::description::{Address, Description, Drill, Facts, PortProtocol, Template};
use crate::v1::{BrowserCheck, DrillMode};

impl Description for BrowserCheck {
    fn facts() -> Facts {
        Facts { may_be_bare: false, runs_in_prober: false, ..Facts::USUAL }
    }

    fn target_text(&self) -> String {
        if self.base_url.is_empty() { self.journey.clone() } else { self.base_url.clone() }
    }

    fn templates(&mut self) -> Vec<Template<'_>> {
        let mut all = vec![Template::Text(&mut self.base_url)];
        all.extend(self.own_hosts.iter_mut().map(Template::Text));
        all
    }

    fn endpoint(&self) -> &str {
        &self.base_url
    }

    fn addresses(&self) -> Vec<Address<'_>> {
        Vec::new()
    }

    fn port_protocol(&self) -> Option<PortProtocol> {
        Some(PortProtocol::Tcp)
    }

    fn drill(&self) -> Drill<'_> {
        Drill { address: "", changes_target: true, expectation: None }
    }

    fn has_drill_mode(&self, _: DrillMode) -> bool {
        // The modes of a journey follow from the hosts of its baseline.
        false
    }
}
