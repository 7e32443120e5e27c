//! The CLI's connection to the coordinators. Requests that change data carry an id, so that the
//! cluster can recognise a retry and does not apply the change twice.
//!
//! Requests that read data return JSON. `-o json` and `-o yaml` print it whole, with the fields of
//! a newer coordinator. All other code reads it through the types of [`probity_api`].

use std::time::{Duration, Instant};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use probity_api::AsOf;
use probity_proto::text::printable;
pub(crate) use probity_rpc::client::request_id;
use probity_rpc::client::{
    AddressError, Operator, OperatorChannel, cause, channel, connection_broke, is_certificate_error,
};
use probity_rpc::refusal::Refusal;
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::operator_client::OperatorClient;
use probity_rpc::v1::{ReadReply, ReadRequest};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tonic::{Code, Status};

use crate::args::Format;
use crate::client::kind::Kind;
use crate::client::settings::Settings;
use crate::render::output::{Line, print_err, print_json, print_lines, print_yaml};
use crate::{Fail, exit};

/// How long a command tries to reach a coordinator before it fails.
const PATIENCE: Duration = Duration::from_secs(5);

/// Delay before a watch tries again to reach a coordinator.
pub(crate) const WATCH_AGAIN: Duration = Duration::from_millis(200);

/// A client for all coordinators of a cluster.
#[derive(Clone)]
pub(crate) struct Api {
    pub(crate) operator: Operator,
    pub(crate) namespace: String,
    /// Whether `--namespace` or `PROBITY_NAMESPACE` set the namespace. False if the namespace only
    /// comes from a context.
    pub(crate) namespace_given: bool,
    /// The scheme of the web pages. A coordinator uses TLS on both of its ports, or on none.
    pub(crate) web_scheme: &'static str,
    servers: String,
    stale: bool,
    /// A command can make several reads, and prints the note of `--stale` once.
    has_noted_staleness: bool,
}

impl Api {
    pub(crate) fn new(settings: &Settings) -> Result<Self, Fail> {
        let tls = settings.tls_dir.as_ref().map(TlsFiles::new);
        // An address that can never work is a usage error. Unusable TLS files are reported later,
        // by the first call to a coordinator.
        for server in &settings.server {
            if let Err(e) = channel(server, tls.as_ref())
                && !matches!(e, AddressError::Tls(_))
            {
                return Err(Fail::of(exit::MISUSE, &e));
            }
        }
        let mut operator = Operator::new(settings.server.clone(), tls, PATIENCE);
        if let Some(token) = &settings.token {
            operator = operator.with_token(token).map_err(Fail::misuse)?;
        }
        Ok(Api {
            operator,
            namespace: settings.namespace.clone(),
            namespace_given: settings.namespace_given,
            web_scheme: if settings.tls_dir.is_some() { "https" } else { "http" },
            servers: settings.server.join(", "),
            stale: settings.stale,
            has_noted_staleness: false,
        })
    }

    /// Whether a stale answer from any member is acceptable.
    pub(crate) fn stale(&self) -> bool {
        self.stale
    }

    /// Sends a gRPC request that changes data in the cluster. The closure does the sending, and may
    /// be retried. So the request must contain a request id, which lets the cluster recognise a
    /// retry.
    pub(crate) async fn call<T, F>(&mut self, call: F) -> Result<T, Fail>
    where
        F: AsyncFn(OperatorClient<OperatorChannel>) -> Result<tonic::Response<T>, Status>,
    {
        self.operator.call(call).await.map_err(|status| self.fail(&status))
    }

    /// The path of one object in the read API.
    pub(crate) fn item_path(&self, kind: Kind, name: &str) -> String {
        item_path(kind, &self.namespace, name)
    }

    /// The path and the query of a list of the objects in the current namespace.
    pub(crate) fn list_path(&self, kind: Kind) -> String {
        format!("/api/v1/{}?namespace={}", kind.plural(), encode(&self.namespace))
    }

