//! Closes the connection of a client that does not read a large response.
//!
//! In HTTP/2 the client decides how fast it receives data. If a client sends many requests and
//! reads nothing, the responses stay in the coordinator's memory, up to 16 MiB per call.
//!
//! A response is sent in parts (data frames). This module sets two limits:
//!
//! - A client must read each large part within a time limit.
//! - The unread responses to `Read` and `Watch` calls share one memory limit. If they exceed it,
//!   the coordinator picks the client with the most unread bytes. It closes the connection on which
//!   that client's data has waited longest.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use probity_server::listen::Link;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::Status;
use tonic::body::Body;

/// A response is sent in parts (data frames). A part with at least this many bytes is large, and
/// the client must read it within a time limit.
///
/// Smaller parts may stay unread, because they use little memory. A connection has at most 256
/// calls, so one small part per call adds up to only 16 MiB.
const LARGE_BYTES: usize = 64 * 1024;
/// How long a client may take to read one large part of a response. This is enough for 16 MiB at
/// just over 2 Mbit/s.
const TAKE_TIMEOUT: Duration = Duration::from_secs(60);

/// The memory limit for response data that clients have not read yet, summed over all clients. The
/// limit covers only `Read` and `Watch` calls. It ignores data frames smaller than `LARGE_BYTES`.
const UNREAD_BYTES_MAX: usize = 128 << 20;

static UNREAD: UnreadParts = UnreadParts::new(UNREAD_BYTES_MAX);

/// A response body that guards against slow clients. The body is sent in parts. If the client takes
/// too long to read a large part, its connection is closed.
struct WatchedBody {
    body: Body,
    /// The token that closes the connection. It is cancelled if the client reads too slowly.
    close: CancellationToken,
    /// The client's name, if this response answers a `Read` or `Watch` call. Only those responses
    /// count towards the memory limit for unread data.
    reader: Option<String>,
}

/// Wraps a response so that the connection closes if the client reads too slowly. The client must
/// read each large data frame within `TAKE_TIMEOUT`.
///
/// To count the unread large frames towards the memory limit `UNREAD_BYTES_MAX`, pass the client's
/// name as `reader`. When that limit is exceeded, the client with the most unread data loses a
/// connection.
pub(crate) fn watched(
    response: http::Response<Body>,
    link: &Link,
    reader: Option<String>,
) -> http::Response<Body> {
    let Some(close) = link.close_token() else { return response };
    response.map(|body| Body::new(WatchedBody { body, close, reader }))
}

/// Tracks response data until the client has read it, and limits the total memory for this data.
/// Only data frames of at least `LARGE_BYTES` count.
struct UnreadParts {
    bytes_max: usize,
    parts: Mutex<Parts>,
}

struct Parts {
    next_id: u64,
    /// The parts of responses that clients have not read yet. The key is a rising id, so the oldest
    /// part comes first.
    waiting: BTreeMap<u64, WaitingPart>,
    /// Maps a buffer's memory address to the number of unread responses that hold the buffer.
    /// Clients that watch the same list share one buffer, and its memory must count only once.
    holders: BTreeMap<usize, usize>,
    /// The memory that unread response data uses, in bytes. A buffer that several responses share
    /// counts once.
    bytes: usize,
}

struct WaitingPart {
    reader: String,
    address: usize,
    bytes: usize,
    close: CancellationToken,
}

