//! Defines `kind: Service`.

use probity_proto::v1::ServiceSpec;

use crate::define::*;

fields! {
    struct ServiceFields {
        /// What the service does, for people.
        description: String = text(),
    }
}

/// The `spec` of a service.
pub(crate) fn spec() -> Type<ServiceSpec> {
    object(|f: ServiceFields, _| ServiceSpec { description: f.description })
}