    /// Like [`Api::read`], for an answer that is never printed as JSON.
    pub(crate) async fn get<T: DeserializeOwned>(&mut self, path: &str) -> Result<T, Fail> {
        parse(&self.read(path).await?)
    }

    /// Fetches the JSON at the URL path `path`. If the result is paginated, fetches all pages and
    /// joins them.
    pub(crate) async fn read(&mut self, path: &str) -> Result<Value, Fail> {
        let lacks_files = |page: &Value| page["asOf"]["missingFiles"].is_number();
        let mut value = self.page(path).await?;
        let mut is_incomplete = lacks_files(&value);
        while let Some(next) = value.as_object_mut().and_then(|o| o.remove("continue")) {
            let (from, joint) = (
                encode(next.as_str().unwrap_or_default()),
                if path.contains('?') { '&' } else { '?' },
            );
            let more = self.page(&format!("{path}{joint}continue={from}")).await?;
            is_incomplete |= lacks_files(&more);
            append(&mut value, more);
        }
        if is_incomplete {
            print_err!("warning: the list is incomplete: this coordinator lacks history files");
        }
        if self.stale && !self.has_noted_staleness {
            self.has_noted_staleness = true;
            print_err!("{}", staleness(&parse(&value["asOf"])?));
        }
        Ok(value)
    }

    /// Fetches the JSON at the URL path `path`. If the result is paginated, returns only the first
    /// page.
    pub(crate) async fn page(&mut self, path: &str) -> Result<Value, Fail> {
        let request = ReadRequest { path: path.to_owned(), stale: self.stale };
        let reply = self.operator.read(async |mut c| c.read(request.clone()).await).await;
        json(reply.map_err(|s| self.fail(&s))?)
    }

    /// Like [`Api::page`], but returns `None` if the object is missing or hidden from the user.
    pub(crate) async fn find(&mut self, path: &str) -> Result<Option<Value>, Fail> {
        let request = ReadRequest { path: path.to_owned(), stale: self.stale };
        let reply = self.operator.read(async |mut c| c.read(request.clone()).await).await;
        match reply {
            Ok(reply) => json(reply).map(Some),
            Err(status) if [Code::NotFound, Code::PermissionDenied].contains(&status.code()) => {
                Ok(None)
            }
            Err(status) => Err(self.fail(&status)),
        }
    }

    /// Whether an object exists. Unlike [`Api::find`], it fails if the user may not read it.
    pub(crate) async fn has(&mut self, path: &str) -> Result<bool, Fail> {
        let request = ReadRequest { path: path.to_owned(), stale: self.stale };
        match self.operator.read(async |mut c| c.read(request.clone()).await).await {
            Ok(_) => Ok(true),
            Err(status) if status.code() == Code::NotFound => Ok(false),
            Err(status) => Err(self.fail(&status)),
        }
    }

    /// Watches a path: the result arrives again whenever it has changed.
    pub(crate) async fn watch(&mut self, path: &str) -> Result<Watch, Fail> {
        let request = ReadRequest { path: path.to_owned(), stale: true };
        let stream = self
            .operator
            .read(async |mut c| c.watch(request.clone()).await)
            .await
            .map_err(|s| self.fail(&s))?;
        Ok(Watch { stream })
    }

    /// Subscribes again to the changes at `path`, after the previous subscription has ended. While
    /// the cluster is unreachable, retries without a time limit, because a watch should last until
    /// the user stops it.
    pub(crate) async fn watch_on(&mut self, path: &str) -> Result<Watch, Fail> {
        self.watch_within(path, None).await
    }

