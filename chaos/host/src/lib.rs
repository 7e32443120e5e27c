//! Faults on a real host. This crate plans a fault, tries it in isolation, injects it, measures its
//! effect, and guarantees that it ends.
//!
//! [`Plan::make`] checks a fault against the host, and [`Plan::check_support`] tries it in a
//! network namespace of its own. [`Supervisor`] starts a worker process that holds the fault. The
//! fault ends when this worker ends, or when its lease is not renewed. [`Record`] lists faults, and
//! undoes them after their processes have died. [`Injector`] injects faults for processes without
//! the rights of root, as far as the owner of the host allows.

mod crash_point;
mod faults;
mod injector;
mod lines;
mod lookup;
mod netfilter;
mod observation;
mod plan;
mod wait;
mod worker;

pub use faults::support::{Support, supported, try_pods};
pub use injector::Injector;
pub use injector::client::{RemoteFault, SOCKET, ask_offer, join_problems, verify_undone};
pub use injector::config::{EXAMPLE, InjectorConfig, docs};
pub use injector::questions::{Offer, OfferedPod};
pub use lookup::cgroup_files::memory_limit_bytes;
pub use lookup::container::in_network_of;
pub use lookup::host::Host;
pub use lookup::process_view::ProcessView;
pub use lookup::{HostFiles, TEST_AUTHORITY};
pub use netfilter::firewall::Firewall;
pub use observation::{Deed, EffectSeen, Observation, Skipped};
pub use plan::{Plan, Wish};
pub use worker::records::{RECORDS, Record, State};
pub use worker::running::{Running, Status};
pub use worker::supervisor::{Supervised, Supervisor};
pub use worker::{LEASE, run_worker};
