"""An OpenID provider for tests. It insists on PKCE and on the secret of its client, and signs with openssl."""
import base64
import hashlib
import http.server
import json
import secrets
import subprocess
import threading
import time
import urllib.parse

CLIENT_SECRET = "secret-of-the-client"


def encode(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def openssl(*arguments, data=None):
    return subprocess.run(["openssl", *arguments], input=data, check=True, capture_output=True).stdout


class Provider(http.server.ThreadingHTTPServer):
    """`claims` go into the next tokens. With `asks`, a person must follow a link to log in."""

    def __init__(self, directory):
        super().__init__(("127.0.0.1", 0), Handler)
        # For a browser, this is another site than the coordinators on 127.0.0.1.
        self.issuer = f"http://localhost:{self.server_port}"
        self.key, self.codes, self.claims, self.asks = f"{directory}/provider.key", {}, {}, True
        openssl("genrsa", "-out", self.key, "2048")
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def token(self, **claims):
        claims = {"iss": self.issuer, "aud": "probity", "exp": time.time() + 600, **claims, **self.claims}
        message = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": "k"}, claims))
        return f"{message}.{encode(openssl('dgst', '-sha256', '-sign', self.key, data=message.encode()))}"


class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, body, status=200):
        self.send_response(status)
        self.send_header("Content-Type", "text/html" if isinstance(body, str) else "application/json")
        self.end_headers()
        self.wfile.write((body if isinstance(body, str) else json.dumps(body)).encode())

    def do_GET(self):
        path, _, query = self.path.partition("?")
        issuer = self.server.issuer
        if path == "/.well-known/openid-configuration":
            self.answer({"issuer": issuer, "jwks_uri": f"{issuer}/keys", "token_endpoint": f"{issuer}/token",
                         "authorization_endpoint": f"{issuer}/authorize"})
        elif path == "/keys":
            modulus = openssl("rsa", "-in", self.server.key, "-noout", "-modulus").decode().split("=")[1]
            self.answer({"keys": [{"kty": "RSA", "kid": "k", "e": "AQAB", "n": encode(bytes.fromhex(modulus))}]})
        elif path == "/authorize":
            asked, code = dict(urllib.parse.parse_qsl(query)), secrets.token_hex() + "+/="
            self.server.codes[code] = asked
            back = f"{asked['redirect_uri']}?{urllib.parse.urlencode({'code': code, 'state': asked['state']})}"
            self.answer(f'<a id="agree" href="{back}">Agree</a>' + "<script>agree.click()</script>" * (not self.server.asks))
        else:
            self.answer("<p>Another site")

    def do_POST(self):
        form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))
        asked = self.server.codes.pop(form["code"], {})
        expected = {"response_type": "code", "client_id": "probity", "redirect_uri": form["redirect_uri"],
                    "code_challenge_method": "S256",
                    "code_challenge": encode(hashlib.sha256(form["code_verifier"].encode()).digest())}
        client = "Basic " + base64.b64encode(f"probity:{CLIENT_SECRET}".encode()).decode()
        if "client_id" in form:
            self.answer({"error": "invalid_request", "error_description": "more than one credential"}, 400)
        elif expected.items() <= asked.items() and self.headers["Authorization"] == client:
            self.answer({"id_token": self.server.token(nonce=asked["nonce"])})
        else:
            self.answer({"error": "invalid_grant"}, 400)

    def log_message(self, *_):
        pass