    /// Watches a path, and retries while no leader answers. When the time `limit` has passed,
    /// returns the last error.
    pub(crate) async fn watch_within(
        &mut self,
        path: &str,
        limit: Option<Duration>,
    ) -> Result<Watch, Fail> {
        let since = Instant::now();
        let mut reported = false;
        loop {
            match self.watch(path).await {
                Err(fail)
                    if fail.code == exit::UNREACHABLE
                        && limit.is_none_or(|limit| since.elapsed() < limit) =>
                {
                    if !std::mem::replace(&mut reported, true) {
                        print_err!("note: still trying: {}", fail.message);
                    }
                    tokio::time::sleep(WATCH_AGAIN).await;
                }
                watch => return watch,
            }
        }
    }

    /// Converts a gRPC error into a `Fail`, which holds an exit code and a readable message.
    pub(crate) fn fail(&self, status: &Status) -> Fail {
        // A connection that broke during a call has various codes, and the message "transport
        // error".
        let broke = connection_broke(status);
        let code = match status.code() {
            Code::Unavailable | Code::DeadlineExceeded => exit::UNREACHABLE,
            _ if broke => exit::UNREACHABLE,
            _ => exit::NO,
        };
        let refusal = Refusal::of(status);
        let answered = std::error::Error::source(status).is_none();
        let tls = match self.web_scheme {
            "http" => "; a server with a login or TLS needs --tls-dir",
            _ => "",
        };
        let message = match status.code() {
            Code::Unavailable if is_certificate_error(status) => cause(status),
            _ if refusal == Some(Refusal::Unknown) => {
                // A server with TLS breaks a plain connection, which looks like a lost answer.
                format!("{} (`probity audit` shows whether it was applied{tls})", status.message())
            }
            code if broke || code == Code::Unavailable && !answered => {
                format!(
                    "no coordinator responds at {} ({}); is it running? (--server or \
                     PROBITY_SERVER sets the address{tls})",
                    self.servers,
                    cause(status)
                )
            }
            _ => status.message().to_owned(),
        };
        // The message may repeat text from other sources, so it is printed as one line.
        Fail::new(code, printable(&message))
    }
}

/// The path of an object in any namespace.
pub(crate) fn item_path(kind: Kind, namespace: &str, name: &str) -> String {
    // The name of an alert is slo/rule, and its slash must not be encoded.
    let name = name.split('/').map(encode).collect::<Vec<_>>().join("/");
    if kind.is_namespaced() {
        format!("/api/v1/{}/{}/{name}", kind.plural(), encode(namespace))
    } else {
        format!("/api/v1/{}/{name}", kind.plural())
    }
}

/// Reads an answer, or a part of one, into its type.
pub(crate) fn parse<T: DeserializeOwned>(value: &Value) -> Result<T, Fail> {
    T::deserialize(value).map_err(|e| {
        Fail::no(format!(
            "cannot read the coordinator's response: {} (`probity version` may differ from the \
             cluster's)",
            printable(&e.to_string())
        ))
    })
}

/// Prints an answer in the format that the user asked for. `lines` formats it for people.
pub(crate) fn print_answer<T: DeserializeOwned>(
    format: Format,
    value: &Value,
    lines: impl FnOnce(&T) -> Vec<Line>,
) -> Result<(), Fail> {
    match format {
        Format::Json => print_json(value),
        Format::Yaml => print_yaml(value),
        Format::Table | Format::Wide => print_lines(&lines(&parse(value)?)),
    }
    Ok(())
}

