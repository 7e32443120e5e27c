//! The documentation of all fields of resources. One table is the source of `probity explain` and
//! of the JSON Schema.

use std::borrow::Cow;
use std::fmt;

use probity_proto::docs::{FieldRow, REQUIRED};
use serde_json::{Map, Value, json};

/// All fields except TLS options: path, type, default and text.
const FIELDS: &[(&str, &str, &str, &str)] = &[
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
        "How often a failed run is repeated at once; the run is bad if all attempts fail.",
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
        "URL of another API server; token and ca belong to it.",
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
        "Maximum number of discovered targets, up to 10000. With more, the discovery fails and the \
         previous targets stay.",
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
        "Name of the alert: `probity alert explain PROBE/NAME`. Needed for two alerts of one kind.",
    ),
    ("probe.spec.http", "object", "", "An HTTP(S) request, or several requests in order."),
    ("probe.spec.http.url", "string", "$(target.address)", "URL of the request."),
    (
        "probe.spec.http.method",
        "string",
        "GET, or POST with a body",
        "GET, HEAD, POST, PUT, PATCH, DELETE or OPTIONS.",
    ),
    ("probe.spec.http.headers", "object", "", "Headers to send, as NAME: VALUE."),
    (
        "probe.spec.http.body",
        "string",
        "",
        "Body to send. Only one of body, form, json and bodyFile can be used.",
    ),
    (
        "probe.spec.http.form",
        "object",
        "",
        "Form fields to send, as NAME: VALUE, encoded as application/x-www-form-urlencoded.",
    ),
    ("probe.spec.http.json", "object", "", "Any YAML value, which is sent as JSON."),
    (
        "probe.spec.http.bodyFile",
        "object",
        "",
        "{secretRef: NAME}: a file in the prober's secrets directory, whose content is sent \
         unchanged.",
    ),
    ("probe.spec.http.auth", "object", "", "Authentication: one of bearer, basic and oauth2."),
    ("probe.spec.http.auth.bearer", "object", "", "{secretRef: NAME} of a token."),
    ("probe.spec.http.auth.basic", "object", "", "{username, password: {secretRef: NAME}}."),
    (
        "probe.spec.http.auth.oauth2",
        "object",
        "",
        "Client credentials (RFC 6749): {tokenUrl, clientId, clientSecret: {secretRef: NAME}, \
         scopes, parameters}. Tokens are cached.",
    ),
    ("probe.spec.http.expect", "object", "", "Requirements for a good answer."),
    (
        "probe.spec.http.expect.status",
        "array",
        "[2xx]",
        "Accepted statuses, as 200, 2xx or 200-204.",
    ),
    (
        "probe.spec.http.expect.headers",
        "array",
        "",
        "A list of header names, each with one of equals, matches, notMatches, present: true or \
         absent: true. Can also check the location of a redirect.",
    ),
    (
        "probe.spec.http.expect.body",
        "array",
        "",
        "A list of checks, each with one of contains, notContains, matches, notMatches, schema \
         (JSON Schema), sha256 or jsonPath (RFC 9535). jsonPath needs one of equals, notEquals, \
         below, atMost, above, atLeast, matches, exists or count.",
    ),
    (
        "probe.spec.http.expect.size",
        "object",
        "",
        "Size of the decoded body in bytes, as {min, max}.",
    ),
    (
        "probe.spec.http.expect.version",
        "array",
        "any",
        "Accepted HTTP versions: '1.0', '1.1', '2', '3'.",
    ),
    (
        "probe.spec.http.followRedirects",
        "integer",
        "0",
        "How many redirects are followed. With 0, a redirect is an answer like any other. \
         Credentials are sent only to the first host.",
    ),
    (
        "probe.spec.http.requests",
        "array",
        "",
        "Several requests in order, instead of a single one. Each has a name, the fields of a \
         request, and capture. In url, headers, body, form and json, $(captures.NAME) refers to a \
         value that an earlier request captured.",
    ),
    (
        "probe.spec.http.requests.capture",
        "object",
        "",
        "Values to capture, as NAME: {jsonPath}, {header}, {header, matches} or {matches}. With \
         matches, the value is the first capture group, or else the whole match.",
    ),
    (
        "probe.spec.http.version",
        "string",
        "auto",
        "auto (2 if the server offers it by ALPN, otherwise 1.1), 1.1, 2 (without TLS: by prior \
         knowledge) or 3 (QUIC straight to the target).",
    ),
    (
        "probe.spec.http.reuse",
        "boolean",
        "false",
        "Reuse connections for later requests and runs. A run on a reused connection has no phases \
         resolve, connect and tls.",
    ),
    (
        "probe.spec.http.proxy",
        "object",
        "",
        "Proxy to use: {url: http://host:port or socks5://host:port, username, password: \
         {secretRef: NAME}}. The proxy resolves names.",
    ),
    (
        "probe.spec.http.compression",
        "array",
        "",
        "Content codings to request and decode: gzip, br, zstd, deflate.",
    ),
    (
        "probe.spec.http.maxBodyBytes",
        "size",
        "1MiB",
        "Maximum size of the received body, up to 100MiB. A larger body is bad.",
    ),
    (
        "probe.spec.http.maxDecompressedBytes",
        "size",
        "10MiB",
        "Maximum size of the decoded body. A larger body is bad.",
    ),
    ("probe.spec.http.tls", "object", "", "TLS options: how the server is verified."),
    ("probe.spec.tcp", "object", "", "A TCP connection, optionally with TLS and a dialogue."),
    ("probe.spec.tcp.address", "string", "$(target.address)", "host:port."),
    (
        "probe.spec.tcp.tls",
        "object",
        "",
        "TLS options. If present, even empty, the connection uses TLS.",
    ),
    (
        "probe.spec.tcp.starttls",
        "string",
        "",
        "Start in plain text and switch to TLS with this protocol: smtp, imap, pop3, ftp, ldap or \
         postgres.",
    ),
    ("probe.spec.tcp.send", "string", "", "Text to send after connecting."),
    (
        "probe.spec.tcp.expect",
        "string",
        "",
        "Regular expression that the received data must match.",
    ),
    (
        "probe.spec.tcp.dialogue",
        "array",
        "",
        "Steps instead of send and expect, each with one of {send}, {expect} or {startTls: true}. \
         Later steps can use named groups of expect as $(captures.NAME).",
    ),
    (
        "probe.spec.tcp.lines",
        "array",
        "",
        "A dialogue line by line, instead of send and expect. Each step has {expect, send, \
         startTls}. Lines are skipped until one matches expect. Then send is sent with a line \
         feed; it may contain groups of the matched line as ${1} or ${name}. startTls: true \
         continues with TLS.",
    ),
    (
        "probe.spec.tls",
        "object",
        "",
        "A certificate watch: completes a TLS handshake and checks the server's certificates.",
    ),
    ("probe.spec.tls.address", "string", "$(target.address)", "host:port."),
    ("probe.spec.tls.starttls", "string", "", "Start in plain text, as with tcp.starttls."),
    (
        "probe.spec.dns",
        "object",
        "",
        "A DNS query to a given server, or to the resolver of the prober's host.",
    ),
    (
        "probe.spec.dns.server",
        "string",
        "$(target.address)",
        "host or host:port of the server. With system, the resolver of the prober's host is \
         queried, and the target can be the name.",
    ),
    (
        "probe.spec.dns.name",
        "string",
        "$(target.address) if a server is given",
        "The name to query.",
    ),
    (
        "probe.spec.dns.type",
        "string",
        "A",
        "Record type by name (A, HTTPS, ...) or number (65, TYPE65).",
    ),
    ("probe.spec.dns.class", "string", "IN", "IN, CH, HS, NONE, ANY or a number."),
    (
        "probe.spec.dns.transport",
        "string",
        "udp",
        "udp (TCP for truncated answers), tcp, tls (RFC 7858) or https (RFC 8484).",
    ),
    ("probe.spec.dns.path", "string", "/dns-query", "URL path for the https transport."),
    ("probe.spec.dns.tls", "object", "", "TLS options for the tls and https transports."),
    ("probe.spec.dns.recursion", "boolean", "true", "Ask the server for recursion (the RD bit)."),
    (
        "probe.spec.dns.checkingDisabled",
        "boolean",
        "false",
        "Ask the server not to validate DNSSEC (the CD bit).",
    ),
    ("probe.spec.dns.edns", "object", "", "EDNS(0) options (RFC 6891), or none to disable EDNS."),
    (
        "probe.spec.dns.edns.size",
        "integer",
        "1232",
        "Maximum size of an answer over UDP in bytes, at least 512.",
    ),
    (
        "probe.spec.dns.edns.dnssecOk",
        "boolean",
        "false",
        "Ask for DNSSEC signatures in the answer (the DO bit).",
    ),
    (
        "probe.spec.dns.dnssec",
        "object",
        "",
        "Validates the answer on the prober (RFC 4035). This needs further queries to the same \
         server, which must answer for the whole chain.",
    ),
    (
        "probe.spec.dns.dnssec.validate",
        "boolean",
        "true",
        "An answer that is invalid or not signed makes the run bad.",
    ),
    (
        "probe.spec.dns.dnssec.anchors",
        "array",
        "the root's keys",
        "Trust anchors to use instead, each as: ZONE DNSKEY FLAGS 3 ALGORITHM BASE64.",
    ),
    ("probe.spec.dns.expect", "object", "", "Requirements for a good answer."),
    (
        "probe.spec.dns.expect.rcodes",
        "array",
        "[NOERROR]",
        "Accepted response codes, by name or number.",
    ),
    (
        "probe.spec.dns.expect.flags",
        "object",
        "",
        "Required flags: aa, tc, rd, ra, ad and cd, each true or false.",
    ),
    ("probe.spec.dns.expect.minAnswers", "integer", "0", "Minimum number of answers."),
    (
        "probe.spec.dns.expect.answers",
        "array",
        "",
        "Records that must be among the answers, in the format of dig.",
    ),
    (
        "probe.spec.dns.expect.answer",
        "object",
        "",
        "Requirements for the answer section: minCount, maxCount, equals, contains, matches, \
         notMatches, ttl: {min, max}.",
    ),
    (
        "probe.spec.dns.expect.authority",
        "object",
        "",
        "Requirements for the authority section, as for answer.",
    ),
    (
        "probe.spec.dns.expect.additional",
        "object",
        "",
        "Requirements for the additional section, as for answer. The OPT record is ignored.",
    ),
    ("probe.spec.dns.expect.maxSize", "integer", "", "Maximum size of the whole answer in bytes."),
    (
        "probe.spec.dns.expect.sameSerialAs",
        "array",
        "",
        "Further servers whose SOA serial for the name must be the same.",
    ),
    ("probe.spec.icmp", "object", "", "Echo requests (ping)."),
    ("probe.spec.icmp.host", "string", "$(target.address)", "Name or address of the host."),
    ("probe.spec.icmp.count", "integer", "1", "Echo requests per run, at most 1000."),
    ("probe.spec.icmp.packetInterval", "duration", "200ms", "Time between two echo requests."),
    ("probe.spec.icmp.payloadSize", "integer", "56", "Size of the payload in bytes; 16 to 9000."),
    (
        "probe.spec.icmp.dontFragment",
        "boolean",
        "false",
        "Forbid fragmentation of the packets. Together with payloadSize this finds the MTU of a \
         path: the payload is MTU - 28 with IPv4, and MTU - 48 with IPv6.",
    ),
    (
        "probe.spec.icmp.tos",
        "integer",
        "0",
        "Type of service (IPv4) or traffic class (IPv6); 0 to 255.",
    ),
    (
        "probe.spec.icmp.dscp",
        "string",
        "",
        "The upper six bits of tos, instead of tos: 0 to 63, cs0 to cs7, af11 to af43, ef, va or \
         le.",
    ),
    (
        "probe.spec.icmp.maxRtt",
        "object",
        "",
        "Limits on the round trips of a run: min, mean, p95, max.",
    ),
    ("probe.spec.icmp.maxRtt.min", "duration", "", "Limit on the shortest round trip."),
    ("probe.spec.icmp.maxRtt.mean", "duration", "", "Limit on the mean round trip."),
    ("probe.spec.icmp.maxRtt.p95", "duration", "", "Limit on the 95th percentile (nearest rank)."),
    ("probe.spec.icmp.maxRtt.max", "duration", "", "Limit on the longest round trip."),
    ("probe.spec.icmp.maxJitter", "duration", "", "Limit on the interarrival jitter (RFC 3550)."),
    (
        "probe.spec.icmp.trace",
        "boolean",
        "false",
        "Trace the path once when a check starts to fail. Either true, or {protocol, port, \
         maxHops, queries, wait}.",
    ),
    (
        "probe.spec.icmp.trace.protocol",
        "string",
        "icmp",
        "Protocol of the trace: icmp, udp or tcp.",
    ),
    (
        "probe.spec.icmp.trace.port",
        "integer",
        "443 for tcp, 33434 for udp",
        "Destination port. With udp, each packet uses another port, and this is the first one.",
    ),
    ("probe.spec.icmp.trace.maxHops", "integer", "30", "Maximum number of hops, up to 64."),
    ("probe.spec.icmp.trace.queries", "integer", "3", "Packets per hop, at most 8."),
    (
        "probe.spec.icmp.trace.wait",
        "duration",
        "1s",
        "How long to wait for answers. Five hops are probed at the same time.",
    ),
    (
        "probe.spec.icmp.noDuplicates",
        "boolean",
        "false",
        "A duplicate reply makes the run bad. The run waits one packetInterval after the last \
         reply for duplicates.",
    ),
    (
        "probe.spec.icmp.noReordering",
        "boolean",
        "false",
        "A reply that arrives after the reply to a later request makes the run bad (RFC 4737).",
    ),
    ("probe.spec.icmp.ttl", "integer", "64", "Time to live (IPv4) or hop limit (IPv6)."),
    (
        "probe.spec.icmp.maxLoss",
        "percent",
        "0%",
        "Maximum loss. A run that loses more packets is bad.",
    ),
    ("probe.spec.udp", "object", "", "Sends a datagram and waits for an answer."),
    ("probe.spec.udp.address", "string", "$(target.address)", "host:port."),
    ("probe.spec.udp.send", "string", "", "Text to send. Without it, the datagram is empty."),
    (
        "probe.spec.udp.sendHex",
        "string",
        "",
        "Bytes to send instead of send, as hexadecimal digits.",
    ),
    (
        "probe.spec.udp.expect",
        "string",
        "",
        "Regular expression that an answer must match. Other answers are ignored. Without it, any \
         answer is good.",
    ),
    (
        "probe.spec.grpc",
        "object",
        "",
        "Calls grpc.health.v1.Health/Check. The remaining time of the run is the deadline of the \
         call.",
    ),
    ("probe.spec.grpc.address", "string", "$(target.address)", "host:port."),
    (
        "probe.spec.grpc.service",
        "string",
        "",
        "Name of the service to check. Without it, the server as a whole is checked.",
    ),
    (
        "probe.spec.grpc.metadata",
        "object",
        "",
        "Metadata to send: names, each with a text or {secretRef, prefix}.",
    ),
    (
        "probe.spec.grpc.tls",
        "object",
        "",
        "TLS options. If present, even empty, the connection uses TLS.",
    ),
    ("probe.spec.grpc.expect", "object", "", "Requirements for a good answer."),
    (
        "probe.spec.grpc.expect.status",
        "array",
        "[SERVING]",
        "Accepted states: UNKNOWN, SERVING, NOT_SERVING, SERVICE_UNKNOWN.",
    ),
    (
        "probe.spec.websocket",
        "object",
        "",
        "A WebSocket connection (RFC 6455), optionally with a dialogue.",
    ),
    ("probe.spec.websocket.url", "string", "$(target.address)", "A ws:// or wss:// URL."),
    (
        "probe.spec.websocket.headers",
        "object",
        "",
        "Headers of the upgrade request: names, each with a text or {secretRef, prefix}.",
    ),
    (
        "probe.spec.websocket.subprotocols",
        "array",
        "",
        "Subprotocols to offer. The server must choose one of them.",
    ),
    ("probe.spec.websocket.tls", "object", "", "TLS options for wss:// URLs."),
    ("probe.spec.websocket.send", "string", "", "Text message to send."),
    (
        "probe.spec.websocket.expect",
        "string",
        "",
        "Regular expression that a message must match. Other messages are ignored.",
    ),
    (
        "probe.spec.websocket.dialogue",
        "array",
        "",
        "Steps instead of send and expect, each with one of send, sendBinary, sendHex, expect or \
         ping: true.",
    ),
    (
        "probe.spec.websocket.maxMessageBytes",
        "size",
        "1MiB",
        "Maximum size of a message. A larger one is bad.",
    ),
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
        "A label of probers. The chosen probers have as many different values of it as possible.",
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
    (
        "slo",
        "object",
        "",
        "A service level objective in the format of OpenSLO v1, whose metric source is a probe.",
    ),
    ("slo.spec.service", "string", "", "Name of the service. It becomes a label of the alerts."),
    ("slo.spec.description", "string", "", "What the objective means, for people."),
    (
        "slo.spec.indicator",
        "object",
        "",
        "The measured ratio: spec.ratioMetric with good and total, each with {metricSource: {type: \
         probity, spec: {probe, outcome: good, maxDuration}}}.",
    ),
    (
        "slo.spec.timeWindow",
        "array",
        "",
        "The period of the objective: exactly one {duration, isRolling: true}.",
    ),
    (
        "slo.spec.budgetingMethod",
        "string",
        "Occurrences",
        "How the ratio is computed. Only Occurrences is supported: good runs divided by all runs.",
    ),
    (
        "slo.spec.objectives",
        "array",
        "",
        "The objective: exactly one {displayName, target or targetPercent}.",
    ),
    (
        "slo.spec.alertPolicies",
        "array",
        "the SRE workbook's rules",
        "Burn rate policies, as [{alertPolicyRef: NAME}]. An empty list disables alerts.",
    ),
    (
        "burnratepolicy",
        "object",
        "",
        "Rules for alerts on burn rates, with several windows and rates (SRE workbook, chapter 5).",
    ),
    (
        "burnratepolicy.spec.rules",
        "array",
        "",
        "List of rules: {name, severity, burnRate, long, short}. severity is any word that your \
         routes use, such as critical; the default is page.",
    ),
    (
        "burnratepolicy.spec.evidence",
        "object",
        "{badRuns: 2, probers: 2}",
        "An alert needs this many bad runs from this many probers. If fewer probers are assigned, \
         all of them are enough.",
    ),
    (
        "burnratepolicy.spec.noData",
        "object",
        "{severity: ticket, missingPercent: 50, for: 5m}",
        "Alerts if this share of the probers reports nothing for this time.",
    ),
    (
        "burnratepolicy.spec.labels",
        "object",
        "",
        "Labels of the alerts. They are part of an alert's identity.",
    ),
    (
        "burnratepolicy.spec.annotations",
        "object",
        "",
        "Annotations of the alerts, such as runbook_url.",
    ),
    ("receiver", "object", "", "A destination for alert notifications."),
    (
        "receiver.spec.webhook",
        "object",
        "",
        "A URL that receives CloudEvents 1.0 as structured JSON: {url, auth, tls, hmac}. The url \
         is a text or {secretRef}. For auth and tls see receiver.spec.alertmanager; token: \
         {secretRef} is short for auth: {bearer: {secretRef}}. hmac: {secretRef} signs each \
         request as in Standard Webhooks.",
    ),
    (
        "receiver.spec.alertmanager",
        "object",
        "",
        "An Alertmanager (API v2): {urls, auth, tls}. urls are the URLs of all its replicas, \
         without /api/v2/alerts. auth is {basic: {username, password: {secretRef}}} or {bearer: \
         {secretRef}}. tls is {ca, clientCertificate, clientKey}, each a {secretRef} of PEM text.",
    ),
    (
        "receiver.spec.pagerduty",
        "object",
        "",
        "A PagerDuty service (Events API v2): {routingKey: {secretRef}, url, webhookSecret: \
         {secretRef}}. The url is needed outside the US region: \
         https://events.eu.pagerduty.com/v2/enqueue. With webhookSecret, acknowledgements in \
         PagerDuty come back to Probity.",
    ),
    (
        "receiver.spec.opsgenie",
        "object",
        "",
        "An Opsgenie integration (Alert API v2): {apiKey: {secretRef}, url, webhookSecret: \
         {secretRef}}. The url is needed outside the US region: https://api.eu.opsgenie.com. With \
         webhookSecret, acknowledgements in Opsgenie come back to Probity.",
    ),
    (
        "receiver.spec.slack",
        "object",
        "",
        "A Slack channel: {url: {secretRef}} of an incoming webhook.",
    ),
    (
        "receiver.spec.teams",
        "object",
        "",
        "A channel or chat of Microsoft Teams: {url: {secretRef}} of a webhook of Workflows.",
    ),
    (
        "receiver.spec.email",
        "object",
        "",
        "E-mail through an SMTP server. All recipients get the same message.",
    ),
    ("receiver.spec.email.server", "string", REQUIRED, "The mail server, as HOST:PORT."),
    ("receiver.spec.email.from", "string", REQUIRED, "The sender, as ADDRESS or NAME <ADDRESS>."),
    ("receiver.spec.email.to", "array", REQUIRED, "The recipients; at most 50."),
    (
        "receiver.spec.email.auth",
        "object",
        "",
        "The account on the mail server: {basic: {username, password: {secretRef}}}.",
    ),
    (
        "receiver.spec.email.tls",
        "string",
        "starttls",
        "How the connection is encrypted: starttls, implicit (port 465), or none. A server that \
         does not support it gets no message.",
    ),
    (
        "receiver.spec.email.allowPlainText",
        "boolean",
        "false",
        "Allow tls: none for a mail server on another host.",
    ),
    (
        "receiver.spec.email.ca",
        "object",
        "",
        "{secretRef} of certificate authorities in PEM, in addition to those of the host.",
    ),
    (
        "receiver.spec.template",
        "object",
        "",
        "Replaces the texts of notifications, in the syntax of Jinja with values, if and for. The \
         values are status, summary, description, next_step, severity, alertname, namespace, \
         service, slo, rule, labels, annotations, starts_at, ends_at, cluster and receiver.",
    ),
    (
        "receiver.spec.template.title",
        "string",
        "",
        "The short text, such as '{{ severity }}: {{ summary }}'.",
    ),
    ("receiver.spec.template.text", "string", "", "The long text."),
    (
        "route",
        "object",
        "",
        "Selects alerts and sends them to receivers. If several routes match an alert, all of them \
         deliver it.",
    ),
    (
        "route.spec.match",
        "object",
        "",
        "Labels that an alert must have: severity, service, slo, rule, or labels of its policy.",
    ),
    ("route.spec.receivers", "array", "", "Names of the receivers."),
    (
        "maintenance",
        "object",
        "",
        "Planned work on some probes and SLOs of its namespace, once or at regular times.",
    ),
    (
        "maintenance.spec.selector",
        "object",
        REQUIRED,
        "The probes and SLOs. If both names and matchLabels are given, both must match. An SLO is \
         also selected if its probe is.",
    ),
    (
        "maintenance.spec.selector.matchLabels",
        "object",
        "",
        "Labels that a probe or an SLO has in its metadata.",
    ),
    (
        "maintenance.spec.selector.names",
        "array",
        "",
        "Names of probes and SLOs. '*' selects all of the namespace.",
    ),
    (
        "maintenance.spec.schedule",
        "object",
        REQUIRED,
        "Either a single window ({start, end}), or recurring ones ({cron, timeZone, duration}).",
    ),
    (
        "maintenance.spec.schedule.start",
        "string",
        "when the maintenance is created",
        "Start of a single window, such as 2026-12-27T02:00:00+01:00. A time without an offset is \
         in timeZone.",
    ),
    (
        "maintenance.spec.schedule.end",
        "string",
        "",
        "End of a single window. Alternatively, give its duration.",
    ),
    (
        "maintenance.spec.schedule.duration",
        "duration",
        "",
        "How long each window lasts; 1s to 31d.",
    ),
    (
        "maintenance.spec.schedule.cron",
        "string",
        "",
        "When recurring windows begin: minute, hour, day of the month, month, day of the week, for \
         example 0 2 * * SUN.",
    ),
    (
        "maintenance.spec.schedule.timeZone",
        "string",
        "",
        "Time zone of cron, and of times without an offset, such as Europe/Berlin or UTC.",
    ),
    (
        "maintenance.spec.notifications",
        "string",
        "suppress",
        "suppress: hold back notifications until the end, and send them then if the alert still \
         fires; or deliver.",
    ),
    (
        "maintenance.spec.budget",
        "string",
        "count",
        "count, or exclude: bad runs do not spend the error budget. Alert rules still see them.",
    ),
    (
        "maintenance.spec.probing",
        "string",
        "continue",
        "continue, or pause: the selected probes do not run.",
    ),
    (
        "maintenance.spec.reason",
        "string",
        "",
        "Why this is done, such as the number of a change. People read it in events and \
         notifications.",
    ),
    (
        "scenario",
        "object",
        "",
        "A game day: the steady state, the faults to inject, and the expected effects.",
    ),
    (
        "scenario.spec.parameters",
        "object",
        "",
        "Parameters, as NAME: {type: duration|int|percent|string|rate, default, max}. Other fields \
         refer to them as $(params.NAME).",
    ),
    ("scenario.spec.maxDuration", "duration", "15m", "A game day that takes longer is aborted."),
    (
        "scenario.spec.budget",
        "string",
        "count",
        "Whether the runs during a game day count in error budgets: count or exclude.",
    ),
    (
        "scenario.spec.targets",
        "object",
        "",
        "Hosts or pods that get faults, as NAME: {selector: {matchLabels}, pods: {matchLabels, \
         namespace}, percent, max}.",
    ),
    (
        "scenario.spec.steadyState",
        "array",
        "",
        "Conditions that must hold before the first fault is injected.",
    ),
    (
        "scenario.spec.steps",
        "array",
        "",
        "Steps that run in order: {name, fault, target, with, after, for, undo}.",
    ),
    ("scenario.spec.abortIf", "array", "", "Conditions that abort the game day immediately."),
    (
        "scenario.spec.expect",
        "array",
        "",
        "Expected effects: {alert: SLO/RULE, firesWithin, resolvesWithin | fires: never}, {probe, \
         verdict, within, recoversWithin} or {slo, budgetSpent}.",
    ),
];

