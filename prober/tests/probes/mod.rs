//! Tests of probe options. Each probe is written in YAML, as a user would write it, and runs
//! against a real server on loopback.

mod bad_targets;
mod budget;
mod domain;
mod frame;
mod greetings;
mod http;
#[cfg(feature = "http3")]
mod http3;
mod names;
#[cfg(feature = "openssl")]
mod odd_tls;
mod oddities;
mod overload;
mod reasons;
mod second_look;
mod secret_routes;
mod secrets;
mod short_certificates;
mod tcp;
mod tls;
