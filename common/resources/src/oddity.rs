//! Oddities: things that are odd or weak about a server, but that common clients accept.
//!
//! An oddity does not make a run bad. The run lists it in a fact, and a probe can choose to fail on
//! it with `failOn`. Users write the names into resources, so a name never changes.

use std::fmt;

use crate::read::suggest;

/// Defines [`Oddity`] from one row for each variant: `Variant, "name", "meaning";`.
macro_rules! oddities {
    ($($variant:ident, $name:literal, $meaning:literal;)*) => {
        /// Something odd or weak that a run found in a server.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Oddity {
            $(#[doc = $meaning] $variant,)*
        }

        impl Oddity {
            /// All oddities, in the order in which runs and documents list them.
            pub const ALL: &[Oddity] = &[$(Oddity::$variant,)*];

            /// The name in `failOn`, and in the facts of a run.
            pub fn name(self) -> &'static str {
                match self {
                    $(Oddity::$variant => $name,)*
                }
            }

            /// What the server did, for people.
            pub fn meaning(self) -> &'static str {
                match self {
                    $(Oddity::$variant => $meaning,)*
                }
            }
        }
    };
}

oddities! {
    // TLS: versions, ciphers, keys and certificates.
    TlsOldVersion, "tls-old-version", "the server chose TLS 1.0 or 1.1";
    TlsRsaKeyExchange, "tls-rsa-key-exchange", "the key exchange has no forward secrecy";
    TlsDhe, "tls-dhe", "the key exchange uses Diffie-Hellman without elliptic curves";
    TlsOldCipher, "tls-old-cipher", "the cipher is neither AES-GCM nor ChaCha20";
    TlsShortKey, "tls-short-key", "an RSA key or a Diffie-Hellman group has less than 2048 bits";
    TlsWeakSignature, "tls-weak-signature", "a certificate is signed with SHA-1 or MD5";
    TlsVersion1Certificate, "tls-version-1-certificate",
        "the server's certificate is X.509 version 1";
    TlsCommonName, "tls-common-name", "the certificate names the server only in its subject";
    TlsRare, "tls-rare", "the server needs a rare algorithm, or has an unusual certificate";
    TlsUnusedExpiredCertificate, "tls-unused-expired-certificate",
        "the server sends an expired certificate that the verified chain does not need";
    TlsRenegotiation, "tls-renegotiation", "the server asks for a second handshake";
    TlsNoCloseNotify, "tls-no-close-notify", "the connection ends without close_notify";

    // HTTP: messages and connections.
    HttpStatusLine, "http-status-line", "the status line is malformed";
    HttpHeader, "http-header", "a header is malformed or folded";
    HttpBareLineFeed, "http-bare-line-feed", "a line ends without a carriage return";
    HttpUnfinishedHead, "http-unfinished-head", "the empty line after the headers is missing";
    HttpBodyLength, "http-body-length",
        "Content-Length or Transfer-Encoding is repeated, malformed or unusual";
    HttpChunk, "http-chunk", "other text follows the size of a chunk";
    HttpExtraBytes, "http-extra-bytes", "bytes follow the end of the body";
    HttpContentCoding, "http-content-coding",
        "Content-Encoding is unusual, or the body does not fully match it";
    Http2Refused, "http2-refused",
        "the server offers HTTP/2, but requires HTTP/1.1 for the request";
    Http2Retried, "http2-retried",
        "the server rejects a request without processing it, but accepts the retry";
    JsonByteOrderMark, "json-byte-order-mark", "a byte order mark precedes the JSON";

    // Redirects and URLs.
    RedirectDowngrade, "redirect-downgrade", "a redirect leads from https to http";
    RedirectLocation, "redirect-location", "a Location is not a valid URL as it is written";
    RedirectStatus, "redirect-status", "a redirect has a status other than 301-303, 307 or 308";
    UrlUnencoded, "url-unencoded",
        "the probe's URL has a space, or a % that is not part of an escape sequence";

    // Commands and journeys.
    CommandWarning, "command-warning", "a Nagios plugin reports WARNING";
    DomainEndsSoon, "domain-ends-soon", "the registration of the domain ends soon";
    JourneySkip, "journey-skip", "a test of a journey is skipped, or fails as its file expects";
}

/// The word in `failOn` that stands for all oddities.
pub const ANY: &str = "any";

impl Oddity {
    /// Returns the oddity that has this name.
    pub fn named(name: &str) -> Option<Oddity> {
        Oddity::ALL.iter().copied().find(|oddity| oddity.name() == name)
    }
}

impl fmt::Display for Oddity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Parses one item of `failOn`: the name of an oddity, or [`ANY`].
pub fn fail_on_item(text: &str) -> Result<String, String> {
    if text == ANY || Oddity::named(text).is_some() {
        return Ok(text.to_owned());
    }
    let names: Vec<&str> = Oddity::ALL.iter().map(|oddity| oddity.name()).collect();
    Err(match suggest(text, &names) {
        Some(name) => format!("unknown oddity {text:?}: did you mean {name}?"),
        None => format!("unknown oddity {text:?}: expected {ANY}, or one of {}", names.join(", ")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_is_a_plain_word_that_leads_back_to_its_oddity() {
        for oddity in Oddity::ALL {
            let name = oddity.name();
            let is_plain = |c: char| matches!(c, 'a'..='z' | '0'..='9' | '-' | '.');
            assert!(name.chars().all(is_plain) && name != ANY, "{name}");
            assert_eq!(Oddity::named(name), Some(*oddity), "two oddities are called {name}");
        }
    }
}
