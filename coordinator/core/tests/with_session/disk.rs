//! A fake disk in memory. It keeps its data when the test kills a simulated prober.

use std::sync::{Arc, Mutex};

/// A fake disk in memory. Clones share the same bytes, so the data survives when the test kills a
/// simulated prober.
#[derive(Debug, Clone, Default)]
pub(crate) struct Disk(pub(crate) Arc<Mutex<Vec<u8>>>);

impl redb::StorageBackend for Disk {
    fn len(&self) -> Result<u64, redb::BackendError> {
        Ok(self.0.lock().expect("one thread").len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), redb::BackendError> {
        let at = offset as usize;
        out.copy_from_slice(&self.0.lock().expect("one thread")[at..at + out.len()]);
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), redb::BackendError> {
        self.0.lock().expect("one thread").resize(len as usize, 0);
        Ok(())
    }

    fn sync_data(&self) -> Result<(), redb::BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), redb::BackendError> {
        let at = offset as usize;
        self.0.lock().expect("one thread")[at..at + data.len()].copy_from_slice(data);
        Ok(())
    }
}
