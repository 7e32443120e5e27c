//! The command line, and the files that it reads and writes.

mod about;
mod bad_input;
mod conventions;
mod first_release;
mod grammar;
mod moving_over;
mod review_edits;
mod reviews;
mod round_trip;
