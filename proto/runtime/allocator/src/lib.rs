//! Makes mimalloc the memory allocator of each program that links this crate.
//!
//! A coordinator constantly allocates and frees small blocks on several threads. With glibc's
//! malloc, this took a third of its CPU time.
//!
//! This is a separate crate because every allocation runs through its code, so the code must be
//! optimised. The crate of the `probity` command is not optimised, even in a release build.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
