"""HTTP modules: connections, answers and bodies that fail, with each kind of rule."""

import gzip
import ssl
import zlib

from case import TRUST, maker
from certificates import leaf
from row import PAGE
from servers import Closed, Peer, Tcp, Tls, answer, replies, sends

http = maker("http")
HTTPS = "https://shop.test:{port}"
OK = b"HTTP/1.1 200 OK\r\n"
CHUNKED = OK + b"Transfer-Encoding: chunked\r\n\r\n"
GZIP = gzip.compress(PAGE)
DEFLATE = zlib.compress(PAGE)[2:-4]


def redirect(location, status=b"302 Found"):
    return answer(b"Location: " + location, status=status)


RULES = {
    "no rule": {},
    "pattern": {"fail_if_body_not_matches_regexp": ["hello"]},
    "header": {"fail_if_header_not_matches": [{"header": "X-Shop", "regexp": "open"}]},
    "CEL": {"fail_if_body_json_not_matches_cel": "body.open"},
    "limit": {"body_size_limit": "10B"},
    "gzip": {"compression": "gzip", "fail_if_body_not_matches_regexp": ["hello"]},
}
ANSWERS = {
    "page": answer(),
    "status 503": answer(status=b"503 Busy"),
    "status 204": b"HTTP/1.1 204 No Content\r\n\r\n",
    "body cut early": answer()[:-18],
    "body cut late": answer()[:-3],
    "body cut, status 500": answer(status=b"500 Oops")[:-3],
    "chunk cut": CHUNKED + b"9\r\nhello",
    "gzip": answer(body=GZIP),
    "gzip cut": answer(body=GZIP)[:-4],
    "redirect loop": redirect(b"/"),
}
HEADS = {
    "empty answer": b"",
    "not HTTP": b"SSH-2.0-OpenSSH_9.2\r\n",
    "head cut": OK + b"Server: sh",
    "only 100": b"HTTP/1.1 100 Continue\r\n\r\n",
    "status 101": b"HTTP/1.1 101 Switching\r\n\r\n",
    "status 304": b"HTTP/1.1 304 Same\r\nContent-Length: 7\r\n\r\n",
    "status 999": answer(status=b"999 Denied"),
    "HTTP/1.0": b"HTTP/1.0 500 Oops\r\n\r\nsorry",
    "two lengths": answer(b"Content-Length: 5"),
    "length and chunks": CHUNKED[:-2] + b"Content-Length: 9\r\n\r\n2\r\nhi\r\n",
    "bad chunk": CHUNKED + b"2\r\nhi\r\nxyz\r\n",
    "redirect without Location": answer(status=b"302 Found"),
    "redirect 307 without Location": answer(status=b"307 Moved"),
    "redirect 300": redirect(b"/", b"300 Choose"),
    "redirect to a closed port": redirect(b"http://127.0.0.2:1/"),
    "redirect to an unknown name": redirect(b"http://nowhere.test/"),
    "redirect to FTP": redirect(b"ftp://shop.test/"),
    "redirect to a bad URL": redirect(b"http://[shop/"),
    "redirect to a bad port": redirect(b"http://shop.test:x/"),
}
DATES = [
    "Sun, 06 Nov 1994 08:49:37 GMT",
    "Mon, 06 Nov 1994 08:49:37 GMT",
    "Sunday, 06-Nov-94 08:49:37 GMT",
    "Sun Nov  6 08:49:37 1994",
    "Sun, 06 Nov 1994 08:49:37 +0100",
    "yesterday",
]
BODIES = {
    "wrong checksum": ("gzip", GZIP[:-8] + bytes(8)),
    "no checksum": ("gzip", GZIP[:-8]),
    "half a header": ("gzip", GZIP[:5]),
    "bytes after the end": ("gzip", GZIP + b"and some more bytes"),
    "two members": ("gzip", GZIP + GZIP),
    "whole": ("deflate", DEFLATE),
    "cut": ("deflate", DEFLATE[:-6]),
    "empty": ("deflate", b""),
    "plain": ("br", PAGE),
    "nothing": ("br", b""),
    "unknown": ("zip", PAGE),
}
TLS_SERVERS = {
    "status 500": Tls(replies(answer(status=b"500 Oops"))),
    "no answer": Tls(replies(b"")),
    "expired": Tls(certificate=leaf(days=(-9, -2))),
    "self-signed": Tls(certificate=leaf(None)),
    "wants a certificate": Tls(client_certificate=ssl.CERT_REQUIRED, version="1_2"),
    "alert": Tls(on_name=lambda _name: ssl.ALERT_DESCRIPTION_UNRECOGNIZED_NAME),
    "version 1.0": Tls(version="1"),
    "plain server": Tcp(lambda peer: (peer.send(answer()), peer.close())),
    "redirect to a closed port": Tls(replies(redirect(b"http://127.0.0.1:1/"))),
    "redirect to FTP": Tls(replies(redirect(b"ftp://shop.test/"))),
}
PAGE_SERVER = sends(answer())
DEAD_PROXY = "http://127.0.0.2:1"

