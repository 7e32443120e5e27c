//! The response body of a watch.
//!
//! Many consoles watch the same list, and each result can be a megabyte in size. tonic would encode
//! the result again for each console, and keep each copy until that console has read it. This body
//! sends the same bytes to all consoles. It fetches the newest result only when the client can
//! receive more. So a client that reads nothing keeps at most one result in memory.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::body::Bytes;
use http::HeaderMap;
use hyper::body::{Body as HttpBody, Frame};
use tokio::sync::{mpsc, watch};
use tonic::Status;

use super::watches::Latest;

/// A message from a watch's task to the watch's response body. `Ok` announces a new result, and
/// `Err` ends the watch with that error.
pub(crate) type News = Result<(), Status>;

pub(crate) struct WatchBody {
    latest: watch::Receiver<Latest>,
    news: mpsc::Receiver<News>,
    over: bool,
}

impl WatchBody {
    /// Creates a response body that streams a query's output to a client.
    ///
    /// `latest` holds the newest output. An `Ok` on the channel `news` tells the body to send that
    /// output. The body never resends an output unless `latest` has been updated.
    pub(crate) fn new(
        mut latest: watch::Receiver<Latest>,
        news: mpsc::Receiver<News>,
    ) -> WatchBody {
        latest.mark_changed();
        WatchBody { latest, news, over: false }
    }
}

impl HttpBody for WatchBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        while !this.over {
            let end = match ready!(this.news.poll_recv(cx)) {
                Some(Ok(())) => {
                    let latest = this.latest.borrow_and_update();
                    if latest.has_changed()
                        && let Some(Ok(result)) = &*latest
                    {
                        return Poll::Ready(Some(Ok(Frame::data(result.message.clone()))));
                    }
                    continue;
                }
                Some(Err(status)) => status,
                None => Status::ok(""),
            };
            this.over = true;
            let mut trailers = HeaderMap::new();
            end.add_header(&mut trailers)?;
            return Poll::Ready(Some(Ok(Frame::trailers(trailers))));
        }
        Poll::Ready(None)
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use probity_rpc::v1::ReadReply;
    use prost::Message;

    use super::*;
    use crate::grpc::service::watches::{WatchResult, grpc_message};

    fn result(json: &str) -> Latest {
        let reply = ReadReply { json: json.to_owned(), ..ReadReply::default() };
        Some(Ok(WatchResult { message: grpc_message(&reply), digest: 0 }))
    }

    fn next(body: &mut WatchBody) -> Option<Frame<Bytes>> {
        let mut context = Context::from_waker(Waker::noop());
        match Pin::new(body).poll_frame(&mut context) {
            Poll::Ready(frame) => Some(frame.expect("a frame").expect("no error")),
            Poll::Pending => None,
        }
    }

    #[test]
    fn watches_that_read_nothing_share_one_result() {
        let large = "x".repeat(1 << 20);
        let (latest, first) = watch::channel(result(&large));
        let mut watches: Vec<_> = (0..200)
            .map(|_| {
                let (news, received) = mpsc::channel(1);
                news.try_send(Ok(())).expect("room");
                (news, WatchBody::new(first.clone(), received))
            })
            .collect();

        // The transport takes one part of each, and the clients do not read it.
        let unread: Vec<Bytes> = watches
            .iter_mut()
            .map(|(_, body)| next(body).and_then(|f| f.into_data().ok()).expect("a result"))
            .collect();

        assert!(unread.iter().all(|part| part.as_ptr() == unread[0].as_ptr()), "one copy");
        let message = ReadReply::decode(&unread[0][5..]).expect("a message");
        assert_eq!(message.json, large);
        // Later results replace each other, and only the newest is sent.
        for n in 0..3 {
            latest.send_replace(result(&n.to_string()));
            watches.iter().for_each(|(news, _)| drop(news.try_send(Ok(()))));
        }
        let (news, body) = &mut watches[0];
        let newest = next(body).and_then(|f| f.into_data().ok()).expect("a result");
        assert_eq!(ReadReply::decode(&newest[5..]).expect("a message").json, "2");
        news.try_send(Ok(())).expect("room");
        assert!(next(body).is_none(), "no result is sent twice");
    }

    #[test]
    fn end_of_a_watch_has_its_status() {
        let (_latest, first) = watch::channel(result("{}"));
        for (end, code) in [(None, "0"), (Some(Status::unauthenticated("revoked")), "16")] {
            let (news, received) = mpsc::channel(1);
            let mut body = WatchBody::new(first.clone(), received);
            end.into_iter().for_each(|end| news.try_send(Err(end)).expect("room"));
            drop(news);

            let trailers = next(&mut body).and_then(|f| f.into_trailers().ok()).expect("trailers");

            assert_eq!(trailers["grpc-status"], code);
        }
    }
}
