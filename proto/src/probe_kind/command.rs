//! Describes commands that a runner offers, such as Nagios plugins.

use super::description::{Address, Description, Drill, Facts, Template};
use crate::v1::{CommandCheck, DrillMode};

impl Description for CommandCheck {
    fn facts() -> Facts {
        Facts { may_be_bare: false, runs_in_prober: false, ..Facts::USUAL }
    }

    fn target_text(&self) -> String {
        if self.address.is_empty() { self.name.clone() } else { self.address.clone() }
    }

    fn templates(&mut self) -> Vec<Template<'_>> {
        let mut all = vec![Template::Text(&mut self.address)];
        all.extend(self.parameters.values_mut().map(Template::Text));
        all
    }

    fn endpoint(&self) -> &str {
        &self.address
    }

    fn addresses(&self) -> Vec<Address<'_>> {
        Vec::new()
    }

    fn drill(&self) -> Drill<'_> {
        Drill { address: "", changes_target: true, expectation: None }
    }

    fn has_drill_mode(&self, _: DrillMode) -> bool {
        false
    }
}
