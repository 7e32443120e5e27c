//! The kinds of faults on a host. Each kind is one entry of [`KINDS`]: its name, its parameters and
//! their defaults, its undo class, its help text, and how it is built from its parameters.
//!
//! A new kind needs these changes:
//!
//! - Define it here and in `fault.rs` (`Effect` for packets, otherwise `Fault`), and declare its
//!   conflicts in `claim.rs`.
//! - In `chaos/host`, inject it (`netfilter/rules.rs`, or a module beside `faults/held.rs`), and
//!   detect the host's support in `faults/support.rs`.
//! - Undo changes that outlive the worker process in `undo_rest` of `worker/records.rs`.
//! - Add its flags to `src/cmd/chaos/fault_args.rs`, a test to `tests/host_faults/effects.rs`, and
//!   a row to docs/how-to/faults.md.

use std::collections::BTreeMap;

use probity_proto::v1::UndoClass;

use super::fault::{Direction, DnsEffect, Effect, Fault, Traffic};
use super::objects::{Container, Lookup, Space};
use super::parameters::{Parameter, Problem, Reader, optional, required};
use super::proxied::{HttpEffect, Proxied, TlsFault};

/// A kind of fault.
#[derive(Debug, Clone, Copy)]
pub struct Kind {
    /// The name, such as `network.latency`.
    pub name: &'static str,
    /// The kind's own parameters. The method `parameters` adds the shared ones. For example, it
    /// adds `pod` if the fault can be restricted to a pod.
    parameters: &'static [Parameter],
    /// The parts of a host to which a user can restrict the fault, such as one container.
    pub scope: Scope,
    /// How reliably it is undone.
    pub undo: UndoClass,
    /// Help text: the effect of the fault.
    pub text: &'static str,
    build: fn(&mut Reader<'_>) -> Fault,
}

/// The targets that a kind of fault can be restricted to, instead of the whole host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// The fault cannot be restricted to a container or a pod. It always applies to the host.
    Host,
    /// A container or a pod.
    Container,
    /// The fault can be restricted to the packets of one container, pod or cgroup. If the chosen
    /// pod ends, the fault can optionally move to the replacement pod.
    Network,
}

/// The result of parsing a fault's parameters. `fault` is set even if some parameters are invalid.
/// So the caller can still check the valid parameters, and report all problems at once.
#[derive(Debug, Clone)]
pub struct Parsed {
    /// The fault.
    pub fault: Fault,
    /// The container or pod that the fault disturbs.
    pub container: Option<Container>,
    /// The problems of all parameters.
    pub problems: Vec<Problem>,
}

/// Without this parameter, a fault of the family `network` disturbs all peers that are not exempt.
const TO: Parameter = required("to", "10.0.0.7:5432");
const PORT: Parameter = optional("port", "");
const SPARE: Parameter = optional("spare", "");
const DIRECTION: Parameter = optional("direction", "both");
const PROTOCOL: Parameter = optional("protocol", "any");
const INTERFACE: Parameter = optional("interface", "");
const CONTAINER: Parameter = optional("container", "");
const POD: Parameter = optional("pod", "");
const FOLLOW: Parameter = optional("follow", "false");
const OF_PROCESS: Parameter = optional("process", "");
const DELAY: Parameter = required("delay", "100ms");
const NAME: Parameter = required("name", "db.example.com");
/// Without this parameter, a DNS fault disturbs all name servers.
const SERVERS: Parameter = optional("to", "");
const PROCESS: Parameter = required("process", "nginx");
const PERCENT: Parameter = required("percent", "10%");
const SIZE: Parameter = required("size", "1MiB");
const MAX: Parameter = optional("max", "1");
const METHOD: Parameter = optional("method", "any");
const SHARE: Parameter = optional("percent", "100%");
const URL_PATH: Parameter = optional("path", "*");

