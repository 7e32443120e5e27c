"""An outage that pages just before the servers are killed.

The page is then only in the end of the log, which the new build applies by its own rules. Each
leader may send it again until one records the delivery, but each key that the old build has opened
must resolve.
"""

from collections import Counter
from datetime import UTC, datetime

from scripting.waiting import eventually, require, require_equal

from .cluster import Cluster
from .workload import Workload

NAME = "last"


class LastPage:
    def __init__(self, workload: Workload) -> None:
        """Adds a probe with an SLO, and with an alert of its own if the release has those."""
        self.workload, self.services = workload, workload.services
        workload.apply("slo.yaml", NAME)
        workload.add_alert(NAME)
        workload.judged_apart.add(NAME)
        self.alerts = 2 if workload.has_probe_alerts else 1
        self.keys_before: set[str] = set()
        self.killed_at = datetime.now(UTC)
        self.leaders = 0

    def events(self, status: str) -> Counter[str]:
        """How often the webhook got this status for each episode."""
        own = (each for each in self.services.notifications if each.source == NAME)
        return Counter(each.episode for each in own if each.status == status)

    def keys(self) -> set[str]:
        return {key for key in list(self.services.pager_keys) if NAME in key}

    def begin(self) -> None:
        def check() -> None:
            require_equal("alerts of the last outage", len(self.events("firing")), self.alerts)
            require(self.keys() or not self.workload.has_pager, "the pager has no key for it")

        self.services.down.add(NAME)
        eventually("the last page", check)

    def note_kill(self) -> None:
        self.keys_before = self.keys()
        self.killed_at = datetime.now(UTC)

    def note_start(self, cluster: Cluster) -> None:
        """Counts the leaders since the kill. On a busy host, the first one may not last."""
        elections = (e for e in cluster.statuses("events").values() if e["kind"] == "leader")
        self.leaders = sum(datetime.fromisoformat(e["at"]) > self.killed_at for e in elections)

    def end(self) -> None:
        """Repairs the target, and judges all that the receivers got about it."""
        self.services.down.remove(NAME)

        def check() -> None:
            fired, resolved = self.events("firing"), self.events("resolved")
            require_equal("resolved episodes", resolved.keys(), fired.keys())

        eventually("the resolves of the last outage", check)
        fired = self.events("firing")
        require_equal("episodes of the last outage", len(fired), self.alerts)
        repeats = max(fired.values()) - 1
        require(repeats <= self.leaders, f"too many pages for {self.leaders} leaders: {fired}")
        later = self.keys() - self.keys_before
        require(len(later) <= 1, f"the pager got several new keys: {later}")
