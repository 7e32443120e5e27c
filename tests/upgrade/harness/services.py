"""The world around a cluster: the target of its probes, and the receiver of its alerts."""

import json
from collections import Counter
from dataclasses import dataclass

from scripting.mocks import Handler, Server


@dataclass(frozen=True)
class Notification:
    """One event that the webhook got. `source` is the name of the SLO or probe."""

    source: str
    status: str
    episode: str


# The path /healed fails this often, and then works for good. That fires no alert.
HEALED_FAILURES = 3
# A registry's answer (RDAP). The domain ends 19 days after the date of the fixtures.
REGISTRATION = {
    "objectClassName": "domain",
    "events": [{"eventAction": "expiration", "eventDate": "2024-03-20T12:00:00Z"}],
}


class Services(Server):
    """Answers GET /NAME with 200, or with 503 while NAME is in `down`. Records every POST."""

    def __init__(self, host: str, port: int) -> None:
        self.down: set[str] = set()
        self.requests: Counter[str] = Counter()
        self.notifications: list[Notification] = []
        # The actions that PagerDuty got for each key, such as "trigger".
        self.pager_keys: dict[str, list[str]] = {}
        super().__init__(ServicesHandler, host, port)


class ServicesHandler(Handler):
    server: Services

    def do_GET(self) -> None:
        name = self.path.strip("/")
        if name.startswith("domain/"):
            self.answer(200, json.dumps(REGISTRATION).encode())
            return
        self.server.requests[name] += 1
        # Two probers take turns, so each of them sees good and bad runs.
        fails_now = name == "flaky" and self.server.requests[name] % 4 < 2
        fails_now |= name == "healed" and self.server.requests[name] <= HEALED_FAILURES
        self.answer(503 if fails_now or name in self.server.down else 200)

    def do_POST(self) -> None:
        body = self.read_body()
        if self.path == "/pagerduty":
            self.record_pager_event(body)
        else:
            self.record_notification(body)

    def record_pager_event(self, body: bytes) -> None:
        event = json.loads(body)
        self.server.pager_keys.setdefault(event["dedup_key"], []).append(event["event_action"])
        self.answer(202)

    def record_notification(self, body: bytes) -> None:
        try:
            data = json.loads(body)["data"]
            labels = data["labels"]
            source = labels.get("slo") or labels.get("probe") or labels["alertname"]
            notification = Notification(source, data["status"], data["episode"])
        except (ValueError, KeyError):
            notification = Notification(repr(body), "unreadable", "")
        self.server.notifications.append(notification)
        self.answer(200)
