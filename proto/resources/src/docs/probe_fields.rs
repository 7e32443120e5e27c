//! The documentation of the probe fields that several protocols share.

use super::row::Row;

/// Documents the YAML fields for a probe's schedule, network options, targets and alerts.
pub(super) const FIELDS: &[Row] = &[
    (
        "probe",
        "object",
        "",
        "Checks targets: what to check, how often, from where, and what counts as good.",
    ),
    (
        "probe.spec.interval",
        "duration",
        "30s",
        "Time between two runs on one prober; 100ms to 24h.",
    ),
    (
        "probe.spec.timeout",
        "duration",
        "min(10s, interval)",
        "A run that takes longer is bad; at most the interval.",
    ),
    (
        "probe.spec.attemptTimeout",
        "duration",
        "timeout",
        "Timeout of a single attempt, so that time is left for retries.",
    ),
    (
        "probe.spec.retries",
        "integer",
        "0",
        "Number of immediate retries after a failed attempt; the run is bad if all attempts fail.",
    ),
    (
        "probe.spec.invert",
        "boolean",
        "false",
        "The run is good if the target cannot be reached, for example to check a firewall.",
    ),
    (
        "probe.spec.maxDuration",
        "object",
        "",
        "Maximum duration of a good run. Either one duration, or limits for phases: {total, \
         resolve, connect, tls, firstByte, transfer, ...}.",
    ),
    (
        "probe.spec.family",
        "string",
        "any",
        "Address family: any (Happy Eyeballs, RFC 8305), 4, 6, prefer4, prefer6, or both (IPv4 and \
         IPv6 are probed separately, and both must be good).",
    ),
    (
        "probe.spec.attemptDelay",
        "duration",
        "250ms",
        "How long to wait for a connection before the next address is tried in parallel; 10ms to \
         2s.",
    ),
    (
        "probe.spec.source",
        "object",
        "",
        "Source address and network interface on the prober's host.",
    ),
    (
        "probe.spec.source.address",
        "string",
        "",
        "An IP address of the prober's host. It also selects the address family.",
    ),
    (
        "probe.spec.source.interface",
        "string",
        "",
        "A network interface of the prober's host, such as eth0.",
    ),
    ("probe.spec.resolver", "object", "the host's", "DNS servers that resolve the target's name."),
    (
        "probe.spec.resolver.servers",
        "array",
        "",
        "Servers as udp://10.0.0.53 (TCP for truncated answers), tcp://10.0.0.53, \
         tls://1.1.1.1#NAME or https://1.1.1.1/dns-query#NAME, where NAME is the name in the \
         server's certificate.",
    ),
    (
        "probe.spec.resolver.ca",
        "string",
        "",
        "Additional certificate authorities for tls:// and https:// servers, in PEM.",
    ),
    (
        "probe.spec.hosts",
        "object",
        "",
        "Fixed addresses as NAME: ADDRESS, as in a hosts file. These names are not resolved.",
    ),
    (
        "probe.spec.target",
        "string",
        "",
        "The target, if there is only one: a URL, host or host:port. Other fields can refer to it \
         as $(target.address).",
    ),
    ("probe.spec.targets", "object", "", "Several targets. Each of them is a separate check."),
    (
        "probe.spec.targets.static",
        "array",
        "",
        "A list of {address, key, labels}. The key identifies the check; by default it is the \
         address.",
    ),
    (
        "probe.spec.targets.httpSD",
        "object",
        "",
        "Discovers targets over HTTP. The answer has the format of Prometheus' http_sd: [{targets: \
         [host:port], labels: {}}], in JSON or YAML.",
    ),
    ("probe.spec.targets.httpSD.url", "string", "", "URL of the list."),
    (
        "probe.spec.targets.httpSD.refresh",
        "duration",
        "60s",
        "How often the list is fetched; 5s to 24h.",
    ),
    (
        "probe.spec.targets.httpSD.auth",
        "object",
        "",
        "{bearer: {secretRef: NAME}} or {basic: {username, password: {secretRef: NAME}}}. The \
         secrets are stored on the coordinators' hosts.",
    ),
    ("probe.spec.targets.httpSD.ca", "string", "", "Additional certificate authorities, in PEM."),
    (
        "probe.spec.targets.fileSD",
        "object",
        "",
        "Discovers targets in files on every coordinator's host, in the format of Prometheus' \
         file_sd.",
    ),
    (
        "probe.spec.targets.fileSD.files",
        "array",
        "",
        "Names of files in the coordinators' targetsDir that end in .json, .yml or .yaml; * \
         matches any text.",
    ),
    ("probe.spec.targets.fileSD.refresh", "duration", "10s", "How often the files are read."),
    (
        "probe.spec.targets.dnsSRV",
        "object",
        "",
        "Discovers targets in DNS. Each SRV record (RFC 2782) is a target, as host:port.",
    ),
    (
        "probe.spec.targets.dnsSRV.names",
        "array",
        "",
        "Names of SRV records, such as _http._tcp.example.com.",
    ),
    (
        "probe.spec.targets.dnsSRV.servers",
        "array",
        "the coordinator's resolver",
        "DNS servers to query: udp://10.0.0.53 (TCP for truncated answers) or tcp://10.0.0.53.",
    ),
    ("probe.spec.targets.dnsSRV.refresh", "duration", "60s", "How often the records are queried."),
    (
        "probe.spec.targets.kubernetes",
        "object",
        "",
        "Discovers targets in Kubernetes. Needs a build with the cargo feature kubernetes.",
    ),
    (
        "probe.spec.targets.kubernetes.role",
        "string",
        "",
        "service (each port of each Service is a target) or ingress (each host and path of each \
         Ingress is a target).",
    ),
    ("probe.spec.targets.kubernetes.namespaces", "array", "all", "Kubernetes namespaces to list."),
    (
        "probe.spec.targets.kubernetes.selector",
        "string",
        "",
        "Kubernetes label selector, such as app=shop,tier!=test.",
    ),
    (
        "probe.spec.targets.kubernetes.apiServer",
        "string",
        "the coordinator's own cluster",
        "URL of another API server; token and ca apply to this server.",
    ),
    (
        "probe.spec.targets.kubernetes.token",
        "object",
        "",
        "{secretRef: NAME} of a bearer token for apiServer.",
    ),
    (
        "probe.spec.targets.kubernetes.ca",
        "string",
        "",
        "Certificate authorities of apiServer, in PEM.",
    ),
    (
        "probe.spec.targets.kubernetes.refresh",
        "duration",
        "60s",
        "How often the objects are listed.",
    ),
    (
        "probe.spec.targets.key",
        "string",
        "$(target.address)",
        "Template of the key that identifies a discovered target. It may contain labels that begin \
         with __.",
    ),
    (
        "probe.spec.targets.labels",
        "array",
        "all without a leading __",
        "Labels that discovered targets keep. Other fields can refer only to these.",
    ),
    (
        "probe.spec.targets.max",
        "integer",
        "1000",
        "Maximum number of discovered targets, up to 10000. If more are found, the discovery \
         fails and the previous targets stay.",
    ),
    (
        "probe.spec.alerts",
        "array",
        "",
        "Alerts that need no SLO. Each item has one condition: downFor, certificateExpiresWithin \
         or slowerThan. Each target has alerts of its own.",
    ),
    (
        "probe.spec.alerts.downFor",
        "duration",
        "",
        "Alerts when the target has been down for this time, counted from the first failed run.",
    ),
    (
        "probe.spec.alerts.certificateExpiresWithin",
        "duration",
        "",
        "Alerts when a certificate of the target's chain expires within this time, such as 14d.",
    ),
    (
        "probe.spec.alerts.slowerThan",
        "duration",
        "",
        "Alerts when too many good runs take longer than this.",
    ),
    (
        "probe.spec.alerts.percentile",
        "number",
        "95",
        "For slowerThan: the share of runs, in percent, that must not take longer.",
    ),
    (
        "probe.spec.alerts.for",
        "duration",
        "10m",
        "For slowerThan: the time over which the runs are counted; at least two intervals.",
    ),
    (
        "probe.spec.alerts.severity",
        "string",
        "page for downFor, otherwise ticket",
        "Any word that your routes use, such as critical.",
    ),
    (
        "probe.spec.alerts.name",
        "string",
        "down, certificate or slow",
        "Name of the alert: `probity alert explain PROBE/NAME`. \
         Required if two alerts have the same kind of condition.",
    ),
];

