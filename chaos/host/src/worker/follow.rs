//! Decides what happens to a fault when its pod or container ends. Normally the fault ends too.
//! With the parameter `follow`, it moves to a successor: the first new pod on this host that
//! matches the fault's pod selector. A fault on a name also follows that name to new addresses.

use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use probity_scenario::host::{Container, Fault, Successors};

use super::names::{Names, add_peers};
use crate::faults::held::Held;
use crate::lookup::container::{in_network_of, running_pods};
use crate::lookup::host::{Host, is_alive};
use crate::observation::Observation;
use crate::plan::{Plan, adopt_network};

/// A fault, and the host, container or pod in which it is currently in force.
#[derive(Debug)]
pub(crate) struct Placed {
    plan: Plan,
    /// The active fault. `None` after its pod has ended, until a successor pod is found.
    held: Option<Held>,
    /// The effect that the fault had in earlier pods.
    earlier: Option<Observation>,
    /// A socket that acts as a lock on a replacement pod. The fault takes the lock when it moves to
    /// that pod, so a second fault of the same kind cannot move there too. The socket is named
    /// after the kind of fault, and a name can be bound only once per pod.
    reservation: Option<UnixDatagram>,
    names: Names,
}

impl Placed {
    pub(crate) fn inject(plan: Plan, lease_ms: u64) -> io::Result<Placed> {
        let names = Names::follow(plan.names.clone())?;
        let held = Some(Held::inject(&plan, lease_ms)?);
        Ok(Placed { plan, held, earlier: None, reservation: None, names })
    }

    /// Renews the lease. Returns a reason if the fault must end because its container is gone, a
    /// firewall is in its way, or it cannot follow a name.
    pub(crate) fn renew(&mut self, lease_ms: u64) -> io::Result<Option<String>> {
        if let Some(held) = &mut self.held {
            held.renew(lease_ms)?;
            if let Held::Network(fault) = held
                && let Some(reason) = fault.find_obstacle()?
            {
                return Ok(Some(reason));
            }
        }
        for (name, peers) in self.names.answers() {
            match (add_peers(&mut self.plan, peers), &mut self.held) {
                (Err(why), _) => return Ok(Some(format!("the fault cannot follow {name}: {why}"))),
                (Ok(true), Some(Held::Network(fault))) => fault.add_peers(&self.plan)?,
                (Ok(_), _) => {}
            }
        }
        let ended = self.plan.container.clone().filter(|container| !is_alive(container.sandbox));
        // A kill is meant to end the container, so this is not an early end of the fault.
        let Some(ended) = ended.filter(|_| !matches!(self.plan.fault, Fault::Kill { .. })) else {
            return Ok(None);
        };
        let Some(successors) = &ended.successors else {
            return Ok(Some(format!("{} has ended", ended.name)));
        };
        self.undo()?;
        self.move_to_successor(successors, lease_ms)?;
        Ok(None)
    }

    /// Moves the fault to a new pod, after the fault's old pod has ended. Does nothing if no
    /// matching pod is running yet. The caller then tries again when it next renews the fault's
    /// lease.
    fn move_to_successor(&mut self, successors: &Successors, lease_ms: u64) -> io::Result<()> {
        let pods = running_pods(self.plan.files.runtime_socket.as_deref()).unwrap_or_default();
        let name = SocketAddr::from_abstract_name(format!("probity/{}", self.plan.kind))?;
        for found in pods {
            let is_new = !successors.neighbours.contains(&found.id);
            if !is_new || found.pod.host_network || !successors.selector.matches(&found.pod) {
                continue;
            }
            let reserve = || Ok((UnixDatagram::bind_addr(&name)?, Host::look()?));
            let Ok((reservation, inside)) = in_network_of(Some(&found.container), reserve) else {
                continue;
            };
            self.reservation = Some(reservation);
            if let Fault::Network { traffic, .. } = &self.plan.fault {
                adopt_network(&mut self.plan.surroundings, traffic, &inside);
            }
            self.plan.container =
                Some(Container { successors: Some(successors.clone()), ..found.container });
            self.held = Some(Held::inject(&self.plan, lease_ms)?);
            break;
        }
        Ok(())
    }

    /// Returns the fault's total effect so far. A fault can move to a new pod when its pod is
    /// replaced, and the total includes the previous pods.
    pub(crate) fn observe(&mut self) -> io::Result<Option<Observation>> {
        let Some(held) = &mut self.held else { return Ok(self.earlier.clone()) };
        let mut observation = held.observe()?;
        if let Some(earlier) = self.earlier.clone() {
            observation.add(earlier);
        }
        Ok(Some(observation))
    }

    /// Undoes the fault. Saves the fault's measured effect in `self.earlier`, so that `observe` can
    /// still report it afterwards.
    pub(crate) fn undo(&mut self) -> io::Result<()> {
        let observation = self.observe();
        self.reservation = None;
        self.held.take().map_or(Ok(()), Held::undo)?;
        self.earlier = observation?;
        Ok(())
    }
}
