//! Describes DNS probes: a query to a given server, or to the resolver of the prober's host.

use super::description::{
    Address, Description, Drill, Facts, Form, PortProtocol, Suggestion, Template, TlsUse,
};
use crate::v1::{DnsCheck, DnsTransport, DrillMode, DrillObstacle, RecordPatterns};

impl Description for DnsCheck {
    fn facts() -> Facts {
        Facts { schemes: &["dns"], ..Facts::USUAL }
    }

    fn target_text(&self) -> String {
        let server = if self.server.is_empty() { "resolver" } else { &self.server };
        format!("{server} {} {}", self.record_type, self.name)
    }

    fn templates(&mut self) -> Vec<Template<'_>> {
        vec![Template::Text(&mut self.server), Template::Text(&mut self.name)]
    }

    fn endpoint(&self) -> &str {
        &self.server
    }

    fn addresses(&self) -> Vec<Address<'_>> {
        let mut all = vec![Address::new("name", Form::Query, &self.name)];
        // Without a server, the prober asks its own resolver.
        if !self.server.is_empty() {
            all.push(Address::new("server", Form::HostAndOptionalPort, &self.server));
        }
        for other in self.expect.iter().flat_map(|expect| &expect.same_serial_as) {
            all.push(Address::new("expect.sameSerialAs", Form::HostAndOptionalPort, other));
        }
        all
    }

    fn second_host_option(&self) -> Option<&'static str> {
        let compares = self.expect.as_ref().is_some_and(|e| !e.same_serial_as.is_empty());
        compares.then_some("sameSerialAs")
    }

    fn port_protocol(&self) -> Option<PortProtocol> {
        if !self.server.contains("$(target.") {
            return None;
        }
        Some(if self.asks_over_udp() { PortProtocol::Udp } else { PortProtocol::Tcp })
    }

    fn tls_use(&self) -> TlsUse<'_> {
        let is_secure = matches!(self.transport(), DnsTransport::Tls | DnsTransport::Https);
        TlsUse {
            options: self.tls.as_deref(),
            with_drilled_server: is_secure && !self.server.is_empty(),
            may_have_certificate: is_secure,
            takes_flags: is_secure,
        }
    }

    fn drill(&self) -> Drill<'_> {
        let line = "expect: {answer: {contains: [A GOOD RECORD]}}";
        Drill {
            address: &self.server,
            changes_target: false,
            expectation: Some(Suggestion { place: "spec.dns", line }),
        }
    }

    fn has_drill_mode(&self, mode: DrillMode) -> bool {
        let asks_address = matches!(self.record_type.as_str(), "A" | "AAAA");
        mode.is_of_connection()
            || mode == DrillMode::EmptyBody
            || mode == DrillMode::WrongAddress && asks_address
    }

    fn drill_obstacle(&self, mode: DrillMode) -> Option<DrillObstacle> {
        let changes_records = matches!(mode, DrillMode::EmptyBody | DrillMode::WrongAddress);
        (changes_records && self.needs_real_records()).then_some(DrillObstacle::NeedsRealRecords)
    }
}

impl DnsCheck {
    /// Whether the first query is a datagram.
    pub fn asks_over_udp(&self) -> bool {
        !self.tcp && self.transport() == DnsTransport::Udp
    }

    /// Removes a pattern that demands only the queried type, which any wrong address has too.
    pub(crate) fn remove_type_pattern(&mut self) {
        let start = format!("\t({}|TYPE", self.record_type);
        let is_of_type = |records: &mut RecordPatterns| {
            let mut others = records.clone();
            let patterns = std::mem::take(&mut others.fail_if_none_matches);
            others == RecordPatterns::default() && patterns.iter().all(|p| p.starts_with(&start))
        };
        if let Some(answer) = self.expect.as_mut().and_then(|expect| expect.answer.as_mut()) {
            answer.records.take_if(is_of_type);
        }
    }

    fn needs_real_records(&self) -> bool {
        let answer = self.expect.as_ref().and_then(|expect| expect.answer.as_ref());
        self.validate.is_some() || answer.is_some_and(|section| section.records.is_some())
    }
}
