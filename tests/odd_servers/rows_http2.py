"""HTTP/2 over TLS. The servers write their frames themselves, and never decode a request."""

from row import PAGE, broken, issue, odd, plain
from servers import Fresh, Peer, Tls, answer, replies

DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, CONTINUATION = 0, 1, 3, 4, 6, 7, 9
END_STREAM, ACK, END_HEADERS, PADDED = 1, 1, 4, 8
NO_ERROR, INTERNAL_ERROR, REFUSED_STREAM, HTTP_1_1_REQUIRED = 0, 2, 7, 13
PREFACE_BYTES = 24
FRAME_BYTES_MAX = 16_384
OK = (b":status", b"200")


def frame(kind, flags=0, payload=b"", stream=1):
    return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + word(stream) + payload


def word(number):
    return number.to_bytes(4, "big")


def hpack_string(text):
    if len(text) < 127:
        return bytes([len(text)]) + text
    length, rest = [127], len(text) - 127
    while rest >= 128:
        length.append(rest % 128 + 128)
        rest //= 128
    return bytes([*length, rest]) + text


def head(*fields, flags=0, stream=1, piece=FRAME_BYTES_MAX):
    """A HEADERS frame, and as many CONTINUATION frames as the fields need."""
    block = b"".join(b"\0" + hpack_string(name) + hpack_string(value) for name, value in fields)
    frames = b""
    for at in range(0, len(block), piece):
        kind, own = (CONTINUATION, 0) if at else (HEADERS, flags)
        end = END_HEADERS if at + piece >= len(block) else 0
        frames += frame(kind, own | end, block[at : at + piece], stream)
    return frames


def page(*fields, stream=1):
    return head(OK, *fields, stream=stream) + frame(DATA, END_STREAM, PAGE, stream)


def reset(code):
    return frame(RST_STREAM, payload=word(code))


def go_away(last_stream, code):
    return frame(GOAWAY, payload=word(last_stream) + word(code), stream=0)


def next_request(peer):
    """Reads frames up to a request, and returns its stream."""
    while True:
        start = peer.read(9)
        peer.read(int.from_bytes(start[:3], "big"))
        if start[3] == SETTINGS and not start[4] & ACK:
            peer.send(frame(SETTINGS, ACK, stream=0))
        if start[3] == HEADERS:
            return int.from_bytes(start[5:], "big")


def server(speak, settings=b""):
    """`speak` gets the connection after the first request. A client of HTTP/1.1 gets the page."""

    def handler(peer):
        if peer.socket.selected_alpn_protocol() != "h2":
            return replies(answer())(peer)
        peer.read(PREFACE_BYTES)
        peer.send(frame(SETTINGS, payload=settings, stream=0))
        next_request(peer)
        return speak(peer)

    return Tls(handler, alpn=("h2", "http/1.1"))


def frames(data, then=Peer.wait, settings=b""):
    def speak(peer):
        peer.send(data)
        then(peer)

    return server(speak, settings)


def fails_once(failure):
    """A client that tries again gets the page, on the same connection or on its next one."""

    def new_server():
        failures = [failure]

        def speak(peer):
            stream = 1
            if failures:
                peer.send(failures.pop())
                stream = next_request(peer)
            peer.send(page(stream=stream))
            peer.wait()

        return server(speak)

    return Fresh("https", new_server)


def length(count):
    return (b"content-length", b"%d" % count)


BODY = frame(DATA, 0, PAGE)
LAST = frame(DATA, END_STREAM, PAGE)
NO_CONTENT = head((b":status", b"204"), length(5), flags=END_STREAM)

ROWS = [
    plain("http2: ordinary", frames(page(length(len(PAGE))))),
    plain("http2: 103 first", frames(head((b":status", b"103")) + page())),
    plain("http2: trailers", frames(head(OK) + BODY + head((b"sum", b"1"), flags=END_STREAM))),
    plain("http2: CONTINUATION", frames(head(OK, (b"a", b"b" * 20), piece=16) + LAST)),
    plain(
        "http2: padding",
        frames(head(OK) + frame(DATA, END_STREAM | PADDED, b"\4" + PAGE + bytes(4))),
    ),
    plain("http2: PING first", frames(frame(PING, payload=bytes(8), stream=0) + page())),
    plain("http2: unknown frame", frames(frame(0x42, payload=b"new", stream=0) + page())),
    plain("http2: unknown setting", frames(page(), settings=b"\x42\x42" + word(1))),
    plain("http2: no table for headers", frames(page(), settings=b"\0\1" + word(0))),
    plain("http2: GOAWAY, then the answer", frames(go_away(1, NO_ERROR) + page())),
    odd("http2: reset after the answer", frames(page() + reset(NO_ERROR))),
    odd("http2: closed after the answer", frames(page(), Peer.close)),
    odd("http2: empty DATA frames", frames(head(OK) + frame(DATA) * 20 + LAST)),
    odd("http2: a value of 40 KB", frames(page((b"link", b"a" * 40_000)))),
    odd("http2: 300 headers", frames(page(*((b"x-%d" % n, b"1") for n in range(300))))),
    odd("http2: value in Latin-1", frames(page((b"server", b"caf\xe9")))),
    odd("http2: space around a value", frames(page((b"server", b" a ")))),
    odd("http2: Connection header", frames(page((b"connection", b"keep-alive")))),
    odd(
        "http2: HTTP_1_1_REQUIRED",
        frames(reset(HTTP_1_1_REQUIRED)),
        report="https://github.com/grafana/k6/issues/1815",
    ),
    odd("http2: first stream is refused", fails_once(reset(REFUSED_STREAM))),
    odd("http2: GOAWAY before the first stream", fails_once(go_away(0, NO_ERROR))),
    broken("http2: name in capitals", frames(page((b"Server", b"a")))),
    broken("http2: line break in a value", frames(page((b"server", b"a\r\nb")))),
    broken("http2: no status", frames(head((b"server", b"a")) + LAST)),
    broken("http2: status with a reason", frames(head((b":status", b"200 OK")) + LAST)),
    broken("http2: DATA before HEADERS", frames(BODY + page())),
    broken("http2: body is too short", frames(page(length(500)))),
    broken("http2: body is too long", frames(page(length(5)))),
    broken("http2: reset instead of an answer", frames(reset(INTERNAL_ERROR))),
    broken("http2: reset in the body", frames(head(OK) + BODY + reset(INTERNAL_ERROR))),
    broken(
        "http2: reset without an error ends the body", frames(head(OK) + BODY + reset(NO_ERROR))
    ),
    broken(
        "http2: reset without an error after the whole length",
        frames(head(OK, length(len(PAGE))) + BODY + reset(NO_ERROR)),
    ),
    broken("http2: 204 with a length", frames(NO_CONTENT), status=204, body=b""),
    broken(
        "http2: HEAD with a body",
        frames(page()),
        method="HEAD",
        body=b"",
        report=issue("MarkusSintonen/pyreqwest", 19),
    ),
    broken("http2: closed in the body", frames(head(OK) + BODY, Peer.close)),
    broken("http2: GOAWAY with an error", frames(go_away(1, INTERNAL_ERROR), Peer.close)),
    broken("http2: invalid HPACK", frames(frame(HEADERS, END_HEADERS, b"\xff\x7f") + LAST)),
    broken("http2: offered, but not spoken", Tls(replies(answer()), alpn=("h2",))),
]
