"""A row of the table: one server, and the request that all three clients send to it."""

import enum
from dataclasses import dataclass

from certificates import ROOT, Certificate

# The body of every page. A client accepts a server only if it delivers this text.
PAGE = b"hello, this is the page"


class Kind(enum.Enum):
    """What the row claims about its server. It catches a server that the test builds wrongly."""

    PLAIN = "both clients accept the server, and Probity must find nothing odd"
    ODD = "at least one client accepts the server"
    BROKEN = "both clients may refuse the server"


@dataclass(frozen=True)
class Row:
    kind: Kind
    name: str
    server: object
    # A public report of such a server.
    report: str = ""
    # The URL, without its scheme. Every host name leads to loopback.
    url: str = "127.0.0.1:{port}/"
    method: str = "GET"
    data: bytes = b""
    redirects: int = 0
    compressed: bool = False
    ca: Certificate = ROOT
    identity: Certificate | None = None
    insecure: bool = False
    old_tls: bool = False
    # Only a server that makes clients wait until their time limit needs a shorter one.
    seconds: int = 10
    # What an accepted answer has.
    status: int = 200
    body: bytes = PAGE


def plain(name, server, **request):
    return Row(Kind.PLAIN, name, server, **request)


def odd(name, server, **request):
    return Row(Kind.ODD, name, server, **request)


def broken(name, server, **request):
    return Row(Kind.BROKEN, name, server, **request)


def issue(repository, number):
    return f"https://github.com/{repository}/issues/{number}"


KUMA, BLACKBOX = "louislam/uptime-kuma", "prometheus/blackbox_exporter"
REQWEST, RUSTLS, HYPER = "seanmonstar/reqwest", "rustls/rustls", "hyperium/hyper"
