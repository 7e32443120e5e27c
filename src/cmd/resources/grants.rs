//! The command `delete grant`: takes secrets from a namespace.

use std::process::ExitCode;

use probity_api::{Object, Page, SecretGrant};
use probity_proto::names::GRANT_SEPARATOR;
use probity_rpc::v1::RevokeGrantRequest;

use crate::client::api::{Api, request_id};
use crate::client::kind::Kind;
use crate::render::output::{print_err, print_out};
use crate::{Fail, Outcome};

/// Each name is `SECRET@SERVER`, or `SECRET` for all its servers.
pub(super) async fn revoke(api: &mut Api, names: &[String]) -> Outcome {
    let namespace = api.namespace.clone();
    let stored: Page<Object<SecretGrant>> = api.get(&api.list_path(Kind::Grant)).await?;
    let is_stored = |name: &&String| {
        stored.items.iter().any(|one| one.metadata.name == **name || one.status.secret == **name)
    };
    if let Some(name) = names.iter().find(|name| !is_stored(name)) {
        return Err(Fail::no(format!(
            "no grant {name:?} in namespace {namespace:?}, so nothing was deleted: `probity get \
             grants -A` lists them"
        )));
    }
    for name in names {
        let (secret, server) = match name.split_once(GRANT_SEPARATOR) {
            Some((secret, server)) => (secret.to_owned(), Some(server.to_owned())),
            None => (name.clone(), None),
        };
        let request = RevokeGrantRequest {
            request_id: request_id(),
            namespace: namespace.clone(),
            secret,
            server,
        };
        api.call(async |mut c| c.revoke_grant(request.clone()).await).await?;
        print_out!("grant {name} is revoked in namespace {namespace}");
    }
    print_err!(
        "note: the secret stays usable on hosts whose .allow file lists {namespace}, and the \
         grant returns if an admin or `up` applies such a resource again"
    );
    Ok(ExitCode::SUCCESS)
}
