"""A user who keeps changing resources, and notes which changes the cluster acknowledged."""

import threading

from scripting.waiting import Failure, wait_for

from .cluster import Cluster

# All changes fit on one page of a list.
CHANGES_MAX = 900
PAUSE_SECONDS = 1.5

POLICY = """apiVersion: probity/v1
kind: BurnRatePolicy
metadata: {name: NAME}
spec: {rules: [{name: page, severity: page, burnRate: 14.4, long: 1h, short: 5m}]}
"""


class Writer:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.acknowledged: list[str] = []
        self.attempts = 0
        self.stopping = threading.Event()
        self.thread: threading.Thread | None = None

    def start(self) -> None:
        self.stopping.clear()
        self.thread = threading.Thread(target=self.write, daemon=True)
        self.thread.start()

    def stop(self) -> None:
        self.stopping.set()
        if self.thread:
            self.thread.join()

    def write(self) -> None:
        while self.attempts < CHANGES_MAX and not self.stopping.wait(PAUSE_SECONDS):
            self.attempts += 1
            name = f"change-{self.attempts}"
            try:
                self.cluster.must("apply", "-f", "-", stdin=POLICY.replace("NAME", name))
            except Failure:
                # A change without an acknowledgement may be applied or not.
                continue
            self.acknowledged.append(name)

    def wait_for_changes(self, count: int = 2) -> None:
        goal = len(self.acknowledged) + count
        wait_for("the cluster to acknowledge changes", lambda: len(self.acknowledged) >= goal)
