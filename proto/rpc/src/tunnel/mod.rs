//! Reaches a coordinator through its web address.
//!
//! The client opens a WebSocket, and the member that answers passes its bytes to a member's gRPC
//! port. The usual mutual TLS runs inside, so proxies on the way can neither read nor forge a call.
//! A prober can also open a tunnel with a gRPC call, at a follower.

mod address;
pub mod call;
pub(crate) mod open;
mod proxy;
mod stream;

pub use address::{PATH, WebAddress, to_member};
pub use proxy::first_hops;
pub use stream::ByteStream;
