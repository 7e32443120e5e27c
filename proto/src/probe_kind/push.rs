//! Describes push checks: a job reports to a coordinator, and no prober takes part.

use super::description::{Address, Description, Drill, Facts, Template};
use crate::units::format_duration;
use crate::v1::{DrillMode, DrillObstacle, PushCheck};

impl Description for PushCheck {
    fn facts() -> Facts {
        Facts { may_be_bare: false, runs_in_prober: false, ..Facts::USUAL }
    }

    fn target_text(&self) -> String {
        if self.cron.is_empty() {
            return format!("every {}", format_duration(self.every_us));
        }
        format!("{} {}", self.cron, self.time_zone)
    }

    fn templates(&mut self) -> Vec<Template<'_>> {
        Vec::new()
    }

    fn addresses(&self) -> Vec<Address<'_>> {
        Vec::new()
    }

    fn drill(&self) -> Drill<'_> {
        Drill { address: "", changes_target: false, expectation: None }
    }

    fn has_drill_mode(&self, mode: DrillMode) -> bool {
        mode == DrillMode::Hangs
    }

    fn drill_obstacle(&self, _: DrillMode) -> Option<DrillObstacle> {
        Some(DrillObstacle::Job)
    }
}
