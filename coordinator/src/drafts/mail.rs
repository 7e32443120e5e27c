//! Turns the fields of the form for an e-mail receiver into its documents and its secret.

use probity_proto::ResourceKind::{Receiver, Route};
use probity_proto::secret_uses::SecretUses;
use probity_proto::v1::receiver_spec;
use probity_proto::v1::resource::Spec;
use probity_rpc::v1::{AddReceiverRequest, MailServer};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;
use tonic::Status;

use super::parse::{self, text_of};
use crate::form_secrets::{self, NewSecret};

/// Adds an e-mail receiver, with a route for all alerts of its namespace.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[schemars(rename = "MailAddition")]
pub(crate) struct Mail {
    /// The namespace.
    namespace: String,
    /// The name of the receiver. Default: `email`, with a number if that is taken.
    #[serde(default)]
    name: String,
    /// The mail server, as `HOST` or `HOST:PORT`.
    server: String,
    /// `starttls`, `implicit` or `none`.
    tls: String,
    /// The sender.
    from: String,
    /// The recipients, with commas between them.
    to: String,
    /// The account on the mail server. Default: no login.
    #[serde(default)]
    username: String,
    /// Its password, which is stored as a secret.
    #[serde(default)]
    password: String,
}

impl From<Mail> for AddReceiverRequest {
    fn from(form: Mail) -> AddReceiverRequest {
        let Mail { namespace, name, server, tls, from, to, username, password } = form;
        let to = to.split(',').map(str::trim).filter(|to| !to.is_empty());
        let to = to.map(str::to_owned).collect();
        let mail = Some(MailServer { server, tls, from, to, username, password });
        AddReceiverRequest { namespace, name, mail, ..AddReceiverRequest::default() }
    }
}

/// Returns the documents of the receiver `name` and of its route, and the password's secret.
pub(crate) fn define(
    mail: &MailServer,
    namespace: &str,
    name: &str,
) -> Result<(String, Option<NewSecret>), Status> {
    let MailServer { server, tls, from, to, username, password } = mail;
    let username = username.trim();
    if username.is_empty() != password.is_empty() {
        return Err(Status::invalid_argument("enter both user name and password, or neither"));
    }
    let mut email = json!({"server": server.trim(), "tls": tls, "from": from, "to": to});
    let file = form_secrets::new_name();
    if !username.is_empty() {
        let login = json!({"username": username, "password": {"secretRef": file}});
        email["auth"] = json!({"basic": login});
    }
    let receiver = text_of(Receiver, json!({"name": name}), json!({"email": email}));
    let rules = json!({"receivers": [name], "groupBy": ["incident"], "groupWait": "5s"});
    let text = format!("{receiver}---\n{}", text_of(Route, json!({"name": name}), rules));
    let Some(Spec::Receiver(spec)) = parse::one(Receiver, namespace, &receiver)?.spec else {
        return Err(Status::internal("the receiver has no spec"));
    };
    match &spec.receiver {
        Some(receiver_spec::Receiver::Email(mail)) if !username.is_empty() => {
            let mut to = SecretUses::of_mail(mail).destinations(&file, None);
            to.hosts = to.routes.iter().filter_map(|route| route.host.clone()).collect();
            Ok((text, Some(NewSecret::new(file, password.clone(), namespace, &to))))
        }
        Some(_) | None => Ok((text, None)),
    }
}
