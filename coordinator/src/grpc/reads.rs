//! Handles reads and watches of the read API (docs/reference/api.md).

use std::ops::Range;
use std::pin::Pin;

use probity_coordinator_api::{self as api, Scope, ViewError};
use probity_rpc::v1::{ReadReply, ReadRequest};
use tokio::sync::mpsc::error::TrySendError;
use tonic::{Request, Response, Status};

use super::fleet::roll_call;
use super::service::OperatorService;
use super::service::watch_body::WatchBody;
use super::service::watches::{grpc_message, read_reply};
use crate::auth::{Admitted, LastingAccess, replaced_body};
use crate::leader::prometheus::again::read_again;

pub(super) type WatchStream =
    Pin<Box<dyn tokio_stream::Stream<Item = Result<ReadReply, Status>> + Send>>;

impl api::MetricSources for OperatorService {
    fn read_again(&self, objective: [String; 2], time: Range<i64>) -> api::Points<'_> {
        let read = read_again(&self.node, &self.clients.prometheus, objective, time);
        Box::pin(async { read.await.map_err(|error| error.to_string()) })
    }
}

impl OperatorService {
    /// Answers one read.
    pub(super) async fn read_path(
        &self,
        request: Request<ReadRequest>,
    ) -> Result<Response<ReadReply>, Status> {
        let admitted = Admitted::of(&request)?;
        let asked = request.into_inner();
        if !asked.stale {
            // Only the leader knows heartbeats and progress, so this member must lead unless the
            // caller accepts a stale answer.
            self.must_lead_or_hint().await?;
            self.node.read_index().await.map_err(Status::from)?;
            if roll_call::is_needed(&asked.path) {
                roll_call::wait_for_answers(&self.node).await?;
            }
        }
        let scope = Scope::of(&admitted.caller);
        let answer = api::answer(&self.node, Some(self), &asked.path, &scope, api::PageSize::GRPC)
            .await
            .map_err(Status::from)?
            .map_err(ViewError::status)?;
        let message = api::count_until_sent(grpc_message(&read_reply(&answer)), &scope);
        Ok(replaced_body::of_message(message.map_err(ViewError::status)?))
    }

    /// Opens a watch on a path of the read API. The stream sends the current data at that path, and
    /// sends the data again whenever it changes.
    pub(super) async fn open_watch(
        &self,
        request: Request<ReadRequest>,
    ) -> Result<Response<WatchStream>, Status> {
        let admitted = Admitted::of(&request)?;
        let standing = request
            .extensions()
            .get::<LastingAccess>()
            .cloned()
            .ok_or_else(|| Status::internal("the request skipped the access check"))?;
        self.must_lead_or_hint().await?;
        let path = request.into_inner().path;
        let open = self.watches.begin(&admitted.caller.name)?;
        let scope = Scope::of(&admitted.caller);
        let mut latest = self.watches.follow(&self.node, &path, &scope, &self.stop);
        // Wait for the first result, so that an invalid path fails the call itself.
        let first = latest.wait_for(Option::is_some).await;
        let first = first.map_err(|_| Status::unavailable("the coordinator is stopping"))?.clone();
        first.transpose()?;
        let (tx, rx) = tokio::sync::mpsc::channel(1);
        let body = WatchBody::new(latest.clone(), rx);
        let (stop, mut leadership) = (self.stop.clone(), self.node.leadership());
        tokio::spawn(async move {
            let _open = open;
            let lost = standing.wait_until_lost();
            tokio::pin!(lost);
            loop {
                // If the channel is full, the client has not read the last result. It will get the
                // newest one.
                if let Err(TrySendError::Closed(_)) = tx.try_send(Ok(())) {
                    return;
                }
                tokio::select! {
                    () = stop.cancelled() => return,
                    why = &mut lost => {
                        let _ = tx.send(Err(Status::unauthenticated(why))).await;
                        return;
                    }
                    () = tx.closed() => return,
                    _ = leadership.changed() => {
                        if !leadership.borrow_and_update().leading {
                            return;
                        }
                    }
                    end = latest.changed() => match &*latest.borrow_and_update() {
                        Some(Ok(_)) if end.is_ok() => {}
                        _ => return,
                    },
                }
            }
        });
        Ok(replaced_body::response(Box::pin(tokio_stream::empty()), body))
    }
}
