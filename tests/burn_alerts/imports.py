#!/usr/bin/env python3
"""Runs the rules of Sloth and Pyrra in a real Prometheus, beside the SLOs that Probity imports.

Both must page for the same SLOs and hosts, on healthy traffic and in a burn. A difference passes
only if the import has announced it. PROBITY and PROMETHEUS name ready programs. Takes 14 minutes.
"""

import json
import os
import sys
import time
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.append(str(Path(__file__).resolve().parents[1]))

from doors import Doors
from ordinary_traffic import BURN_AT, END, SCRAPE, TRAFFIC
from prometheus import Prometheus, fetch
from scripting.launcher import Launcher
from scripting.waiting import require
from slo_files import files_of
from trial import document
from upgrade.harness import builds

# A page that is this many seconds later needs a note.
LATE = 120
FILES = [(traffic, file) for traffic in TRAFFIC for file in files_of(traffic.job)]


def announced_difference(traffic, file):
    """Whether Probity pages where its tool does the opposite, and the words of the import."""
    if traffic.job in ("vanished", "down") and file.tool == "sloth":
        return True, "series vanish"
    if traffic.job in ("idle", "evening") and any("absent" in rule for rule, _ in file.rules):
        return False, "such a pause is usual"
    return None


class Comparison(Launcher):
    def start_both(self):
        rules = [
            {"alert": f"Page{number}", "expr": rule, "for": wait, "labels": {"slo": file.name}}
            for _, file in FILES
            for number, (rule, wait) in enumerate(file.rules)
        ]
        self.prometheus = Prometheus(os.environ.get("PROMETHEUS", "prometheus"), self, rules)
        self.doors = Doors(self.prometheus.url)
        self.notes = {}
        self.write_resources()
        self.start = int(time.time()) // SCRAPE * SCRAPE + SCRAPE - 3
        self.prometheus.backfill(s for traffic in TRAFFIC for s in traffic.samples(self.start))
        self.launch_up("--file=slos")
        # For each page of both, Probity's seconds after the tool.
        self.delays = []

    def write_resources(self):
        folder = self.directory / "slos"
        folder.mkdir()
        source = {"type": "Prometheus", "connectionDetails": {"url": self.prometheus.url}}
        shared = [document("DataSource", "prometheus", source)]
        pager = {"alertmanager": {"urls": [f"{self.doors.url}/pager"]}}
        for _, file in FILES:
            (self.directory / "theirs.yaml").write_text(json.dumps(file.document))
            said = self.run("import", file.tool, "theirs.yaml")
            require(said.returncode == 0, said.stderr)
            (folder / f"{file.name}.yaml").write_text(said.stdout)
            self.notes[file.name] = said.stderr
            # A page about blind SLOs names only its receiver, so each SLO has its own.
            shared.append(document("Receiver", file.name, pager))
            shared.append(document("Route", file.name, {"match": {"slo": file.name}, "receivers": [file.name]}))
        (folder / "shared.yaml").write_text(json.dumps(shared))

    def run_until(self, seconds):
        while time.time() < self.start + seconds:
            self.prometheus.write_due()
            time.sleep(1)

    def wrong_counts(self):
        for traffic, file in FILES:
            url = f"{self.url}/api/v1/slos/default/{file.name}"
            status = json.loads(fetch(url))["status"]
            if abs(status["amounts"]["bad"] - traffic.failed) > traffic.failed / 100:
                yield f"{file.name}: {status['amounts']}, but {traffic.failed} requests failed"
            if "cannot be right" in status.get("stale", ""):
                yield f"{file.name}: {status['stale']}"

    def first_pages(self, file, host):
        """When the tool and Probity first paged, or None. Without a host, each page counts."""
        query = f'ALERTS{{slo="{file.name}",alertstate="firing",host=~"{host or ".*"}"}}'
        theirs = self.prometheus.times_of(query, self.start, self.start + END)
        ours = [
            at
            for at, labels in self.doors.alerts
            if file.name in (labels.get("slo"), labels.get("receiver"))
            and labels["severity"] in ("page", "critical")
            and host in (None, labels.get("host"))
        ]
        return [round(min(times) - self.start) if times else None for times in (theirs, ours)]

    def wrong_pages(self, traffic, file):
        for host in (None, "www", "pay"):
            theirs, ours = self.first_pages(file, host)
            seen = f"{file.name}, {host or 'any host'}: {file.tool} paged at {theirs}, Probity at {ours}"
            if not host and (difference := announced_difference(traffic, file)):
                pages, words = difference
                if (ours is not None, theirs is None) != (pages, pages) or words not in self.notes[file.name]:
                    yield f"{seen}; the import said: {self.notes[file.name]}"
            elif (theirs is None) != (ours is None):
                yield seen
            elif ours is not None and traffic.rate(0) is not None:
                self.delays.append(ours - theirs)
                if ours < BURN_AT < theirs:
                    yield f"{seen}, before the burn"
                if ours > theirs + LATE and "a page waits" not in self.notes[file.name]:
                    yield f"{seen}, which the import has not announced"


def main():
    with Comparison(program=builds.ready_program("PROBITY") or builds.new_program()) as both:
        both.start_both()
        both.run_until(BURN_AT)
        failures = list(both.wrong_counts())
        both.run_until(END)
        failures += [line for pair in FILES for line in both.wrong_pages(*pair)]
    for failure in failures:
        print(f"FAILED {failure}")
    delays = both.delays
    print(f"{len(FILES)} SLOs; {len(delays)} pages; seconds after the tool's: {sorted(set(delays))}")
    return 1 if failures else 0


sys.exit(main())
