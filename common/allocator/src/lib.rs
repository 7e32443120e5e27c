//! Sets the memory allocator of a program that links this crate.
//!
//! Each allocation runs through code that is compiled where the allocator is set. A release build
//! optimises the command's own crate only for size, so the allocator has a crate of its own.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[allow(unsafe_code, reason = "`GlobalAlloc` is an unsafe trait")]
mod by_size;

#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[global_allocator]
static ALLOCATOR: by_size::BySize = by_size::BySize;

#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Makes a server return the memory of large blocks that it has freed. Call this once, before any
/// thread starts. Fails if it cannot start a thread of its own.
pub fn keep_returning_memory() -> std::io::Result<()> {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    by_size::keep_returning_memory()?;
    Ok(())
}
