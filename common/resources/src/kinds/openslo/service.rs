//! Defines `kind: Service`.

use probity_proto::v1::ServiceSpec;

use crate::define::*;

fields! {
    struct ServiceFields {
        /// A description of the service.
        description: String = text(),
    }
}

/// The `spec` of a service.
pub(crate) fn spec() -> Type<ServiceSpec> {
    object(|f: ServiceFields, _| ServiceSpec { description: f.description })
}
