//! Looks up the names in a fault's `to` again and again, so that the fault can follow them.
//! A thread does this, because a lookup can take longer than a lease.

use std::io;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

use probity_scenario::host::{Fault, Peer, parse_peer};

use crate::lookup::resolve::addresses_of;
use crate::plan::{Plan, control_path_problems};

/// The pause between two lookups of a name. Traffic to a new address escapes for about this long.
const PAUSE: Duration = Duration::from_millis(500);
/// Limits the addresses that a fault collects. Each needs rules of its own.
const PEERS_MAX: usize = 256;

/// The lookups of one fault. They end when this is dropped.
#[derive(Debug)]
pub(super) struct Names(Receiver<(String, Vec<Peer>)>);

impl Names {
    /// Each of `names` is `NAME` or `NAME:PORT`. A lookup that fails finds no peer.
    pub(super) fn follow(names: Vec<String>) -> io::Result<Names> {
        let (sender, receiver) = sync_channel(names.len());
        if !names.is_empty() {
            let look_up = move |name: &String| {
                let peers = parse_peer(name, addresses_of).unwrap_or_default();
                sender.send((name.clone(), peers))
            };
            std::thread::Builder::new().name("names".to_owned()).spawn(move || {
                while names.iter().try_for_each(&look_up).is_ok() {
                    std::thread::sleep(PAUSE);
                }
            })?;
        }
        Ok(Names(receiver))
    }

    /// The answers since the last call.
    pub(super) fn answers(&self) -> impl Iterator<Item = (String, Vec<Peer>)> {
        self.0.try_iter()
    }
}

/// Adds the addresses of a name to a plan, and returns whether one is new. The earlier ones stay,
/// because programs keep connections and answers.
pub(super) fn add_peers(plan: &mut Plan, mut peers: Vec<Peer>) -> Result<bool, String> {
    let Fault::Network { traffic, .. } = &mut plan.fault else { return Ok(false) };
    peers.retain(|peer| !traffic.peers.contains(peer));
    let is_local = |peer: &Peer| peer.address.is_loopback();
    if peers.iter().any(is_local) && !traffic.peers.iter().any(is_local) {
        return Err("it now leads to this host".to_owned());
    }
    traffic.peers.extend(&peers);
    if traffic.peers.len() > PEERS_MAX {
        return Err(format!("it has had more than {PEERS_MAX} addresses"));
    }
    match control_path_problems(traffic, &plan.surroundings).pop() {
        Some(problem) => Err(problem.message),
        None => Ok(!peers.is_empty()),
    }
}
