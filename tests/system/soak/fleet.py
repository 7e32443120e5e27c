"""Three coordinators and a prober in each of three zones, with further probers as guests.

These six servers stay, because a restart would hide a leak. A guest joins a zone, is stopped or
killed, and returns once. Then it is deleted, and a guest with a new name joins the next zone.
"""

import http.client
import json
import shutil
import signal
from collections.abc import Iterator
from itertools import chain, cycle, permutations, repeat
from pathlib import Path

from scripting.waiting import Failure, eventually, require, wait_for
from upgrade.harness.cluster import MEMBERS, SERVICES_PORT, Cluster, Json, http_port

ZONES = ("north", "south", "west")
STAYING = (*MEMBERS, *ZONES)
TURNS_PER_LEADER = 20


class Fleet(Cluster):
    def __init__(self, directory: Path, host: str, program: Path) -> None:
        super().__init__(directory, host, program)
        self.services_url = f"http://{host}:{SERVICES_PORT}"
        self.guests: list[str] = []

    def begin(self, guests: int) -> None:
        self.guests = [f"guest-{number}" for number in range(guests)]
        init = ["ca", "init", "--dir", "tls", "--admin", "me"]
        init += [f"--coordinator={member}={self.host}" for member in MEMBERS]
        self.must(*init, *(f"--prober={name}" for name in [*ZONES, *self.guests]))
        secrets = self.directory / "secrets"
        secrets.mkdir(mode=0o700)
        (secrets / "hook-url").write_text(f"{self.services_url}/hook")
        (secrets / "pager-key").write_text("0123456789abcdef" * 2)
        for member in MEMBERS:
            self.configure_member(member, joins=False)
        self.start(self.program, *MEMBERS)
        eventually("the cluster to form", lambda: self.must("cluster", "init"))
        for zone in ZONES:
            self.start_prober(zone, zone)
        wait_for("all probers", lambda: len(self.statuses("probers")) == len(ZONES))

    def start_prober(self, name: str, zone: str) -> None:
        config: Json = {"coordinators": self.servers().split(","), "labels": {"zone": zone}}
        self.write_config(name, config | {"selfCheck": {"route": False, "resolver": False}})
        self.start(self.program, name)

    def leader_turns(self) -> Iterator[None]:
        """Each member leads for a while, and the last one then stays the leader.

        A leader needs more memory, so an election on a busy host would look like a leak.
        """
        first_leaders = (member for member in MEMBERS for _ in range(TURNS_PER_LEADER))
        for member in chain(first_leaders, repeat(MEMBERS[-1])):
            self.lead(member)
            yield

    def guest_turns(self) -> Iterator[None]:
        """In each turn, one guest leaves or arrives."""
        ends = cycle(permutations((signal.SIGKILL, signal.SIGTERM)))
        for guest, zone in zip(self.guests, cycle(ZONES)):
            for how in next(ends):
                self.start_prober(guest, zone)
                yield
                self.stop(how, guest)
                yield
            self.forget(guest)

    def forget(self, prober: str) -> None:
        def delete() -> None:
            if prober in self.statuses("probers"):
                self.must("delete", "prober", prober)

        eventually(f"the deletion of {prober}", delete)
        shutil.rmtree(self.data(prober))

    def request(self, member: str, method: str, path: str, body: str | None = None) -> None:
        """Repeats the request until it succeeds: a busy host can cause an election."""
        # An attempt without an answer may have deleted the resource.
        accepted = (200, 404) if method == "DELETE" else (200,)

        def attempt() -> None:
            connection = http.client.HTTPSConnection(
                self.host, http_port(member), context=self.admin_tls, timeout=30
            )
            try:
                connection.request(method, path, body, {"content-type": "application/yaml"})
                response = connection.getresponse()
                answer = response.read()
            except http.client.HTTPException as error:
                raise Failure(repr(error)) from None
            finally:
                connection.close()
            require(response.status in accepted, f"{response.status} {answer[:500]!r}")

        eventually(f"{member} to answer {method} {path}", attempt)

    def apply(self, member: str, documents: list[Json]) -> None:
        body = "\n---\n".join(map(json.dumps, documents))
        self.request(member, "POST", "/api/v1/apply?namespace=default", body)
