//! Chooses the address that a prober tries next.
//!
//! The configured addresses take turns. Many learnt ones are out of reach, and each would cost a
//! time-out. So they are tested in the background, and only one that answers gets a turn.

use std::time::Duration;

use probity_proto::v1::MemberAddresses;
use probity_rpc::client::is_reachable;
use probity_rpc::tls::TlsFiles;
use tokio::task::{JoinHandle, JoinSet};

use crate::connection::known_members::KnownMembers;

/// How long the configured addresses have before the learnt ones are tested.
const HEAD_START: Duration = Duration::from_millis(500);

pub(crate) struct AddressOrder {
    known: KnownMembers,
    tls: Option<TlsFiles>,
    turn: usize,
    /// Each test ends with its address, and whether a coordinator answered there.
    tests: JoinSet<(String, bool)>,
    /// The learnt addresses that have no test in `tests`.
    untested: Vec<String>,
    last_write: Option<JoinHandle<()>>,
}

impl AddressOrder {
    pub(crate) fn new(known: KnownMembers, tls: Option<TlsFiles>) -> AddressOrder {
        let untested = known.learnt();
        AddressOrder { known, untested, tls, turn: 0, tests: JoinSet::new(), last_write: None }
    }

    pub(crate) fn next(&mut self) -> String {
        while let Some(Ok((address, answered))) = self.tests.try_join_next() {
            self.untested.push(address.clone());
            if answered {
                return address;
            }
        }
        for address in self.untested.drain(..) {
            let tls = self.tls.clone();
            self.tests.spawn(async move {
                tokio::time::sleep(HEAD_START).await;
                let answered = is_reachable(&address, tls.as_ref()).await;
                (address, answered)
            });
        }
        let address = self.configured().to_owned();
        self.turn += 1;
        address
    }

    fn configured(&self) -> &str {
        &self.known.configured[self.turn % self.known.configured.len()]
    }

    /// Skips `address` if it has the next turn.
    pub(crate) fn avoid(&mut self, address: &str) {
        self.turn += usize::from(self.configured() == address);
    }

    /// Takes the list that the leader at `source` has sent. The search is over then.
    pub(crate) fn learn(&mut self, members: MemberAddresses, source: &str) {
        self.untested = self.known.choose(members, source);
        self.tests = JoinSet::new();
        let earlier = self.last_write.take();
        let write = self.known.clone().remember(self.untested.clone());
        self.last_write = Some(tokio::spawn(async move {
            if let Some(earlier) = earlier {
                let _ = earlier.await;
            }
            write.await;
        }));
    }
}
