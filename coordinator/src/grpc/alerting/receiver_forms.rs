//! Handles the forms that add a chat or a mail server as a receiver, and delete it again.
//!
//! A lone `up` stores the chat's URL or the mail's password as a secret. It stores the receiver
//! only after it has accepted a test, because a stored receiver gets alerts immediately. In a
//! cluster, the reply says which files each member needs.

use probity_core::resource_key;
use probity_proto::ResourceKind::{Receiver, Route};
use probity_proto::names::Name;
use probity_proto::text::{printable, shorten};
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{BrowserEdit, Resource, ResourceKey, TestReceiver};
use probity_resources::chat::Chat;
use probity_rpc::client::request_id;
use probity_rpc::v1::*;
use serde_json::json;
use tonic::{Request, Status};

use crate::auth::Admitted;
use crate::drafts::mail;
use crate::drafts::parse::{self, document_of, name_of};
use crate::form_secrets::unused::{self, Unsaved};
use crate::form_secrets::{self, NewSecret, SecretsDir};
use crate::grpc::resources::browser_edits::editing;
use crate::grpc::resources::change_report::key_of;
use crate::grpc::service::{OperatorService, run_blocking};

/// An error must fit into a header of gRPC.
const ANSWER_CHARS_MAX: usize = 400;
const SECRET_BYTES_MAX: u64 = 64 << 10;

/// A receiver that a form is about to add.
struct NewReceiver {
    name: String,
    /// The documents of the receiver and of its route.
    text: String,
    /// Its secret, and the words for the content of that.
    secret: Option<(NewSecret, &'static str)>,
    /// The chat, unless this is a mail server.
    chat: Option<Chat>,
}

impl OperatorService {
    pub(crate) async fn add_from_form(
        &self,
        request: Request<AddReceiverRequest>,
    ) -> Result<AddReceiverReply, Status> {
        let admitted = self.admit_to(&request, &request.get_ref().namespace).await?;
        let asked = request.into_inner();
        let NewReceiver { name, text, secret, chat } = match &asked.mail {
            Some(server) => self.plan_mail(&asked, server).await?,
            None => self.plan_chat(&asked).await?,
        };
        let dir = self.own_secrets_dir().await?;
        let mut steps = Vec::new();
        let mut unsaved = Unsaved::default();
        match (&secret, &dir) {
            (Some((secret, _)), Some(dir)) => unsaved.add(dir, secret).await?,
            (Some((secret, what)), None) => {
                steps = secret.steps("each coordinator", what);
                steps.push("Then press Test.".to_owned());
            }
            (None, _) => {}
        }
        let AddReceiverRequest { request_id, namespace, .. } = asked;
        let key = ResourceKey { kind: Receiver.into(), namespace, name: name.clone() };
        let mut tested = None;
        if steps.is_empty() {
            tested = Some(self.test_draft(&admitted, &key, &text, chat.as_ref()).await?);
        }
        let edit = BrowserEdit { key: Some(key.clone()), updated_at_us: 0 };
        unsaved.save(Box::pin(self.apply_edit(admitted, edit, request_id, text))).await?;
        let mut test_error = String::new();
        if let Some(reply) = tested {
            let test = TestReceiver { namespace: key.namespace, name: key.name, answer: None };
            self.store_answer(test, &reply).await;
            test_error = reply.error;
        }
        Ok(AddReceiverReply { name, steps, test_error })
    }

    async fn plan_chat(&self, asked: &AddReceiverRequest) -> Result<NewReceiver, Status> {
        let AddReceiverRequest { namespace, name, url, format, .. } = asked;
        let format = Some(format.as_str()).filter(|format| !format.is_empty());
        let chat = Chat::parse(url.trim(), format)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        if let Some(other) = self.receiver_with_url(namespace, &chat).await? {
            return Err(Status::failed_precondition(format!(
                "Receiver {other:?} has this URL already: a second one would repeat each message."
            )));
        }
        let name = self.receiver_name(namespace, name.trim(), chat.format().name).await?;
        let file = form_secrets::new_name();
        let secret = NewSecret::new(file, chat.secret(), namespace, &chat.destinations());
        let what =
            if chat.secret().contains("://") { "the URL" } else { "only the key of the URL" };
        let text = chat.yaml(&name, &secret.name);
        Ok(NewReceiver { name, text, secret: Some((secret, what)), chat: Some(chat) })
    }

