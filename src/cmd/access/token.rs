//! The command `token`: creates, lists and revokes the tokens of users and programs. The roles
//! decide the type of a token, so a viewer's token can never do more than read.

use probity_api::{List, Object, Token, TokenUse};
use probity_coordinator::revocation_text;
use probity_core::token_text;
use probity_proto::v1;

use super::{ca, ca_revoke};
use crate::args::{CaRevokeArgs, Format, TokenCommand};
use crate::client::api::Api;
use crate::client::kind::Kind;
use crate::client::names::Query;
use crate::client::settings::Settings;
use crate::cmd::resources::get;
use crate::render::output::print_err;
use crate::{Fail, Outcome};

pub(crate) async fn run(
    api: &mut Api,
    settings: &Settings,
    command: TokenCommand,
    format: Format,
) -> Outcome {
    match command {
        TokenCommand::Create { name, role, valid } => {
            if api.namespace_given {
                for wide in role.iter().filter(|role| !role.contains(':')) {
                    let narrow = format!("--role {wide}:{}", api.namespace);
                    print_err!("note: {wide} applies to all namespaces, unlike `{narrow}`");
                }
            }
            let token = ca::NewToken {
                token_use: choose_type(&role),
                owner: ca::client(&format!("{name}={}", role.join(","))).map_err(Fail::misuse)?,
                valid_us: ca::duration_us("--valid", &valid)?,
                lifetime_us: 0,
            };
            ca::create_token(api, settings, token, format).await
        }
        TokenCommand::List => get::list(api, Kind::Token, format).await,
        TokenCommand::Revoke { token, reason } => {
            let mut what = token;
            if Vec::from_iter(token_text::find(&what)).is_empty() {
                what = find_id(&api.get::<List<Token>>("/api/v1/tokens").await?.items, &what)?;
            }
            let args = CaRevokeArgs { what, reason, ..CaRevokeArgs::default() };
            ca_revoke::revoke(api, args).await
        }
    }
}

fn choose_type(roles: &[String]) -> v1::TokenUse {
    let has_only = |wanted: &str| roles.iter().all(|role| role.split(':').next() == Some(wanted));
    if has_only("viewer") {
        v1::TokenUse::Read
    } else if has_only("annotator") {
        v1::TokenUse::Annotate
    } else {
        v1::TokenUse::Login
    }
}

/// Finds a token by its id, or the only valid token of an owner.
fn find_id(tokens: &[Object<Token>], text: &str) -> Result<String, Fail> {
    let (plain, _) = revocation_text::normalize(text, "");
    let mut ids = Query::new(&plain, &[Kind::Token]).readings("").into_iter().map(|id| id.name);
    if let Some(id) = ids.find(|id| tokens.iter().any(|token| token.metadata.name == *id)) {
        return Ok(id);
    }
    let owned = tokens.iter().filter(|t| t.status.holder == text && is_valid(&t.status));
    let ids = Vec::from_iter(owned.map(|token| token.metadata.name.as_str()));
    match ids.as_slice() {
        // The text may be a part of a secret, so the error does not repeat it.
        [] => Err(Fail::no("no valid token has this id or owner: see `probity token list`")),
        [id] => Ok((*id).to_owned()),
        several => Err(Fail::misuse(format!(
            "{text} has several tokens; use one of:\n  probity token revoke {}",
            several.join("\n  probity token revoke ")
        ))),
    }
}

fn is_valid(token: &Token) -> bool {
    let is_spent =
        token.r#use == TokenUse::Enrol && token.used_at.is_some() && token.invitation.is_none();
    !is_spent
        && token.revoked_at.is_none()
        && token.expires_at.is_none_or(|at| at > jiff::Timestamp::now())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_decide_the_type_of_a_token() {
        let of = |roles: &str| choose_type(&Vec::from_iter(roles.split(',').map(String::from)));

        assert_eq!(of("viewer:shop"), v1::TokenUse::Read);
        assert_eq!(of("annotator"), v1::TokenUse::Annotate);
        assert_eq!(of("viewer,operator:shop"), v1::TokenUse::Login);
    }

    #[test]
    fn owner_names_a_token_only_if_it_is_the_only_one() {
        let tokens = [("t-1", "anna"), ("t-2", "ci"), ("t-3", "ci")].map(|(id, holder)| Object {
            metadata: probity_api::Metadata { name: id.to_owned(), ..Default::default() },
            status: Token { holder: holder.to_owned(), ..Token::default() },
            ..Object::default()
        });
        for (text, id) in
            [("anna", Some("t-1")), ("Token/t-2", Some("t-2")), ("ci", None), ("bob", None)]
        {
            assert_eq!(find_id(&tokens, text).ok().as_deref(), id, "{text}");
        }
    }
}
