//! What the tests and the benchmarks share: real processes, a cluster of them, a server that
//! records its requests, and the rules for tests that need something from their host.

mod cluster;
mod host;
mod ports;
mod process;
mod recorder;
mod wall_clock;

pub use cluster::{Cluster, ClusterBuilder, NO_SELF_CHECK};
pub use host::{in_own_network, skip, skip_without};
pub use ports::free_ports;
pub use process::{
    Client, CommandOutput, PATIENCE, Server, inside, probity, run, wait_for, with_open_files,
};
pub use recorder::{Recorder, Request, Response};
pub use wall_clock::WallClock;
