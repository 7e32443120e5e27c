//! The `probity` program. Its code is in `lib.rs`, because Cargo compiles a library while the
//! crates that it uses are still being optimised. A program would wait for them.

// A coordinator constantly allocates and frees small blocks on several threads. With glibc's
// malloc, this took a third of its CPU time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    probity::run()
}
