//! Defines the `headers` of a webhook, whose values can name secrets.

use probity_input::Node;
use probity_proto::secret_refs;
use probity_proto::v1::Header;

use crate::define::*;
use crate::made_nodes::value_at;
use crate::secret_name::secret_ref;

pub(crate) use crate::kinds::probe::http_request::headers;

/// Checks the headers against the other fields of their webhook.
pub(crate) fn check(headers: &[Header], webhook: &Here, errors: &mut ValidationErrors) {
    for Header { name, value } in headers {
        let path = format!("headers.{name}");
        if let Some(why) = secret_refs::names(value).find_map(|name| secret_ref(name).err()) {
            webhook.reject(errors, &path, why, "write $(secrets.NAME)");
        }
        let hint = match name.to_ascii_lowercase().as_str() {
            "content-type" => "set body.contentType",
            "content-length" | "transfer-encoding" | "connection" | "host" => "remove it",
            "webhook-id" | "webhook-timestamp" | "webhook-signature" => "remove it",
            "authorization" if webhook.has("auth") || webhook.has("token") => "remove it, or auth",
            _ => continue,
        };
        webhook.reject(errors, &path, "Probity sets this header itself", hint);
    }
    for key in ["url", "body.template"] {
        let text = value_at(webhook.at().node, key).and_then(Node::text);
        if text.is_some_and(|text| text.contains(secret_refs::START)) {
            let (path, place) = webhook.at().locate(key);
            let hint = "put it into headers, or make the whole URL a secret";
            errors.warn(&path, place, "$(secrets.NAME) is sent as written here", hint);
        }
    }
}
