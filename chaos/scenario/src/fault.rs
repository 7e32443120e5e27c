//! The kinds of faults of the fault proxy. Each kind is defined in one place, in [`KINDS`]: its
//! name, its parameters with their types and defaults, its undo class, its help text, and how it is
//! built from a specification. Faults on hosts are in `host/kinds.rs`.

use std::collections::BTreeMap;

use probity_proto::units;
use probity_proto::v1::{FaultSpec, UndoClass};

const UPSTREAM: &str = "upstream";
const DOWNSTREAM: &str = "downstream";

/// The type of a parameter, which decides how its text is parsed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ParamKind {
    /// A duration such as `300ms`.
    Duration,
    /// Bytes per second, such as `64KiB`.
    Rate,
    /// The name of a fault proxy.
    Proxy,
    /// `upstream` for requests, or `downstream` for answers.
    Stream,
    /// A percentage such as `10%`.
    Percent,
}

impl ParamKind {
    /// Checks a value.
    fn check(self, text: &str) -> Result<(), String> {
        match self {
            ParamKind::Duration => units::parse_duration(text).map(|_| ()),
            ParamKind::Rate => units::parse_bytes(text).map(|_| ()),
            ParamKind::Percent => units::parse_percent_ppm(text).map(|_| ()),
            ParamKind::Proxy if text.is_empty() => Err("the name of the proxy is empty".to_owned()),
            ParamKind::Proxy => Ok(()),
            ParamKind::Stream if text == UPSTREAM || text == DOWNSTREAM => Ok(()),
            ParamKind::Stream => {
                Err(format!("invalid stream {text:?}: expected {UPSTREAM} or {DOWNSTREAM}"))
            }
        }
    }
}

/// A kind of fault.
#[derive(Debug, Clone, Copy)]
pub struct FaultKind {
    /// The name in resources: `proxy.reset`.
    pub name: &'static str,
    /// Name, type and default of each parameter. A parameter without a default is required.
    pub params: &'static [(&'static str, ParamKind, Option<&'static str>)],
    /// How reliably the fault is undone.
    pub undo: UndoClass,
    /// Help text: the effect of the fault.
    pub text: &'static str,
    /// Builds a fault from the parameters of its specification.
    build: fn(&Params<'_>) -> Result<Fault, FaultError>,
}

const PROXY: (&str, ParamKind, Option<&str>) = ("proxy", ParamKind::Proxy, None);

/// All kinds of faults of the proxy.
pub(crate) const KINDS: &[FaultKind] = &[
    FaultKind {
        name: "proxy.latency",
        params: &[
            PROXY,
            ("delay", ParamKind::Duration, None),
            ("jitter", ParamKind::Duration, Some("0s")),
        ],
        undo: UndoClass::Automatic,
        text: "delays responses through the proxy by delay plus or minus jitter, counted from the \
            arrival of each chunk",
        build: |params| {
            Ok(Fault::Latency {
                proxy: params.text("proxy"),
                delay_us: params.duration_us("delay")?,
                jitter_us: params.duration_us("jitter")?,
            })
        },
    },
    FaultKind {
        name: "proxy.cut",
        params: &[PROXY],
        undo: UndoClass::Automatic,
        text: "closes connections through the proxy; new connections are accepted and closed \
               immediately",
        build: |params| Ok(Fault::Cut { proxy: params.text("proxy") }),
    },
    FaultKind {
        name: "proxy.reset",
        params: &[PROXY],
        undo: UndoClass::Automatic,
        text: "resets connections through the proxy (RST); new connections are accepted and reset \
            immediately",
        build: |params| Ok(Fault::Reset { proxy: params.text("proxy") }),
    },
    FaultKind {
        name: "proxy.blackhole",
        params: &[PROXY],
        undo: UndoClass::Automatic,
        text: "accepts connections through the proxy, but forwards no data",
        build: |params| Ok(Fault::Blackhole { proxy: params.text("proxy") }),
    },
    FaultKind {
        name: "proxy.bandwidth",
        params: &[PROXY, ("rate", ParamKind::Rate, None)],
        undo: PROXY_UNDO,
        text: "limits responses through the proxy to this many bytes per second",
        build: |params| {
            Ok(Fault::Bandwidth { proxy: params.text("proxy"), rate: params.bytes("rate")? })
        },
    },
    FaultKind {
        name: "proxy.loss",
        params: &[
            PROXY,
            ("stream", ParamKind::Stream, Some(UPSTREAM)),
            ("percent", ParamKind::Percent, Some("100%")),
        ],
        undo: PROXY_UNDO,
        text: "drops packets in one direction through the proxy; TCP data is only buffered \
            until the fault ends, so percent is only for UDP",
        build: |params| {
            Ok(Fault::Loss {
                proxy: params.text("proxy"),
                is_upstream: params.text("stream") == UPSTREAM,
                ppm: params.ppm("percent")?,
            })
        },
    },
];

/// The undo class of proxy faults. They exist only in the proxy's sockets, so they end when the
/// proxy does.
const PROXY_UNDO: UndoClass = UndoClass::Automatic;

/// Finds a kind of fault by its name.
pub(crate) fn kind(name: &str) -> Option<&'static FaultKind> {
    KINDS.iter().find(|k| k.name == name)
}