/// All kinds of faults on hosts that this version supports.
pub const KINDS: &[Kind] = &[
    Kind {
        name: "network.latency",
        parameters: &[TO, DELAY, optional("jitter", "0s"), PROTOCOL, INTERFACE, PORT, SPARE],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "delays the packets that arrive from a peer, so each round trip takes longer",
        build: |read| {
            let effect = Effect::Latency {
                delay_us: read.delay_us("delay"),
                jitter_us: read.delay_us("jitter"),
            };
            read.check_jitter(&effect);
            read.network(effect, Direction::In)
        },
    },
    Kind {
        name: "network.loss",
        parameters: &[TO, PERCENT, DIRECTION, PROTOCOL, INTERFACE, PORT, SPARE],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "drops a random part of the packets to and from a peer",
        build: |read| {
            let effect = Effect::Loss { ppm: read.percent_ppm("percent") };
            let direction = read.direction();
            read.network(effect, direction)
        },
    },
    Kind {
        name: "network.partition",
        parameters: &[TO, DIRECTION, PROTOCOL, INTERFACE, PORT, SPARE],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "drops all packets to and from a peer",
        build: |read| {
            let direction = read.direction();
            read.network(Effect::Partition, direction)
        },
    },
    Kind {
        name: "network.reject",
        parameters: &[TO, PROTOCOL, INTERFACE, PORT, SPARE],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "resets connections with a peer (TCP RST), and rejects other packets with ICMP \
               \"port unreachable\"",
        build: |read| read.network(Effect::Reject, Direction::Both),
    },
    Kind {
        name: "network.watch",
        parameters: &[],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "disturbs nothing, and lists the servers that programs connect to",
        build: |read| Fault::Network {
            effect: Effect::Watch,
            traffic: Traffic { cgroup: read.cgroup(), ..Traffic::default() },
        },
    },
    Kind {
        name: "network.bandwidth",
        parameters: &[TO, required("rate", "10Mbit"), DIRECTION, PROTOCOL, INTERFACE, PORT, SPARE],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "limits the bytes per second with a peer, in each direction",
        build: |read| {
            let effect = Effect::Bandwidth { bytes_per_s: read.rate("rate") };
            let direction = read.direction();
            read.network(effect, direction)
        },
    },
    Kind {
        name: "network.reorder",
        parameters: &[TO, PERCENT, DELAY, PROTOCOL, INTERFACE, PORT, SPARE],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "delays a random part of the packets from a peer, so others overtake them",
        build: |read| {
            let (ppm, delay_us) = (read.percent_ppm("percent"), read.delay_us("delay"));
            read.network(Effect::Reorder { ppm, delay_us }, Direction::In)
        },
    },
    Kind {
        name: "network.corrupt",
        parameters: &[TO, PERCENT, DIRECTION, PROTOCOL, INTERFACE, PORT, SPARE],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "changes data in a random part of the packets to and from a peer, unnoticed by \
               checksums",
        build: |read| {
            let ppm = read.percent_ppm("percent");
            let direction = read.direction();
            read.network(Effect::Corrupt { ppm }, direction)
        },
    },
    Kind {
        name: "network.duplicate",
        parameters: &[TO, PERCENT, DIRECTION, PROTOCOL, INTERFACE, PORT, SPARE],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "delivers a random part of the packets to and from a peer twice",
        build: |read| {
            let ppm = read.percent_ppm("percent");
            let direction = read.direction();
            read.network(Effect::Duplicate { ppm }, direction)
        },
    },
    Kind {
        name: "dns.nxdomain",
        parameters: &[NAME, SERVERS],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "name servers say that a name does not exist",
        build: |read| read.dns(DnsEffect::NoSuchName),
    },
    Kind {
        name: "dns.servfail",
        parameters: &[NAME, SERVERS],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "name servers fail for a name",
        build: |read| read.dns(DnsEffect::ServerFailure),
    },
    Kind {
        name: "dns.timeout",
        parameters: &[NAME, SERVERS],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "name servers do not answer queries for a name",
        build: |read| read.dns(DnsEffect::NoAnswer),
    },
    Kind {
        name: "dns.latency",
        parameters: &[NAME, DELAY, SERVERS],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "name servers answer queries for a name late",
        build: |read| {
            let delay_us = read.delay_us("delay");
            read.dns(DnsEffect::Delay { delay_us })
        },
    },
    Kind {
        name: "dns.answer",
        parameters: &[NAME, required("address", "192.0.2.1"), SERVERS],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "a name resolves to another address",
        build: |read| {
            let address = read.address();
            read.dns(DnsEffect::Address(address))
        },
    },
    Kind {
        name: "http.abort",
        parameters: &[TO, optional("status", "503"), METHOD, URL_PATH, SHARE],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "responds to requests with an error, without forwarding them",
        build: |read| {
            let status = read.status();
            read.http(HttpEffect::Abort(status))
        },
    },
    Kind {
        name: "http.latency",
        parameters: &[TO, DELAY, METHOD, URL_PATH, SHARE],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "delays requests",
        build: |read| {
            let delay_us = read.delay_us("delay");
            read.http(HttpEffect::Latency { delay_us })
        },
    },
    Kind {
        name: "http.body",
        parameters: &[TO, required("body", "{}"), METHOD, URL_PATH, SHARE],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "replaces the bodies of responses",
        build: |read| {
            let body = read.text("body").unwrap_or_default();
            read.http(HttpEffect::Body(body))
        },
    },
    Kind {
        name: "http.headers",
        parameters: &[TO, required("header", "Retry-After: 60"), METHOD, URL_PATH, SHARE],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "adds a header to responses, or replaces it",
        build: |read| {
            let (name, value) = read.header();
            read.http(HttpEffect::Header(name, value))
        },
    },
    Kind {
        name: "tls.expired",
        parameters: &[TO],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "a server has a certificate that expired yesterday",
        build: |read| read.proxied(Proxied::Tls(TlsFault::Expired)),
    },
    Kind {
        name: "tls.wrong-name",
        parameters: &[TO],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "a server has a certificate for another name",
        build: |read| read.proxied(Proxied::Tls(TlsFault::WrongName)),
    },
    Kind {
        name: "tls.untrusted",
        parameters: &[TO],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "a server has a certificate from an unknown authority",
        build: |read| read.proxied(Proxied::Tls(TlsFault::Untrusted)),
    },
    Kind {
        name: "tls.stalled",
        parameters: &[TO],
        scope: Scope::Network,
        undo: UndoClass::Automatic,
        text: "a server accepts connections, but does not respond to a TLS hello",
        build: |read| read.proxied(Proxied::Tls(TlsFault::Stalled)),
    },
    Kind {
        name: "process.pause",
        parameters: &[PROCESS, MAX],
        scope: Scope::Container,
        undo: UndoClass::Automatic,
        text: "stops all threads of a process or of a pod, as a debugger does",
        build: |read| Fault::Pause { processes: read.processes_or_container() },
    },
    Kind {
        name: "process.kill",
        parameters: &[PROCESS, MAX, optional("signal", "KILL")],
        scope: Scope::Container,
        undo: UndoClass::Permanent,
        text: "ends a process with SIGKILL or SIGTERM",
        build: |read| Fault::Kill { processes: read.processes(), signal: read.signal() },
    },
    Kind {
        name: "process.stop-unit",
        parameters: &[required("unit", "nginx.service")],
        scope: Scope::Host,
        undo: UndoClass::Supervised,
        text: "stops a unit of systemd, and starts it again",
        build: |read| Fault::StopUnit { unit: read.unit() },
    },
    Kind {
        name: "cpu.throttle",
        parameters: &[PROCESS, PERCENT, MAX],
        scope: Scope::Container,
        undo: UndoClass::Automatic,
        text: "gives processes only a part of one processor",
        build: |read| Fault::Throttle {
            processes: read.processes(),
            ppm: read.percent_ppm("percent"),
        },
    },
    Kind {
        name: "memory.fill",
        parameters: &[SIZE],
        scope: Scope::Container,
        undo: UndoClass::Automatic,
        text: "uses up memory",
        build: |read| read.fill(Space::Memory),
    },
    Kind {
        name: "disk.fill",
        parameters: &[SIZE, required("path", "/")],
        scope: Scope::Container,
        undo: UndoClass::Automatic,
        text: "uses up the space of a file system",
        build: |read| {
            let disk = read.disk();
            read.fill(disk)
        },
    },
    Kind {
        name: "disk.bandwidth",
        parameters: &[PROCESS, required("rate", "1MiB"), MAX],
        scope: Scope::Container,
        undo: UndoClass::Automatic,
        text: "limits the bytes per second that processes read from and write to disks",
        build: |read| Fault::SlowDisk {
            processes: read.processes(),
            bytes_per_s: read.rate("rate"),
        },
    },
    Kind {
        name: "cpu.load",
        parameters: &[PERCENT],
        scope: Scope::Container,
        undo: UndoClass::Automatic,
        text: "keeps a part of all processors busy",
        build: |read| Fault::Load { ppm: read.percent_ppm("percent") },
    },
];

