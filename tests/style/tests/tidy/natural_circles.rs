//! The dependency cycles between files that are accepted, with their reasons. This list may only
//! shrink: the test fails for an entry that is not needed any more. Before you add one, look for
//! the small type or function that is in the wrong file, and move it.

/// An accepted dependency cycle: `file` may use the files in `uses`, although they also depend on
/// `file`.
pub(crate) struct NaturalCircle {
    pub(crate) file: &'static str,
    pub(crate) uses: &'static [&'static str],
    #[allow(dead_code, reason = "for readers")]
    pub(crate) why: &'static str,
}

pub(crate) const NATURAL_CIRCLES: &[NaturalCircle] = &[NaturalCircle {
    file: "prober/session/src/lib.rs",
    uses: &["prober/session/src/delivery.rs", "prober/session/src/self_check.rs"],
    why: "fields of the session are defined beside the methods that use them",
}];
