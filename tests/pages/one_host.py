"""`probity up` with an OpenID login and a status page, and a shop for it to watch."""
import http.server
import json
import pathlib
import ssl
import sys
import threading
import urllib.error
import urllib.request

sys.dont_write_bytecode = True
sys.path.append(str(pathlib.Path(__file__).resolve().parents[1]))

from browser import free_port, wait_for
from provider import openssl
from scripting.launcher import Launcher

SECRET = "key-of-the-shop"


def document(kind, name, spec, **metadata):
    return json.dumps({"apiVersion": "probity/v1", "kind": kind, "metadata": {"name": name, **metadata}, "spec": spec})


class Shop(http.server.ThreadingHTTPServer):
    """Answers 503 at /broken, and otherwise 200. It uses TLS if it gets a directory for its key."""

    def __init__(self, directory=None):
        super().__init__(("127.0.0.1", 0), Page)
        self.url = f"{'https' if directory else 'http'}://127.0.0.1:{self.server_port}"
        self.requests = []
        if directory:
            key, certificate = f"{directory}/shop.key", f"{directory}/shop.crt"
            openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "90",
                    "-subj", "/CN=shop", "-keyout", key, "-out", certificate)
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate, key)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        credential = self.headers.get("Authorization", "")
        self.server.requests.append((self.path, credential))
        body = f"<!doctype html><title>Example Shop</title><body>Welcome {credential}".encode()
        self.send_response(503 if self.path == "/broken" else 200)
        self.send_header("Content-Type", "text/html")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET

    def log_message(self, *_):
        pass


class OneHost(Launcher):
    """Use it in a `with` statement. `token` belongs to the operator anna."""

    def __init__(self, directory, provider, resources, **settings):
        super().__init__(pathlib.Path(directory))
        self.settings, self.issuer = settings, provider.issuer
        self.token = provider.token(sub="anna", groups=["sre"])
        (self.directory / "resources.yaml").write_text(resources)
        (self.directory / "secrets").mkdir()
        for name, namespace in (("own", "default"), ("foreign", "other")):
            (self.directory / "secrets" / name).write_text(SECRET)
            (self.directory / "secrets" / f"{name}.allow").write_text(f"namespaces: [{namespace}]\n#!route 127.0.0.1 plaintext")

    def __enter__(self):
        # Another program can take a free port first.
        for _ in range(3):
            self.process = self.start()
            try:
                wait_for("the resources", lambda: self.process.poll() or self.is_ready())
            except SystemExit:
                self.close()
                break
            if self.process.poll() is None:
                return self
        raise SystemExit(self.log("up"))

    def is_ready(self):
        return self.json("get", "probes").get("items") or "Ready in" in self.log("up")

    def __exit__(self, *_):
        self.close()

    def start(self):
        web, grpc, public = (f"127.0.0.1:{free_port()}" for _ in range(3))
        self.url, self.public = f"http://{web}", f"http://{public}"
        (self.directory / "up.yaml").write_text(json.dumps({
            "listen": {"http": web, "grpc": grpc}, "secretsDir": f"{self.directory}/secrets",
            "statusPage": {"listen": public, "resource": "default/public"},
            "openid": {"issuer": self.issuer, "audience": "probity", "login": {"changeResources": True},
                       "roles": {"sre": ["operator"], "wall": ["viewer"], "other": ["operator:other"]}},
            **self.settings,
        }))
        self.access = {"PROBITY_SERVER": grpc, "PROBITY_TLS_DIR": "probity-data/tls/admin"}
        return self.launch("up", self.program, "up", "--config", "up.yaml", "-f", "resources.yaml")

    def json(self, *arguments):
        return json.loads(self.run(*arguments, "-o", "json").stdout or "{}")

    def fetch(self, path, body=None, headers=None):
        """Returns the status and the text of an answer. A body is about the namespace `default`."""
        data = body and json.dumps(body if "access" in body else {"namespace": "default", **body}).encode()
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json", **(headers or {})}
        request = urllib.request.Request(path if "://" in path else self.url + path, data, headers)
        try:
            with urllib.request.urlopen(request, timeout=60) as answer:
                return answer.status, answer.read().decode()
        except urllib.error.HTTPError as refusal:
            return refusal.code, refusal.read().decode()


class Up(OneHost):
    """`probity up` without a login, in an empty directory."""

    def __init__(self, directory, *arguments):
        Launcher.__init__(self, pathlib.Path(directory))
        self.arguments, self.token = arguments, ""

    def start(self):
        return self.launch_up(*self.arguments)

    def file_of(self, site):
        return next(path for path in (self.directory / "monitoring").iterdir() if site in path.read_text())
