//! The command `annotate`: announces a change, such as a deploy.

use std::process::ExitCode;

use probity_rpc::v1::AnnotateRequest;
use serde_json::json;

use crate::Outcome;
use crate::args::{AnnotateArgs, Format};
use crate::client::api::{Api, request_id};
use crate::render::output::print_result;

pub(crate) async fn annotate(api: &mut Api, args: AnnotateArgs, format: Format) -> Outcome {
    let request = AnnotateRequest {
        request_id: request_id(),
        // If no namespace was given, the coordinator uses the only namespace in which the caller
        // may annotate.
        namespace: if api.namespace_given { api.namespace.clone() } else { String::new() },
        subject: args.subject.unwrap_or_default(),
        text: args.text,
        url: args.url.unwrap_or_default(),
        rollback: args.rollback.unwrap_or_default(),
        author: args.author.unwrap_or_default(),
    };
    let reply = api.call(async |mut c| c.annotate(request.clone()).await).await?;
    let value = json!({"name": reply.name, "namespace": reply.namespace});
    print_result(format, &value, || {
        vec![format!(
            "annotation added to namespace {}; alerts of the next 30 min mention it",
            reply.namespace
        )]
    });
    Ok(ExitCode::SUCCESS)
}
