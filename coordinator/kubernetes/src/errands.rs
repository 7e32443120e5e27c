//! Does what people ask for with an annotation: accepts held targets, and tests a receiver.
//!
//! The operator may not change objects, so an annotation stays. Its value names one occasion, and
//! does nothing once that has passed.

use std::time::Duration;

use kube::ResourceExt;
use probity_proto::ResourceKind;
use probity_proto::text::shorten;
use probity_rpc::client::{Operator, cause, request_id};
use probity_rpc::v1::{AcceptTargetsRequest, TestReceiverRequest};
use tonic::Status;

use crate::conditions::{self, Finding};
use crate::model::{ACCEPT_TARGETS, Key, Stored, TEST, hold_id};
use crate::wanted::Wanted;

const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Errand {
    AcceptTargets {
        revision: u64,
    },
    /// The message of the condition `Tested` begins with `title`.
    Test {
        title: String,
    },
}

/// What an object asks for, once the coordinators have its version.
pub(crate) fn find(key: &Key, wanted: &Wanted, stored: &Stored) -> Option<Errand> {
    let annotations = wanted.object.annotations();
    let errand = if key.kind == ResourceKind::Receiver {
        let title = format!("test {:?}:", shorten(annotations.get(TEST)?, 100));
        let last = wanted.tested.clone().map(|(.., message)| message);
        let last = last.or_else(|| Some(conditions::find(&wanted.object, "Tested")?.message));
        if last.is_some_and(|message| message.starts_with(&title)) {
            return None;
        }
        Errand::Test { title }
    } else {
        let accepted = annotations.get(ACCEPT_TARGETS)?;
        let held = stored.held().filter(|held| hold_id(held) == *accepted)?;
        Errand::AcceptTargets { revision: held.revision }
    };
    (wanted.document.as_ref().ok()?.content == stored.content).then_some(errand)
}

/// Returns the result of a test. A failed acceptance is found again by the next round.
pub(crate) async fn run(client: &mut Operator, key: Key, errand: Errand) -> Option<Finding> {
    let Key { namespace, name, .. } = key;
    let request_id = request_id();
    match errand {
        Errand::AcceptTargets { revision } => {
            let request = AcceptTargetsRequest { request_id, namespace, probe: name, revision };
            let call = client.call(async |mut c| c.accept_targets(request.clone()).await);
            if let Err(error) = in_time(call).await {
                tracing::warn!(probe = request.probe, error, "could not accept targets");
            }
            None
        }
        Errand::Test { title } => {
            let request = TestReceiverRequest { request_id, namespace, name };
            let call = client.call(async |mut c| c.test_receiver(request.clone()).await);
            Some(match in_time(call).await {
                Ok(reply) if reply.accepted => {
                    (Some(true), "Accepted", format!("{title} accepted"))
                }
                Ok(reply) => (Some(false), "TestFailed", format!("{title} {}", reply.error)),
                Err(error) => (Some(false), "TestFailed", format!("{title} {error}")),
            })
        }
    }
}

async fn in_time<T>(call: impl Future<Output = Result<T, Status>>) -> Result<T, String> {
    let answer = tokio::time::timeout(TIMEOUT, call).await.map_err(|e| e.to_string())?;
    answer.map_err(|status| cause(&status))
}
