//! Several coordinators: how they form a cluster, change it, and survive failures.

mod auto_members;
mod clocks;
mod copies;
mod failing_disk;
mod failover;
mod forming;
mod forward;
mod full_disk;
mod membership;
mod other_releases;
mod state_differences;
mod tracing;