    async fn plan_mail(
        &self,
        asked: &AddReceiverRequest,
        server: &MailServer,
    ) -> Result<NewReceiver, Status> {
        let name = self.receiver_name(&asked.namespace, asked.name.trim(), "email").await?;
        let (text, secret) = mail::define(server, &asked.namespace, &name)?;
        let secret = secret.map(|secret| (secret, "the password"));
        Ok(NewReceiver { name, text, secret, chat: None })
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
                probity_input::text::read_file(&dir.0.join(secret), SECRET_BYTES_MAX)
                    .is_ok_and(|text| text.trim() == url.trim())
            })
        };
        run_blocking(move || receivers.into_iter().find(has_url).map(|found| found.name)).await
    }

    /// Sends a test to the receiver that `text` begins with. Fails unless the receiver accepts it.
    async fn test_draft(
        &self,
        admitted: &Admitted,
        key: &ResourceKey,
        text: &str,
        chat: Option<&Chat>,
    ) -> Result<TestReceiverReply, Status> {
        let ResourceKey { namespace, name, .. } = key;
        if self.find(Receiver, namespace, name).await?.is_some() {
            let why = format!("Receiver {name:?} exists already: choose another name");
            return Err(Status::invalid_argument(why));
        }
        let document = text.split_once("\n---\n").map_or(text, |(receiver, _)| receiver);
        let Some(Spec::Receiver(spec)) = parse::one(Receiver, namespace, document)?.spec else {
            return Err(Status::internal("the receiver has no spec"));
        };
        tracing::info!(actor = %admitted.caller.name, %namespace, %name, "testing a new receiver");
        let test = self.notifier.test(&self.node, key.clone(), Some(spec), &request_id()).await;
        let (error, status) = match test {
            Ok(reply) if reply.accepted => return Ok(reply),
            Ok(reply) => (reply.error, reply.status),
            Err(status) => (status.message().to_owned(), 0),
        };
        let advice = chat.map(|chat| format!("\n{}", chat.format().advice(status)));
        Err(Status::failed_precondition(format!(
            "The test message failed, so nothing was added: {}{}",
            shorten(&printable(&error), ANSWER_CHARS_MAX),
            advice.unwrap_or_default()
        )))
    }

    pub(crate) async fn delete_receiver_with_route(
        &self,
        admitted: Admitted,
        asked: RemovalRequest,
    ) -> Result<ApplyReply, Status> {
        let RemovalRequest { request_id, namespace, name, .. } = asked;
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
        let secrets = secret_of(&receiver).into_iter().collect();
        reply.notes.extend(unused::release(&self.node, &self.config, secrets).await);
        Ok(reply)
    }

    pub(crate) async fn own_secrets_dir(&self) -> Result<Option<SecretsDir>, Status> {
        SecretsDir::of(&self.node, &self.config).await
    }

    /// Checks the `wanted` name. Without one, numbers the name of the service until it is free.
    async fn receiver_name(
        &self,
        namespace: &str,
        wanted: &str,
        service: &'static str,
    ) -> Result<String, Status> {
        if !wanted.is_empty() {
            let name = name_of(wanted);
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

/// The only secret of a receiver that a form has written.
fn secret_of(receiver: &Resource) -> Option<String> {
    let document = document_of(receiver);
    let kinds = document["spec"].as_object()?.values().filter_map(|kind| kind.as_object());
    let password = &document["spec"]["email"]["auth"]["basic"]["password"];
    let mut fields = kinds.flat_map(|fields| fields.values()).chain([password]);
    fields.find_map(|field| field["secretRef"].as_str()).map(str::to_owned)
}
