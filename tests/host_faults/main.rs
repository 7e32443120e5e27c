//! Tests faults by injecting them, and then inspecting real connections and the packet filter. Each
//! test gets a new network namespace, which acts as a separate host. The tests need root; without
//! it, they print that they are skipped.

mod authority;
mod container;
mod containerd;
mod control_path;
mod effects;
mod exact;
mod fleet;
mod game_days;
#[path = "../harness/mod.rs"]
mod harness;
mod host;
mod injector;
mod killed;
mod matrix;
mod moving;
mod objects;
mod open_connections;
mod ordinary;
mod pods;
mod proxied;
mod refused;
mod single;
mod site;
