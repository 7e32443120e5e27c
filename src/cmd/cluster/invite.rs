//! The command `invite`: prints the line with which a host joins as a prober.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::process::ExitCode;

use probity_proto::endpoint::host_and_port;
use probity_proto::host_scope::is_kubernetes_service;
use probity_proto::text::shell_word;
use probity_proto::v1::Invitation;
use probity_proto::{times, zone};
use probity_rpc::enrol::{JoinToken, new_id, new_secret};
use probity_rpc::tls::format_time;
use probity_rpc::v1::{InviteReply, InviteRequest};
use serde_json::json;

use crate::args::{Format, InviteArgs};
use crate::client::api::{Api, request_id};
use crate::client::settings::Settings;
use crate::cmd::access::ca::duration_us;
use crate::render::output::{print_err, print_result};
use crate::{Fail, Outcome};

/// An invitation that the cluster has stored.
pub(crate) struct Created {
    pub(crate) request: InviteRequest,
    reply: InviteReply,
    token: JoinToken,
}

impl Created {
    pub(crate) fn command(&self) -> String {
        format!("probity join {} {}", shell_word(&self.reply.address), self.token.describe())
    }
}

/// Creates an invitation. The cluster gets only the hash of its secret.
pub(crate) async fn create(
    api: &mut Api,
    terms: Invitation,
    valid_us: u64,
    address: String,
) -> Result<Created, Fail> {
    let (secret, hash) = new_secret();
    let invitation = Some(terms);
    let request = InviteRequest {
        request_id: request_id(),
        id: new_id(),
        hash,
        invitation,
        valid_us,
        address,
    };
    let reply = api.operator.call(async |mut c| c.invite(request.clone()).await).await;
    let reply = reply.map_err(|status| match status.code() {
        tonic::Code::Unimplemented => Fail::no("upgrade the server first: it has no invitations"),
        _ => api.fail(&status),
    })?;
    let root_fingerprint = reply.root_fingerprint.clone();
    let token = JoinToken { token: format!("{}.{secret}", request.id), root_fingerprint };
    Ok(Created { request, reply, token })
}

pub(crate) async fn run(
    api: &mut Api,
    settings: &Settings,
    args: InviteArgs,
    format: Format,
) -> Outcome {
    let has_labels = !args.label.is_empty();
    let mut labels = BTreeMap::from_iter(args.label);
    if labels.insert(zone::LABEL.to_owned(), args.zone).is_some() {
        return Err(Fail::misuse("--label cannot set the zone: use only --zone"));
    }
    let pool = args.pool.map_or(0, NonZeroU32::get);
    let kubernetes_secrets = args.kubernetes_secrets;
    let name = args.name.unwrap_or_default();
    let terms = Invitation { labels, pool, kubernetes_secrets, name, ..Invitation::default() };
    let valid_us = duration_us("--valid", &args.valid)?;
    let created = create(api, terms, valid_us, args.url.unwrap_or_default()).await?;
    let Created { request: InviteRequest { id, .. }, reply, token } = &created;
    let answer = json!({
        "id": id, "url": reply.address, "token": token.describe(), "command": created.command(),
        "expiresAt": format_time(reply.expires_at_us / 1_000_000),
    });
    let hosts = if pool > 1 { format!("up to {pool} hosts") } else { "the new host".to_owned() };
    print_result(format, &answer, || {
        vec![
            format!("Run this on {hosts} within {}:", times::duration(valid_us)),
            format!("  {}", created.command()),
            format!("To revoke it: probity ca revoke {id} --with-probers"),
        ]
    });
    if has_labels {
        print_err!(
            "note: a label does not reserve a prober, so it runs the checks of all namespaces; \
             with `faultsOnly: true` in its prober.yaml, it runs only those that select it"
        );
    }
    try_address(settings, &reply.address).await;
    Ok(ExitCode::SUCCESS)
}

/// Takes the way that the new host will take. A failure is only a warning, because many servers
/// cannot reach their own public address.
async fn try_address(settings: &Settings, address: &str) {
    if is_kubernetes_service(host_and_port(address).0) {
        print_err!(
            "warning: {address} works only inside its Kubernetes cluster; for other hosts, pass \
             --url, or set coordinator.config.externalUrl in the chart"
        );
    }
    let url = url::Url::parse(address).ok().filter(url::Url::has_host);
    if let Some(name) = url.as_ref().and_then(url::Url::domain).filter(|name| !name.contains('.')) {
        print_err!(
            "note: if the new host does not know the name {name}, replace it in the command"
        );
    }
    let there = Settings { server: vec![address.to_owned()], ..settings.clone() };
    let Err(fail) = async { Api::new(&there)?.page("/api/v1/members").await }.await else { return };
    print_err!("warning: this address does not work from here: {}", fail.message);
}
