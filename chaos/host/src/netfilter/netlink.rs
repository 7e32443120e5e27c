//! Netlink messages to the kernel's packet filter: writes and reads attributes, sends batches that
//! the kernel applies atomically, and reads lists.
//!
//! A fault's table belongs to the socket that created it, and the kernel removes the table when
//! that socket closes. So Probity cannot use the `nft` program: `nft` exits at once, which would
//! remove the table.

use std::io::{self, Error, ErrorKind};
use std::os::fd::{AsRawFd, OwnedFd};

use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, recv, sendto,
    setsockopt, socket, sockopt,
};
use nix::sys::time::{TimeVal, TimeValLike};

/// The subsystem of nftables within netfilter.
pub(crate) const NFTABLES: u16 = 10;
/// The id of netfilter's connection tracking subsystem (conntrack).
pub(crate) const CONNECTIONS: u16 = 1;
/// The subsystem that hands packets to user space.
pub(crate) const QUEUE: u16 = 3;

const ERROR: u16 = 2;
const DONE: u16 = 3;
const BATCH_BEGIN: u16 = 0x10;
const BATCH_END: u16 = 0x11;

/// The request flag that creates an object.
pub(crate) const CREATE: u16 = 0x400;
/// The request flag that adds a rule to the end of a chain. It is used together with [`CREATE`].
pub(crate) const APPEND: u16 = 0x800;
const REQUEST: u16 = 1;
const ACK: u16 = 4;
const DUMP: u16 = 0x300;

const HEADER: usize = 20;
const NESTED: u16 = 0x8000;
const KIND_MASK: u16 = 0x3fff;
/// How long to wait for the kernel. It answers at once, so a longer wait means a lost answer.
const ANSWER_TIMEOUT_S: i64 = 2;
const MESSAGE_BYTES_MAX: usize = 1 << 17;

/// Attributes of a message, in the form that the kernel reads.
#[derive(Debug, Clone, Default)]
pub(crate) struct Attributes(Vec<u8>);

impl Attributes {
    /// Adds an attribute with these bytes.
    pub(crate) fn bytes(mut self, kind: u16, value: &[u8]) -> Attributes {
        let length = (value.len() + 4) as u16;
        self.0.extend(length.to_ne_bytes());
        self.0.extend(kind.to_ne_bytes());
        self.0.extend(value);
        self.0.resize(self.0.len().next_multiple_of(4), 0);
        self
    }

    /// Adds a number. Netfilter's numbers are big-endian.
    pub(crate) fn number(self, kind: u16, value: u32) -> Attributes {
        self.bytes(kind, &value.to_be_bytes())
    }

    /// Adds a string attribute, and appends the terminating zero byte.
    pub(crate) fn text(self, kind: u16, value: &str) -> Attributes {
        self.bytes(kind, &[value.as_bytes(), &[0]].concat())
    }

    /// Adds attributes inside an attribute.
    pub(crate) fn nested(self, kind: u16, inner: Attributes) -> Attributes {
        self.bytes(kind | NESTED, &inner.0)
    }
}

/// Finds an attribute in received bytes.
pub(crate) fn attribute(bytes: &[u8], kind: u16) -> Option<&[u8]> {
    attributes(bytes).find(|(found, _)| *found == kind).map(|(_, value)| value)
}

/// All attributes in received bytes. Reading stops at a malformed one.
pub(crate) fn attributes(mut bytes: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let header = bytes.first_chunk::<4>()?;
        let length = usize::from(u16::from_ne_bytes([header[0], header[1]]));
        let kind = u16::from_ne_bytes([header[2], header[3]]) & KIND_MASK;
        let value = bytes.get(4..length)?;
        bytes = bytes.get(length.next_multiple_of(4)..).unwrap_or_default();
        Some((kind, value))
    })
}

