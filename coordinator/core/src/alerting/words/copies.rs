//! The words about copies of machines. Their alerts and `probity status` share them.

use probity_proto::v1::{ProberCopy, WentBack};

/// Says that a prober has a copy, and what to do.
pub fn prober_copy(copy: &ProberCopy) -> String {
    let ProberCopy { prober, working, refused } = copy;
    format!(
        "two processes run as prober {prober}: the one at {working} works, and the one at \
         {refused} is rejected; stop one, or give it its own name, certificate and data directory"
    )
}

/// Says that the coordinators run on old data, and what to do.
pub fn went_back(found: &WentBack) -> String {
    format!(
        "Probity runs on an old copy of its data: run `probity cluster repair`; prober {} has \
         seen later changes, which are lost, and credentials that were revoked since work again",
        found.witness
    )
}
