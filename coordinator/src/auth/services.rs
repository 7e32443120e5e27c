//! Stands in front of every gRPC service: authorizes each request, then forwards it to the
//! leader or passes it to the service.

use std::sync::Arc;
use std::time::Duration;

use probity_rpc::access::Credential;
use probity_rpc::refusal::STRETCH_KEY;
use probity_server::listen::Link;
use probity_server::{grpc, web};
use tonic::body::Body;
use tonic::service::Routes;
use tonic::{Code, Status};
use tower::Service;
use tracing::Instrument;

use super::forward::{Forward, ON_BEHALF_OF};
use super::{Authorizer, LastingAccess, replaced_body, request_message, request_trace, unread};

/// The gRPC services, with an authorizer in front of them.
#[derive(Debug)]
pub(crate) struct AuthorizedServices {
    pub(crate) gate: Authorizer,
    pub(crate) forward: Forward,
    pub(crate) services: Routes,
}

impl AuthorizedServices {
    /// Tells the client if elections take longer on this network, so that it waits for their end.
    fn with_stretch<B>(&self, mut answer: http::Response<B>) -> http::Response<B> {
        let factor = self.gate.node.stretched(Duration::from_secs(1)).as_secs();
        if factor > 1 {
            answer.headers_mut().insert(STRETCH_KEY, factor.into());
        }
        answer
    }
}

impl grpc::Handler for AuthorizedServices {
    fn handle(self: Arc<Self>, mut request: http::Request<Body>) -> grpc::Answer {
        Box::pin(async move {
            let AuthorizedServices { gate, forward, services } = &*self;
            let link = request.extensions().get::<Link>().cloned();
            link.iter().for_each(Link::on_request);
            let authorization = web::authorization(request.headers()).map(str::to_owned);
            if let Some(rules) = &gate.without_login
                && let Some(why) = rules.proxy_refusal(request.headers(), authorization.as_deref())
            {
                return Ok(Status::permission_denied(why).into_http());
            }
            let on_behalf_of = request.headers().get(ON_BEHALF_OF).map(|h| h.as_bytes().to_vec());
            match gate
                .admit(
                    request.uri().path(),
                    link.as_ref(),
                    authorization.as_deref(),
                    on_behalf_of.as_deref(),
                )
                .await
            {
                Ok((admitted, link)) => {
                    let work = request_trace::begin(&admitted, request.headers_mut());
                    let is_known = admitted.caller.credential != Credential::Absent;
                    let caller = if is_known { admitted.caller.name.as_str() } else { "" };
                    let mut request =
                        request_message::limited(request, admitted.rule.method, caller);
                    if admitted.rule.handed_on
                        && !admitted.forwarded
                        && let Some(leader) = forward.leader().await
                    {
                        let answer = Box::pin(forward.forward(&leader, &link, request)).await;
                        request_trace::end(&work, answer.headers());
                        return Ok(unread::watched(self.with_stretch(answer), &link, None));
                    }
                    if admitted.rule.method == "Operator/Watch" {
                        let (gate, link) = (gate.clone(), link.clone());
                        let lasting = LastingAccess { gate, link, authorization };
                        request.extensions_mut().insert(lasting);
                    }
                    if admitted.forwarded {
                        request.extensions_mut().insert(link.clone());
                    }
                    let reads = matches!(admitted.rule.method, "Operator/Read" | "Operator/Watch");
                    let reader = reads.then(|| admitted.caller.name.clone());
                    request.extensions_mut().insert(admitted);
                    // `Routes` is always ready for a call.
                    let answer = services.clone().call(request).instrument(work.clone()).await?;
                    request_trace::end(&work, answer.headers());
                    let answer = self.with_stretch(answer);
                    Ok(unread::watched(replaced_body::replaced(answer), &link, reader))
                }
                Err(status) => {
                    if status.code() == Code::Unauthenticated {
                        link.iter().for_each(Link::on_refused);
                    }
                    Ok(status.into_http())
                }
            }
        })
    }
}
