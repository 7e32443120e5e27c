#!/usr/bin/env python3
"""Runs a game day with two steps on a real cluster, and kills one process in each of its phases.

A result of "passed" is compared with what the service and the receiver saw. This takes about ten
minutes, so only `tests/run system` runs it.

Usage: tests/system/game_day_kills.py PROGRAM [VICTIM...]
"""

import json
import signal
import sys
import tempfile
import time
from datetime import datetime
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.append(str(Path(__file__).resolve().parents[1]))

from scripting.mocks import Receiver
from scripting.waiting import require, wait_for
from upgrade.harness.cluster import PROXY_PORT, SERVICES_PORT, Cluster

HOST = "127.0.0.77"
RECEIVER_PORT = 17782
DEAD_SECONDS = 10
PAGE_SECONDS = 8
# edge-1 injects the faults, and edge-2 runs the probes.
VICTIMS = ("edge-1", "edge-2", "leader", "receiver")
# The event with which each phase begins, and how often it has happened by then.
PHASES = {
    "before": ("steady", 1),
    "first fault": ("injected", 1),
    "between": ("undone", 1),
    "second fault": ("injected", 2),
    "settling": ("undone", 2),
}


def resources():
    probe = {
        "interval": "1s",
        "placement": {"selector": {"matchLabels": {"zone": "z2"}}},
        "alerts": [{"downFor": "2s"}],
    }
    step = {"fault": "proxy.reset", "target": "proxy", "with": {"proxy": "shop"}}
    scenario = {
        "targets": {"proxy": {"max": 1}},
        "steadyState": [{"probe": "shop", "verdict": "up"}],
        "steps": [step | {"name": name, "after": "2s", "for": "6s"} for name in ("one", "two")],
        "expect": [
            {"probe": "shop", "verdict": "down", "within": "5s", "recoversWithin": "5s"},
            {"alert": "shop/down", "firesWithin": f"{PAGE_SECONDS}s"},
            {"alert": "side/down", "fires": "never"},
        ],
    }
    documents = [
        ("Probe", "shop", probe | {"target": f"http://{HOST}:{PROXY_PORT}/shop"}),
        ("Probe", "side", probe | {"target": f"http://{HOST}:{SERVICES_PORT}/side"}),
        ("Receiver", "pager", {"webhook": {"url": f"http://{HOST}:{RECEIVER_PORT}/"}}),
        ("Route", "shop", {"match": {"probe": "shop"}, "receivers": ["pager"]}),
        ("Scenario", "twice", scenario),
    ]
    return "\n---\n".join(
        json.dumps({"apiVersion": "probity/v1", "kind": kind, "metadata": {"name": n}, "spec": spec})
        for kind, n, spec in documents
    )


def check_pass(day, arrivals):
    def count(what, start, end):
        return sum(start <= at <= end for arrived, at in arrivals if arrived == what)

    require(len(day["faults"]) == 2, "passed without both faults")
    for fault in day["faults"]:
        start, end = (datetime.fromisoformat(fault[k]).timestamp() for k in ("activeAt", "endedAt"))
        require(count("/shop", start + 0.5, start + 5.5) == 0, "passed without an outage")
        require(count("firing", start, start + PAGE_SECONDS) > 0, "passed without a page")
        require(count("/shop", end - 0.5, end + 5) > 0, "passed without a recovery")
        require(count("/side", start, end) >= 3, "passed without runs of the other probe")


class Trial:
    def __init__(self, cluster):
        self.cluster = cluster
        self.service = Receiver(HOST, SERVICES_PORT)
        # Only the last one listens. The others were killed.
        self.receivers = [Receiver(HOST, RECEIVER_PORT)]

    def arrivals(self):
        """The path of each request and the status of each notification, with their times."""
        found = [(request.path, request.at) for request in self.service.requests]
        for receiver in self.receivers:
            found += [(page.json()["data"]["status"], page.at) for page in receiver.requests]
        return found

    def kill(self, victim):
        if victim == "receiver":
            self.receivers[-1].close()
            time.sleep(DEAD_SECONDS)
            self.receivers.append(Receiver(HOST, RECEIVER_PORT))
            return
        name = self.cluster.ask("status")["leader"]["name"] if victim == "leader" else victim
        self.cluster.stop(signal.SIGKILL, name)
        time.sleep(DEAD_SECONDS)
        self.cluster.start(self.cluster.program, name)

    def run(self, victim, phase):
        cluster = self.cluster
        cluster.wait_until_healthy()
        wait_for("both probes to be up", lambda: cluster.read("status")["checks"]["up"] == 2)
        started = cluster.must("gameday", "run", "twice", "--yes", "--detach")
        name = started.splitlines()[-1].split()[0]
        event, times = PHASES[phase]

        def read():
            return cluster.ask(f"gamedays/default/{name}")["status"]

        wait_for(phase, lambda: [e["what"] for e in read()["timeline"]].count(event) >= times)
        if victim:
            self.kill(victim)
        wait_for("the end", lambda: read()["phase"] == "ended")
        day = read()
        print(f"{victim or '-':9} {phase:13} {day['result']:13} {day.get('reason', '')}", flush=True)
        if day["result"] == "passed":
            check_pass(day, self.arrivals())
        return day["result"]


def main():
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(VICTIMS):
        sys.exit(f"{__doc__}Victims: {', '.join(VICTIMS)}")
    with tempfile.TemporaryDirectory() as directory:
        cluster = Cluster(Path(directory), HOST, Path(sys.argv[1]).resolve())
        try:
            trial = Trial(cluster)
            cluster.create()
            cluster.must("apply", "-f", "-", stdin=resources())
            require(trial.run(None, "before") == "passed", "the game day fails without a kill")
            for victim in sys.argv[2:] or VICTIMS:
                for phase in PHASES:
                    trial.run(victim, phase)
        finally:
            cluster.close()


if __name__ == "__main__":
    main()
