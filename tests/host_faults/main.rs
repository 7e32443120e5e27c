//! Injects faults into hosts of their own (network namespaces), and looks at real connections and
//! at the packet filter. Needs root; without it, the tests say that they are skipped.

mod authority;
#[path = "../common/mod.rs"]
mod common;
mod container;
mod containerd;
mod control_path;
mod effects;
mod exact;
mod fleet;
mod game_days;
mod host;
mod injector;
mod killed;
mod matrix;
mod objects;
mod pods;
mod proxied;
mod refused;
mod single;
