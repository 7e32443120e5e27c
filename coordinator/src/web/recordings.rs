//! Serves the recording of a failed journey: its page, its screenshot and its Playwright trace.
//!
//! A recording can show what a customer sees after a login. So it needs the role `operator`, and
//! it is not a part of the pages that viewers share.

use axum::Router;
use axum::extract::{Extension, Path, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use probity_proto::v1::RecordingRequest;
use probity_rpc::v1::operator_server::Operator;
use probity_server::listen::Link;
use serde::Deserialize;
use tonic::{Code, Status};

use super::assets::{ASSETS, document};
use super::change_route::{admit, on_leader, refusal};
use super::login;
use super::shared::Shared;

pub(super) fn router() -> Router<Shared> {
    Router::new()
        .route("/probes/{namespace}/{probe}/recordings/{run}", get(serve))
        .route("/probes/{namespace}/{probe}/recordings/{run}/{file}", get(serve))
}

#[derive(Debug, Deserialize)]
struct Asked {
    namespace: String,
    probe: String,
    run: String,
    file: Option<String>,
}

async fn serve(
    State(shared): State<Shared>,
    Extension(link): Extension<Link>,
    Path(asked): Path<Asked>,
    headers: HeaderMap,
) -> Response {
    match answer(&shared, &link, asked, &headers).await {
        Ok(response) => response,
        Err(status) if status.code() == Code::Unauthenticated => {
            login::refuse(&headers, "a client certificate or a login is required")
        }
        Err(status) => refusal(&status),
    }
}

async fn answer(
    on: &Shared,
    link: &Link,
    Asked { namespace, probe, run, file }: Asked,
    headers: &HeaderMap,
) -> Result<Response, Status> {
    let by = admit(on, "GetRecording", link, headers).await?;
    let with_trace = file.as_deref() == Some("trace.zip");
    let asked = RecordingRequest { namespace, probe, run, with_trace };
    let recording = on_leader!(on.get_recording(asked.clone(), by)).await?;
    let (media_type, bytes) = match file.as_deref() {
        None => {
            let picture = STANDARD.encode(&recording.screenshot);
            let page = probity_pages::recording(&ASSETS, &asked, &recording, &picture);
            return Ok(document(&on.sub_path, page).into_response());
        }
        Some("screenshot.png") => ("image/png", recording.screenshot),
        Some("trace.zip") => ("application/zip", recording.trace),
        Some(_) => return Err(Status::not_found("expected screenshot.png or trace.zip")),
    };
    if bytes.is_empty() {
        return Err(Status::not_found("the recording does not have this file"));
    }
    Ok(([(header::CONTENT_TYPE, media_type)], bytes).into_response())
}
