"""A target and a receiver on port 8080. /private needs the token in the given file."""
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


class Site(BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        token = Path(sys.argv[1]).read_text().strip()
        is_good = self.path != "/private" or self.headers["Authorization"] == f"Bearer {token}"
        self.send_response(200 if is_good else 401)
        self.end_headers()

    do_POST = do_GET


ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer(("127.0.0.1", 8080), Site).serve_forever()
