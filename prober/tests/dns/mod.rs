//! DNS probes against the test's own servers: correct ones, and ones that send false or malformed
//! answers.

mod dnssec;
mod expectations;
mod false_answers;
mod server;
mod transports;
