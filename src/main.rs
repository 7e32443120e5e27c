//! The `probity` program. Its code is in `lib.rs` to make builds faster: Cargo can compile a
//! library while its dependencies are still being optimised. A binary has to wait for its
//! dependencies.

fn main() -> std::process::ExitCode {
    // Only this small crate is compiled again when the commit changes.
    probity::run(option_env!("PROBITY_COMMIT"))
}
