//! Faults on a real host. This crate plans a fault, tries it in isolation, injects it, measures its
//! effect, and guarantees that it ends.
//!
//! [`Plan::make`] checks a fault against the host, and [`Plan::check_support`] tries it in a
//! network namespace of its own. [`Supervisor`] starts a worker process that holds the fault. The
//! fault ends when this worker ends, or when its lease is not renewed. [`Record`] lists faults, and
//! undoes them after their processes have died. [`Injector`] injects faults for processes without
//! the rights of root, as far as the owner of the host allows.
//!
//! All this needs Linux. On other systems, the crate only refuses each fault.

mod injector_file;
mod interface;
#[cfg_attr(not(target_os = "linux"), allow(dead_code))]
mod observation;
#[cfg(any(test, not(target_os = "linux")))]
#[cfg_attr(target_os = "linux", allow(dead_code, unreachable_pub))]
mod portable;

#[cfg(target_os = "linux")]
mod crash_point;
#[cfg(target_os = "linux")]
mod faults;
#[cfg(target_os = "linux")]
mod injector;
#[cfg(target_os = "linux")]
mod lines;
#[cfg(target_os = "linux")]
mod lookup;
#[cfg(target_os = "linux")]
mod netfilter;
#[cfg(target_os = "linux")]
mod plan;
#[cfg(target_os = "linux")]
mod wait;
#[cfg(target_os = "linux")]
mod worker;

pub use injector_file::{EXAMPLE, InjectorConfig, docs};
pub use interface::*;
pub use observation::{Deed, EffectSeen, Observation, SeenServer, Skipped};
#[cfg(not(target_os = "linux"))]
pub use portable::*;
#[cfg(target_os = "linux")]
pub use {
    faults::support::{Support, supported, try_pods},
    injector::Injector,
    injector::client::{RemoteFault, ask_offer, verify_undone},
    lookup::cgroup_files::memory_limit_bytes,
    lookup::container::in_network_of,
    lookup::host::Host,
    lookup::process_view::ProcessView,
    netfilter::firewall::Firewall,
    plan::Plan,
    worker::records::{Record, State},
    worker::run_worker,
    worker::supervisor::{Supervised, Supervisor},
};