/// The names of all kinds, for error messages.
fn known_kinds() -> String {
    KINDS.iter().map(|k| k.name).collect::<Vec<_>>().join(", ")
}

/// The parameters of one proxy fault. `given` has the values that the user wrote, and `kind`
/// supplies the defaults.
struct Params<'s> {
    kind: &'static FaultKind,
    given: &'s BTreeMap<String, String>,
}

impl Params<'_> {
    fn text(&self, name: &str) -> String {
        let default = self.kind.params.iter().find(|(known, ..)| *known == name);
        let default = default.and_then(|(.., default)| *default).unwrap_or_default();
        self.given.get(name).map_or(default, String::as_str).to_owned()
    }

    fn duration_us(&self, name: &str) -> Result<u64, FaultError> {
        units::parse_duration(&self.text(name))
            .map_err(|message| FaultError::Parameter(name.to_owned(), message))
    }

    fn bytes(&self, name: &str) -> Result<u64, FaultError> {
        units::parse_bytes(&self.text(name))
            .map_err(|message| FaultError::Parameter(name.to_owned(), message))
    }

    /// A percentage as parts per million.
    fn ppm(&self, name: &str) -> Result<u32, FaultError> {
        units::parse_percent_ppm(&self.text(name))
            .map_err(|message| FaultError::Parameter(name.to_owned(), message))
    }
}

/// The name of an undo class in resources.
pub fn undo_word(class: UndoClass) -> &'static str {
    match class {
        UndoClass::Automatic => "automatic",
        UndoClass::Supervised => "supervised",
        UndoClass::Permanent => "permanent",
        UndoClass::Unspecified => "unknown",
    }
}

/// A parsed and validated fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// `proxy.latency`
    Latency {
        /// Name of the proxy.
        proxy: String,
        /// The delay that is added to each chunk of an answer.
        delay_us: u64,
        /// The delay varies by at most this much in either direction.
        jitter_us: u64,
    },
    /// `proxy.cut`: the proxy closes all open connections, and closes each new connection at once.
    Cut {
        /// Name of the proxy.
        proxy: String,
    },
    /// `proxy.reset`: the proxy aborts all open connections with a TCP reset. It accepts new
    /// connections, but resets them at once.
    Reset {
        /// Name of the proxy.
        proxy: String,
    },
    /// `proxy.blackhole`
    Blackhole {
        /// Name of the proxy.
        proxy: String,
    },
    /// `proxy.bandwidth`
    Bandwidth {
        /// Name of the proxy.
        proxy: String,
        /// Bytes per second.
        rate: u64,
    },
    /// `proxy.loss`: the proxy drops UDP packets in one direction. TCP data is not dropped, but
    /// waits until the fault ends.
    Loss {
        /// Name of the proxy.
        proxy: String,
        /// Whether requests are lost. Otherwise answers are.
        is_upstream: bool,
        /// The fraction of packets that is lost, in parts per million.
        ppm: u32,
    },
}

/// Why a fault specification is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FaultError {
    /// There is no fault kind with this name.
    #[error("unknown fault {0:?} (known: {known})", known = known_kinds())]
    Unknown(String),
    /// A parameter is missing, unknown or malformed: (parameter name, problem).
    #[error("{0}: {1}")]
    Parameter(String, String),
}

impl Fault {
    /// Parses and validates a specification.
    pub fn parse(spec: &FaultSpec) -> Result<Fault, FaultError> {
        let kind = kind(&spec.kind).ok_or_else(|| FaultError::Unknown(spec.kind.clone()))?;
        if let Some((name, message)) =
            check_params(kind, &spec.params, |_| false).into_iter().next()
        {
            return Err(FaultError::Parameter(name, message));
        }
        (kind.build)(&Params { kind, given: &spec.params })
    }

