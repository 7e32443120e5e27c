//! The frames on the sockets between a prober, its runner and the cells.
//!
//! A frame is a length of four bytes, and that much data. A mark is one byte, which can carry a
//! file descriptor. The answer to an order is a mark with the proxy's listener, and a frame with
//! `Result<(), Miss>`. After the run follow `Result<Report, Miss>`, the screenshot and the trace.

use std::io::{self, IoSlice, IoSliceMut, Read};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use rustix::io::{FdFlags, fcntl_setfd};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags, recvmsg, sendmsg,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;

use crate::messages::{Choice, Order, Work};
use crate::system;

const JSON_BYTES_MAX: usize = 1 << 20;
pub(crate) const SCREENSHOT_BYTES_MAX: usize = 1 << 20;
pub(crate) const TRACE_BYTES_MAX: usize = 2 << 20;

/// The only frame that a prober sends on a connection.
#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    Offers,
    Run(Order),
    /// An order with a [`Choice`]. An older runner must refuse it, and not run all tests.
    RunChosen(Order),
}

impl From<Order> for Request {
    fn from(order: Order) -> Request {
        if matches!(&order.work, Work::Journey { choice, .. } if *choice != Choice::default()) {
            return Request::RunChosen(order);
        }
        Request::Run(order)
    }
}

pub(crate) fn frame(data: &[u8]) -> Vec<u8> {
    let length = u32::try_from(data.len()).unwrap_or(u32::MAX);
    [&length.to_be_bytes(), data].concat()
}

pub(crate) fn json_frame(value: &impl Serialize) -> io::Result<Vec<u8>> {
    let data = serde_json::to_vec(value)?;
    check_length(data.len(), JSON_BYTES_MAX)?;
    Ok(frame(&data))
}

fn check_length(length: usize, bytes_max: usize) -> io::Result<usize> {
    if length > bytes_max {
        let message = format!("a message has {length} bytes, expected at most {bytes_max}");
        return Err(io::Error::other(message));
    }
    Ok(length)
}

/// Leaves out the parser's error, which could quote a secret.
fn parse<T: DeserializeOwned>(data: &[u8]) -> io::Result<T> {
    let advice = "unknown message: run the same version of Probity as prober and as runner";
    serde_json::from_slice(data).map_err(|_| io::Error::other(advice))
}

pub(crate) async fn read_frame(from: &mut UnixStream, bytes_max: usize) -> io::Result<Vec<u8>> {
    let length = from.read_u32().await? as usize;
    let mut data = vec![0; check_length(length, bytes_max)?];
    from.read_exact(&mut data).await?;
    Ok(data)
}

pub(crate) async fn read_json<T: DeserializeOwned>(from: &mut UnixStream) -> io::Result<T> {
    parse(&read_frame(from, JSON_BYTES_MAX).await?)
}

pub(crate) fn read_json_blocking<T: DeserializeOwned>(mut from: impl Read) -> io::Result<T> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    let mut data = vec![0; check_length(u32::from_be_bytes(length) as usize, JSON_BYTES_MAX)?];
    from.read_exact(&mut data)?;
    parse(&data)
}

/// Does not block, because a mark always goes into an empty buffer.
pub(crate) fn send_mark(to: impl AsFd, descriptor: Option<BorrowedFd>) -> io::Result<()> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if descriptor.is_some() {
        control.push(SendAncillaryMessage::ScmRights(descriptor.as_slice()));
    }
    sendmsg(to, &[IoSlice::new(&[0])], &mut control, SendFlags::empty())?;
    Ok(())
}

pub(crate) fn receive_mark(from: impl AsFd) -> io::Result<Option<OwnedFd>> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let mark = recvmsg(from, &mut [IoSliceMut::new(&mut [0])], &mut control, system::RECEIVE)?;
    if mark.bytes == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    if let Some(RecvAncillaryMessage::ScmRights(mut descriptors)) = control.drain().next()
        && let Some(descriptor) = descriptors.next()
    {
        fcntl_setfd(&descriptor, FdFlags::CLOEXEC)?;
        return Ok(Some(descriptor));
    }
    Ok(None)
}