/// TLS options, which exist below each path of `TLS_PATHS`.
const TLS_FIELDS: &[(&str, &str, &str, &str)] = &[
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

/// The paths that have TLS options.
const TLS_PATHS: [&str; 6] = [
    "probe.spec.http.tls",
    "probe.spec.tcp.tls",
    "probe.spec.tls",
    "probe.spec.dns.tls",
    "probe.spec.grpc.tls",
    "probe.spec.websocket.tls",
];

/// The keys of a condition of a scenario.
const CONDITION_KEYS: &[&str] = &["probe", "verdict", "slo", "budgetLeft", "budgetSpent", "alert"];

/// Lists whose items are mappings, with all keys of an item. The JSON Schema accepts no others.
const ITEM_KEYS: &[(&str, &[&str])] = &[
    ("burnratepolicy.spec.rules", &["name", "severity", "burnRate", "long", "short"]),
    (
        "probe.spec.alerts",
        &[
            "downFor",
            "certificateExpiresWithin",
            "slowerThan",
            "percentile",
            "for",
            "severity",
            "name",
        ],
    ),
    (
        "probe.spec.http.expect.headers",
        &["name", "equals", "matches", "notMatches", "present", "absent"],
    ),
    ("probe.spec.targets.static", &["address", "key", "labels"]),
    ("scenario.spec.steadyState", CONDITION_KEYS),
    ("scenario.spec.steps", &["name", "fault", "target", "with", "after", "for", "undo"]),
    ("scenario.spec.abortIf", CONDITION_KEYS),
    (
        "scenario.spec.expect",
        &[
            "alert",
            "fires",
            "firesWithin",
            "resolvesWithin",
            "probe",
            "verdict",
            "within",
            "recoversWithin",
            "slo",
            "budgetSpent",
        ],
    ),
];

/// Mappings without rows for their keys in `FIELDS`. The JSON Schema accepts no other keys.
const OBJECT_KEYS: &[(&str, &[&str])] = &[
    ("burnratepolicy.spec.evidence", &["badRuns", "probers"]),
    ("burnratepolicy.spec.noData", &["severity", "missingPercent", "for"]),
    ("probe.spec.dns.expect.additional", SECTION_KEYS),
    ("probe.spec.dns.expect.answer", SECTION_KEYS),
    ("probe.spec.dns.expect.authority", SECTION_KEYS),
    ("probe.spec.dns.expect.flags", &["aa", "tc", "rd", "ra", "ad", "cd"]),
    ("probe.spec.http.auth.basic", &["username", "password"]),
    ("probe.spec.http.auth.bearer", &["secretRef"]),
    (
        "probe.spec.http.auth.oauth2",
        &["tokenUrl", "clientId", "clientSecret", "scopes", "parameters"],
    ),
    ("probe.spec.http.bodyFile", &["secretRef"]),
    ("probe.spec.http.expect.size", &["min", "max"]),
    ("probe.spec.http.proxy", &["url", "username", "password"]),
    ("probe.spec.placement.selector", &["matchLabels", "matchExpressions"]),
    ("receiver.spec.alertmanager", &["urls", "auth", "tls"]),
    ("receiver.spec.opsgenie", &["url", "apiKey", "webhookSecret"]),
    ("receiver.spec.pagerduty", &["url", "routingKey", "webhookSecret"]),
    ("receiver.spec.slack", &["url"]),
    ("receiver.spec.teams", &["url"]),
    ("receiver.spec.webhook", &["url", "token", "hmac", "auth", "tls"]),
];

/// The keys of the requirements for a section of a DNS answer.
const SECTION_KEYS: &[&str] =
    &["matches", "notMatches", "ttl", "minCount", "maxCount", "equals", "contains"];

/// All fields, including TLS options: path, type, default and text.
fn fields() -> impl Iterator<Item = FieldRow> {
    let regular_fields =
        FIELDS.iter().map(|(path, ty, default, text)| (Cow::Borrowed(*path), *ty, *default, *text));
    let tls = TLS_PATHS.iter().flat_map(|at| {
        TLS_FIELDS.iter().map(move |(field, ty, default, text)| {
            (Cow::Owned(format!("{at}.{field}")), *ty, *default, *text)
        })
    });
    regular_fields.chain(tls)
}

/// The documentation of one field, with all fields below it.
#[derive(Debug, Clone)]
pub struct FieldDoc {
    path: String,
    kind: &'static str,
    default: &'static str,
    text: &'static str,
    children: Vec<(Cow<'static, str>, &'static str, &'static str)>,
}

impl fmt::Display for FieldDoc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}  <{}>{}", self.path, self.kind, default_text(self.default))?;
        write!(f, "  {}", self.text)?;
        let width = self.children.iter().map(|(path, ..)| path.len()).max().unwrap_or(0);
        for (path, default, text) in &self.children {
            write!(f, "\n  {path:<width$}  {text}{}", default_text(default))?;
        }
        Ok(())
    }
}

