//! The kinds of probe, and what code without I/O knows of each.
//!
//! Each kind has a file that implements [`Description`] for its message, and a row in the table
//! below. The parser, the core and the commands ask the description, and do not list the kinds.
//! `prober/src/kinds/` has the code that runs them.
//!
//! Some options of a probe need more than a field:
//!
//! - One that can contact a second host, as a redirect can, belongs in `second_host_option` and
//!   `tls_use`.
//! - One that can contain `$(target.address)` belongs in `templates`.
//! - One that can contain `$(captures.NAME)` belongs in `texts` of
//!   `common/resources/src/kinds/probe/http_request.rs`.
//! - One that can contain `$(secrets.NAME)` belongs in `sent_texts` and `secret_fields`, and is
//!   sent through `fill` of `prober/src/run/insert.rs`.

mod browser;
mod command;
mod description;
mod dns;
mod domain;
mod grpc;
mod http;
mod icmp;
mod push;
mod tcp;
mod tls;
mod udp;
mod websocket;

use std::fmt;

use crate::v1::check_kind::Kind;
use crate::v1::*;
pub use description::{
    Address, Description, Drill, Facts, Form, PortProtocol, Suggestion, Template, TlsUse,
};

macro_rules! probe_kinds {
    ($($kind:ident: $key:literal, $check:ident;)+) => {
        /// A kind of probe, without its options.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum ProbeKind {$(
            #[doc = concat!("The options are a [`", stringify!($check), "`].")]
            $kind,
        )+}

        impl ProbeKind {
            /// All kinds, in the order in which messages and capabilities list them.
            pub const ALL: [ProbeKind; [$($key),+].len()] = [$(ProbeKind::$kind),+];

            /// The key of the kind in a probe's `spec`, such as `http`.
            pub const fn key(self) -> &'static str {
                match self { $(ProbeKind::$kind => $key,)+ }
            }

            /// The capability by which a prober announces the kind.
            const fn capability(self) -> &'static str {
                match self { $(ProbeKind::$kind => concat!("probe/", $key),)+ }
            }

            /// What holds for all probes of the kind.
            pub fn facts(self) -> Facts {
                match self { $(ProbeKind::$kind => $check::facts(),)+ }
            }
        }

        impl Kind {
            /// The kind without its options.
            pub fn probe_kind(&self) -> ProbeKind {
                match self { $(Kind::$kind(_) => ProbeKind::$kind,)+ }
            }

            /// What follows from the kind and its options.
            pub fn description(&self) -> &dyn Description {
                match self { $(Kind::$kind(check) => check,)+ }
            }

            /// See [`Description::templates`].
            pub fn templates(&mut self) -> Vec<Template<'_>> {
                match self { $(Kind::$kind(check) => check.templates(),)+ }
            }
        }
    };
}

probe_kinds! {
    Http: "http", HttpCheck;
    Tcp: "tcp", TcpCheck;
    Dns: "dns", DnsCheck;
    Icmp: "icmp", IcmpCheck;
    Tls: "tls", TlsCheck;
    Udp: "udp", UdpCheck;
    Grpc: "grpc", GrpcCheck;
    Websocket: "websocket", WebSocketCheck;
    Push: "push", PushCheck;
    Command: "command", CommandCheck;
    Browser: "browser", BrowserCheck;
    Domain: "domain", DomainCheck;
}

impl ProbeKind {
    /// The capability without which a prober gets no check of the kind. An older prober would only
    /// miss its runs.
    pub fn needed_capability(self) -> Option<&'static str> {
        use ProbeKind::*;
        // Every prober knows these kinds, so this list never grows.
        let is_known_to_all =
            matches!(self, Http | Tcp | Dns | Icmp | Tls | Udp | Grpc | Websocket);
        if is_known_to_all || !self.facts().runs_in_prober {
            return None;
        }
        Some(self.capability())
    }
}

impl fmt::Display for ProbeKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.key())
    }
}

impl Kind {
    /// The word for the kind in lists, metrics and spans: its key, or `trace`.
    pub fn label(&self) -> &'static str {
        if matches!(self, Kind::Icmp(check) if check.only_traces()) {
            return "trace";
        }
        self.probe_kind().key()
    }

    /// Whether a check of this kind can get a second look.
    pub fn has_looks(&self) -> bool {
        use ProbeKind::*;
        match self.probe_kind() {
            Http | Tls | Tcp | Grpc | Websocket | Dns => true,
            Icmp => self.label() != "trace",
            Udp | Push | Command | Browser | Domain => false,
        }
    }

    /// Whether a check can have extra runs. `secondLook: full` declares a request harmless.
    pub fn allows_extra_runs(&self, look: crate::v1::LookMode) -> bool {
        !matches!(self, Kind::Push(_))
            && (self.is_safe_to_repeat() || look == crate::v1::LookMode::Full)
    }

    /// Whether a run can be sent again without harm. Fetching an OAuth token does not count.
    pub fn is_safe_to_repeat(&self) -> bool {
        let Kind::Http(check) = self else { return !self.description().drill().changes_target };
        let is_safe = |method: &str| matches!(method, "GET" | "HEAD" | "OPTIONS");
        if check.steps.is_empty() {
            return is_safe(&check.method);
        }
        check.steps.iter().all(|step| is_safe(&step.method))
    }
}
