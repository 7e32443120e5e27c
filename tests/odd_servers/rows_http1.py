"""HTTP/1: status lines, headers, the framing of bodies, requests and connections."""

import time

from row import HYPER, KUMA, PAGE, REQWEST, broken, issue, odd, plain
from servers import Closed, Peer, Tcp, answer, sends

OK = b"HTTP/1.1 200 OK\r\n"
LENGTH = b"Content-Length: %d\r\n" % len(PAGE)
CHUNKED = b"Transfer-Encoding: chunked\r\n"
SIZE = b"%x" % len(PAGE)
CHUNK = SIZE + b"\r\n" + PAGE + b"\r\n"
CHUNKS = CHUNK + b"0\r\n\r\n"


def status_line(line):
    return sends(line + b"\r\n" + LENGTH + b"\r\n" + PAGE)


def headers(*lines):
    return sends(answer(*lines))


def framed(head, body=PAGE, then=Peer.close):
    return sends(OK + head + b"\r\n" + body, then)


def chunked(body):
    return framed(CHUNKED, body)


def demands(condition):
    """A server that answers 400 unless the request meets the condition."""
    refusal = answer(status=b"400 Bad Request", body=b"")
    return sends(lambda request: answer() if condition(request) else refusal)


def answer_at_once(peer):
    peer.send(answer())
    peer.close()


def answer_byte_by_byte(peer):
    peer.request()
    for byte in answer():
        peer.send(bytes([byte]))
        time.sleep(0.001)
    peer.close()


def answer_before_the_body(peer):
    peer.request(with_body=False)
    peer.send(answer())
    peer.wait()


def reset_later(peer):
    time.sleep(0.3)
    peer.reset()


STATUS_LINES = [
    plain("status: ordinary", headers(b"Content-Type: text/plain")),
    plain("status: 204", sends(b"HTTP/1.1 204 No Content\r\n\r\n"), status=204, body=b""),
    plain("status: 404", sends(answer(status=b"404 Not Found")), status=404),
    odd("status: HTTP/1.0", status_line(b"HTTP/1.0 200 OK")),
    odd("status: no reason", status_line(b"HTTP/1.1 200")),
    odd("status: empty reason", status_line(b"HTTP/1.1 200 ")),
    odd("status: reason in Latin-1", status_line(b"HTTP/1.1 200 Tr\xe8s bien")),
    odd("status: control character in the reason", status_line(b"HTTP/1.1 200 O\x01K")),
    odd(
        "status: two spaces before the code",
        status_line(b"HTTP/1.1  200 OK"),
        report=issue(HYPER, 1837),
    ),
    broken("status: tab before the code", status_line(b"HTTP/1.1\t200 OK")),
    broken("status: tab after the code", status_line(b"HTTP/1.1 200\tOK")),
    broken("status: no space after the code", status_line(b"HTTP/1.1 200OK")),
    odd("status: HTTP/1.2", status_line(b"HTTP/1.2 200 OK")),
    odd("status: HTTP/2.0 as text", status_line(b"HTTP/2.0 200 OK")),
    broken("status: HTTP/2 as text", status_line(b"HTTP/2 200 OK")),
    broken("status: version in lower case", status_line(b"http/1.1 200 OK")),
    odd("status: 599", sends(answer(status=b"599 Odd")), status=599),
    broken("status: four digits", status_line(b"HTTP/1.1 2000 OK")),
    broken("status: two digits", status_line(b"HTTP/1.1 20 OK")),
    broken("status: ICY", status_line(b"ICY 200 OK")),
    broken("status: empty line first", status_line(b"\r\nHTTP/1.1 200 OK")),
    broken("status: byte order mark first", status_line(b"\xef\xbb\xbfHTTP/1.1 200 OK")),
    broken("status: HTTP/0.9", sends(PAGE + b"\n")),
    broken("status: the greeting of SSH", sends(b"SSH-2.0-OpenSSH_9.2\r\n")),
    plain("status: 100 first", sends(b"HTTP/1.1 100 Continue\r\n\r\n" + answer())),
    plain("status: 103 first", sends(b"HTTP/1.1 103 Hints\r\nLink: </a>\r\n\r\n" + answer())),
    odd("status: 102 twenty times", sends(b"HTTP/1.1 102 Processing\r\n\r\n" * 20 + answer())),
    broken("status: only 100", sends(b"HTTP/1.1 100 Continue\r\n\r\n")),
]