/// A guard for a part of a response that the client has not read yet. The part counts towards the
/// memory limit for unread responses until the guard is dropped.
struct CountedPart(&'static UnreadParts, u64);

impl UnreadParts {
    const fn new(bytes_max: usize) -> UnreadParts {
        let parts =
            Parts { next_id: 0, waiting: BTreeMap::new(), holders: BTreeMap::new(), bytes: 0 };
        UnreadParts { bytes_max, parts: Mutex::new(parts) }
    }

    fn lock(&self) -> MutexGuard<'_, Parts> {
        self.parts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that the client named `reader` has yet to read one part of a response. If unread
    /// responses now exceed their memory limit, closes connections until they fit. The client with
    /// the most unread bytes goes first.
    fn count(&'static self, reader: &str, part: &Bytes, close: &CancellationToken) -> CountedPart {
        let (address, bytes) = (part.as_ptr() as usize, part.len());
        let waiting =
            WaitingPart { reader: reader.to_owned(), address, bytes, close: close.clone() };
        let mut parts = self.lock();
        let id = parts.add(waiting);
        while parts.bytes > self.bytes_max && parts.close_one() {}
        CountedPart(self, id)
    }
}

impl Parts {
    fn add(&mut self, part: WaitingPart) -> u64 {
        let holders = self.holders.entry(part.address).or_default();
        *holders += 1;
        if *holders == 1 {
            self.bytes += part.bytes;
        }
        self.next_id += 1;
        self.waiting.insert(self.next_id, part);
        self.next_id
    }

    fn remove(&mut self, id: u64) {
        let Some(part) = self.waiting.remove(&id) else { return };
        let Some(holders) = self.holders.get_mut(&part.address) else { return };
        *holders -= 1;
        if *holders == 0 {
            self.holders.remove(&part.address);
            self.bytes -= part.bytes;
        }
    }

    /// Frees memory by closing one connection. Picks the client with the most unread bytes, and
    /// closes the connection that holds this client's oldest unread data. All data on that
    /// connection stops counting towards the memory limit. Returns false if nothing is unread.
    fn close_one(&mut self) -> bool {
        let mut held: BTreeMap<&str, usize> = BTreeMap::new();
        for part in self.waiting.values() {
            *held.entry(&part.reader).or_default() += part.bytes;
        }
        let Some((reader, bytes)) = held.into_iter().max_by_key(|(_, bytes)| *bytes) else {
            return false;
        };
        tracing::info!(
            reader,
            bytes,
            "closed a connection: its client does not read the responses"
        );
        let oldest = self.waiting.values().find(|part| part.reader == reader);
        oldest.iter().for_each(|part| part.close.cancel());
        let closed = self.waiting.iter().filter(|(_, part)| part.close.is_cancelled());
        let closed: Vec<u64> = closed.map(|(id, _)| *id).collect();
        closed.into_iter().for_each(|id| self.remove(id));
        true
    }
}

impl Drop for CountedPart {
    fn drop(&mut self) {
        self.0.lock().remove(self.1);
    }
}

/// One data frame of a response. The client has not read this frame yet.
struct UnreadPart {
    part: Bytes,
    _until_taken: DropGuard,
    _counted: Option<CountedPart>,
}

impl AsRef<[u8]> for UnreadPart {
    fn as_ref(&self) -> &[u8] {
        &self.part
    }
}

/// Wraps one part of a response in a timer. If the client has not read the part within `limit`, the
/// timer cancels `close`, which closes the connection. Small parts are returned unchanged.
///
/// `reader` is the client's name. If it is set, the part also counts towards `UNREAD_BYTES_MAX`.
fn limited(part: Bytes, close: &CancellationToken, limit: Duration, reader: Option<&str>) -> Bytes {
    if part.len() < LARGE_BYTES {
        return part;
    }
    let taken = CancellationToken::new();
    let _until_taken = taken.clone().drop_guard();
    let overdue = close.clone();
    tokio::spawn(async move {
        if tokio::time::timeout(limit, taken.cancelled()).await.is_err() {
            overdue.cancel();
        }
    });
    let _counted = reader.map(|reader| UNREAD.count(reader, &part, close));
    Bytes::from_owner(UnreadPart { part, _until_taken, _counted })
}

impl HttpBody for WatchedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        let reader = self.reader.as_deref();
        let limit = |part| limited(part, &self.close, TAKE_TIMEOUT, reader);
        Poll::Ready(frame.map(|frame| frame.map(|frame| frame.map_data(limit))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_an_unread_large_part_closes_the_connection() {
        for (bytes, taken, closed) in [
            (LARGE_BYTES, false, true),
            (LARGE_BYTES, true, false),
            (LARGE_BYTES - 1, false, false),
        ] {
            let close = CancellationToken::new();
            let part = limited(vec![7; bytes].into(), &close, Duration::from_millis(1), None);
            assert!(part.len() == bytes && part.iter().all(|byte| *byte == 7));
            let held = (!taken).then_some(part);
            tokio::time::sleep(Duration::from_millis(50)).await;
            assert_eq!(close.is_cancelled(), closed, "{bytes} bytes, taken: {taken}");
            drop(held);
        }
    }
    #[test]
    fn reader_that_holds_most_loses_its_oldest_connection() {
        static PARTS: UnreadParts = UnreadParts::new(10 * LARGE_BYTES);
        let part = || Bytes::from(vec![7; LARGE_BYTES]);
        let unread = |reader, part: Bytes| {
            let close = CancellationToken::new();
            (PARTS.count(reader, &part, &close), part, close)
        };
        let one = part();

        // 200 watches of the same list hold one copy.
        let same: Vec<_> = (0..200).map(|_| unread("anna", one.clone())).collect();
        assert!(PARTS.lock().bytes == LARGE_BYTES && !same[0].2.is_cancelled());
        drop((same, one));
        assert_eq!(PARTS.lock().bytes, 0);

        let other = unread("bob", part());
        let each: Vec<_> = (0..200).map(|_| unread("anna", part())).collect();

        assert_eq!(PARTS.lock().bytes, 10 * LARGE_BYTES);
        let open = each.iter().filter(|(.., close)| !close.is_cancelled()).count();
        assert!(open == 9 && !other.2.is_cancelled(), "{open} of anna's connections are open");
        drop((each, other));
        assert!(PARTS.lock().waiting.is_empty() && PARTS.lock().bytes == 0);
    }
}
