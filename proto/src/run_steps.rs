//! The parts of a run: the phases that take its time, and the steps in which it can fail.

use crate::v1::Reason;

/// The phases of a run for which the history stores a duration. The phase `starttls` counts as
/// `tls`. The history adds the time of all other phases, such as `request` and `rtt`, to
/// `first_byte`.
pub const PHASES: [&str; 5] = ["resolve", "connect", "tls", "first_byte", "transfer"];

/// The step in which a run failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunStep {
    /// The job of a push check.
    Job,
    /// A name lookup.
    Dns,
    /// Opening a TCP connection.
    Connect,
    /// Any step that uses the connection, which broke.
    Connection,
    /// Asking the server to begin TLS.
    StartTls,
    /// The TLS handshake, and the checks of the certificate.
    Tls,
    /// Echo requests.
    Ping,
    /// A gRPC call.
    Grpc,
    /// The upgrade to WebSocket.
    WebSocket,
    /// Sending the request.
    Request,
    /// Waiting for the answer.
    Response,
    /// Reading and checking the body.
    Body,
    /// A step of a journey.
    Journey,
    /// The command of a runner.
    Command,
    /// The registration of a domain.
    Registration,
}

impl Reason {
    /// The step that this reason names. The first word of its label then stands for the step.
    pub fn step(self) -> Option<RunStep> {
        use Reason::*;
        match self {
            JobFailed | JobSilent | JobUnfinished => Some(RunStep::Job),
            DnsTimeout | DnsNxdomain | DnsServfail | DnsRefused | DnsError | DnsNoAddress
            | DnsRcodeMismatch | DnsAnswerMismatch | DnsMalformed | DnsFlagsMismatch
            | DnsTtlMismatch | DnsSerialMismatch | DnsTooLarge | DnsAliasLoop | DnssecBogus
            | DnssecInsecure | DnsUnsolicited => Some(RunStep::Dns),
            ConnectTimeout | ConnectRefused | ConnectUnreachable | ConnectError => {
                Some(RunStep::Connect)
            }
            ConnectionReset | ConnectionClosed => Some(RunStep::Connection),
            StarttlsRefused => Some(RunStep::StartTls),
            TlsExpired | TlsUntrusted | TlsNameMismatch | TlsHandshake | TlsTimeout
            | TlsExpiresSoon | TlsPinMismatch | TlsRevoked | TlsNotStapled => Some(RunStep::Tls),
            IcmpNoReply | IcmpUnreachable | IcmpTtlExceeded | IcmpLoss | IcmpRtt | IcmpJitter
            | IcmpDuplicate | IcmpReordered | IcmpTooBig => Some(RunStep::Ping),
            GrpcStatus | GrpcNotServing => Some(RunStep::Grpc),
            WebsocketRefused => Some(RunStep::WebSocket),
            JourneyFailed | JourneyTimeout => Some(RunStep::Journey),
            CommandFailed | CommandTimeout | CommandUnknown => Some(RunStep::Command),
            DomainExpired | DomainOnHold | DomainNotRegistered | RegistrationUnknown => {
                Some(RunStep::Registration)
            }
            RequestTimeout => Some(RunStep::Request),
            ResponseTimeout => Some(RunStep::Response),
            TransferTimeout | BodyMismatch | BodyTooLarge => Some(RunStep::Body),
            Good | ProtocolError | StatusMismatch | HeaderMismatch | RedirectLimit
            | ExpectMismatch | Reachable | TooSlow | ProxyError | AuthError
            | DecompressedTooLarge | RedirectLoop | VersionMismatch | CaptureMissing
            | HeadersTooLarge | Oddity | NoPermission | AddressForbidden | SecretMissing
            | ProberError | ProberOff | ProberLost | ProberSick | Overloaded | AssignedLate
            | SpoolDropped | SpoolReplaced | Unsupported | NotListening | NeverWorked
            | RunnerError | RunnerRefused => None,
        }
    }
}