/// One request to a subsystem of netfilter.
#[derive(Debug, Clone)]
pub(crate) struct Request {
    /// The subsystem, such as [`NFTABLES`].
    pub(crate) subsystem: u16,
    /// The message type within the subsystem.
    pub(crate) message: u16,
    pub(crate) flags: u16,
    /// The address family that the request applies to, such as nftables' `inet`. 0 means
    /// unspecified.
    pub(crate) family: u8,
    /// The number of the object that the request is about, such as a queue number. Usually 0.
    pub(crate) resource: u16,
    pub(crate) attributes: Attributes,
}

fn encode(kind: u16, flags: u16, sequence: u32, request: &Request, out: &mut Vec<u8>) {
    let length = (HEADER + request.attributes.0.len()) as u32;
    out.extend(length.to_ne_bytes());
    out.extend(kind.to_ne_bytes());
    out.extend((flags | REQUEST).to_ne_bytes());
    out.extend(sequence.to_ne_bytes());
    out.extend(0u32.to_ne_bytes());
    out.extend([request.family, 0]);
    out.extend(request.resource.to_be_bytes());
    out.extend(&request.attributes.0);
}

/// A received message.
#[derive(Debug)]
pub(crate) struct Received<'b> {
    kind: u16,
    sequence: u32,
    /// The bytes after the netlink header.
    payload: &'b [u8],
}

impl<'b> Received<'b> {
    /// The message type within `subsystem`. `None` if the message belongs to another subsystem.
    pub(crate) fn message_of(&self, subsystem: u16) -> Option<u16> {
        (self.kind >> 8 == subsystem).then_some(self.kind & 0xff)
    }

    /// The attributes of a message of netfilter.
    pub(crate) fn attributes(&self) -> &'b [u8] {
        self.payload.get(4..).unwrap_or_default()
    }

    /// The error code of an answer: 0 is success.
    fn error_code(&self) -> Option<i32> {
        let code = self.payload.first_chunk::<4>()?;
        (self.kind == ERROR).then(|| -i32::from_ne_bytes(*code))
    }
}

/// The messages in received bytes.
pub(crate) fn messages(mut bytes: &[u8]) -> impl Iterator<Item = Received<'_>> {
    std::iter::from_fn(move || {
        let header = bytes.first_chunk::<16>()?;
        let number = |at: usize| {
            u32::from_ne_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]])
        };
        let length = number(0) as usize;
        let kind = u16::from_ne_bytes([header[4], header[5]]);
        let payload = bytes.get(16..length)?;
        bytes = bytes.get(length.next_multiple_of(4)..).unwrap_or_default();
        Some(Received { kind, sequence: number(8), payload })
    })
}

/// A connection to netfilter in the network namespace of the thread that opened it.
#[derive(Debug)]
pub(crate) struct Netfilter {
    socket: OwnedFd,
    sequence: u32,
}

impl Netfilter {
    pub(crate) fn open() -> io::Result<Netfilter> {
        let socket = socket(
            AddressFamily::Netlink,
            SockType::Raw,
            SockFlag::SOCK_CLOEXEC,
            SockProtocol::NetlinkNetFilter,
        )?;
        setsockopt(&socket, sockopt::ReceiveTimeout, &TimeVal::seconds(ANSWER_TIMEOUT_S))?;
        Ok(Netfilter { socket, sequence: 0 })
    }

    /// Changes the packet filter in one step: the kernel applies all requests, or none.
    pub(crate) fn change(&mut self, requests: &[Request]) -> io::Result<()> {
        let first = self.sequence + 1;
        let edge = Request {
            subsystem: 0,
            message: 0,
            flags: 0,
            family: 0,
            resource: NFTABLES,
            attributes: Attributes::default(),
        };
        let mut bytes = Vec::new();
        encode(BATCH_BEGIN, 0, first, &edge, &mut bytes);
        for (sequence, request) in (first + 1..).zip(requests) {
            let is_last = sequence as usize == first as usize + requests.len();
            let flags = request.flags | if is_last { ACK } else { 0 };
            encode(request.subsystem << 8 | request.message, flags, sequence, request, &mut bytes);
        }
        let last = first + requests.len() as u32;
        encode(BATCH_END, 0, last + 1, &edge, &mut bytes);
        self.sequence = last + 1;
        if bytes.len() > MESSAGE_BYTES_MAX {
            // The whole batch must fit into the buffer. If it stays too small, sending fails.
            let _ = setsockopt(&self.socket, sockopt::SndBufForce, &bytes.len());
        }
        self.send(&bytes)?;
        self.wait_for(first..=last)
    }

