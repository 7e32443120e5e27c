"""Servers on loopback for the test of drills: sites that really fail, and their names."""

import contextlib
import itertools
import socket
import ssl
import subprocess
import threading
import time
from functools import partial

from scripting.mocks import Handler, Server

HERE, ELSEWHERE = "127.0.0.1", "127.0.0.2"
GOOD_TEXT = "basket"


class Page(Handler):
    protocol_version = "HTTP/1.1"

    def __init__(self, site, *arguments):
        self.site = site
        super().__init__(*arguments)

    def show(self, status, text):
        self.answer(status, text.encode(), [("location", "/sign-in")])

    def setup(self):
        site = self.site
        self.is_elsewhere = self.server.server_address[0] == ELSEWHERE
        if site.certificates:
            name = "certificate_wrong_name" if self.is_elsewhere else site.mode
            context = site.certificates.get(name, site.certificates["good"])
            self.request = context.wrap_socket(self.request, server_side=True)
        super().setup()

    def do_GET(self):
        site = self.site
        time.sleep({"hangs": 10, "slow": 2}.get(site.mode, 0))
        if site.mode == "refused":
            self.close_connection = True
        elif self.is_elsewhere:
            self.show(200, "another site")
        elif self.path == "/login":
            self.show(200, '{"token": "t"}')
        elif site.mode == "partial_errors" and next(site.requests) % 5 == 0:
            self.show(500, "sorry")
        elif site.mode == "login_redirect":
            self.show(302, "")
        else:
            self.show(200, {"wrong_body": "sorry", "empty_body": ""}.get(site.mode, GOOD_TEXT))


class Site:
    """A site that fails in the mode that `fail` names. Only its last page gets a wrong answer."""

    def __init__(self, certificates):
        self.mode = None
        self.certificates = certificates
        self.requests = itertools.count()
        self.server = Server(partial(Page, self), HERE)

    def fail(self, mode):
        if mode == "wrong_address":
            Server(partial(Page, self), ELSEWHERE, self.server.port)
        self.mode = mode
        if mode == "refused":
            self.server.socket.shutdown(socket.SHUT_RDWR)
            self.server.shutdown()


def serve_names(sites):
    """Answers for NAME.shop.test as the site NAME wants it. Returns the port."""
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind((HERE, 0))

    def answer(query):
        question = query[12 : query.index(0, 12) + 5]
        mode = sites[question[1 : 1 + question[0]].decode().lower()].mode
        code = 3 if mode == "dns_failure" else 0
        address = socket.inet_aton(ELSEWHERE if mode == "wrong_address" else HERE)
        count = int(code == 0 and question[-3] == 1)
        header = query[:2] + bytes([0x81, 0x80 + code, 0, 1, 0, count, 0, 0, 0, 0])
        return header + question + count * (bytes.fromhex("c00c00010001000000010004") + address)

    def serve():
        while True:
            query, client = server.recvfrom(512)
            with contextlib.suppress(KeyError):
                server.sendto(answer(query), client)

    threading.Thread(target=serve, daemon=True).start()
    return server.getsockname()[1]


def make_certificates(directory):
    """Returns the authority in PEM, and a TLS context for each kind of certificate."""

    def openssl(words):
        subprocess.run(["openssl", *words.split()], cwd=directory, check=True, capture_output=True)

    new = "req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    for name in ["ca", "stranger"]:
        openssl(f"{new} -x509 -subj /CN={name} -keyout {name}.key -out {name}.crt")
    contexts = {}
    for name, host, issuer, days in [
        ("good", "*.shop.test", "ca", 90),
        ("certificate_expired", "*.shop.test", "ca", 0),
        ("certificate_wrong_name", "other.test", "ca", 90),
        ("certificate_untrusted", "*.shop.test", "stranger", 90),
    ]:
        openssl(f"{new} -subj /CN=site -addext subjectAltName=DNS:{host} -keyout key -out csr")
        signer = f"-CA {issuer}.crt -CAkey {issuer}.key"
        openssl(f"x509 -req -in csr -copy_extensions copy {signer} -days {days} -out crt")
        contexts[name] = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        contexts[name].load_cert_chain(directory / "crt", directory / "key")
    return (directory / "ca.crt").read_text(), contexts
