//! A buffer that all connections of a thread share, so that an idle connection needs none.

use std::cell::RefCell;

use tokio::io::ReadBuf;

/// The size of the buffer, and so the most bytes that one read can return. Any datagram fits.
pub(super) const CHUNK_BYTES: usize = 64 * 1024;

thread_local! {
    static BUFFER: RefCell<Vec<u8>> = RefCell::new(vec![0; CHUNK_BYTES]);
}

/// Lends this thread's reusable read buffer to the function `use_it`. The buffer starts out empty
/// on each call.
pub(super) fn with_buffer<T>(use_it: impl FnOnce(&mut ReadBuf<'_>) -> T) -> T {
    BUFFER.with_borrow_mut(|buffer| use_it(&mut ReadBuf::new(buffer)))
}