HEADERS = [
    odd(
        "header: lines end with LF",
        sends(answer().replace(b"\r\n", b"\n")),
        report=issue(KUMA, 5972),
    ),
    odd("header: one line ends with LF", headers(b"A: 1\nB: 2")),
    broken("header: lines end with CR", sends(answer().replace(b"\r\n", b"\r"))),
    odd("header: space before the colon", headers(b"X-Device : 1")),
    odd("header: space in the name", headers(b"X Device: 1")),
    odd("header: bracket in the name", headers(b"X[0]: 1")),
    odd("header: UTF-8 in the name", headers("X-Größe: 1".encode())),
    odd("header: empty name", headers(b": 1")),
    broken("header: no colon", headers(b"just some words")),
    broken("header: a second status line", headers(b"HTTP/1.1 200 OK")),
    plain("header: no space after the colon", headers(b"A:1")),
    plain("header: empty value", headers(b"A:")),
    odd("header: folded", headers(b"A: 1", b"\t2"), report=issue(KUMA, 4899)),
    broken("header: space before the first name", headers(b" A: 1")),
    odd("header: value in Latin-1", headers(b"Server: caf\xe9")),
    odd(
        "header: control character in a cookie",
        headers(b"Set-Cookie: a=\x01b"),
        report=issue(KUMA, 23),
    ),
    odd("header: DEL in a value", headers(b"A: 1\x7f")),
    broken("header: NUL in a value", headers(b"A: 1\x002")),
    broken("header: CR in a value", headers(b"A: 1\r2")),
    odd("header: 150 lines", headers(*(b"X-%d: 1" % n for n in range(150)))),
    odd("header: 2,000 lines", headers(*(b"X-%d: 1" % n for n in range(2000)))),
    odd("header: a value of 40 KB", headers(b"Content-Security-Policy: " + b"a" * 40_000)),
    odd("header: a value of 1 MB", headers(b"A: " + b"a" * 1_000_000)),
    odd(
        "header: 60 cookies of 2 KB",
        headers(*(b"Set-Cookie: c%d=" % n + b"a" * 2_000 for n in range(60))),
        report=issue(KUMA, 4618),
    ),
    odd("header: none", framed(b"")),
    broken("header: cut off", sends(OK + b"Server: x\r\nDat"), body=b""),
    broken("header: no empty line", sends(OK + b"Content-Length: 0\r\n"), body=b""),
]

