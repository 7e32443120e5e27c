//! Tests of replicas, with a simulated network and simulated disks.

mod backup;
mod common;
mod disk;
mod driver;
mod forming;
mod history;
mod hostile;
mod leader;
mod long_apply;
mod members;
mod states;
mod stored;
