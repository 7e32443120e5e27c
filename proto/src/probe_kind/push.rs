//! Describes push checks: a job reports to a coordinator, and no prober takes part.

use super::description::{Address, Description, Drill, Facts, PortProtocol, Template, TlsUse};
use crate::units::format_duration;
use crate::v1::{DrillMode, DrillObstacle, PushCheck};

impl Description for PushCheck {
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
        if self.cron.is_empty() {
            return format!("every {}", format_duration(self.every_us));
        }
        format!("{} {}", self.cron, self.time_zone)
    }

    fn templates(&mut self) -> Vec<Template<'_>> {
        Vec::new()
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
        Drill { address: "", changes_target: false, expectation: None }
    }

    fn has_drill_mode(&self, mode: DrillMode) -> bool {
        mode == DrillMode::Hangs
    }

    fn drill_obstacle(&self, _: DrillMode) -> Option<DrillObstacle> {
        Some(DrillObstacle::Job)
    }
}
