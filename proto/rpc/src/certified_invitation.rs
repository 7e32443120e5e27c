//! Writes the invitation of a prober into a URI of its certificate, and reads it from there.
//!
//! The state has the terms too, but a backup lacks later invitations. Without this copy, their
//! probers would pass as ordinary ones, which choose their labels and get Secrets.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use probity_proto::v1::CertifiedInvitation;
use prost::Message;

pub(crate) const PREFIX: &str = "probity:invitation:";

pub(crate) fn to_uri(invitation: &CertifiedInvitation) -> String {
    format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(invitation.encode_to_vec()))
}

/// Reads the text after [`PREFIX`].
pub(crate) fn parse(text: &str) -> Option<CertifiedInvitation> {
    CertifiedInvitation::decode(URL_SAFE_NO_PAD.decode(text).ok()?.as_slice()).ok()
}
