//! Answers for this coordinator's host while a cluster grows: which settings and secrets a further
//! member needs, and what this one still lacks. Only the names of secrets leave the host (R11).

use std::collections::BTreeSet;

use probity_coordinator_api as api;
use probity_coordinator_node::Live;
use probity_core::State;
use probity_proto::v1::Resource;
use probity_proto::{ResourceKind, secret_refs};
use probity_resources::secret_name;
use probity_rpc::client::describe;
use probity_rpc::pki::Authority;
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::*;
use serde_json::Value;
use tonic::{Request, Status};

use crate::auth::Admitted;
use crate::grpc::service::OperatorService;
use crate::notify::obstacles;

impl OperatorService {
    pub(crate) async fn describe_own_host(
        &self,
        asked: DescribeHostRequest,
    ) -> Result<DescribeHostReply, Status> {
        let members =
            self.node.query(|state, _| state.members.iter().map(|m| m.address.clone()).collect());
        let dir = self.config.secrets_dir.as_ref().and_then(|dir| std::path::absolute(dir).ok());
        let request = self.awaiting_issuer().map(|files| files.path("issuer.csr"));
        let request = request.and_then(|path| std::fs::read_to_string(path).ok());
        let settings = self.config.settings_for_new_member();
        let mut reply = DescribeHostReply {
            settings_json: settings.to_string(),
            members: members.await?,
            secrets_dir: dir.unwrap_or_default().display().to_string(),
            issuer_csr_pem: request.unwrap_or_default(),
            ..DescribeHostReply::default()
        };
        let mut names = BTreeSet::new();
        add_secrets(&mut names, &settings);
        let names = api::fold(&self.node, |state| &state.resources, names, add_of_resource).await?;
        for file in names.into_iter().flat_map(|name| [format!("{name}.allow"), name]) {
            if self.has_secret_file(&file).await {
                reply.secret_files.push(file);
            }
        }
        for file in asked.secret_files {
            if !self.has_secret_file(&file).await {
                reply.missing_files.push(file);
            }
        }
        if asked.try_sending {
            let endpoints = &self.notifier.endpoints;
            reply.obstacles =
                obstacles::find(&self.node, endpoints, &self.config.heartbeats).await?;
        }
        Ok(reply)
    }

    async fn has_secret_file(&self, file: &str) -> bool {
        let Some(dir) = &self.config.secrets_dir else { return false };
        secret_name(file.strip_suffix(".allow").unwrap_or(file)).is_ok()
            && probity_rpc::secrets::read_bytes(dir, file).await.is_ok()
    }

    fn awaiting_issuer(&self) -> Option<&TlsFiles> {
        self.config.tls.as_ref().filter(|files| !files.path("issuer.crt").exists())
    }

    pub(crate) fn store_issuer(
        &self,
        request: Request<InstallIssuerRequest>,
    ) -> Result<InstallIssuerReply, Status> {
        let actor = Admitted::of(&request)?.caller.name;
        let certificate = request.into_inner().certificate_pem;
        let unasked = || Status::failed_precondition("this coordinator awaits no issuer.crt");
        let files = self.awaiting_issuer().ok_or_else(unasked)?;
        let key = std::fs::read_to_string(files.path("issuer.key")).map_err(|_| unasked())?;
        Authority::load(&certificate, &key).map_err(|e| Status::invalid_argument(describe(&e)))?;
        probity_rpc::enrol::write(&files.path("issuer.crt"), &certificate, 0o644)
            .map_err(|e| Status::failed_precondition(describe(&e)))?;
        tracing::info!(actor, "installed the issuing certificate");
        Ok(InstallIssuerReply {})
    }
}

/// Adds the secrets that coordinators read for a resource. Those of probers stay where they are.
fn add_of_resource(names: &mut BTreeSet<String>, _: &State, _: &Live<'_>, resource: &Resource) {
    if !resource.document_json.contains("secret") {
        return;
    }
    let document: Value = serde_json::from_str(&resource.document_json).unwrap_or_default();
    let spec = &document["spec"];
    if resource.kind == ResourceKind::Probe.name() {
        add_secrets(names, &spec["push"]);
        add_secrets(names, &spec["targets"]);
    } else {
        add_secrets(names, spec);
    }
}

/// Adds the name of each secret in a part of a document.
pub(crate) fn add_secrets(names: &mut BTreeSet<String>, value: &Value) {
    names.extend(value["secretRef"].as_str().map(str::to_owned));
    match value {
        Value::String(text) => names.extend(secret_refs::names(text).map(str::to_owned)),
        Value::Array(items) => items.iter().for_each(|item| add_secrets(names, item)),
        Value::Object(fields) => fields.values().for_each(|field| add_secrets(names, field)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
