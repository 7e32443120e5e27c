"""What stands between Probity and Prometheus, and the receiver of Probity's alerts.

The first part of a path chooses the door. `flaky` fails one query in four, and `partial` adds the
warning of Thanos. `strict` has the demands of a managed service, and notes each breach.
`forgetful` begins after three minutes to give one empty answer in four, without a warning.
"""

import base64
import gzip
import json
import random
import time
import urllib.parse

from prometheus import fetch
from scripting.mocks import Handler, Server

SECRET = "open-sesame"


class Doors(Server):
    def __init__(self, upstream):
        self.upstream = upstream
        self.random = random.Random(0)
        self.is_partial = True
        self.tokens = 0
        self.forgets_from = time.time() + 180
        # The query that was told to wait, and until when.
        self.pause = None
        self.breaches = set()
        # When each notification came, and its labels.
        self.alerts = []
        super().__init__(Door)

    def details(self, door):
        """The `connectionDetails` for a door."""
        details = {"url": self.upstream if door == "plain" else f"{self.url}/{door}"}
        if door == "strict":
            secret = {"secretRef": "key"}
            details["auth"] = {
                "oauth2": {
                    "tokenUrl": f"{self.url}/token/",
                    "clientId": "probity",
                    "clientSecret": secret,
                }
            }
            details["headers"] = {"X-Team": "pay", "X-Key": secret}
            details["parameters"] = {"partial_response": "true"}
        return details


class Door(Handler):
    def do_POST(self):
        doors = self.server
        _, door, path = self.path.split("/", 2)
        body = self.read_body()
        url = f"{doors.upstream}/{path}"
        if door == "pager":
            self.note_alerts(json.loads(body))
        elif door == "token":
            # This issuer takes the secret only as HTTP Basic.
            basic = base64.b64decode(self.headers.get("authorization", "")[6:]).decode()
            doors.tokens += bool(basic)
            token = {"access_token": f"token-{doors.tokens}", "expires_in": 3600}
            self.answer(
                200 if basic.endswith(f":{SECRET}") and b"client_secret" not in body else 401,
                json.dumps(token).encode(),
            )
        elif door == "strict":
            self.answer_strictly(url, body)
        elif door == "flaky" and doors.random.random() < 0.25:
            self.answer(503, b"try again")
        elif door == "forgetful" and time.time() > doors.forgets_from and doors.random.random() < 0.25:
            self.answer(200, b'{"status":"success","data":{"resultType":"matrix","result":[]}}')
        elif door == "partial" and doors.is_partial:
            self.answer(200, b'{"warnings":["a store is down"],' + fetch(url, body)[1:])
        else:
            self.answer(200, fetch(url, body))

    def note_alerts(self, alerts):
        self.server.alerts.extend((time.time(), alert["labels"]) for alert in alerts)
        self.answer(200)

    def answer_strictly(self, url, body):
        doors = self.server
        form = dict(urllib.parse.parse_qsl(body.decode()))
        is_recent = int(form.get("end", 0)) > time.time() - 600
        demands = {
            "its headers": (self.headers["x-team"], self.headers["x-key"]) == ("pay", SECRET),
            "its parameter": form.get("partial_response") == "true",
            "a token": self.headers.get("authorization", "").startswith("Bearer token-"),
            "gzip": self.headers["accept-encoding"] == "gzip",
            "aligned ranges": int(form.get("start", 0)) % int(form.get("step", 1)) == 0,
            "no cache": not is_recent or self.headers["cache-control"] == "no-store",
            "its pause": not doors.pause or doors.pause[0] != body or time.time() > doors.pause[1],
        }
        doors.breaches.update(what for what, is_met in demands.items() if not is_met)
        if self.headers["authorization"] == "Bearer token-1":
            self.answer(401, b"revoked")
        elif not doors.pause and "time" in form:
            doors.pause = (body, time.time() + 1)
            self.answer(429, b"slow down", [("retry-after", 1)])
        else:
            self.answer(200, gzip.compress(fetch(url, body), 1), [("content-encoding", "gzip")])
