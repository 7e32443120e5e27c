//! Says whether a failed export is worth a retry, and what a person can do about it.
//!
//! The SDK returns only a text, so this module finds the status in it. A text that it does not know
//! leads to a retry. `tests/otlp/exports.py` checks the texts against real servers.

use std::time::Duration;

use opentelemetry_sdk::error::OTelSdkError;

use crate::endpoint::{Endpoint, GRPC_PORT, Protocol};

const HTTP_STATUS: &str = "with status code: ";
const GRPC_CODE: &str = "with gRPC code: ";
/// The pause after a gRPC response that can have a `RetryInfo`. The SDK obeys a delay only within
/// the timeout of one export, and does not pass it on. This is the longest delay that it accepts.
pub(crate) const THROTTLED_PAUSE: Duration = Duration::from_secs(30);

/// Whether the spans of a failed request are sent again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retry {
    /// The collector is away.
    Soon,
    /// The collector asks for fewer requests.
    Slowly,
    /// The collector itself has returned `UNAVAILABLE`, which is how gRPC requests a pause.
    AfterPause,
    /// gRPC has one code for a collector that is short of memory, and for too large a request.
    ForSomeTime,
    /// The OTLP specification forbids a retry.
    Never,
}

impl Retry {
    /// Whether the next request must wait for [`THROTTLED_PAUSE`].
    pub(crate) fn is_throttled(self) -> bool {
        matches!(self, Retry::AfterPause | Retry::ForSomeTime)
    }

    fn of(error: &str) -> Retry {
        if let Some((_, status)) = error.split_once(HTTP_STATUS) {
            return match status {
                "429" => Retry::Slowly,
                "502" | "503" | "504" => Retry::Soon,
                _ => Retry::Never,
            };
        }
        // If the connection failed, its error follows the code, and so no word below matches.
        match error.split_once(GRPC_CODE).map_or("", |(_, code)| code) {
            "Unavailable" => Retry::AfterPause,
            "ResourceExhausted" => Retry::ForSomeTime,
            "Unknown" | "InvalidArgument" | "NotFound" | "AlreadyExists" | "PermissionDenied"
            | "FailedPrecondition" | "Unimplemented" | "Internal" | "Unauthenticated" => {
                Retry::Never
            }
            _ => Retry::Soon,
        }
    }
}

/// A failed request.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) retry: Retry,
    /// The error, with a hint if the variables are a likely cause.
    pub(crate) message: String,
}

/// The mistakes that are possible with one endpoint: a part of the error, and the hint for it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Hints(Vec<(&'static str, &'static str)>);

impl Hints {
    pub(crate) fn of(endpoint: &Endpoint) -> Hints {
        let use_http = "if the collector speaks HTTP at this port, set \
             OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf";
        let use_grpc = "port 4317 is usually for gRPC: set OTEL_EXPORTER_OTLP_PROTOCOL=grpc, or \
             use port 4318";
        let add_path = "check the path: the endpoint of one signal is a whole URL, such as \
             http://collector:4318/v1/traces";
        let add_headers = "check the credentials in OTEL_EXPORTER_OTLP_HEADERS";
        let use_final = "redirects are not followed: use the collector's final URL, and check the \
             credentials in OTEL_EXPORTER_OTLP_HEADERS";
        let pass_login = "this stands for a web page, such as a login: check the endpoint, and the \
             credentials in OTEL_EXPORTER_OTLP_HEADERS";
        let mut hints = Vec::new();
        match endpoint.protocol {
            Protocol::Grpc => {
                let of_http = ["h2 protocol error", "http2 error", "Unimplemented", "HTTP/2"];
                hints.extend(of_http.map(|sign| (sign, use_http)));
                hints.push(("Unauthenticated", add_headers));
            }
            Protocol::Http => {
                hints.extend([("code: 404", add_path), ("code: 401", add_headers)]);
                hints.extend([("code: 30", use_final), ("code: 511", pass_login)]);
                if endpoint.port == Some(GRPC_PORT) {
                    hints.push(("", use_grpc));
                }
            }
        }
        Hints(hints)
    }

    pub(crate) fn explain(&self, error: &OTelSdkError) -> Failure {
        let text = match error {
            OTelSdkError::InternalFailure(text) => text.clone(),
            other => other.to_string(),
        };
        let retry = Retry::of(&text);
        match self.0.iter().find(|(sign, _)| text.contains(sign)) {
            Some((_, hint)) => Failure { retry, message: format!("{text} ({hint})") },
            None => Failure { retry, message: text },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_final_answer_of_the_collector_ends_the_retries() {
        let http = "HTTP export failed with status code: ";
        let grpc = "TonicTracesClient export failed with gRPC code: ";
        for (start, end, retry) in [
            ("HTTP export failed: network error", "", Retry::Soon),
            (http, "503", Retry::Soon),
            (http, "429", Retry::Slowly),
            (http, "400", Retry::Never),
            (grpc, "Unavailable", Retry::AfterPause),
            (grpc, "Unavailable: transport error: tcp connect error", Retry::Soon),
            (grpc, "Unknown: transport error: connection reset", Retry::Soon),
            (grpc, "Unknown", Retry::Never),
            (grpc, "ResourceExhausted", Retry::ForSomeTime),
            (grpc, "InvalidArgument", Retry::Never),
        ] {
            assert_eq!(Retry::of(&format!("{start}{end}")), retry, "{start}{end}");
        }
    }

    #[test]
    fn likely_mistake_gets_a_hint() {
        for (protocol, port, error, hint) in [
            (Protocol::Grpc, 80, "h2 protocol error: http2 error", Some("=http/protobuf")),
            (Protocol::Grpc, 80, "tcp connect error", None),
            (Protocol::Http, 4317, "network error", Some("=grpc")),
            (Protocol::Http, 4318, "network error", None),
            (Protocol::Http, 4318, "failed with status code: 404", Some("/v1/traces")),
            (Protocol::Http, 4318, "failed with status code: 302", Some("final URL")),
            (Protocol::Http, 4318, "failed with status code: 511", Some("login")),
        ] {
            let endpoint = Endpoint { protocol, port: Some(port), url: String::new() };

            let failure =
                Hints::of(&endpoint).explain(&OTelSdkError::InternalFailure(error.into()));

            let is_right = hint.map_or(failure.message == error, |h| failure.message.contains(h));
            assert!(is_right, "{failure:?}");
        }
    }
}
