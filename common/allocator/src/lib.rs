//! Sets the memory allocator of a program that links this crate.
//!
//! Each allocation runs through code that is compiled where the allocator is set. A release build
//! optimises the command's own crate only for size, so the allocator has a crate of its own.

/// A coordinator constantly allocates and frees small blocks on several threads. With glibc's
/// malloc, that takes a third of its CPU time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
