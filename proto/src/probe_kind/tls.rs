//! Describes certificate watches: a TLS handshake without a dialogue.

use super::description::{
    Address, Description, Drill, Facts, Form, PortProtocol, Template, TlsUse, server_name,
};
use crate::v1::{DrillMode, TlsCheck};

impl Description for TlsCheck {
    fn facts() -> Facts {
        Facts { schemes: &["tls"], ..Facts::USUAL }
    }

    fn target_text(&self) -> String {
        self.address.clone()
    }

    fn templates(&mut self) -> Vec<Template<'_>> {
        let mut all = vec![Template::Text(&mut self.address)];
        all.extend(server_name(&mut self.options));
        all
    }

    fn addresses(&self) -> Vec<Address<'_>> {
        vec![Address::new("address", Form::HostAndPort, &self.address)]
    }

    fn port_protocol(&self) -> Option<PortProtocol> {
        Some(PortProtocol::Tcp)
    }

    fn tls_use(&self) -> TlsUse<'_> {
        TlsUse {
            options: self.options.as_deref(),
            with_drilled_server: true,
            may_have_certificate: true,
            takes_flags: true,
        }
    }

    fn drill(&self) -> Drill<'_> {
        Drill { address: &self.address, changes_target: false, expectation: None }
    }

    fn has_drill_mode(&self, mode: DrillMode) -> bool {
        mode.is_of_connection()
    }
}
