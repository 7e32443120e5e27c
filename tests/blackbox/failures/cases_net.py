"""Targets of every prober, and the failures of TCP and gRPC modules."""

from case import TRUST, maker
from certificates import leaf
from rows_http2 import (
    DATA,
    END_STREAM,
    OK,
    PREFACE_BYTES,
    SETTINGS,
    frame,
    frames,
    go_away,
    head,
    next_request,
    reset,
)
from servers import Closed, Peer, Tcp, Tls, answer, sends

tcp, grpc, icmp, unix = map(maker, ["tcp", "grpc", "icmp", "unix"])

# Nothing listens at these targets. The network has only loopback.
TARGETS = [
    "shop.test",
    "shop.test:",
    "shop.test:0",
    "shop.test:99999",
    "shop.test:ssh",
    "shop.test:nonsense",
    "shop.test:1/path",
    "SHOP.test.:1",
    "both.test:1",
    "nowhere.test:1",
    "a b:1",
    "a..b:1",
    ":1",
    "::1",
    "[::1]",
    "[::1]:1",
    "[::1",
    "[::ffff:127.0.0.1]:1",
    "127.0.0.256:1",
    "me@shop.test:1",
    "http://shop.test:1",
    "tcp://shop.test:1",
]
NEEDED = {"http": {}, "tcp": {}, "grpc": {}, "icmp": {}, "dns": {"query_name": "shop.test"}}
ONLY_IPV6 = {"preferred_ip_protocol": "ip6", "ip_protocol_fallback": False}


def says(text, then=Peer.close):
    return lambda peer: (peer.send(text), then(peer))


LINE, BYTES = [{"expect": "^220"}], [{"expect_bytes": "220 ok"}]
LABELS = [{"expect": "^(5..)", "labels": [{"name": "code", "value": "$1"}]}, *LINE]
BANNERS = {"nothing": b"", "other": b"554 go away\r\n", "short": b"55", "long": b"5" * 70_000}

TYPE = (b"content-type", b"application/grpc")


def status(code, *before):
    return head(*before, (b"grpc-status", code), flags=END_STREAM)


def message(data, flag=0):
    return frame(DATA, 0, bytes([flag]) + len(data).to_bytes(4, "big") + data)


def call(data, then=Peer.wait):
    def handler(peer):
        peer.read(PREFACE_BYTES)
        peer.send(frame(SETTINGS, stream=0))
        next_request(peer)
        peer.send(data)
        then(peer)

    return Tcp(handler)


BEGIN, SERVING, END = head(OK, TYPE), message(b"\x08\1"), status(b"0")
CALLS = {
    **{f"health {n}": BEGIN + message(bytes([8, n])) + END for n in [0, 1, 2, 3, 9]},
    **{f"code {c}": status(c.encode(), OK, TYPE) for c in ["0", "5", "12", "99", "x"]},
    **{
        f"HTTP {code}": head((b":status", b"%d" % code), flags=END_STREAM)
        for code in [200, 302, 400, 401, 403, 404, 429, 500, 503]
    },
    **{f"reset {code}": BEGIN + reset(code) for code in [0, 1, 2, 3, 7, 8, 11, 12]},
    "HTTP 503 with a code": status(b"8", (b":status", b"503"), TYPE),
    "a web page": head(OK, (b"content-type", b"text/html")) + frame(DATA, END_STREAM, b"<p>"),
    "a large error page": head((b":status", b"404")) + frame(DATA, 0, bytes(16_000)) * 4 + END,
    "no content type": head(OK) + SERVING + END,
    "error after the message": BEGIN + SERVING + status(b"13"),
    "no trailers": BEGIN + SERVING + frame(DATA, END_STREAM),
    "trailers without a code": BEGIN + SERVING + head((b"a", b"b"), flags=END_STREAM),
    "two messages": BEGIN + SERVING + SERVING + END,
    "bad message": BEGIN + message(b"\x08") + END,
    "compressed message": BEGIN + message(b"\x08\1", 1) + END,
}

CASES = [
    *(maker(p)(f"target {t}", target=t, seconds=1, **o) for p, o in NEEDED.items() for t in TARGETS),
    *(
        maker(p)("no IPv6", target="127.0.0.1" + ":1" * (p != "icmp"), **ONLY_IPV6, **o)
        for p, o in NEEDED.items()
    ),
    *(
        tcp(f"{title}, {kind}", Tcp(says(banner)), query_response=steps)
        for title, banner in BANNERS.items()
        for kind, steps in [("line", LINE), ("bytes", BYTES), ("labels", LABELS)]
    ),
    tcp("silent", Tcp(says(b"554\n", Peer.wait)), seconds=1, query_response=LINE),
    tcp("line without an end", Tcp(says(b"220", Peer.wait)), seconds=1, query_response=LINE),
    tcp("TLS, plain server", Tcp(says(b"220 hello\r\n")), tls=True),
    tcp("TLS, expired", Tls(certificate=leaf(days=(-9, -2))), tls=True, tls_config=TRUST),
    tcp("TLS, other line", Tls(says(b"554\n")), tls=True, tls_config=TRUST, query_response=LINE),
    tcp("STARTTLS fails", Tcp(says(b"220\n")), query_response=[*LINE, {"starttls": True}]),
    tcp("missing ca_file", Tls(), tls=True, tls_config={"ca_file": "/missing"}),
    tcp("source of another family", Closed(), source_ip_address="::1"),
    tcp("bad source", Closed(), source_ip_address="here"),
    unix("missing socket", target="/missing"),
    icmp("bad source", target="127.0.0.1", source_ip_address="here"),
    icmp("no reply", target="127.0.0.1", seconds=1),
    *(grpc(title, call(data)) for title, data in CALLS.items()),
    grpc("closed in the call", call(BEGIN, Peer.close)),
    grpc("GOAWAY", call(go_away(1, 2), Peer.close)),
    grpc("HTTP/1 server", sends(answer())),
    grpc("TLS, not serving", frames(CALLS["health 2"]), tls=True, tls_config=TRUST),
    grpc("TLS, code 5", frames(CALLS["code 5"]), tls=True, tls_config=TRUST),
    grpc("TLS, bad message", frames(CALLS["bad message"]), tls=True, tls_config=TRUST),
    grpc("TLS, untrusted", frames(CALLS["health 1"]), tls=True),
    grpc("missing ca_file", Tls(), tls=True, tls_config={"ca_file": "/missing"}),
]
