"""Servers in threads of the test: a receiver that records, and the parts for other mocks."""

import json
import socketserver
import sys
import threading
import time
from dataclasses import dataclass
from email.message import Message
from http.server import BaseHTTPRequestHandler


class Server(socketserver.ThreadingTCPServer):
    """Serves from its creation until `close`, so a subclass sets its own fields first."""

    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128

    def __init__(self, handler, host="127.0.0.1", port=0, tls=None):
        super().__init__((host, port), handler)
        self.port = self.server_address[1]
        self.url = f"{'https' if tls else 'http'}://{host}:{self.port}"
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request, client_address):
        """Ignores broken connections: processes are killed, and probes hang up."""
        if not isinstance(sys.exception(), OSError):
            super().handle_error(request, client_address)

    def close(self):
        self.shutdown()
        self.server_close()

    def __exit__(self, *_):
        self.close()


class Handler(BaseHTTPRequestHandler):
    def read_body(self):
        length = int(self.headers.get("content-length", 0))
        body = self.rfile.read(length)
        if len(body) < length:
            raise ConnectionError("the client has left in the middle of its request")
        return body

    def answer(self, status, body=b"", headers=()):
        self.send_response(status)
        for name, value in [("content-length", len(body)), *headers]:
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        """Logs nothing."""


@dataclass(frozen=True)
class Request:
    # When it came, in seconds since 1970.
    at: float
    path: str
    headers: Message
    text: str

    def json(self):
        return json.loads(self.text)


class Receiver(Server):
    """Records each GET and POST, and answers with `status` and `body`. It can play a target too."""

    def __init__(self, host="127.0.0.1", port=0, *, status=200, body=b"", tls=None):
        self.status = status
        self.body = body
        self.requests: list[Request] = []
        super().__init__(RecordingHandler, host, port, tls)

    def requests_to(self, path):
        return [request for request in self.requests if request.path == path]


class RecordingHandler(Handler):
    def do_POST(self):
        text = self.read_body().decode()
        self.server.requests.append(Request(time.time(), self.path, self.headers, text))
        self.answer(self.server.status, self.server.body)

    do_GET = do_POST
