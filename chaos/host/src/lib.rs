//! Faults on a real host. This crate plans a fault, tries it in isolation, injects it, measures its
//! effect, and guarantees that it ends.
//!
//! [`Plan::make`] checks a fault against the host, and [`Plan::check_support`] tries it in a
//! network namespace of its own. [`Supervisor`] starts a worker process that holds the fault. The
//! fault ends when this worker ends, or when its lease is not renewed. [`Record`] lists faults, and
//! undoes them after their processes have died. [`Injector`] injects faults for processes without
//! the rights of root, as far as the owner of the host allows.

mod cgroup;
mod client;
mod container;
mod counts;
mod crash_point;
mod cri;
mod dns;
mod fill;
mod follow;
mod held;
mod host;
mod http_proxy;
mod injector;
mod injector_config;
mod lines;
mod load;
mod lookup;
mod marked;
mod netlink;
mod network;
mod nft;
mod observation;
mod pace;
mod packet;
mod pause;
mod plan;
mod questions;
mod queue;
mod records;
mod redirect;
mod resolve;
mod rules;
mod running;
mod select;
mod slow_disk;
mod small_file;
mod supervisor;
mod support;
mod throttle;
mod tls_proxy;
mod treatment;
mod unit;
mod wait;
mod worker;

pub use client::{RemoteFault, SOCKET, ask_offer, join_problems, verify_undone};
pub use container::in_network_of;
pub use host::Host;
pub use injector::Injector;
pub use injector_config::{EXAMPLE, InjectorConfig, docs};
pub use lookup::{HostFiles, TEST_AUTHORITY};
pub use observation::{Deed, EffectSeen, Observation};
pub use plan::{Plan, Wish};
pub use questions::{Offer, OfferedPod};
pub use records::{RECORDS, Record, State};
pub use running::{Running, Status};
pub use small_file::read_small_file;
pub use supervisor::{Supervised, Supervisor};
pub use support::{Support, supported, try_pods};
pub use worker::{LEASE, run_worker};
