#!/usr/bin/env python3
"""Compares the share of bad events with Prometheus' quotient, for generated pairs of queries.

Data that cannot be right must give a warning, a ticket and a closed gate, and page only for real
errors. PROBITY and PROMETHEUS name ready programs, and the argument is the number of pairs.
"""

import json
import os
import random
import sys
import threading
import time
import urllib.parse
from contextlib import ExitStack
from functools import partial
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.append(str(Path(__file__).resolve().parents[1]))

from doors import Doors
from prometheus import Prometheus, fetch
from scripting.launcher import Launcher
from scripting.waiting import eventually, require, wait_for
from trial import document
from upgrade.harness import builds

NOW = int(time.time())
# Each form gives the events of M in this many seconds.
FORMS = [
    ("sum(rate(M[5m]))", 1),
    ("sum(increase(M[5m]))", 300),
    ("sum(increase(M[{{.window}}]))", 150),
    ("sum(increase(M[5m])) / (5 * 60)", 1),
    ("sum(increase(M[2m])) / 2", 60),
    ("sum(rate(M[5m])) * 300", 300),
    ("sum(percent / 100 * increase(M[5m]))", 150),
    ("sum(increase(M[5m] offset 1m))", 300),
    ("sum_over_time(sum(rate(M[1m]))[5m:1m]) * 60", 300),
    ("avg_over_time(sum(increase(M[1m]))[3m:30s])", 60),
    ("max(delta(M[4m]))", 240),
]
# For each SLO: its queries, what it must say, and whether it pages for its budget.
IMPOSSIBLE = {
    "surplus": ({"good": "more_total", "total": "all_total"}, "above total", False),
    "surplus-stops": ({"good": "twice_total", "total": "all_total"}, "above total", False),
    "dead-workers": ({"bad": 'dead_total{code="500"}', "total": "dead_total"}, "several counters", True),
    "gauge": ({"bad": "none_total", "total": "per_minute"}, "keeps falling", False),
    "workers": ({"bad": "old_total", "total": "turns_total"}, "several counters", False),
    "failing-workers": ({"bad": "new_total", "total": "turns_total"}, "several counters", True),
    "buckets": ({"good": 'time_bucket{le="2"}', "total": "time_bucket"}, "added up", False),
    "slow-buckets": ({"good": 'time_bucket{le="1"}', "total": "time_bucket"}, "added up", True),
}


