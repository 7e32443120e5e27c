//! Reads DER, the encoding of certificates, OCSP and LDAP. No input may cause a panic.

/// DER-encoded bytes, read element by element.
#[derive(Clone, Copy)]
pub(crate) struct Der<'b>(pub(crate) &'b [u8]);

impl<'b> Der<'b> {
    pub(crate) fn tag(self) -> Option<u8> {
        self.0.first().copied()
    }

    /// Returns the content of the next element and the bytes that follow it. Returns `None` if the
    /// element does not have this `tag`, or is malformed.
    pub(crate) fn next(self, tag: u8) -> Option<(&'b [u8], Der<'b>)> {
        let [found, first, rest @ ..] = self.0 else { return None };
        if *found != tag {
            return None;
        }
        let (length, rest) = match first {
            0..=0x7f => (usize::from(*first), rest),
            0x81..=0x84 => {
                let digits = usize::from(first & 0x7f);
                let (digits, rest) = rest.split_at_checked(digits)?;
                (digits.iter().fold(0usize, |n, d| n << 8 | usize::from(*d)), rest)
            }
            _ => return None,
        };
        let (content, rest) = rest.split_at_checked(length)?;
        Some((content, Der(rest)))
    }

    pub(crate) fn inside(self, tag: u8) -> Option<Der<'b>> {
        self.next(tag).map(|(content, _)| Der(content))
    }
}
