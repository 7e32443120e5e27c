"""Without arguments: an app with ten dependencies. With an address and a port: one of them."""

import contextlib
import socket
import socketserver
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

OPTIONAL = ["ads", "audit", "flags", "geo", "mail", "metrics", "search"]
SERVERS = {
    name: (f"10.7.0.{number}", 6379 if name == "redis" else 8080)
    for number, name in enumerate(["redis", "pay", "reco", *OPTIONAL], 10)
}
PAGES = {"home": ["reco"], "cart": ["redis"], "checkout": ["redis", "pay"]}
redis_pool = []


def ask(name):
    """Connections to Redis last, and all others are short."""
    pool = redis_pool if name == "redis" else []
    try:
        connection = pool.pop()
    except IndexError:
        connection = socket.create_connection((f"{name}.shop", SERVERS[name][1]), timeout=5)
    connection.sendall(b"PING\r\n")
    if connection.recv(16) != b"+PONG\r\n":
        raise ConnectionError(name)
    pool.append(connection)


def ask_in_background(name):
    for _ in range(3_600):
        with contextlib.suppress(OSError):
            ask(name)
        time.sleep(1)


class App(BaseHTTPRequestHandler):
    def answer(self, status):
        with contextlib.suppress(OSError):
            self.send_response_only(status)
            self.end_headers()

    def do_GET(self):
        try:
            for name in PAGES[self.path[1:]]:
                ask(name)
        except OSError:
            self.answer(500)
        else:
            self.answer(200)

    def do_POST(self):
        Path("paged").write_bytes(self.rfile.read(int(self.headers["content-length"])))
        self.answer(200)


class Server(socketserver.BaseRequestHandler):
    def handle(self):
        with contextlib.suppress(OSError):
            self.request.recv(16)
            self.request.sendall(b"+PONG\r\n")


if __name__ == "__main__":
    ThreadingHTTPServer.request_queue_size = 128
    if sys.argv[1:]:
        ThreadingHTTPServer((sys.argv[1], int(sys.argv[2])), Server).serve_forever()
    for optional in OPTIONAL:
        threading.Thread(target=ask_in_background, args=[optional], daemon=True).start()
    ThreadingHTTPServer(("127.0.0.1", 8000), App).serve_forever()
