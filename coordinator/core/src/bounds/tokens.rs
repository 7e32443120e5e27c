//! The bounds of the commands that create and use tokens.

use probity_proto::names;
use probity_proto::v1::*;

use super::{EXPIRING_MAX, FieldChecks, GRANTS_MAX, ID_BYTES_MAX};

impl FieldChecks {
    pub(super) fn token(&mut self, token: &TokenRecord) {
        self.id("the id of a token", &token.id)
            .at_most("the hash of a token", token.hash.len(), ID_BYTES_MAX, "bytes")
            .valid(names::check_party(&token.name))
            .actor("the creator of a token", &token.created_by)
            .actor("the user of a token", &token.used_from)
            .at_most("the hash of a key", token.used_key.len(), ID_BYTES_MAX, "bytes")
            .at_most("a token", token.grants.len(), GRANTS_MAX, "roles")
            .at_most("a token", token.hosts.len(), GRANTS_MAX, "hosts");
        if let Some(terms) = &token.invitation {
            self.terms(terms);
        }
        for text in token.grants.iter().chain(&token.hosts) {
            self.actor("a role or host of a token", text);
        }
    }

    pub(super) fn expiring(&mut self, credentials: &[ExpiringCredential]) {
        self.at_most("a warning", credentials.len(), EXPIRING_MAX, "credentials");
        for credential in credentials {
            self.at_most("a credential", credential.grants.len(), GRANTS_MAX, "roles");
            for text in credential.grants.iter().chain([&credential.id, &credential.holder]) {
                self.actor("the id, holder or role of a credential", text);
            }
            if let Some(terms) = &credential.invitation {
                self.terms(terms);
            }
        }
    }

    fn terms(&mut self, terms: &Invitation) {
        self.labels("the invitation", &terms.labels).name("the name of a prober", &terms.name);
    }

    pub(super) fn recover_invitation(&mut self, op: &RecoverInvitation) {
        let CertifiedInvitation { id, terms } = op.invitation.clone().unwrap_or_default();
        self.id("the id of a token", &id).valid(names::check_party(&op.prober));
        self.terms(&terms.unwrap_or_default());
    }

    pub(super) fn revoke(&mut self, op: &Revoke) {
        self.name("the item to revoke", &op.what).id("the kind", &op.kind);
    }

    pub(super) fn use_token(&mut self, op: &UseToken) {
        self.id("the id of a token", &op.id)
            .id("the serial number", &op.serial)
            .name("the name of a prober", &op.name)
            .at_most("the hash of a token", op.hash.len(), ID_BYTES_MAX, "bytes")
            .at_most("the hash of a key", op.key.len(), ID_BYTES_MAX, "bytes");
    }
}
