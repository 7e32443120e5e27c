//! Takes the injector's place on systems other than Linux, and refuses each host fault by its name.

use std::io;
use std::path::Path;

use probity_error::Error;
use probity_scenario::host::{KINDS, Problem};

use crate::interface::{Offer, Running, Status, Wish};
use crate::observation::Observation;

/// The refusal of a fault or a command.
pub fn needs_linux(what: &str) -> String {
    format!("{what} needs Linux: on this system, use drills or the faults of `probity proxy`")
}

/// Returns why each kind is not available, so a game day is refused before it starts.
pub fn ask_offer(_socket: &Path) -> Result<Offer, Error> {
    let mechanisms = KINDS.iter().map(|kind| (kind.name.to_owned(), Err(needs_linux(kind.name))));
    Ok(Offer {
        mechanisms: mechanisms.collect(),
        duration_max_us: 0,
        pods: Err(needs_linux("a fault in a pod")),
    })
}

/// Succeeds, because no fault can have started.
pub fn verify_undone(_socket: &Path, _label: &str) -> Result<(), Error> {
    Ok(())
}

/// Returns `None`, because only Linux has cgroups.
pub fn memory_limit_bytes() -> Option<u64> {
    None
}

/// A planned fault. This type has no values.
pub enum RemoteFault {}

impl RemoteFault {
    /// Refuses the fault.
    pub fn plan(_socket: &Path, wish: &Wish) -> Result<RemoteFault, Vec<Problem>> {
        Err(vec![Problem::new("", needs_linux(&wish.kind))])
    }

    /// Describes the planned fault.
    pub fn text(&self) -> String {
        match *self {}
    }

    /// Injects the planned fault.
    pub fn inject(&mut self) -> io::Result<()> {
        match *self {}
    }
}

impl Running for RemoteFault {
    fn id(&self) -> &str {
        match *self {}
    }

    fn observation(&self) -> Option<Observation> {
        match *self {}
    }

    fn renew(&mut self) -> Status {
        match *self {}
    }

    fn end(&mut self) -> io::Result<()> {
        match *self {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::interface::join_problems;

    #[test]
    fn each_fault_is_refused_by_its_name() {
        let offer = ask_offer(Path::new("")).expect("an offer");
        assert_eq!(offer.mechanisms.len(), KINDS.len());
        for (kind, mechanism) in offer.mechanisms {
            let expected = format!("{kind} needs Linux");
            let Err(problems) = RemoteFault::plan(Path::new(""), &Wish { kind, ..Wish::default() });
            assert!(join_problems(&problems).starts_with(&expected), "{problems:?}");
            assert!(mechanism.is_err_and(|why| why.starts_with(&expected)), "{expected}");
        }
    }
}
