"""The resources of the soak, and the people who edit and read them."""

import subprocess
from collections.abc import Iterator
from itertools import count, cycle, product

from fleet import Fleet
from upgrade.harness.cluster import MEMBERS, Json

# Only these sites have outages. Each tenth has an SLO.
SITES = [f"site-{number}" for number in range(160)]
EDITED_PROBES = 30
# Each of these probes has an SLO, and makes room for a new name after some minutes.
PASSING_PROBES = 10
LISTS = ("status", "probes", "slos", "alerts", "incidents", "probers", "zones", "overview")
PATHS = [
    "/",
    "/metrics",
    *(f"/api/v1/{name}" for name in LISTS),
    "/api/v1/events?limit=200",
    "/api/v1/audit?limit=200",
    "/api/v1/history/default/site-0",
    "/api/v1/budget/default/site-0-slo",
]


def resource(kind: str, name: str, spec: Json) -> Json:
    return {"apiVersion": "probity/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def probe(fleet: Fleet, name: str, edition: int = 0) -> Json:
    spec = {
        "target": f"{fleet.services_url}/{name}",
        "interval": "60s",
        "http": {"headers": {"x-edition": str(edition)}},
        "alerts": [{"downFor": "30s", "severity": "page"}],
    }
    return resource("Probe", name, spec)


def slo(name: str) -> Json:
    """A ledger grows until its window is full, so the window is short."""

    def runs(**more: str) -> Json:
        return {"metricSource": {"type": "probity", "spec": {"probe": name, **more}}}

    spec = {
        "service": name,
        "indicator": {"spec": {"ratioMetric": {"good": runs(outcome="good"), "total": runs()}}},
        "timeWindow": [{"duration": "1h", "isRolling": True}],
        "objectives": [{"target": 0.99}],
    }
    return resource("SLO", f"{name}-slo", spec) | {"apiVersion": "openslo/v1"}


def edited_probe(fleet: Fleet, number: int, turn: int) -> Json:
    """In each turn, all these probes get a new label, and one of them a new request."""
    document = probe(fleet, f"edited-{number}", (turn + number) // EDITED_PROBES)
    document["metadata"]["labels"] = {"turn": f"t{turn}"}
    return document


def passing_probe(fleet: Fleet, number: int) -> list[Json]:
    return [probe(fleet, f"passing-{number}"), slo(f"passing-{number}")]


def first_resources(fleet: Fleet) -> list[Json]:
    pager = {"routingKey": {"secretRef": "pager-key"}, "url": f"{fleet.services_url}/pagerduty"}
    documents = [
        resource("Receiver", "hook", {"webhook": {"url": {"secretRef": "hook-url"}}}),
        resource("Receiver", "pager", {"pagerduty": pager}),
        resource("Route", "tickets", {"match": {"severity": "ticket"}, "receivers": ["pager"]}),
        resource("Route", "pages", {"match": {"severity": "page"}, "receivers": ["hook", "pager"]}),
        *(probe(fleet, site) for site in SITES),
        *(slo(site) for site in SITES[::10]),
        *(probe(fleet, f"edited-{number}") for number in range(EDITED_PROBES)),
    ]
    for number in range(PASSING_PROBES):
        documents += passing_probe(fleet, number)
    return documents


def editor_turns(fleet: Fleet) -> Iterator[None]:
    """Each turn edits some probes, deletes one with its SLO, and adds one with a new name."""
    for turn, member in zip(count(), cycle(MEMBERS)):
        edits = [edited_probe(fleet, number, turn) for number in range(EDITED_PROBES)]
        fleet.apply(member, edits + passing_probe(fleet, turn + PASSING_PROBES))
        # Without `purge`, the ledger stays for one window.
        fleet.request(member, "DELETE", f"/api/v1/slos/default/passing-{turn}-slo?purge=true")
        fleet.request(member, "DELETE", f"/api/v1/probes/default/passing-{turn}")
        yield


def reader_turns(fleet: Fleet) -> Iterator[None]:
    for member, path in cycle(product(MEMBERS, PATHS)):
        fleet.request(member, "GET", path)
        yield


def watcher_turns(fleet: Fleet) -> Iterator[None]:
    """Each turn kills the command that watches the alerts, and starts another."""
    for member in cycle(MEMBERS):
        access = ["--server", fleet.address(member), "--tls-dir", "tls/me"]
        with subprocess.Popen(
            [fleet.program, "get", "alerts", "--watch", *access],
            cwd=fleet.directory,
            env=fleet.environment,
            stdout=subprocess.DEVNULL,
        ) as watcher:
            try:
                yield
            finally:
                watcher.kill()
