//! Predicts which secrets a change may not use, for `apply`, the review and the forms.
//!
//! `prospect` finds the grants that the change would add, and `unusable` compares its uses with
//! these and with this host's `.allow` files. Both use the lists that probers and coordinators
//! enforce. They cover a probe's secret only if this coordinator has it too, as under `up`.

pub(crate) mod prospect;
pub(crate) mod unusable;

use probity_proto::v1::Resource;

/// Whether a resource can name a secret. This is much faster than listing its uses.
fn may_name_secrets(resource: &Resource) -> bool {
    resource.document_json.contains("secret")
}
