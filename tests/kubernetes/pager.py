"""A webhook on port 8080 of the given address. Prints each notification as one line."""
import json
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Pager(BaseHTTPRequestHandler):
    def do_POST(self):
        event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        print(json.dumps(event["data"]) + "\n", end="", flush=True)
        self.send_response(200)
        self.end_headers()


ThreadingHTTPServer((sys.argv[1], 8080), Pager).serve_forever()
