//! The documentation of the fields of each protocol, such as `probe.spec.http`.

use super::row::Row;

pub(super) const FIELDS: &[Row] = &[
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
        "Reuse connections for later requests and runs. A run on a reused connection has no \
         resolve, connect or tls phase.",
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
        "host or host:port of the server. The value system queries the resolver of the \
         prober's host, and the target can be the name.",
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
        "Alternative to tos that sets its upper six bits: 0 to 63, cs0 to cs7, af11 to af43, ef, \
         va or le.",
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
        "Bytes to send, as hexadecimal digits. An alternative to send.",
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
];
