//! Keeps what the runs of one kind of probe share, such as a pool of connections.
//!
//! A kind asks for its state by type, so the context imports no kind. The states form a list that
//! only grows, by one entry for each type. Reading an existing state takes no lock.

use std::any::Any;
use std::sync::OnceLock;

/// At most one value of each type.
#[derive(Debug, Default)]
pub(crate) struct KindStates(OnceLock<Box<Entry>>);

#[derive(Debug)]
struct Entry {
    state: Box<dyn Any + Send + Sync>,
    rest: KindStates,
}

impl KindStates {
    /// Returns the state of this type. The first call creates it.
    pub(crate) fn get<T: Any + Default + Send + Sync>(&self) -> &T {
        let mut states = self;
        loop {
            let entry = states.0.get_or_init(|| {
                Box::new(Entry { state: Box::<T>::default(), rest: KindStates::default() })
            });
            if let Some(state) = entry.state.downcast_ref() {
                return state;
            }
            states = &entry.rest;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU8, AtomicU16, Ordering};

    use super::*;

    #[test]
    fn each_type_keeps_its_own_state() {
        let states = KindStates::default();

        states.get::<AtomicU8>().store(1, Ordering::Relaxed);
        states.get::<AtomicU16>().store(2, Ordering::Relaxed);

        assert_eq!(states.get::<AtomicU8>().load(Ordering::Relaxed), 1);
        assert_eq!(states.get::<AtomicU16>().load(Ordering::Relaxed), 2);
    }
}