fn default_text(default: &str) -> String {
    match default {
        "" => String::new(),
        REQUIRED => "  (required)".to_owned(),
        default => format!("  (default {default})"),
    }
}

/// Finds the documentation of a path such as `probe` or `probe.spec.http`.
pub fn explain(path: &str) -> Option<FieldDoc> {
    explain_in(&fields().collect::<Vec<_>>(), path)
}

/// Finds the documentation of a path in a table, for example of the keys of a configuration file.
pub fn explain_in(rows: &[FieldRow], path: &str) -> Option<FieldDoc> {
    let lowercase_path = path.trim_end_matches('.').to_ascii_lowercase();
    let singular = lowercase_path.strip_suffix('s').unwrap_or(&lowercase_path).to_owned();
    let exact = |p: &str| p.to_ascii_lowercase() == lowercase_path || p == singular;
    let prefix = format!("{lowercase_path}.");
    let children: Vec<_> = rows
        .iter()
        .filter(|(p, ..)| {
            p.to_ascii_lowercase().starts_with(&prefix) || p.starts_with(&format!("{singular}."))
        })
        .map(|(p, _, default, text)| (p.clone(), *default, *text))
        .collect();
    match rows.iter().find(|(p, ..)| exact(p)) {
        Some((p, kind, default, text)) => {
            Some(FieldDoc { path: p.to_string(), kind, default, text, children })
        }
        None if children.is_empty() => None,
        None => Some(FieldDoc {
            path: path.to_owned(),
            kind: "object",
            default: "",
            text: "",
            children,
        }),
    }
}

