//! Handles the forms that add a receiver from its URL, and delete it again.
//!
//! The URL is a secret, so it never enters the log (rule R11). A lone `up` writes it into a new
//! file among its secrets, and keeps the receiver only if it accepts a test. In a cluster, each
//! member needs that file, so the reply says what to create.

use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use probity_coordinator_api as api;
use probity_coordinator_node::Live;
use probity_core::alerting::outbox::deleted_receivers;
use probity_core::{State, resource_key};
use probity_proto::ResourceKind::{Receiver, Route};
use probity_proto::names::Name;
use probity_proto::text::{printable, shorten};
use probity_proto::v1::{BrowserEdit, Resource, ResourceKey};
use probity_resources::chat::Chat;
use probity_rpc::allow_file::AllowFile;
use probity_rpc::client::request_id;
use probity_rpc::v1::*;
use serde_json::json;
use tonic::{Code, Request, Status};

use super::browser_edits::{editing, request_of};
use super::change_report::key_of;
use super::service::{OperatorService, run_blocking};
use crate::auth::Admitted;
use crate::drafts::parse::document_of;

/// An error must fit into a header of gRPC.
const ANSWER_CHARS_MAX: usize = 400;
const SECRET_BYTES_MAX: u64 = 64 << 10;

impl OperatorService {
    pub(super) async fn add_chat(
        &self,
        request: Request<AddReceiverRequest>,
    ) -> Result<AddReceiverReply, Status> {
        let admitted = self.admit_to(&request, &request.get_ref().namespace).await?;
        let AddReceiverRequest { request_id, namespace, name, url, format } = request.into_inner();
        let chat = Chat::parse(url.trim(), Some(&*format).filter(|format| !format.is_empty()))
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        if let Some(other) = self.receiver_with_url(&namespace, &chat).await? {
            return Err(Status::failed_precondition(format!(
                "Receiver {other:?} has this URL already: a second one would repeat each message."
            )));
        }
        let name = self.receiver_name(&namespace, name.trim(), chat.format().name).await?;
        // With a name of the caller's choice, this could fill in a secret that others refer to.
        let secret = format!("{}-{:08x}", chat.format().name, rand::random::<u32>());
        let allow = AllowFile::text(std::slice::from_ref(&namespace), &chat.destinations());
        let path = self.own_secrets_dir().await?.map(|dir| dir.join(&secret));
        if let Some(path) = path.clone() {
            let texts = [allow.clone(), chat.secret()];
            run_blocking(move || create_secret(&path, texts)).await?.map_err(|error| {
                Status::failed_precondition(format!("cannot write into secretsDir: {error}"))
            })?;
        }
        let key = ResourceKey { kind: Receiver.into(), namespace, name: name.clone() };
        let edit = BrowserEdit { key: Some(key.clone()), updated_at_us: 0 };
        let applied =
            self.apply_edit(admitted.clone(), edit, request_id, chat.yaml(&name, &secret)).await;
        let Some(path) = path else {
            return applied
                .map(|_| AddReceiverReply { name, steps: steps(&chat, &secret, &allow) });
        };
        if let Err(refusal) = applied {
            // After any other error, the receiver may still be committed.
            if matches!(refusal.code(), Code::InvalidArgument | Code::FailedPrecondition) {
                let _ = run_blocking(move || remove_secret(&path)).await;
            }
            return Err(refusal);
        }
        self.keep_if_it_works(admitted, key, &chat).await?;
        Ok(AddReceiverReply { name, steps: Vec::new() })
    }

    async fn receiver_with_url(
        &self,
        namespace: &str,
        chat: &Chat,
    ) -> Result<Option<String>, Status> {
        let Some(dir) = self.own_secrets_dir().await? else { return Ok(None) };
        let receivers =
            crate::stored_resources::resources_in(&self.node, Receiver, namespace).await?;
        let url = chat.secret();
        let has_url = move |receiver: &Resource| {
            secret_of(receiver).is_some_and(|secret| {
                probity_input::text::read_file(&dir.join(secret), SECRET_BYTES_MAX)
                    .is_ok_and(|text| text.trim() == url.trim())
            })
        };
        run_blocking(move || receivers.into_iter().find(has_url).map(|found| found.name)).await
    }

    async fn keep_if_it_works(
        &self,
        admitted: Admitted,
        ResourceKey { namespace, name, .. }: ResourceKey,
        chat: &Chat,
    ) -> Result<(), Status> {
        let removal = RemovalRequest {
            request_id: request_id(),
            namespace: namespace.clone(),
            name: name.clone(),
        };
        let test = TestReceiverRequest { request_id: request_id(), namespace, name };
        let (error, status) = match self.test(request_of(admitted.clone(), test)).await {
            Ok(reply) if reply.accepted => return Ok(()),
            Ok(reply) => (reply.error, reply.status),
            Err(status) => (status.message().to_owned(), 0),
        };
        self.remove_chat(request_of(admitted, removal)).await?;
        Err(Status::failed_precondition(format!(
            "The test message failed, so nothing was added: {}\n{}",
            shorten(&printable(&error), ANSWER_CHARS_MAX),
            chat.format().advice(status)
        )))
    }

