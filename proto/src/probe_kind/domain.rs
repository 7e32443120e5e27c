//! Describes domain probes: a question to the registry of a domain.

use super::description::{Address, Description, Drill, Facts, Form, Template};
use crate::v1::{DomainCheck, DrillMode, DrillObstacle};

impl Description for DomainCheck {
    fn facts() -> Facts {
        Facts { schemes: &["domain"], ..Facts::USUAL }
    }

    fn target_text(&self) -> String {
        self.name.clone()
    }

    fn templates(&mut self) -> Vec<Template<'_>> {
        vec![Template::Text(&mut self.name)]
    }

    fn endpoint(&self) -> &str {
        ""
    }

    fn addresses(&self) -> Vec<Address<'_>> {
        vec![Address::new("name", Form::Host, &self.name)]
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