def samples():
    dice = random.Random(1)
    for at in range(NOW - 3 * 3600, NOW + 900, 15):
        age = at - NOW + 100_000
        worker = dice.randrange(4)
        values = {
            "all_total": 100 * age,
            "errors_total": 2 * age,
            "percent": 50,
            "more_total": 108 * age,
            "twice_total": 200 * min(age, 99_800),
            "dead_total,code=200": 2 * min(age, 99_100) + worker * 100_000,
            "dead_total,code=500": 2 * max(0, age - 99_100) + worker * 40,
            "none_total": 0,
            "per_minute": random.Random(2000 + age // 60).randrange(500, 700),
            "turns_total": 2 * age + worker * 300_000,
            "old_total": 40 * worker,
            "new_total": 40 * worker + max(0, at - NOW + 1800),
            "time_bucket,le=1": 5 * age,
            "time_bucket,le=2": 10 * age,
            "time_bucket,le=+Inf": 10 * age,
        }
        for name, value in values.items():
            yield at, at, f"__name__={name},job=shop,instance=a", value


def generate(seed):
    dice = random.Random(seed)
    (total, total_s), (bad, bad_s) = dice.choices(FORMS, k=2)
    converted = dice.choice([f"* {total_s / bad_s}", f"/ {bad_s / total_s}", f"* {total_s} / {bad_s}"])
    total = total.replace("M", "all_total")
    bad = f"({bad.replace('M', 'errors_total')}) {converted}"
    part = dice.choice([{"bad": bad}, {"good": f"{total} - {bad}"}])
    return {**part, "total": total}


def slo(name, queries):
    ratio = {key: {"metricSource": {"type": "Prometheus", "spec": {"query": q}}} for key, q in queries.items()}
    spec = {
        "service": name,
        "indicator": {"spec": {"ratioMetric": ratio}},
        "timeWindow": [{"duration": "1h", "isRolling": True}],
        "objectives": [{"target": 0.999}],
        "alertPolicies": [{"alertPolicyRef": "fast"}],
    }
    return document("SLO", name, spec)


class Comparison:
    def __init__(self, stack):
        program = builds.ready_program("PROBITY") or builds.new_program()
        self.launcher = stack.enter_context(Launcher(program=program))
        self.prometheus = Prometheus(os.environ.get("PROMETHEUS", "prometheus"), self.launcher, [])
        self.prometheus.backfill(samples())
        self.ended = threading.Event()
        writer = threading.Thread(target=self.write_samples)
        writer.start()
        stack.callback(writer.join)
        stack.callback(self.ended.set)
        self.doors = Doors(self.prometheus.url)
        self.launcher.launch_up()
        wait_for("Probity", lambda: self.launcher.run("get", "probes").returncode == 0)
        rule = {"name": "fast", "severity": "page", "burnRate": 14.4, "long": "1h", "short": "5m"}
        source = {"type": "Prometheus", "connectionDetails": {"url": self.prometheus.url}}
        self.apply(
            document("DataSource", "prometheus", source),
            document("Receiver", "pager", {"alertmanager": {"urls": [f"{self.doors.url}/pager"]}}),
            document("Route", "all", {"receivers": ["pager"]}),
            document("BurnRatePolicy", "fast", {"rules": [rule], "noData": {"for": "1s"}}),
        )

    def write_samples(self):
        while not self.ended.wait(1):
            self.prometheus.write_due()

    def run(self, *words):
        """Returns the exit code, and both outputs as one text."""
        done = self.launcher.run(*words)
        return done.returncode, done.stdout + done.stderr

    def apply(self, *resources):
        (self.launcher.directory / "change.json").write_text(json.dumps(resources))
        code, said = self.run("apply", "--file=change.json")
        require(code == 0, said)
        return said

    def check_share(self, name, queries):
        quotient = "({}) / ({})".format(*queries.values()).replace("{{.window}}", "150s")
        step = {"query": quotient, "start": NOW // 30 * 30 - 3000, "end": NOW, "step": 30}
        form = urllib.parse.urlencode(step).encode()
        answer = json.loads(fetch(f"{self.prometheus.url}/api/v1/query_range", form))
        values = [float(value) for _, value in answer["data"]["result"][0]["values"]]
        mean = sum(values) / len(values)
        expected = mean if "bad" in queries else 1 - mean
        url = f"{self.launcher.url}/api/v1/slos/default/{name}"
        status = json.loads(fetch(url))["status"]
        require("stale" not in status, f"{queries}: {status}")
        share = status["amounts"]["bad"] / (status["amounts"]["good"] + status["amounts"]["bad"])
        require(abs(share / expected - 1) < 0.015, f"{queries}: {share}, expected {expected}")

    def check_impossible(self, name, words, pages):
        rules = {labels["rule"] for _, labels in self.doors.alerts if labels.get("slo") == name}
        # The page of an SLO holds back its tickets.
        require("fast" in rules if pages else rules == {"no-data"}, f"{name} has sent {rules}")
        code, said = self.run("slo", "budget", name, "--min-left=1%")
        require(code == 1 and words in said, said)
        _, status = self.run("status")
        require(words in status, status)


def main():
    count = int(sys.argv[1]) if sys.argv[1:] else 20
    pairs = {f"pair-{seed}": generate(seed) for seed in range(count)}
    with ExitStack() as stack:
        both = Comparison(stack)
        for name, (queries, words, pages) in IMPOSSIBLE.items():
            said = both.apply(slo(name, queries))
            require(pages or words in said, f"no warning about {name}: {said}")
        for name, (_, words, pages) in IMPOSSIBLE.items():
            eventually(name, partial(both.check_impossible, name, words, pages))
        both.apply(*(slo(name, queries) for name, queries in pairs.items()))
        for name, queries in pairs.items():
            eventually(name, partial(both.check_share, name, queries))
    print(f"{count} pairs of queries agree with Prometheus, and impossible data are reported")


main()
