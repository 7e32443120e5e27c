"""Breaks sites in waves, and follows each outage to its page and its resolve at the webhook.

A site stays down until it is paged, so a busy host makes an outage longer and cannot hide it.
"""

import time
from collections import deque
from collections.abc import Iterator

from people import SITES
from upgrade.harness.services import Services

SITES_PER_WAVE = 65
# After this time, a page or a resolve counts as missing.
PATIENCE_SECONDS = 600


class Outages:
    def __init__(self, services: Services) -> None:
        self.services = services
        self.healthy = deque(SITES)
        # For each site in an outage: the status that the webhook must get next, and by when.
        self.awaited: dict[str, tuple[str, float]] = {}
        self.seen: set[tuple[str, str]] = set()
        self.counts = dict.fromkeys(
            ("outages", "firing", "resolved", "missing_firing", "missing_resolved"), 0
        )

    def wave_turns(self) -> Iterator[None]:
        while True:
            for _ in range(min(SITES_PER_WAVE, len(self.healthy))):
                site = self.healthy.popleft()
                self.services.down.add(site)
                self.awaited[site] = ("firing", time.monotonic() + PATIENCE_SECONDS)
                self.counts["outages"] += 1
            yield

    def follow(self) -> None:
        while self.services.notifications:
            notification = self.services.notifications.pop(0)
            # The repeat of an earlier notification must not count for a new outage.
            if (notification.episode, notification.status) not in self.seen:
                self.seen.add((notification.episode, notification.status))
                self.receive(notification.source, notification.status)
        for site, (status, deadline) in list(self.awaited.items()):
            if time.monotonic() > deadline:
                print(f"the webhook did not get `{status}` for {site}", flush=True)
                self.counts[f"missing_{status}"] += 1
                del self.awaited[site]

    def receive(self, site: str, status: str) -> None:
        if site not in self.awaited or self.awaited[site][0] != status:
            return
        self.counts[status] += 1
        if status == "firing":
            self.services.down.remove(site)
            self.awaited[site] = ("resolved", time.monotonic() + PATIENCE_SECONDS)
        else:
            del self.awaited[site]
            self.healthy.append(site)
