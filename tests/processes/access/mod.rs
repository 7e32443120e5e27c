//! Tests who gets access, with real processes: certificates, tokens, roles, renewals and
//! revocations. Clients without access get a clear error.

mod certificates;
mod check;
mod cluster;
mod enrolment;
mod exposure;
mod first_release;
mod openid;
mod probers;
mod read_tokens;
mod redated;
mod roles;