    /// The name of the proxy that the fault disturbs.
    pub fn proxy(&self) -> &str {
        match self {
            Fault::Latency { proxy, .. }
            | Fault::Cut { proxy }
            | Fault::Reset { proxy }
            | Fault::Blackhole { proxy }
            | Fault::Bandwidth { proxy, .. }
            | Fault::Loss { proxy, .. } => proxy,
        }
    }
}

/// Checks `params` against a kind of fault, and returns each problem as (parameter name, message).
/// A value is skipped if `is_unresolved` returns true for it, because such a value is known only
/// later.
pub(crate) fn check_params(
    kind: &FaultKind,
    params: &BTreeMap<String, String>,
    is_unresolved: impl Fn(&str) -> bool,
) -> Vec<(String, String)> {
    let mut problems = Vec::new();
    for name in params.keys().filter(|name| !kind.params.iter().any(|(known, ..)| known == name)) {
        let known: Vec<&str> = kind.params.iter().map(|(n, ..)| *n).collect();
        problems.push((
            name.clone(),
            format!("{} has no parameter {name:?} (it has: {})", kind.name, known.join(", ")),
        ));
    }
    for (name, ty, default) in kind.params {
        let problem = match params.get(*name) {
            Some(value) if is_unresolved(value) => None,
            Some(value) => ty.check(value).err(),
            None if default.is_some() => None,
            None => Some(format!("{} needs the parameter {name:?}", kind.name)),
        };
        problems.extend(problem.map(|message| ((*name).to_owned(), message)));
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec(kind: &str, params: &[(&str, &str)]) -> FaultSpec {
        FaultSpec {
            kind: kind.to_owned(),
            params: params.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect(),
            undo: 0,
        }
    }

    #[test]
    fn each_kind_builds_its_own_fault() {
        let proxy = "p".to_owned();
        let faults: Vec<Fault> = KINDS
            .iter()
            .map(|kind| {
                let params: Vec<(&str, &str)> = kind
                    .params
                    .iter()
                    .map(|(name, ty, _)| match ty {
                        ParamKind::Duration => (*name, "1s"),
                        ParamKind::Rate => (*name, "1KiB"),
                        ParamKind::Proxy => (*name, "p"),
                        ParamKind::Stream => (*name, DOWNSTREAM),
                        ParamKind::Percent => (*name, "50%"),
                    })
                    .collect();
                Fault::parse(&spec(kind.name, &params)).expect(kind.name)
            })
            .collect();
        let latency =
            Fault::Latency { proxy: proxy.clone(), delay_us: 1_000_000, jitter_us: 1_000_000 };
        let expected = [
            latency,
            Fault::Cut { proxy: proxy.clone() },
            Fault::Reset { proxy: proxy.clone() },
            Fault::Blackhole { proxy: proxy.clone() },
            Fault::Bandwidth { proxy: proxy.clone(), rate: 1_024 },
            Fault::Loss { proxy, is_upstream: false, ppm: 500_000 },
        ];
        assert_eq!(faults, expected);
    }

    #[test]
    fn invalid_faults_are_rejected_with_a_reason() {
        let latency = Fault::parse(&spec("proxy.latency", &[("proxy", "p"), ("delay", "300ms")]));
        assert_eq!(
            latency,
            Ok(Fault::Latency { proxy: "p".to_owned(), delay_us: 300_000, jitter_us: 0 })
        );
        type Case = (&'static str, &'static [(&'static str, &'static str)], &'static str);
        let cases: &[Case] = &[
            (
                "proxy.rest",
                &[],
                "unknown fault \"proxy.rest\" (known: proxy.latency, proxy.cut, proxy.reset, \
                 proxy.blackhole, proxy.bandwidth, proxy.loss)",
            ),
            (
                "proxy.loss",
                &[("proxy", "p"), ("stream", "up")],
                "stream: invalid stream \"up\": expected upstream or downstream",
            ),
            ("proxy.reset", &[], "proxy: proxy.reset needs the parameter \"proxy\""),
            (
                "proxy.latency",
                &[("proxy", "p"), ("delay", "fast")],
                "delay: invalid duration \"fast\": expected for example 300ms, 30s, 1h30m, 30d",
            ),
            (
                "proxy.reset",
                &[("proxy", "p"), ("delay", "1s")],
                "delay: proxy.reset has no parameter \"delay\" (it has: proxy)",
            ),
        ];
        for (kind, params, message) in cases {
            assert_eq!(Fault::parse(&spec(kind, params)).expect_err(kind).to_string(), *message);
        }
    }
}