CASES = [
    *(
        http(f"{title}, {rule}", sends(reply), **options)
        for title, reply in ANSWERS.items()
        for rule, options in RULES.items()
    ),
    *(http(title, sends(reply)) for title, reply in HEADS.items()),
    *(http(f"date {d}", sends(answer(b"Last-Modified: " + d.encode()))) for d in DATES),
    *(
        http(f"{coding}, {title}", sends(answer(body=body)), compression=coding, **RULES["pattern"])
        for title, (coding, body) in BODIES.items()
    ),
    *(http(f"TLS, {t}", server, HTTPS, tls_config=TRUST) for t, server in TLS_SERVERS.items()),
    http("refused", Closed()),
    http("reset", sends(b"", Peer.reset)),
    http("silent", Tcp(Peer.wait), seconds=1),
    http("silent handshake", Tcp(Peer.wait), HTTPS, seconds=1),
    http("silent in the head", sends(OK, Peer.wait), seconds=1),
    *(
        http(f"silent in the body, {rule}", sends(answer()[:-18], Peer.wait), seconds=1, **options)
        for rule, options in RULES.items()
    ),
    http("limit and header", PAGE_SERVER, **RULES["limit"], **RULES["header"]),
    http("limit and pattern", PAGE_SERVER, **RULES["limit"], **RULES["pattern"]),
    http("limit and gzip", sends(answer(body=GZIP)), **RULES["limit"], **RULES["gzip"]),
    http("limit and false gzip", PAGE_SERVER, **RULES["limit"], **RULES["gzip"]),
    http("header and CEL", sends(answer()[:-3]), **RULES["header"], **RULES["CEL"]),
    http("HEAD", sends(answer(status=b"404 No")[: -len(PAGE)]), method="HEAD"),
    http("HEAD without a length", sends(b"HTTP/1.1 404 No\r\n\r\n"), method="HEAD"),
    http("not followed", sends(redirect(b"/")), follow_redirects=False),
    *(
        http(f"wanted redirect, {t}", server, follow_redirects=False, valid_status_codes=[302], **o)
        for t, server, o in [
            ("body cut", sends(redirect(b"/")[:-3]), {}),
            ("limit", sends(redirect(b"/")), RULES["limit"]),
            ("pattern", sends(redirect(b"/")), RULES["pattern"]),
            ("to an app", sends(redirect(b"shop://open")), {}),
        ]
    ),
    http("wrong version", PAGE_SERVER, valid_http_versions=["HTTP/2.0"]),
    http("TLS is missing", PAGE_SERVER, fail_if_not_ssl=True),
    http("TLS is unwanted", Tls(), HTTPS, fail_if_ssl=True, tls_config=TRUST),
    http("missing ca_file", PAGE_SERVER, tls_config={"ca_file": "/missing"}),
    http("missing body_file", PAGE_SERVER, body_file="/missing"),
    http("missing token", PAGE_SERVER, bearer_token_file="/missing"),
    http("bad method", PAGE_SERVER, method="G T"),
    http("bad header", PAGE_SERVER, headers={"A B": "c"}),
    http("dead proxy", PAGE_SERVER, proxy_url=DEAD_PROXY),
    http("dead proxy, no lookup", proxy_url=DEAD_PROXY, skip_resolve_phase_with_proxy=True),
    http(
        "dead token server",
        PAGE_SERVER,
        oauth2={"client_id": "a", "client_secret": "b", "token_url": DEAD_PROXY},
    ),
]