BODIES = [
    plain("length: 1.5 MB", sends(answer(body=b"a" * 1_500_000 + PAGE))),
    plain("length: HEAD", framed(LENGTH, b"", Peer.wait), method="HEAD", body=b""),
    odd("length: HEAD with a body", headers(), method="HEAD", body=b""),
    odd(
        "length: 304",
        sends(b"HTTP/1.1 304 Same\r\n" + LENGTH + b"\r\n", Peer.wait),
        status=304,
        body=b"",
    ),
    odd("length: 204 with a body", sends(answer(status=b"204 Empty")), status=204, body=b""),
    odd("length: ends with the connection", framed(b"Connection: close\r\n")),
    odd("length: twice the same", framed(LENGTH * 2)),
    broken("length: two different ones", framed(b"Content-Length: 5\r\n" + LENGTH)),
    broken("length: a list", framed(b"Content-Length: %d, %d\r\n" % (len(PAGE), len(PAGE)))),
    odd("length: leading zeros", framed(b"Content-Length: %08d\r\n" % len(PAGE))),
    odd("length: trailing spaces", framed(b"Content-Length: %d  \r\n" % len(PAGE))),
    odd("length: space before the colon", framed(b"Content-Length : %d\r\n" % len(PAGE))),
    broken("length: plus sign", framed(b"Content-Length: +%d\r\n" % len(PAGE))),
    broken("length: with a unit", framed(b"Content-Length: %d bytes\r\n" % len(PAGE))),
    broken("length: empty", framed(b"Content-Length:\r\n")),
    broken("length: negative", framed(b"Content-Length: -1\r\n")),
    broken("length: a word", framed(b"Content-Length: many\r\n")),
    broken("length: above 64 bits", framed(b"Content-Length: %d\r\n" % 2**70)),
    broken("length: body is too short", framed(b"Content-Length: 500\r\n")),
    odd("length: body is too long", framed(LENGTH, PAGE + b"\r\nmore")),
    broken(
        "length: two with text after them",
        framed(b"Content-Length: 1a, b\r\nContent-Length: %dc\r\n" % len(PAGE)),
        report=issue("curl/curl", 18921),
    ),
    broken(
        "length: a word, for HEAD",
        framed(b"Content-Length: many\r\n", b""),
        method="HEAD",
        body=b"",
    ),
    broken(
        "length: a word, in a 204",
        sends(b"HTTP/1.1 204 Empty\r\nContent-Length: many\r\n\r\n"),
        status=204,
        body=b"",
    ),
    odd(
        "chunks: announced in a 204",
        sends(b"HTTP/1.1 204 Empty\r\n" + CHUNKED + b"\r\n", Peer.wait),
        status=204,
        body=b"",
    ),
    broken("chunks: with a word as the length", framed(b"Content-Length: a\r\n" + CHUNKED, CHUNKS)),
    plain("chunks: ordinary", chunked(CHUNKS)),
    plain("chunks: extension", chunked(SIZE + b";a=b\r\n" + PAGE + b"\r\n0\r\n\r\n")),
    plain("chunks: trailer", chunked(CHUNK + b"0\r\nChecksum: 1\r\n\r\n")),
    broken("chunks: malformed trailer", chunked(CHUNK + b"0\r\njust words\r\n\r\n")),
    odd("chunks: leading zeros", chunked(b"000000" + CHUNKS)),
    odd("chunks: space after the size", chunked(SIZE + b"  \r\n" + PAGE + b"\r\n0\r\n\r\n")),
    broken("chunks: space before the size", chunked(b" " + CHUNKS)),
    broken("chunks: 0x before the size", chunked(b"0x" + CHUNKS)),
    broken("chunks: lines end with LF", chunked(CHUNKS.replace(b"\r\n", b"\n"))),
    broken("chunks: size is too small", chunked(b"5\r\n" + PAGE + b"\r\n0\r\n\r\n")),
    broken("chunks: size above 64 bits", chunked(b"f" * 18 + CHUNKS)),
    broken("chunks: no last chunk", chunked(CHUNK), report=issue(KUMA, 2253)),
    broken("chunks: no line after the last chunk", chunked(CHUNK + b"0\r\n")),
    broken("chunks: announced, but not used", chunked(PAGE)),
    odd("chunks: in capitals", framed(b"Transfer-Encoding: CHUNKED\r\n", CHUNKS)),
    odd("chunks: with a length", framed(b"Content-Length: 3\r\n" + CHUNKED, CHUNKS)),
    odd("chunks: announced twice", framed(CHUNKED * 2, CHUNKS)),
    odd("chunks: in HTTP/1.0", sends(b"HTTP/1.0 200 OK\r\n" + CHUNKED + b"\r\n" + CHUNKS)),
    broken("chunks: the coding identity", framed(b"Transfer-Encoding: identity\r\n" + LENGTH)),
    broken("chunks: an unknown coding", framed(b"Transfer-Encoding: binary\r\n" + LENGTH)),
]

REQUESTS = [
    plain("request: Host in its usual case", demands(lambda r: b"\r\nHost: " in r.head)),
    plain("request: Host comes first", demands(lambda r: b"HTTP/1.1\r\nHost: " in r.head)),
    plain("request: User-Agent", demands(lambda r: b"\r\nUser-Agent: " in r.head)),
    plain(
        "request: length of an empty POST",
        demands(lambda r: r.header(b"Content-Length") == b"0"),
        method="POST",
        report=issue(REQWEST, 838),
    ),
    plain("request: no length in a GET", demands(lambda r: not r.header(b"Content-Length"))),
    plain(
        "request: POST of 2 MB",
        demands(lambda r: len(r.body) == 2_000_000),
        method="POST",
        data=b"a" * 2_000_000,
    ),
]

CONNECTIONS = [
    plain("connection: stays open", framed(LENGTH, then=Peer.wait)),
    plain("connection: stays open against its word", sends(answer(), Peer.wait)),
    plain("connection: one byte at a time", Tcp(answer_byte_by_byte)),
    odd("connection: answer before the request", Tcp(answer_at_once), report=issue(REQWEST, 1808)),
    odd(
        "connection: answer before the body",
        Tcp(answer_before_the_body),
        method="POST",
        data=b"a" * 2_000_000,
    ),
    odd("connection: reset after the answer", sends(answer(), reset_later)),
    odd("connection: offer of an upgrade", headers(b"Upgrade: h2,h2c", b"Connection: Upgrade")),
    broken("connection: reset ends the body", framed(b"", then=reset_later)),
    broken("connection: reset instead of an answer", sends(b"", Peer.reset)),
    broken("connection: closed instead of an answer", sends(b"")),
    broken("connection: refused", Closed()),
    broken("connection: silent", sends(b"", Peer.wait), seconds=1),
    broken("connection: body never ends", framed(b"", then=Peer.wait), seconds=1),
]

ROWS = STATUS_LINES + HEADERS + BODIES + REQUESTS + CONNECTIONS
