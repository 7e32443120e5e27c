//! Describes ICMP probes: pings, and traces of the network path.

use super::description::{Address, Description, Drill, Facts, Form, Template};
use crate::v1::check_kind::Kind;
use crate::v1::{CheckSpec, DrillMode, DrillObstacle, IcmpCheck};

impl Description for IcmpCheck {
    fn facts() -> Facts {
        Facts { schemes: &["ping", "icmp", "trace"], ..Facts::USUAL }
    }

    fn target_text(&self) -> String {
        self.host.clone()
    }

    fn templates(&mut self) -> Vec<Template<'_>> {
        vec![Template::Text(&mut self.host)]
    }

    fn addresses(&self) -> Vec<Address<'_>> {
        vec![Address::new("host", Form::Host, &self.host)]
    }

    fn drill(&self) -> Drill<'_> {
        Drill { address: &self.host, changes_target: false, expectation: None }
    }

    fn has_drill_mode(&self, mode: DrillMode) -> bool {
        mode.is_of_any_server()
    }

    fn drill_obstacle(&self, mode: DrillMode) -> Option<DrillObstacle> {
        (mode == DrillMode::Slow || self.only_traces()).then_some(DrillObstacle::NeedsNetwork)
    }
}

impl IcmpCheck {
    /// Whether the check traces the path, and sends no pings of its own.
    pub fn only_traces(&self) -> bool {
        self.trace.as_ref().is_some_and(|trace| trace.alone)
    }
}

impl CheckSpec {
    /// The options of a check whose path is kept, or whose loss is located.
    pub fn watched_ping(&self) -> Option<&IcmpCheck> {
        let Kind::Icmp(ping) = self.kind.as_ref()?.kind.as_ref()? else { return None };
        let is_watched = ping.only_traces() || ping.is_link || ping.locates_loss;
        (is_watched && !self.invert).then_some(ping)
    }
}
