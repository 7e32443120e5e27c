"""Content codings. Go asks only for gzip, so a server that negotiates sends it a plain page."""

import functools
import gzip
import zlib

import row
from row import HYPER, KUMA, PAGE, REQWEST, issue
from servers import answer, sends

GZIP = gzip.compress(PAGE)
# One block that is not compressed, in the formats of RFC 7932 and RFC 8878.
BROTLI = ((len(PAGE) - 1) << 4 | 1 << 20).to_bytes(3, "little") + PAGE + b"\3"
ZSTD = b"\x28\xb5\x2f\xfd\x20%c" % len(PAGE) + (len(PAGE) << 3 | 1).to_bytes(3, "little") + PAGE

plain, odd, broken = (
    functools.partial(kind, compressed=True) for kind in (row.plain, row.odd, row.broken)
)


def coded(coding, body):
    return sends(answer(b"Content-Encoding: " + coding, body=body))


def negotiated(coding, body):
    reply = answer(b"Content-Encoding: " + coding, body=body)
    return sends(
        lambda request: reply if coding in request.header(b"Accept-Encoding") else answer()
    )


def in_chunks(body):
    chunks = b"".join(b"1\r\n%c\r\n" % byte for byte in body)
    head = b"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nTransfer-Encoding: chunked\r\n\r\n"
    return sends(head + chunks + b"0\r\n\r\n")


# Repeated text, so that the compressed bytes do not contain the page.
LONG_GZIP = gzip.compress(PAGE * 50)
HEAD_OF_GZIP = b"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: 40\r\n\r\n"

ROWS = [
    plain("coding: gzip", coded(b"gzip", GZIP)),
    plain("coding: br", negotiated(b"br", BROTLI)),
    plain("coding: zstd", negotiated(b"zstd", ZSTD)),
    plain("coding: deflate", negotiated(b"deflate", zlib.compress(PAGE))),
    plain("coding: gzip in chunks of one byte", in_chunks(GZIP), report=issue(REQWEST, 228)),
    plain("coding: gzip in capitals", coded(b"GZIP", GZIP)),
    plain("coding: gzip for HEAD", sends(HEAD_OF_GZIP), method="HEAD", body=b""),
    odd(
        "coding: deflate without its header",
        negotiated(b"deflate", zlib.compress(PAGE)[2:-4]),
        report=issue(REQWEST, 1462),
    ),
    odd("coding: x-gzip", coded(b"x-gzip", GZIP)),
    odd("coding: identity", coded(b"identity", PAGE)),
    odd("coding: none", coded(b"none", PAGE)),
    odd("coding: empty", coded(b"", PAGE)),
    odd("coding: a character set", coded(b"UTF-8", PAGE)),
    odd("coding: a character set, not asked", coded(b"UTF-8", PAGE), compressed=False),
    odd("coding: gzip twice", coded(b"gzip, gzip", gzip.compress(LONG_GZIP))),
    odd(
        "coding: gzip in a 204",
        sends(b"HTTP/1.1 204 Empty\r\nContent-Encoding: gzip\r\n\r\n"),
        status=204,
        body=b"",
        report=issue("aio-libs/aiohttp", 609),
    ),
    odd("coding: gzip of an empty body", coded(b"gzip", b""), body=b""),
    odd(
        "coding: gzip in two members",
        coded(b"gzip", gzip.compress(PAGE[:9]) + gzip.compress(PAGE[9:])),
        report=issue(HYPER, 2185),
    ),
    odd("coding: gzip without its checksum", coded(b"gzip", GZIP[:-8])),
    odd("coding: gzip, not asked", coded(b"gzip", GZIP), compressed=False, body=b""),
    broken("coding: gzip, then a line break", coded(b"gzip", GZIP + b"\r\n")),
    broken("coding: gzip, then text", coded(b"gzip", GZIP + b"<!-- served from the cache -->")),
    broken("coding: gzip with a wrong checksum", coded(b"gzip", GZIP[:-8] + bytes(4) + GZIP[-4:])),
    broken("coding: gzip is cut off", coded(b"gzip", GZIP[:20])),
    broken("coding: gzip that is plain text", coded(b"gzip", PAGE), report=issue(KUMA, 3816)),
    broken("coding: gzip that is deflate", coded(b"gzip", zlib.compress(PAGE))),
]
