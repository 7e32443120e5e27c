//! Handles the buttons of the web pages. Each button calls a method of the gRPC API. If this member
//! is not the leader, it forwards the call to the leader. The leader then checks the user's
//! credential again.

use probity_rpc::v1::operator_client::OperatorClient;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::OperatorService;
use crate::auth::Admitted;
use crate::auth::forward::Sender;

impl OperatorService {
    /// Makes a change that arrived over HTTP: calls `here` if this member leads, otherwise
    /// `forward`.
    pub(crate) async fn change_over_http<T, R, H, F>(
        &self,
        (admitted, sender): (Admitted, Sender),
        asked: T,
        here: impl FnOnce(Request<T>) -> H,
        forward: impl FnOnce(OperatorClient<Channel>, Request<T>) -> F,
    ) -> Result<R, Status>
    where
        H: Future<Output = Result<Response<R>, Status>>,
        F: Future<Output = Result<Response<R>, Status>>,
    {
        if let Some(leader) = self.forward.leader().await {
            return self.forward.call(&leader, &sender, asked, forward).await;
        }
        let mut request = Request::new(asked);
        request.extensions_mut().insert(admitted);
        here(request).await.map(Response::into_inner)
    }
}
