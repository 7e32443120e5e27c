//! Shares the connections that carry Raft's messages. They go on working when this member can open
//! no new one.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tonic::transport::Channel;

/// The present connections, by the id of the other member.
#[derive(Debug, Clone, Default)]
pub struct Connections(Arc<Mutex<HashMap<u64, Channel>>>);

impl Connections {
    fn lock(&self) -> MutexGuard<'_, HashMap<u64, Channel>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The connection to a member, if one is open.
    pub fn get(&self, member: u64) -> Option<Channel> {
        self.lock().get(&member).cloned()
    }

    /// Keeps the connection to a member, in place of an earlier one.
    pub fn insert(&self, member: u64, channel: Channel) {
        self.lock().insert(member, channel);
    }

    /// Forgets the connection to a member.
    pub fn remove(&self, member: u64) {
        self.lock().remove(&member);
    }
}
