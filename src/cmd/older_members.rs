//! Refuses requests that a member of the last release would misread. Such a member may still
//! lead during an upgrade, so the check cannot be left to the leader.

use probity_api::Status;
use probity_proto::v1::TokenUse;

use crate::Fail;
use crate::api::Api;

/// A leader of the last release would check a login token as one for enrolment.
pub(super) async fn check_token_use(api: &mut Api, token_use: TokenUse) -> Result<(), Fail> {
    if token_use == TokenUse::Login
        && api.get::<Status>("/api/v1/status").await?.cluster.version < 2
    {
        return Err(Fail::no(
            "finish the upgrade first: members of the earlier release refuse login tokens",
        ));
    }
    Ok(())
}
