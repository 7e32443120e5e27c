"""One server for each protocol. They all play the state in `Now.state`."""

import base64
import hashlib
import json
import socket
import socketserver
import ssl
import struct
import subprocess
import threading
import time
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from scripting.mocks import Handler, Server

# Both programs find a domain's registry in a list on this host.
REGISTRY = "data.iana.org"
DOMAIN_DAYS = {"lasting.test": 90, "ending.test": 9}
DB = {"nodes": [{"id": 1}, {"id": 2}]}
HEALTHY = {"state": "UP", "ok": True, "n": 5, "items": [1, 2], "db": DB, "error": None}


@dataclass(frozen=True)
class State:
    status: int = 200
    body: str = json.dumps(HEALTHY)
    # The reply of the sockets, and the page /word.
    word: str = "PONG\n"
    delay_seconds: float = 0
    certificate: str = "long"
    rcode: int = 0
    address: str = "192.0.2.1"
    serving: int = 1


class Now:
    state = State()


def make_certificates():
    def make(name, days, *options):
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        files = ["-keyout", f"{name}.key", "-out", f"{name}.crt", "-subj", f"/CN={name}"]
        command = ["openssl", "req", "-x509", "-days", str(days), *key, *files, *options]
        subprocess.run(command, check=True, capture_output=True)

    names = f"subjectAltName=IP:127.0.0.1,DNS:{REGISTRY}"
    leaf = ["-addext", names, "-addext", "basicConstraints=CA:FALSE"]
    make("ca", 900)
    make("untrusted", 90, *leaf)
    for name, days in [("long", 90), ("short", 2)]:
        make(name, days, *leaf, "-CA", "ca.crt", "-CAkey", "ca.key")


def with_tls(connection):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(f"{Now.state.certificate}.crt", f"{Now.state.certificate}.key")
    return context.wrap_socket(connection, server_side=True)


def rdap(name):
    if name == "dns.json":
        return {"version": "1.0", "services": [[["test"], [f"https://{REGISTRY}/rdap/"]]]}
    end = datetime.now(UTC) + timedelta(days=DOMAIN_DAYS[name])
    event = {"eventAction": "expiration", "eventDate": f"{end:%Y-%m-%dT%H:%M:%SZ}"}
    return {"objectClassName": "domain", "ldhName": name, "events": [event]}


class Web(Handler):
    def do_GET(self):
        state, sent = Now.state, self.read_body().decode()
        time.sleep(state.delay_seconds)
        if self.path == "/socket":
            self.websocket()
        elif self.path == "/moved":
            self.answer(302, headers=[("location", "/")])
        elif self.path.startswith("/rdap/"):
            content = [("content-type", "application/rdap+json")]
            self.answer(200, json.dumps(rdap(self.path.split("/")[-1])).encode(), content)
        elif self.path == "/echo":
            echo = {name.lower(): value for name, value in self.headers.items()}
            echo.update(method=self.command, body=sent)
            self.answer(state.status, json.dumps(echo).encode())
        else:
            self.answer(state.status, (state.word if self.path == "/word" else state.body).encode())

    do_POST = do_PUT = do_GET

    def websocket(self):
        key = self.headers["sec-websocket-key"] + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
        accept = base64.b64encode(hashlib.sha1(key.encode()).digest())
        self.wfile.write(b"HTTP/1.1 101 OK\r\nupgrade: websocket\r\nconnection: upgrade\r\n")
        self.wfile.write(b"sec-websocket-accept: " + accept + b"\r\n\r\n")
        self.connection.recv(1024)
        if word := Now.state.word.encode():
            self.wfile.write(bytes([0x81, len(word)]) + word)
            self.connection.recv(1024)


class SecureWeb(Web):
    def setup(self):
        self.request = with_tls(self.request)
        super().setup()


def reply(connection):
    if connection.recv(1024):
        connection.sendall(Now.state.word.encode())


def ssh(connection):
    connection.sendall(b"SSH-2.0-test\r\n" if Now.state.word else b"")


def smtp(connection):
    for line in [b"220 test\r\n", b"250-test\r\n250 STARTTLS\r\n"]:
        connection.sendall(line)
        connection.recv(1024)
    connection.sendall(b"220 ready\r\n")
    secure = with_tls(connection)
    secure.recv(1024)
    secure.sendall(b"250 test\r\n")


def grpc(connection):
    """Speaks just enough HTTP/2 for one health check."""

    def send(kind, flags, stream, data=b""):
        connection.sendall(len(data).to_bytes(3) + struct.pack(">BBI", kind, flags, stream) + data)

    def header(name, value):
        return bytes([0, len(name)]) + name + bytes([len(value)]) + value

    reader = connection.makefile("rb")
    reader.read(24)
    send(4, 0, 0)
    while len(head := reader.read(9)) == 9:
        reader.read(int.from_bytes(head[:3]))
        kind, flags, stream = struct.unpack(">BBI", head[3:])
        if (kind, flags) == (4, 0):
            send(4, 1, 0)
        elif (kind, flags) == (0, 1):
            send(1, 4, stream, b"\x88" + header(b"content-type", b"application/grpc"))
            send(0, 0, stream, bytes([0, 0, 0, 0, 2, 8, Now.state.serving]))
            send(1, 5, stream, header(b"grpc-status", b"0"))


def dns(query):
    state = Now.state
    question = query[12 : query.index(0, 12) + 5]
    kind = question[-4:-2]
    name = b"\x04mail\x04test\x00" if state.address == State.address else b"\x04else\x04test\x00"
    data = {1: socket.inet_aton(state.address), 5: name, 15: b"\x00\x0a" + name}[kind[1]]
    record = b"\xc0\x0c" + kind + struct.pack(">HIH", 1, 60, len(data)) + data
    count = int(state.rcode == 0)
    head = query[:2] + struct.pack(">5H", 0x8180 | state.rcode, 1, count, 0, 0)
    return head + question + record * count


def stream_server(port, serve):
    return Server(lambda connection, *_: serve(connection), port=port)


def datagram_server(port, respond):
    def handle(request, peer, _):
        if response := respond(request[0]):
            request[1].sendto(response, peer)

    server = socketserver.UDPServer(("127.0.0.1", port), handle)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server


def start():
    return [
        Server(Web, port=80),
        Server(SecureWeb, port=443),
        stream_server(7, reply),
        stream_server(8, lambda connection: reply(with_tls(connection))),
        stream_server(22, ssh),
        stream_server(25, smtp),
        stream_server(50, grpc),
        datagram_server(7, lambda _: Now.state.word.encode()),
        datagram_server(53, dns),
    ]