/// The JSON Schema of all kinds (draft 2020-12), for editors.
pub fn json_schema() -> Value {
    let kinds = [
        ("probe", "Probe"),
        ("slo", "SLO"),
        ("burnratepolicy", "BurnRatePolicy"),
        ("receiver", "Receiver"),
        ("route", "Route"),
        ("maintenance", "Maintenance"),
        ("scenario", "Scenario"),
    ];
    let all: Vec<Value> = kinds.iter().map(|(path, kind)| kind_schema(path, kind)).collect();
    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Probity resources",
        "oneOf": all,
    })
}

fn kind_schema(path: &str, kind: &str) -> Value {
    let api = if kind == "SLO" { super::OPENSLO_VERSION } else { super::API_VERSION };
    let mut spec = Map::new();
    let prefix = format!("{path}.spec.");
    for (field, ty, default, text) in fields().filter(|(p, ..)| p.starts_with(&prefix)) {
        let json_type = match ty {
            // Either one duration, or an object with limits for phases.
            "object" if field.ends_with(".maxDuration") => json!(["object", "string", "integer"]),
            "object" | "array" | "integer" => json!(ty),
            "duration" | "percent" | "size" => json!(["string", "integer"]),
            _ => json!(["string", "number", "boolean"]),
        };
        let mut entry =
            json!({"type": json_type, "description": format!("{text}{}", default_text(default))});
        if let Some((_, keys)) = ITEM_KEYS.iter().find(|(list, _)| *list == field) {
            let properties: Map<String, Value> =
                keys.iter().map(|key| ((*key).to_owned(), json!({}))).collect();
            entry["items"] =
                json!({"type": "object", "properties": properties, "additionalProperties": false});
        }
        if let Some((_, keys)) = OBJECT_KEYS.iter().find(|(object, _)| *object == field) {
            entry["properties"] = keys.iter().map(|key| (*key, json!({}))).collect();
            entry["additionalProperties"] = false.into();
        }
        let parts: Vec<&str> = field[prefix.len()..].split('.').collect();
        insert(&mut spec, &parts, entry);
    }
    let mut metadata = json!({
        "name": {"type": "string"},
        "namespace": {"type": "string"},
        "labels": {"type": "object"},
        "annotations": {"type": "object"},
    });
    if kind == "SLO" {
        metadata["displayName"] = json!({"type": "string"});
    }
    // The server sets these. `get -o yaml` prints them, and `apply` ignores them.
    for key in super::SERVER_METADATA {
        metadata[key] = json!({"readOnly": true});
    }
    let mut properties = json!({
        "apiVersion": {"const": api},
        "kind": {"const": kind},
        "metadata": {
            "type": "object",
            "required": ["name"],
            "properties": metadata,
            "additionalProperties": false,
        },
        "spec": {"type": "object", "properties": spec, "additionalProperties": false},
    });
    for key in super::SERVER_KEYS {
        properties[key] = json!({"readOnly": true});
    }
    json!({
        "type": "object",
        "required": ["apiVersion", "kind", "metadata", "spec"],
        "properties": properties,
        "additionalProperties": false,
    })
}

/// Inserts a field's schema at its path, below the `properties` of its parents. An object with
/// documented fields has no others. Items of a list can have more fields than the table.
fn insert(map: &mut Map<String, Value>, parts: &[&str], entry: Value) {
    match parts {
        [] => {}
        [last] => {
            map.insert((*last).to_owned(), entry);
        }
        [first, rest @ ..] => {
            let parent = map.entry(*first).or_insert_with(|| json!({"type": "object"}));
            let Some(mut parent) = parent.as_object_mut() else { return };
            if parent["type"] == "array" {
                let items = parent.entry("items").or_insert_with(|| json!({"type": "object"}));
                let Some(items) = items.as_object_mut() else { return };
                parent = items;
            } else {
                parent.insert("additionalProperties".to_owned(), false.into());
            }
            // A field such as `icmp.trace` is a boolean, or an object with options.
            if let Some(types) = parent["type"].as_array_mut()
                && !types.contains(&json!("object"))
            {
                types.push("object".into());
            }
            if let Some(properties) =
                parent.entry("properties").or_insert_with(|| json!({})).as_object_mut()
            {
                insert(properties, rest, entry);
            }
        }
    }
}