/// Finds a kind by its name.
pub fn kind(name: &str) -> Option<&'static Kind> {
    KINDS.iter().find(|kind| kind.name == name)
}

impl Kind {
    /// Returns all parameters that this kind of fault accepts. The list includes shared parameters
    /// such as `container` and `pod`, if they apply.
    pub fn parameters(&self) -> Vec<Parameter> {
        let of_scope: &[Parameter] = match self.scope {
            Scope::Host => &[],
            Scope::Container => &[CONTAINER, POD],
            Scope::Network => &[CONTAINER, POD, FOLLOW, OF_PROCESS],
        };
        [self.parameters, of_scope].concat()
    }

    /// Builds a fault of this kind from the `given` parameters. `host` looks up the objects that
    /// they refer to, such as pods and processes. If `host` is `None`, only the syntax is checked.
    pub fn parse(&self, given: &BTreeMap<String, String>, host: Option<&dyn Lookup>) -> Parsed {
        let mut reader = Reader::new(self.name, self.parameters(), given, host);
        if self.scope != Scope::Host {
            reader.read_container(self.scope == Scope::Network);
        }
        let fault = (self.build)(&mut reader);
        Parsed { fault, container: reader.container, problems: reader.problems }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problems(name: &str, given: &[(&str, &str)]) -> Vec<String> {
        let given = given.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        let problems = kind(name).expect(name).parse(&given, None).problems;
        problems.iter().map(Problem::to_string).collect()
    }

    #[test]
    fn all_problems_are_found_at_once() {
        assert_eq!(
            problems(
                "network.loss",
                &[("delay", "1s"), ("percent", "ten"), ("direction", "up"), ("to", "10.0.0.7:0")]
            ),
            [
                "--delay: network.loss has no such parameter; it has to, percent, direction, \
                 protocol, interface, port, spare, container, pod, follow, process",
                "--percent: invalid percentage \"ten%\": expected for example 50%",
                "--direction: unknown direction \"up\": expected in, out or both",
                "--to: invalid port \"0\" in \"10.0.0.7:0\": expected a number from 1 to 65535",
            ]
        );
    }

    #[test]
    fn missing_and_impossible_values_are_refused() {
        let to = ("to", "10.0.0.7");
        for (name, given, expected) in [
            ("network.loss", vec![to], "--percent: network.loss needs this parameter"),
            (
                "network.reject",
                vec![("port", "80,0")],
                "--port: invalid port \"0\": expected a number from 1 to 65535",
            ),
            (
                "network.reject",
                vec![("port", "")],
                "--port: invalid port \"\": expected a number from 1 to 65535",
            ),
            (
                "network.reject",
                vec![("port", "80"), ("spare", "80")],
                "--spare: port 80 is also chosen for the fault: remove it from one of the two",
            ),
            (
                "http.abort",
                vec![("to", "10.0.0.7:80"), ("percent", "0")],
                "--percent: 0% has no effect: expected for example 10%",
            ),
            (
                "network.latency",
                vec![to, ("delay", "10ms"), ("jitter", "11ms")],
                "--jitter: it is longer than the delay, and packets cannot be early",
            ),
            (
                "network.bandwidth",
                vec![to, ("rate", "0B")],
                "--rate: nothing would pass: expected for example 10Mbit",
            ),
        ] {
            assert_eq!(problems(name, &given), [expected]);
        }
    }

    #[test]
    fn each_kind_can_be_built() {
        for kind in KINDS {
            let needed = kind.parameters.iter().filter(|parameter| parameter.default.is_none());
            let given: Vec<(&str, &str)> = needed.map(|p| (p.name, p.example)).collect();
            assert_eq!(problems(kind.name, &given), Vec::<String>::new(), "{}", kind.name);
        }
    }
}
