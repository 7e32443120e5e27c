//! Stands in front of every gRPC service: authorizes each request, then forwards it to the
//! leader or passes it to the service.

use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use probity_server::listen::Link;
use probity_server::web;
use tonic::Code;
use tonic::body::Body;
use tower::{Layer, Service};
use tracing::Instrument;

use super::forward::{Forward, ON_BEHALF_OF};
use super::{Authorizer, LastingAccess, replaced_body, request_message, request_trace, unread};

/// Puts an authorizer in front of every service.
#[derive(Debug, Clone)]
pub(crate) struct AuthorizerLayer(pub(crate) Authorizer, pub(crate) Forward);

impl<S> Layer<S> for AuthorizerLayer {
    type Service = AuthorizedService<S>;

    fn layer(&self, inner: S) -> AuthorizedService<S> {
        AuthorizedService { layer: Arc::new(self.clone()), inner }
    }
}

/// A service whose requests are authorized first.
#[derive(Debug, Clone)]
pub(crate) struct AuthorizedService<S> {
    /// Each request clones the service twice, so its parts are shared.
    layer: Arc<AuthorizerLayer>,
    inner: S,
}

impl<S> Service<http::Request<Body>> for AuthorizedService<S>
where
    S: Service<http::Request<Body>, Response = http::Response<Body>, Error = Infallible>
        + Clone
        + Send
        + 'static,
    S::Future: Send,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        let layer = self.layer.clone();
        // `poll_ready` was called on this instance, so it handles the request, and the clone takes
        // its place.
        let waiting = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, waiting);
        Box::pin(async move {
            let AuthorizerLayer(gate, forward) = &*layer;
            let link = request.extensions().get::<Link>().cloned();
            link.iter().for_each(Link::on_request);
            let authorization = web::authorization(request.headers()).map(str::to_owned);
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
                    let is_known = !admitted.caller.credential.is_empty();
                    let caller = if is_known { admitted.caller.name.as_str() } else { "" };
                    let mut request =
                        request_message::limited(request, admitted.rule.method, caller);
                    if admitted.rule.handed_on
                        && !admitted.forwarded
                        && let Some(leader) = forward.leader().await
                    {
                        let answer = Box::pin(forward.forward(&leader, &link, request)).await;
                        request_trace::end(&work, answer.headers());
                        return Ok(unread::watched(answer, &link, None));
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
                    let answer = inner.call(request).instrument(work.clone()).await?;
                    request_trace::end(&work, answer.headers());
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
