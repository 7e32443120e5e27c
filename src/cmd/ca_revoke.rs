//! The command `ca revoke`: ends the access of a name, a certificate, a token or an invitation.

use std::process::ExitCode;

use probity_core::invitations::WITH_PROBERS;
use probity_rpc::v1::RevokeRequest;
use probity_rpc::v1::access_client::AccessClient;

use crate::Outcome;
use crate::api::{Api, request_id};
use crate::args::CaRevokeArgs;
use crate::output::print_out;

pub(super) async fn revoke(api: &mut Api, args: CaRevokeArgs) -> Outcome {
    let kind = match (args.serial, args.name) {
        (true, _) => "serial",
        (_, true) => "name",
        _ if args.with_probers => WITH_PROBERS,
        _ => "",
    };
    let message = RevokeRequest {
        request_id: request_id(),
        what: args.what.clone(),
        reason: args.reason,
        kind: kind.to_owned(),
    };
    let reply = api
        .operator
        .call_via(async |via| AccessClient::new(via).revoke(message.clone()).await)
        .await
        .map_err(|s| api.fail(&s))?;
    match reply.kind.as_str() {
        "token" => print_out!("token {} is revoked", args.what),
        WITH_PROBERS => print_out!("invitation {} is revoked, and its probers", args.what),
        "serial" => {
            print_out!("certificate {} is revoked, and all certificates that it issued", args.what)
        }
        _ => print_out!(
            "all existing certificates of {:?} are revoked, and its login tokens; a new token \
             restores access",
            args.what
        ),
    }
    Ok(ExitCode::SUCCESS)
}
