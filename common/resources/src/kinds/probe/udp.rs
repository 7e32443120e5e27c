//! Defines `udp:` of a probe.

use probity_proto::v1::UdpCheck;

use super::assertion::demanded;
use super::fields::{hex_bytes, target_or, text_bytes};
use crate::credentials::or_secret;
use crate::define::*;

fields! {
    pub(super) struct UdpFields {
        /// host:port.
        address: String = target_or("example.com:9999"),
        /// Text to send. Without it, the datagram is empty.
        send: Option<Vec<u8>> = or_secret(text_bytes()),
        /// Bytes to send, as hexadecimal digits. An alternative to send.
        send_hex: Vec<u8> = hex_bytes(),
        /// Regular expression that a response must match. Other responses are ignored. Without it,
        /// any response is good.
        expect: String = demanded(pattern()),
    }
    rules [Rule::excludes("sendHex", &["send"])]
}

pub(super) fn udp(f: UdpFields, _: &mut ValidationErrors) -> UdpCheck {
    UdpCheck { address: f.address, send: f.send.unwrap_or(f.send_hex), expect: f.expect }
}
