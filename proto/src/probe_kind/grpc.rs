//! Describes gRPC probes: a call of the health checking protocol.

use super::description::{
    Address, Description, Drill, Facts, Form, PortProtocol, Template, TlsUse, server_name,
    value_templates, values,
};
use crate::v1::{DrillMode, GrpcCheck};

impl Description for GrpcCheck {
    fn facts() -> Facts {
        Facts { schemes: &["grpc", "grpcs"], secret_fields: &[r"metadata\..*"], ..Facts::USUAL }
    }

    fn target_text(&self) -> String {
        if self.service.is_empty() {
            return self.address.clone();
        }
        format!("{} {}", self.address, self.service)
    }

    fn templates(&mut self) -> Vec<Template<'_>> {
        let mut all = vec![Template::Text(&mut self.address), Template::Text(&mut self.service)];
        all.extend(value_templates(&mut self.metadata));
        all.extend(server_name(&mut self.tls));
        all
    }

    fn sent_texts(&self) -> Vec<&str> {
        values(&self.metadata).collect()
    }

    fn addresses(&self) -> Vec<Address<'_>> {
        vec![Address::new("address", Form::HostAndPort, &self.address)]
    }

    fn port_protocol(&self) -> Option<PortProtocol> {
        Some(PortProtocol::Tcp)
    }

    fn tls_use(&self) -> TlsUse<'_> {
        let is_secure = self.tls.is_some();
        TlsUse {
            options: self.tls.as_deref(),
            with_drilled_server: is_secure,
            may_have_certificate: is_secure,
            takes_flags: is_secure,
        }
    }

    fn drill(&self) -> Drill<'_> {
        Drill { address: &self.address, changes_target: false, expectation: None }
    }

    fn has_drill_mode(&self, mode: DrillMode) -> bool {
        mode.is_of_connection()
    }
}