/// Returns the items if `value` is a list, and otherwise `value` itself as the only item.
pub(crate) fn items(value: &Value) -> &[Value] {
    value["items"].as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

/// The items of a list, or `None` if `value` is one object.
pub(crate) fn items_mut(value: &mut Value) -> Option<&mut Vec<Value>> {
    value.get_mut("items")?.as_array_mut()
}

/// Whether another page follows this one.
pub(crate) fn has_more(page: &Value) -> bool {
    page["continue"].is_string()
}

/// Joins the pages of a paginated API result. `value` holds the pages so far, and `more` is the
/// next page. A probe with many checks can be split across two pages. Its two parts are merged into
/// one entry.
fn append(value: &mut Value, mut more: Value) {
    if let Some(next) = more.as_object_mut().and_then(|o| o.remove("continue")) {
        value["continue"] = next;
    }
    let (Some(all), Some(items)) = (items_mut(value), items_mut(&mut more)) else {
        return move_checks(&mut more, value);
    };
    let key = |item: &Value| ["namespace", "name"].map(|key| item["metadata"][key].clone());
    for mut item in items.drain(..) {
        match all.last_mut().filter(|last| key(last) == key(&item)) {
            Some(last) => move_checks(&mut item, last),
            None => all.push(item),
        }
    }
}

fn move_checks(from: &mut Value, to: &mut Value) {
    let [from, to] = [from, to].map(|probe| probe.pointer_mut("/status/checks")?.as_array_mut());
    if let (Some(from), Some(to)) = (from, to) {
        to.append(from);
    }
}

/// Returns a note that tells the user how old the result of a stale read may be.
fn staleness(AsOf { member, age_seconds, index, .. }: &AsOf) -> String {
    format!(
        "stale: the state of {member} as of {age_seconds:.1} s ago, at index {index}; newer \
         changes may be missing"
    )
}

fn json(reply: ReadReply) -> Result<Value, Fail> {
    serde_json::from_str(&reply.json)
        .map_err(|e| Fail::no(format!("the coordinator's response is not valid JSON: {e}")))
}

/// The stream of results from a watch: first the current result, then a new one after each change.
pub(crate) struct Watch {
    stream: tonic::Streaming<ReadReply>,
}

impl Watch {
    /// The next result, or `None` when the coordinator went away.
    pub(crate) async fn next(&mut self) -> Option<Value> {
        let reply = self.stream.message().await.ok()??;
        json(reply).ok()
    }
}

/// Percent-encodes a text for use in a path or a query.
pub(crate) fn encode(text: &str) -> String {
    const RESERVED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, RESERVED).to_string()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn pages_become_one_list_again() {
        let probe = |name: &str, checks: &[u32]| {
            json!({
                "metadata": {"namespace": "shop", "name": name},
                "status": {"checks": checks},
            })
        };
        let mut value = json!({"items": [probe("a", &[1]), probe("b", &[2, 3])]});
        append(&mut value, json!({"items": [probe("b", &[4]), probe("c", &[5])], "continue": "c"}));
        assert_eq!(
            value,
            json!({
                "items": [probe("a", &[1]), probe("b", &[2, 3, 4]), probe("c", &[5])],
                "continue": "c",
            })
        );
        let mut one = probe("b", &[1]);
        append(&mut one, probe("b", &[2]));
        assert_eq!(one, probe("b", &[1, 2]));
    }

    fn api(web_scheme: &'static str) -> Api {
        Api {
            operator: Operator::new(Vec::new(), None, Duration::ZERO),
            namespace: String::new(),
            namespace_given: false,
            web_scheme,
            servers: "c1:7601".to_owned(),
            stale: false,
            has_noted_staleness: false,
        }
    }

    #[test]
    fn lost_answer_names_the_tls_flag_only_if_it_is_missing() {
        for (scheme, has_hint) in [("http", true), ("https", false)] {
            let fail = api(scheme).fail(&Refusal::Unknown.status());

            assert_eq!(fail.message.contains("--tls-dir"), has_hint, "{}", fail.message);
        }
    }

    #[test]
    fn broken_connection_means_that_no_coordinator_answers() {
        let reset = std::io::Error::from(std::io::ErrorKind::ConnectionReset);
        let fail = api("http").fail(&Status::from_error(Box::new(reset)));
        assert!(
            fail.code == exit::UNREACHABLE
                && fail.message.starts_with("no coordinator responds at c1:7601 (connection reset"),
            "{}: {}",
            fail.code,
            fail.message
        );
    }
}
