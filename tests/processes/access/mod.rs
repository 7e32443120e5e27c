//! Tests who gets access, with real processes: certificates, tokens, roles, renewals and
//! revocations. Clients without access get a clear error.

mod certificates;
mod check;
mod cluster;
mod enrolment;
mod exposure;
mod first_release;
mod follower;
mod form_writes;
mod http_apply;
mod names;
mod openid;
mod pages;
mod prober_http;
mod probers;
mod read_tokens;
mod redated;
mod renewal;
mod roles;
mod secrets;
mod tunnel;
mod validity;