    pub(super) async fn remove_chat(
        &self,
        request: Request<RemovalRequest>,
    ) -> Result<ApplyReply, Status> {
        let admitted = self.admit_to(&request, &request.get_ref().namespace).await?;
        let RemovalRequest { request_id, namespace, name } = request.into_inner();
        let receiver = self.must_find(Receiver, &namespace, &name).await?;
        let route = self.find(Route, &namespace, &name).await?;
        let is_lost =
            |one: &Resource| !one.from_browser && self.node.own_resources().is_gone(&key_of(one));
        if is_lost(&receiver) {
            // The secret stays, because the file can return.
            let route = route.filter(|route| {
                is_lost(route) && document_of(route)["spec"]["receivers"] == json!([name])
            });
            return self.delete_with(admitted, &request_id, &receiver, route.as_ref()).await;
        }
        let route = route.filter(|route| route.from_browser);
        let admitted = editing(admitted, &receiver);
        let mut reply = self.delete_with(admitted, &request_id, &receiver, route.as_ref()).await?;
        // The core has checked that the form wrote this receiver, and so the name of its secret.
        if let Some(secret) = secret_of(&receiver)
            && !self.is_mentioned(secret.clone()).await?
        {
            let needs_resolves = move |state: &State, _: &Live<'_>| {
                deleted_receivers::find(state, &namespace, &name).is_some()
            };
            if self.node.query(needs_resolves).await? {
                reply.notes.push(format!(
                    "The secret {secret} stays in secretsDir, to resolve the open alerts."
                ));
                return Ok(reply);
            }
            let path = self.own_secrets_dir().await?.map(|dir| dir.join(&secret));
            if !run_blocking(move || path.is_some_and(|path| remove_secret(&path).is_ok())).await? {
                reply
                    .notes
                    .push(format!("You can delete {secret} and {secret}.allow in secretsDir."));
            }
        }
        Ok(reply)
    }

    async fn is_mentioned(&self, secret: String) -> Result<bool, Status> {
        let see = move |found: &mut bool, _: &State, _: &Live<'_>, resource: &Resource| {
            *found |= resource.document_json.contains(&secret);
        };
        Ok(api::fold(&self.node, |state| &state.resources, false, see).await?)
    }

    /// The directory for secrets, if this is an `up` without other members.
    async fn own_secrets_dir(&self) -> Result<Option<PathBuf>, Status> {
        let is_alone = self.node.query(|state, _| state.members.len() == 1).await?;
        Ok(if self.config.auto_init && is_alone { self.config.secrets_dir.clone() } else { None })
    }

    /// Checks the `wanted` name. Without one, numbers the name of the service until it is free.
    async fn receiver_name(
        &self,
        namespace: &str,
        wanted: &str,
        service: &'static str,
    ) -> Result<String, Status> {
        if !wanted.is_empty() {
            let name = wanted.to_lowercase().replace(' ', "-");
            Name::check(&name).map_err(|why| Status::invalid_argument(format!("name: {why}")))?;
            return Ok(name);
        }
        let namespace = namespace.to_owned();
        let found = self.node.query(move |state, _| {
            let numbered = (2..u32::MAX).map(|number| format!("{service}-{number}"));
            [service.to_owned()].into_iter().chain(numbered).find(|name| {
                let keys =
                    [Receiver, Route].map(|kind| resource_key(kind.name(), &namespace, name));
                keys.iter().all(|key| state.resources.get(key).is_none())
            })
        });
        Ok(found.await?.unwrap_or_default())
    }
}

fn steps(chat: &Chat, secret: &str, allow: &str) -> Vec<String> {
    let what = if chat.secret().contains("://") { "the URL" } else { "only the key of the URL" };
    let (routes, lists): (Vec<_>, Vec<_>) = allow.lines().partition(|line| line.starts_with('#'));
    vec![
        format!("On each coordinator, create the file {secret} in secretsDir, with {what}."),
        format!("Beside it, create {secret}.allow with this line: {{{}}}", lists.join(", ")),
        format!("Add this second line to it: {}", routes.concat()),
        "Then press Test.".to_owned(),
    ]
}

fn secret_of(receiver: &Resource) -> Option<String> {
    let document = document_of(receiver);
    let kinds = document["spec"].as_object()?.values().filter_map(|kind| kind.as_object());
    let mut fields = kinds.flat_map(|fields| fields.values());
    fields.find_map(|field| field["secretRef"].as_str()).map(str::to_owned)
}

/// Creates the `.allow` file and then the secret, or neither. It replaces no file.
fn create_secret(path: &Path, texts: [String; 2]) -> io::Result<()> {
    let mut created = Vec::new();
    let mut files = [path.with_extension("allow"), path.to_owned()].into_iter().zip(texts);
    let written = files.try_for_each(|(path, text)| {
        let mut file =
            std::fs::File::options().write(true).create_new(true).mode(0o600).open(&path)?;
        created.push(path);
        file.write_all(text.as_bytes())?;
        file.sync_all()
    });
    let written = written.and_then(|()| std::fs::File::open(path.with_file_name("."))?.sync_all());
    if written.is_err() {
        created.iter().rev().try_for_each(std::fs::remove_file)?;
    }
    written
}

fn remove_secret(path: &Path) -> io::Result<()> {
    std::fs::remove_file(path)?;
    std::fs::remove_file(path.with_extension("allow"))
}