/// Which probers run a probe, and how their results are combined.
pub(super) const PLACEMENT_FIELDS: &[Row] = &[
    ("probe.spec.placement", "object", "", "Selects the probers that run the probe."),
    (
        "probe.spec.placement.selector",
        "object",
        "",
        "Labels of suitable probers, as matchLabels. Without it, all probers are suitable.",
    ),
    (
        "probe.spec.placement.count",
        "integer",
        "3, or all if there are fewer",
        "How many probers run the probe: a number, or all.",
    ),
    (
        "probe.spec.placement.spreadBy",
        "string",
        "zone",
        "A prober label. The chosen probers are spread over as many of its values as possible.",
    ),
    ("probe.spec.verdict", "object", "", "When a check counts as down or up."),
    (
        "probe.spec.verdict.quorum",
        "integer",
        "2 (1 if count is 1)",
        "How many probers must report the check as down.",
    ),
    (
        "probe.spec.verdict.downAfter",
        "integer",
        "2",
        "Consecutive bad runs after which a prober reports the check as down.",
    ),
    (
        "probe.spec.verdict.recoverAfter",
        "integer",
        "2",
        "Consecutive good runs after which a prober reports the check as up.",
    ),
];

/// The documentation of the TLS options. A probe accepts the same options in several YAML fields,
/// such as `probe.spec.http.tls`. `TLS_PATHS` lists those fields.
pub(super) const TLS_FIELDS: &[Row] = &[
    ("serverName", "string", "the target's host", "Name to request (SNI) and to verify."),
    ("ca", "string", "", "Additional certificate authorities, in PEM."),
    (
        "clientCertificate",
        "object",
        "",
        "{secretRef: NAME} of the client certificate chain in PEM. It may also contain the key.",
    ),
    (
        "clientKey",
        "object",
        "",
        "{secretRef: NAME} of the client key in PEM, unless clientCertificate contains it.",
    ),
    ("minVersion", "string", "'1.2'", "Lowest TLS version to accept: '1.2' or '1.3'."),
    ("maxVersion", "string", "'1.3'", "Highest TLS version to offer: '1.2' or '1.3'."),
    (
        "minDays",
        "integer",
        "0, or 14 for the kind tls",
        "Minimum remaining validity of every certificate in the chain, in days.",
    ),
    (
        "pins",
        "array",
        "",
        "Public keys (SPKI) as sha256/BASE64. The chain must contain at least one of them.",
    ),
    (
        "requireStaple",
        "boolean",
        "false",
        "The server must staple a valid OCSP response: about this certificate, signed by its \
         issuer, and current. A stapled response with the status revoked is bad in any case.",
    ),
    ("skipVerify", "boolean", "false", "Accept any certificate. Every result mentions this."),
];

/// The YAML fields of a probe that contain TLS options.
pub(super) const TLS_PATHS: [&str; 6] = [
    "probe.spec.http.tls",
    "probe.spec.tcp.tls",
    "probe.spec.tls",
    "probe.spec.dns.tls",
    "probe.spec.grpc.tls",
    "probe.spec.websocket.tls",
];
