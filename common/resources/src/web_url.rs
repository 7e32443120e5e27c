//! Reads a URL as browsers do (WHATWG URL). Unlike browsers, it also accepts the zone of an IPv6
//! address, as in `http://[fe80::1%25eth0]/` (RFC 6874), because curl and Go do.

pub use url::{Host, ParseError, Url};

/// Parses a URL. Returns it without the zone of its address, and that zone as it is written,
/// beginning with `%`. The zone is empty if there is none.
pub fn parse(text: &str) -> Result<(Url, &str), ParseError> {
    match Url::parse(text) {
        Err(ParseError::InvalidIpv6Address) => {
            let (address, rest) = text.split_once(']').ok_or(ParseError::InvalidIpv6Address)?;
            let at = address.rfind('%').ok_or(ParseError::InvalidIpv6Address)?;
            let (address, zone) = address.split_at(at);
            let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
            if zone.len() == 1 || !zone.bytes().skip(1).all(is_plain) {
                return Err(ParseError::InvalidIpv6Address);
            }
            Ok((Url::parse(&format!("{address}]{rest}"))?, zone))
        }
        parsed => Ok((parsed?, "")),
    }
}
