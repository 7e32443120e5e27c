//! Turns the fields of the form for an e-mail receiver into its documents and its secret.

use probity_proto::ResourceKind::{Receiver, Route};
use probity_proto::v1::receiver_spec;
use probity_proto::v1::resource::Spec;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tonic::Status;

use super::parse::{self, text_of};
use crate::form_secrets::{self, NewSecret};
use crate::notify::secret_routes::of_mail;

/// The `format` of a request to add a receiver whose `url` is an encoded [`Mail`].
pub(crate) const FORMAT: &str = "email";

/// Adds an e-mail receiver, with a route for all alerts of its namespace.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[schemars(rename = "MailAddition")]
pub(crate) struct Mail {
    /// The namespace.
    pub(crate) namespace: String,
    /// The name of the receiver. Default: `email`, with a number if that is taken.
    #[serde(default)]
    pub(crate) name: String,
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

impl Mail {
    /// The text for the request's field `url`, which is the one that may carry a secret.
    pub(crate) fn encode(&self) -> String {
        json!(self).to_string()
    }

    pub(crate) fn decode(text: &str) -> Result<Mail, Status> {
        serde_json::from_str(text).map_err(|_| {
            Status::invalid_argument("e-mail has no URL: use the form for a mail server")
        })
    }

    /// Returns the documents of the receiver `name` and of its route, and the password's secret.
    pub(crate) fn define(
        self,
        namespace: &str,
        name: &str,
    ) -> Result<(String, Option<NewSecret>), Status> {
        let username = self.username.trim();
        if username.is_empty() != self.password.is_empty() {
            return Err(Status::invalid_argument("enter both user name and password, or neither"));
        }
        let to = Vec::from_iter(self.to.split(',').map(str::trim).filter(|to| !to.is_empty()));
        let mut email =
            json!({"server": self.server.trim(), "tls": self.tls, "from": self.from, "to": to});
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
                let mut to = of_mail(mail).destinations(&file, None);
                to.hosts = to.routes.iter().filter_map(|route| route.host.clone()).collect();
                Ok((text, Some(NewSecret::new(file, self.password, namespace, &to))))
            }
            Some(_) | None => Ok((text, None)),
        }
    }
}
