//! Several coordinators: how they form a cluster, change it, and survive failures.

mod auto_members;
mod failing_disk;
mod failover;
mod forming;
mod forward;
mod full_disk;
mod membership;
mod state_differences;
mod tracing;
