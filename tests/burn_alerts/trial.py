"""Runs Probity and Prometheus on the same services, and judges Probity's alerts and counts."""

import json
import threading
import time

from doors import SECRET, Doors
from prometheus import Prometheus, fetch
from scripting.launcher import Launcher
from scripting.waiting import Failure, eventually, require, wait_for

# Probity must page if the plain rule fires for this long.
FIRES_FOR = 120
LIVE_FOR = 600


def document(kind, name, spec, annotations=None):
    version = "openslo/v1" if kind in ("SLO", "DataSource") else "probity/v1"
    metadata = {"name": name, "annotations": annotations or {}}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}


def resources_of(service, doors):
    name = service.name
    kind, part, total = service.queries()

    def metric(selector):
        query = f"sum(rate({selector}[{{{{.window}}}}]))"
        return {"metricSource": {"metricSourceRef": name, "spec": {"query": query}}}

    details = {**doors.details(service.door), "aggregate": service.shape == "aggregated"}
    rules = [
        {
            "name": "fast",
            "severity": "page",
            "burnRate": 14.4,
            "long": "1h",
            "short": "5m",
            "for": f"{service.wait}s",
        },
        {"name": "slow", "severity": "ticket", "burnRate": 1, "long": "1d", "short": "2h"},
    ]
    slo = {
        "service": name,
        "indicator": {"spec": {"ratioMetric": {kind: metric(part), "total": metric(total)}}},
        "timeWindow": [{"duration": "1d", "isRolling": True}],
        "objectives": [{"target": 0.999}],
        "alertPolicies": [{"alertPolicyRef": name}],
    }
    return [
        document("DataSource", name, {"type": "Prometheus", "connectionDetails": details}),
        document("BurnRatePolicy", name, {"rules": rules, "evidence": {"badRuns": 1}}),
        document("SLO", name, slo, {"probity/group-by": "route"} if service.routes[1:] else {}),
    ]


class Trial(Launcher):
    def __init__(self, services, directory, program, is_live):
        super().__init__(directory, program)
        self.services = services
        self.is_live = is_live
        self.ended = threading.Event()
        # For each page that was due in a live run, its seconds after the plain rule.
        self.delays = []
        self.due_pages = 0

    def start(self, prometheus):
        rules = [
            {
                "alert": "Burn",
                "expr": s.plain_rule(),
                "for": f"{s.wait}s",
                "labels": {"slo": s.name},
            }
            for s in self.services
            if self.is_live
        ]
        self.prometheus = Prometheus(prometheus, self, rules)
        self.prometheus.backfill(sample for s in self.services for sample in s.samples)
        threading.Thread(target=self.write_samples, daemon=True).start()
        self.doors = Doors(self.prometheus.url)
        resources = [
            document("Receiver", "pager", {"alertmanager": {"urls": [f"{self.doors.url}/pager"]}}),
            document("Route", "all", {"receivers": ["pager"]}),
            *(resource for s in self.services for resource in resources_of(s, self.doors)),
        ]
        (self.directory / "slos.json").write_text(json.dumps(resources))
        secrets = self.directory / "data/secrets"
        secrets.mkdir(parents=True)
        (secrets / "key").write_text(SECRET)
        self.began = int(time.time())
        self.launch_up("--data-dir=data", "--file=slos.json")
        wait_for("Probity", lambda: self.status(self.services[0]))

    def write_samples(self):
        while not self.ended.wait(1):
            self.prometheus.write_due()

    def close(self):
        self.ended.set()
        super().close()

    def status(self, service):
        return json.loads(fetch(f"{self.url}/api/v1/slos/default/{service.name}"))["status"]

    def failures(self):
        """Yields a line for each breach of the rules."""
        if self.is_live:
            time.sleep(LIVE_FOR)
        checks = [self.check_page, self.check_counts, self.check_silence]
        for check in checks + [self.check_repair] * self.is_live:
            self.doors.is_partial = check in checks
            for service in self.services:
                try:
                    check(service)
                except Failure as failure:
                    yield f"{service}: {failure}"
        yield from (f"the strict server did not get {what}" for what in self.doors.breaches)

    def burn_alerts(self, service):
        return [
            (at, labels)
            for at, labels in self.doors.alerts
            if labels.get("slo") == service.name and labels["alertname"] == "ProbityErrorBudgetBurn"
        ]

    def check_page(self, service):
        if service.story != "outage":
            return
        route = service.routes[-1]
        if service.has_straggler:
            # The plain rule never sees these errors.
            self.due_pages += 1
            rules = [labels["rule"] for _, labels in self.burn_alerts(service)]
            require("fast" in rules or not service.burns(self.began), "no page for a late target")
            return
        if self.is_live:
            query = f'ALERTS{{slo="{service.name}",alertstate="firing",route="{route}"}}'
            first, last = self.began, self.began + LIVE_FOR
        else:
            query = f'({service.plain_rule()}) and on (route) label_replace(vector(1), "route", "{route}", "", "")'
            first, last = self.began - service.late - FIRES_FOR, self.began
        # The plain rule also fires on dirt, so only the times count at which it is right.
        times = {
            at
            for at in self.prometheus.times_of(query, first, last)
            if service.burns(at - service.wait - service.late * self.is_live)
        }
        fired = min(
            (at for at in times if times >= set(range(at, at + FIRES_FOR + 1, 15))), default=None
        )
        if fired is None:
            return
        self.due_pages += 1

        def pages():
            return [
                at
                for at, labels in self.burn_alerts(service)
                if labels["rule"] == "fast" and labels.get("route", "/") == route
            ]

        paged = pages() if self.is_live else wait_for("a page", pages)
        require(paged, "no page")
        if self.is_live:
            self.delays.append(paged[0] - fired)
            require(
                self.delays[-1] <= service.delay_max(),
                f"paged {self.delays[-1]:.0f} s after the rule",
            )

    def check_counts(self, service):
        # The rates of a server extrapolate single events.
        slack = 2 if service.shape == "aggregated" else 0

        def compare():
            status = self.status(service)
            require("progressPpm" not in status, "the past is not read")
            now = time.time()
            shown = service.counts_between(now - service.late - service.delay_max(), now)
            groups = [group["status"] for group in status.get("objectives", [])]
            for parts in [[status], groups][: len(service.routes)]:
                for what, true in zip(["good", "bad"], zip(*shown, strict=True), strict=True):
                    counted = sum(part["amounts"][what] for part in parts)
                    low, high = min(true), max(0, *true)
                    require(
                        0.99 * low - slack <= counted <= 1.01 * high + slack,
                        f"{counted} {what} events in {len(parts)} budgets, and the samples show {low} to {high}",
                    )

        eventually("the counts", compare)

    def check_silence(self, service):
        for _, labels in self.burn_alerts(service):
            has_failed = service.share > 0 and labels.get("route") != "/"
            require(has_failed, f"an alert without a failed request: {labels}")

    def check_repair(self, service):
        if service.door == "partial":
            time.sleep(max(0, self.began + LIVE_FOR + 120 - time.time()))
            wait_for("a certain budget", lambda: "stale" not in self.status(service))
