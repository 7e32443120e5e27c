"""Starts runners and servers, and talks to a runner as a prober does."""

import contextlib
import json
import os
import select
import signal
import socket
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path
from urllib.parse import urlsplit
from urllib.request import ProxyHandler, build_opener

from scripting.waiting import wait_for

ROOT = Path(__file__).resolve().parents[2]
EXAMPLE = ROOT / "scenarios/journeys"
PROBITY = os.environ.get("PROBITY", str(ROOT / "target/debug/probity"))
PLAYWRIGHT = Path(os.environ.get("PROBITY_PLAYWRIGHT", ROOT / "target/playwright"))
PASSWORD = "tea-for-two"
TRACEPARENT = f"00-{'a' * 32}-{'b' * 16}-01"
# Runs a program in a user namespace that cannot have further ones.
WITHOUT_NAMESPACES = [
    "unshare", "--user", "--map-root-user", "sh", "-c",
    'echo 0 >/proc/sys/user/max_user_namespaces && exec "$@"', "sh",
]


def fetch(url, body=None):
    with build_opener(ProxyHandler({})).open(url, body, timeout=60) as answer:
        return answer.read()


class Case(unittest.TestCase):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.temp = self.dir / "tmp"
        self.temp.mkdir()
        self.env = os.environ | {"TMPDIR": str(self.temp)}
        self.addCleanup(wait_for, "the end of all runs", lambda: not self.processes())

    def write(self, files):
        for name, text in files.items():
            (self.dir / name).parent.mkdir(parents=True, exist_ok=True)
            (self.dir / name).write_text(text)

    def spawn(self, *command, **options):
        process = self.enterContext(subprocess.Popen(command, text=True, **options))
        self.addCleanup(process.terminate)
        return process

    def start_shop(self):
        shop = self.spawn("node", EXAMPLE / "server.mjs", "0", stdout=subprocess.PIPE)
        return shop.stdout.readline().strip()

    def write_config(self, **keys):
        keys = {"socket": "socket", "playwright": str(PLAYWRIGHT)} | keys
        self.write({"runner.yaml": json.dumps(keys)})
        return self.dir / "runner.yaml"

    def probe(self, resources, config):
        self.write({"probes.yaml": resources, "secrets/buyer": PASSWORD, "secrets/wrong": "coffee"})
        done = subprocess.run(
            [PROBITY, "probe", "-f", "probes.yaml", "--runner", config, "--secrets-dir", "secrets",
             "--recordings", "recordings", "-o", "json"],
            cwd=self.dir, env=self.env, capture_output=True, text=True, timeout=300, check=False,
        )
        self.assertNotIn(PASSWORD, done.stdout + done.stderr)
        self.assertTrue(done.stdout, done.stderr)
        return {item["check"].split("/")[1]: item for item in json.loads(done.stdout)["items"]}

    def start_runner(self, prefix=(), **keys):
        command = [*prefix, PROBITY, "runner", "--config", self.write_config(**keys)]
        self.runner = self.spawn(*command, env=self.env | {"RUST_LOG": "error"})
        offers = wait_for("the runner", self.offers)
        wait_for("the end of the cell that tries the isolation", lambda: not self.processes("Guard"))
        return offers

    def offers(self):
        with contextlib.suppress(OSError), Connection(self.dir / "socket", "Offers") as connection:
            return json.loads(connection.read_frame())

    def order(self, work, timeout=60, wait=60, traceparent=TRACEPARENT):
        """Returns the connection of a run that has left the queue."""
        order = {
            "namespace": "default", "work": work, "secrets": {"PASSWORD": PASSWORD},
            "timeout_us": int(timeout * 1e6), "wait_us_max": int(wait * 1e6), "is_extra": False,
            "traceparent": traceparent, "check": "default/a",
        }
        connection = self.enterContext(Connection(self.dir / "socket", {"Run": order}))
        connection.read_start()
        return connection

    def command(self, name, **options):
        return self.order({"Command": {"name": name, "with": {}}}, **options)

    def journey(self, path, url, own_hosts=(), trace=False, **options):
        work = {"path": path, "base_url": url, "own_hosts": own_hosts, "trace": trace}
        return self.order({"Journey": work}, **options)

    def processes(self, word=""):
        """The helpers and runs of this test's runner that have the word in their command line."""
        found = []
        for path in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                line = (path / "cmdline").read_text(errors="replace")
                if word in line and f"{self.temp}/" in line + os.readlink(path / "cwd"):
                    found.append(int(path.name))
        return found

    def kill(self, word):
        for pid in self.processes(word):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)


class Connection(socket.socket):
    """prober/runner/src/wire.rs describes the frames."""

    proxy = None

    def __init__(self, path, request):
        super().__init__(socket.AF_UNIX)
        self.settimeout(180)
        if self.connect_ex(str(path)):
            self.close()
        data = json.dumps(request).encode()
        self.sendall(len(data).to_bytes(4, "big") + data)

    def read(self, length):
        data = b""
        while len(data) < length:
            if not (part := self.recv(length - len(data))):
                raise ConnectionError("closed")
            data += part
        return data

    def read_frame(self):
        return self.read(int.from_bytes(self.read(4), "big"))

    def read_start(self):
        for descriptor in socket.recv_fds(self, 1, 1)[1]:
            self.asked = set()
            self.proxy = socket.socket(fileno=descriptor)
            threading.Thread(target=serve_proxy, args=[self.proxy, self.asked], daemon=True).start()
        self.miss = json.loads(self.read_frame()).get("Err")

    def finish(self):
        """Returns the report, or the miss."""
        with self:
            try:
                result = {"Err": self.miss} if self.miss else json.loads(self.read_frame())
            except ConnectionError:
                return {"Broken": "closed"}
            if "Err" in result:
                return result["Err"]
            if report := result["Ok"].get("Journey"):
                return report | {"screenshot": self.read_frame(), "trace": self.read_frame()}
            return result["Ok"]["Command"]

    def close(self):
        if self.proxy:
            self.proxy.close()
        super().close()


def serve_proxy(listener, asked):
    with contextlib.suppress(OSError):
        listener.settimeout(1)
        while listener.fileno() >= 0:
            with contextlib.suppress(TimeoutError):
                threading.Thread(target=relay, args=[listener.accept()[0], asked], daemon=True).start()


def relay(client, asked):
    """Serves one request. It reaches only the test's servers, whose names end in .localhost."""
    with contextlib.suppress(OSError, ValueError), client, socket.socket() as server:
        method, target, rest = client.recv(65536).split(b" ", 2)
        url = urlsplit(b"//" + target if method == b"CONNECT" else target)
        asked.add(url.hostname)
        if not url.hostname.endswith(b".localhost") or not url.port:
            return
        server.connect(("127.0.0.1", url.port))
        if method == b"CONNECT":
            client.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
        else:
            rest = rest.replace(b"Proxy-Connection: keep-alive", b"Connection: close")
            server.sendall(b" ".join([method, url.path, rest]))
        while ready := select.select([client, server], [], [], 180)[0]:
            if not (data := ready[0].recv(65536)):
                return
            (server if ready[0] is client else client).sendall(data)
