//! The command `ca revoke`: ends the access of a name, a certificate, a token or an invitation.
//!
//! The command sends only the id of a pasted token, so that the secret stays on this host. After
//! the revocation, it warns about an unknown name, and about the certificates of a used token.

use std::process::ExitCode;
use std::time::Duration;

use probity_api::{Audit, Object, Token, TokenUse};
use probity_coordinator::revocation_text;
use probity_core::invitations::WITH_PROBERS;
use probity_core::{token_text, tokens};
use probity_rpc::tls::format_time;
use probity_rpc::v1::access_client::AccessClient;
use probity_rpc::v1::{RevokeReply, RevokeRequest};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;

use crate::args::CaRevokeArgs;
use crate::client::api::{Api, items, parse, request_id};
use crate::client::kind::Kind;
use crate::render::output::{print_err, print_out};
use crate::{Fail, Outcome};

/// The time limit of the reads after a revocation, which may have cost the cluster its quorum.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) async fn revoke(api: &mut Api, args: CaRevokeArgs) -> Outcome {
    let pasted_id = find_pasted_id(api, &args.what).await?;
    let kind = match (args.serial, args.name) {
        _ if args.with_probers => WITH_PROBERS,
        _ if pasted_id.is_some() => "",
        (true, _) => "serial",
        (_, true) => "name",
        _ => "",
    };
    let (what, kind) = revocation_text::normalize(&pasted_id.unwrap_or(args.what), kind);
    let reason = token_text::redact(&args.reason);
    let reply = send(api, &what, &kind, &reason).await?;
    match reply.kind.as_str() {
        "token" => {
            warn_about_token(api, &what).await;
            print_out!("token {what} is revoked");
        }
        WITH_PROBERS => {
            warn_about_token(api, &what).await;
            print_out!("invitation {what} is revoked, and its probers");
        }
        "serial" => {
            print_out!("certificate {what} is revoked, and all certificates that it issued")
        }
        _ => {
            // This read fails if the caller has revoked their own name.
            if let Ok(Ok(stored)) = timeout(READ_TIMEOUT, list::<Token>(api, Kind::Token)).await {
                check_name(api, &what, &stored).await?;
            }
            print_out!(
                "all existing certificates and tokens of {what:?} are revoked; {}",
                describe_recovery(&reply)
            );
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Says how a revoked name regains access.
fn describe_recovery(reply: &RevokeReply) -> String {
    if reply.covers_until_s == 0 {
        return "a new token restores access".to_owned();
    }
    let until = format_time(reply.covers_until_s);
    format!(
        "a new token restores access, but `ca issue` or your own authority does not before \
         {until}, a date that the clocks have shown"
    )
}

/// Sends one revocation.
async fn send(api: &mut Api, what: &str, kind: &str, reason: &str) -> Result<RevokeReply, Fail> {
    let message = RevokeRequest {
        request_id: request_id(),
        what: what.to_owned(),
        reason: reason.to_owned(),
        kind: kind.to_owned(),
    };
    api.operator
        .call_via(async |via| AccessClient::new(via).revoke(message.clone()).await)
        .await
        .map_err(|s| api.fail(&s))
}

async fn list<T: DeserializeOwned>(api: &mut Api, kind: Kind) -> Result<Vec<Object<T>>, Fail> {
    items(&api.read(&format!("/api/v1/{}", kind.plural())).await?).iter().map(parse).collect()
}

/// Returns the id of the token in `text`, or `None` if `text` does not contain a token.
async fn find_pasted_id(api: &mut Api, text: &str) -> Result<Option<String>, Fail> {
    let id = match Vec::from_iter(token_text::find(text))[..] {
        [] => return Ok(None),
        [pasted] => pasted.id(),
        _ => return Err(Fail::no("nothing was revoked: give one token at a time")),
    };
    let stored = list::<Token>(api, Kind::Token).await?;
    if !stored.iter().any(|token| id == Some(token.metadata.name.as_str())) {
        return Err(Fail::no(
            "nothing was revoked: the cluster does not know this token (`probity get tokens` lists \
             the ids)",
        ));
    }
    Ok(id.map(str::to_owned))
}

/// Warns about the certificates that a revoked token has issued. The revocation also covers the
/// other token of a `cluster grow` line.
async fn warn_about_token(api: &mut Api, id: &str) {
    // This read fails if the caller has revoked their own token.
    let Ok(Ok(stored)) = timeout(READ_TIMEOUT, list::<Token>(api, Kind::Token)).await else {
        return;
    };
    let ids = [id.to_owned(), tokens::paired_id(id)];
    for token in stored.iter().filter(|token| ids.contains(&token.metadata.name)) {
        let id = &token.metadata.name;
        let remedy = match &token.status.invitation {
            Some(terms) if terms.probers_revoked => continue,
            Some(_) => format!("{id} --with-probers"),
            None => token.status.holder.clone(),
        };
        if token.status.used_at.is_some() {
            print_err!(
                "warning: token {id} was already used, and this does not revoke its certificates: \
                 `probity ca revoke {remedy}` does"
            );
        }
    }
}

/// Warns if a revoked name is probably mistyped. Fails if the name still has a valid token, which
/// only a server of 0.7.0 allows.
async fn check_name(api: &mut Api, name: &str, stored: &[Object<Token>]) -> Result<(), Fail> {
    // The holder of an invitation is a zone.
    let is_own = |token: &Token| token.holder == name && token.invitation.is_none();
    let own = Vec::from_iter(stored.iter().filter(|token| is_own(&token.status)));
    if let Some(token) = own.iter().find(|token| outlives_its_name(&token.status)) {
        let id = &token.metadata.name;
        return Err(Fail::no(format!(
            "the server has revoked {name:?}, but not its token {id}: run `probity ca revoke \
             {id}`, and repeat this command"
        )));
    }
    if own.is_empty() && matches!(timeout(READ_TIMEOUT, is_known(api, name)).await, Ok(Ok(false))) {
        print_err!(
            "warning: the cluster knows no token, prober, coordinator or user {name:?}, and has \
             revoked it as a name: check the spelling (`probity get tokens` lists the ids)"
        );
    }
    Ok(())
}

fn outlives_its_name(token: &Token) -> bool {
    token.r#use != TokenUse::Login
        && token.revoked_at.is_none()
        && token.used_at.is_none()
        && token.expires_at.is_none_or(|at| at > jiff::Timestamp::now())
}

/// Whether a prober, a member or the actor of an audit record has this name.
async fn is_known(api: &mut Api, name: &str) -> Result<bool, Fail> {
    for kind in [Kind::Prober, Kind::Member] {
        if list::<Value>(api, kind).await?.iter().any(|object| object.metadata.name == name) {
            return Ok(true);
        }
    }
    Ok(list::<Audit>(api, Kind::Audit).await?.iter().any(|record| record.status.actor == name))
}
