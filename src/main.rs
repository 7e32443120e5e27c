//! The `probity` program. Its code is in `lib.rs` to make builds faster: Cargo can compile a
//! library while its dependencies are still being optimised. A binary has to wait for its
//! dependencies.

/// A coordinator constantly allocates and frees small blocks on several threads. With glibc's
/// malloc, that takes a third of its CPU time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    // Only this small crate is compiled again when the commit changes.
    probity::run(option_env!("PROBITY_COMMIT"))
}
