//! Reads the files that people write: resources, configurations, `blackbox.yml`, inventories, lists
//! of fault proxies, and secrets.
//!
//! All these files pass through this crate, so a spelling that works in one works in all. [`text`]
//! turns bytes into text, [`tree`] turns YAML or JSON into [`Node`]s, and [`scalar`] knows the
//! spellings of booleans and numbers. [`deserialize`] fills a Rust type from a file, and stops at
//! the first mistake. Resources are read from the nodes instead, to report all mistakes at once.

mod de;
mod node;
pub mod scalar;
pub mod text;
pub mod tree;

pub use de::deserialize;
pub use node::{Broken, Entry, Node, Place, Value};
