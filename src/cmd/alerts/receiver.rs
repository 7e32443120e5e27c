//! The command `receiver test`: sends a test notification, and shows the answer of the receiver.

use std::process::ExitCode;

use probity_rpc::v1::TestReceiverRequest;
use serde_json::json;

use crate::args::Format;
use crate::client::api::{Api, request_id};
use crate::render::cells::seconds;
use crate::render::output::print_result;
use crate::{Outcome, exit};

pub(crate) async fn test(api: &mut Api, name: String, format: Format) -> Outcome {
    let request =
        TestReceiverRequest { request_id: request_id(), namespace: api.namespace.clone(), name };
    let reply = api.call(async |mut c| c.test_receiver(request.clone()).await).await?;
    let took = reply.duration_us as f64 / 1e6;
    let value = json!({
        "accepted": reply.accepted,
        "status": (reply.status != 0).then_some(reply.status),
        "seconds": took,
        "error": (!reply.error.is_empty()).then_some(&reply.error),
    });
    print_result(format, &value, || {
        let (name, took) = (&request.name, seconds(took));
        let mut lines = match reply.accepted {
            true => vec![format!(
                "delivered the test notification to {name} in {took} (status {})",
                reply.status
            )],
            false => vec![format!("the test notification to {name} failed after {took}")],
        };
        if reply.accepted && reply.status == 202 {
            lines.push("the service has queued the notification: check that it arrived".to_owned());
        }
        if !reply.error.is_empty() {
            let whose = if reply.accepted {
                "but some replicas or recipients did not get it: "
            } else {
                ""
            };
            lines.push(format!("{whose}{}", reply.error));
        }
        lines
    });
    let has_worked = reply.accepted && reply.error.is_empty();
    Ok(if has_worked { ExitCode::SUCCESS } else { ExitCode::from(exit::NO) })
}
