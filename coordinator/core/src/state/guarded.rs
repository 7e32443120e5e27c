//! A table that all code can read, and that only one module can change.
//!
//! That module implements `Owned` for the record, with a permit that no other code can make.
//! Rust allows one such implementation, so the compiler refuses a second writer.

use std::ops::Deref;

use crate::table::{Record, Table};

/// A record that only one module changes.
pub(crate) trait Owned {
    type Permit;
}

/// A table that can be changed only with the permit of its owner.
#[derive(Debug, Clone, Default)]
pub struct Guarded<R>(Table<R>);

impl<R> Deref for Guarded<R> {
    type Target = Table<R>;

    fn deref(&self) -> &Table<R> {
        &self.0
    }
}

impl<R: Record> Guarded<R> {
    pub(crate) fn unlock(&mut self, _: R::Permit) -> &mut Table<R>
    where
        R: Owned,
    {
        &mut self.0
    }

    /// For saving and loading the state.
    pub(super) fn stored(&mut self) -> &mut Table<R> {
        &mut self.0
    }
}