    /// Sends one request, and waits until the kernel has carried it out.
    pub(crate) fn request(&mut self, request: &Request) -> io::Result<()> {
        self.sequence += 1;
        let kind = request.subsystem << 8 | request.message;
        let mut bytes = Vec::new();
        encode(kind, request.flags | ACK, self.sequence, request, &mut bytes);
        self.send(&bytes)?;
        self.wait_for(self.sequence..=self.sequence)
    }

    /// Sends one request, and does not wait for an answer.
    pub(crate) fn notify(&self, request: &Request) -> io::Result<()> {
        let mut bytes = Vec::with_capacity(64);
        encode(request.subsystem << 8 | request.message, request.flags, 0, request, &mut bytes);
        self.send(&bytes)
    }

    /// Asks the kernel for a list of objects, such as all nftables tables. Netlink calls this a
    /// dump. Returns the attributes of each object.
    pub(crate) fn list(&mut self, request: &Request) -> io::Result<Vec<Vec<u8>>> {
        self.sequence += 1;
        let kind = request.subsystem << 8 | request.message;
        let mut bytes = Vec::new();
        encode(kind, DUMP, self.sequence, request, &mut bytes);
        self.send(&bytes)?;
        let mut items = Vec::new();
        let mut buffer = vec![0; MESSAGE_BYTES_MAX];
        loop {
            let length = self.receive(&mut buffer)?;
            for message in messages(&buffer[..length]).filter(|m| m.sequence == self.sequence) {
                match message.error_code() {
                    Some(code) if code != 0 => return Err(Error::from_raw_os_error(code)),
                    _ if message.kind == DONE => return Ok(items),
                    _ => items.push(message.attributes().to_vec()),
                }
            }
        }
    }

    /// Waits until the kernel acknowledges the last request in a batch. `requests` is the batch's
    /// range of sequence numbers. Returns an error as soon as the kernel rejects any of the
    /// requests.
    fn wait_for(&self, requests: std::ops::RangeInclusive<u32>) -> io::Result<()> {
        let mut buffer = vec![0; MESSAGE_BYTES_MAX];
        loop {
            let length = self.receive(&mut buffer)?;
            for message in messages(&buffer[..length]).filter(|m| requests.contains(&m.sequence)) {
                match message.error_code() {
                    Some(0) if message.sequence == *requests.end() => return Ok(()),
                    Some(0) | None => {}
                    Some(code) => return Err(Error::from_raw_os_error(code)),
                }
            }
        }
    }

    fn send(&self, bytes: &[u8]) -> io::Result<()> {
        let kernel = NetlinkAddr::new(0, 0);
        sendto(self.socket.as_raw_fd(), bytes, &kernel, MsgFlags::empty())?;
        Ok(())
    }

    /// Receives messages into the buffer, and returns their length.
    pub(crate) fn receive(&self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            match recv(self.socket.as_raw_fd(), buffer, MsgFlags::empty()) {
                Ok(length) => return Ok(length),
                // The process was stopped and continued.
                Err(Errno::EINTR) => {}
                Err(Errno::EAGAIN) => {
                    return Err(Error::new(ErrorKind::TimedOut, "the kernel did not respond"));
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Enlarges the buffer in which the kernel stores messages until they are received.
    pub(crate) fn set_buffer(&self, bytes: usize) -> io::Result<()> {
        Ok(setsockopt(&self.socket, sockopt::RcvBufForce, &bytes)?)
    }
}
