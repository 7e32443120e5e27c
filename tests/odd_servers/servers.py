"""Servers on loopback. A handler is a function that gets a `Peer`, and speaks on its connection."""

import contextlib
import re
import socket
import ssl
import struct
import subprocess
import threading
import warnings
from dataclasses import dataclass

from certificates import LEAF, ROOT, Certificate
from row import PAGE

# No connection lasts longer, and no server takes more connections.
SECONDS_MAX = 20
CONNECTIONS_MAX = 200


@dataclass
class Request:
    method: bytes
    target: bytes
    head: bytes
    body: bytes = b""

    def header(self, name):
        found = re.search(rb"\r\n" + name + rb": *([^\r]*)", self.head, re.IGNORECASE)
        return found[1] if found else b""


class Peer:
    """The server's end of a connection."""

    def __init__(self, connection):
        self.socket = connection
        self.port = connection.getsockname()[1]
        self.unread = b""

    def receive(self):
        received = self.socket.recv(1 << 16)
        if not received:
            raise EOFError
        self.unread += received

    def read(self, count):
        while len(self.unread) < count:
            self.receive()
        taken, self.unread = self.unread[:count], self.unread[count:]
        return taken

    def request(self, with_body=True):
        while b"\r\n\r\n" not in self.unread:
            self.receive()
        head = self.read(self.unread.index(b"\r\n\r\n") + 4)
        words = head.split(b"\r\n")[0].split(b" ")
        if len(words) != 3:
            self.send(answer(status=b"400 Bad Request", body=b""))
            raise EOFError
        request = Request(words[0], words[1], head)
        if with_body:
            request.body = self.read(int(request.header(b"Content-Length") or 0))
        return request

    def send(self, data):
        self.socket.sendall(data)

    def wait(self):
        """Keeps the connection open until the client closes it."""
        while self.socket.recv(1 << 16):
            pass

    def close(self):
        """Ends the TCP stream, without a close_notify. Unread data would turn that into a reset."""
        self.socket.shutdown(socket.SHUT_WR)
        self.wait()

    def reset(self):
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.socket.close()


def answer(*headers, status=b"200 OK", body=PAGE):
    """A correct answer, with further header lines."""
    lines = [b"HTTP/1.1 " + status, *headers, b"Content-Length: %d" % len(body)]
    return b"\r\n".join([*lines, b"Connection: close", b"", body])


def replies(reply, then=Peer.close):
    """A handler that reads a request, and sends `reply`: bytes, or a function of the request."""

    def handler(peer):
        request = peer.request()
        peer.send(reply(request) if callable(reply) else reply)
        then(peer)

    return handler


@dataclass
class Tcp:
    handler: object
    scheme: str = "http"

    def wrapper(self):
        return lambda connection: connection

    def serve(self, connection, wrap):
        connection.settimeout(SECONDS_MAX)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # A client that refuses a server ends the connection at any point.
        with contextlib.suppress(OSError, EOFError), connection, wrap(connection) as stream:
            self.handler(Peer(stream))

    def accept(self, listener, wrap):
        with contextlib.suppress(OSError):
            for _ in range(CONNECTIONS_MAX):
                arguments = (listener.accept()[0], wrap)
                threading.Thread(target=self.serve, args=arguments, daemon=True).start()

    @contextlib.contextmanager
    def listen(self):
        """Yields the port."""
        with socket.create_server(("127.0.0.1", 0)) as listener:
            arguments = (listener, self.wrapper())
            threading.Thread(target=self.accept, args=arguments, daemon=True).start()
            try:
                yield listener.getsockname()[1]
            finally:
                listener.shutdown(socket.SHUT_RDWR)


def sends(reply, then=Peer.close):
    return Tcp(replies(reply, then))


def send_close_notify(peer):
    peer.socket.unwrap()


@dataclass
class Tls(Tcp):
    handler: object = replies(answer(), send_close_notify)
    scheme: str = "https"
    certificate: Certificate = LEAF
    chain: tuple = ()
    # The only version: "1", "1_1", "1_2" or "1_3".
    version: str = ""
    ciphers: str = "ALL"
    alpn: tuple = ()
    client_certificate: ssl.VerifyMode = ssl.CERT_NONE
    # A function of the name in SNI. It returns an alert, or None.
    on_name: object = None

    def wrapper(self):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.set_ciphers(f"{self.ciphers}:@SECLEVEL=0")
        if self.version:
            context.minimum_version = context.maximum_version = ssl.TLSVersion[
                f"TLSv{self.version}"
            ]
        context.load_cert_chain(self.certificate.with_key(*self.chain))
        if self.alpn:
            context.set_alpn_protocols(self.alpn)
        if self.client_certificate:
            context.verify_mode = self.client_certificate
            context.load_verify_locations(ROOT.file())
        if self.on_name:
            context.sni_callback = lambda _socket, name, _context: self.on_name(name)
        return lambda connection: context.wrap_socket(connection, server_side=True)


warnings.filterwarnings("ignore", r"ssl\.TLSVersion", DeprecationWarning)


@dataclass
class OpenSsl:
    """`openssl s_server`, for what Python cannot do. It prints a request, and sends its input."""

    options: str
    certificate: Certificate = LEAF
    # Whether the server asks for a second handshake after the request, as IIS does.
    renegotiates: bool = False
    scheme = "https"

    def converse(self, server):
        def wait_for(pattern):
            if not any(re.search(pattern, line) for line in server.stdout):
                raise EOFError

        with contextlib.suppress(OSError, EOFError, ValueError):
            wait_for(rb"^GET /")
            if self.renegotiates:
                server.stdin.write(b"R\n")
                wait_for(rb"^>>> .* Finished")
            server.stdin.write(answer())
            server.stdout.read()

    @contextlib.contextmanager
    def listen(self):
        command = ["openssl", "s_server", "-msg", "-accept", "127.0.0.1:0"]
        command += ["-cipher", "ALL:@SECLEVEL=0", "-cert", self.certificate.with_key()]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
        with subprocess.Popen(command + self.options.split(), bufsize=0, **pipes) as server:
            try:
                address = next((line for line in server.stdout if b"ACCEPT" in line), None)
                if not address:
                    raise RuntimeError(f"openssl s_server {self.options} did not start")
                threading.Thread(target=self.converse, args=(server,), daemon=True).start()
                yield int(address.rpartition(b":")[2])
            finally:
                server.kill()


@dataclass
class Pair:
    """Two servers. `first` is a function of the port of `second`, and returns a server."""

    scheme: str
    first: object
    second: object

    @contextlib.contextmanager
    def listen(self):
        with self.second.listen() as second_port, self.first(second_port).listen() as port:
            yield port


@dataclass
class Fresh:
    """A server with a memory. `new` makes one for each client."""

    scheme: str
    new: object

    def listen(self):
        return self.new().listen()


class Closed:
    """A port that refuses connections."""

    scheme = "http"

    @contextlib.contextmanager
    def listen(self):
        with socket.socket() as unused:
            unused.bind(("127.0.0.1", 0))
            yield unused.getsockname()[1]
