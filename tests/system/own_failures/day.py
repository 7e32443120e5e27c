"""Three coordinators, three probers, one team's probe, and a real Alertmanager before its pager.

Probity and Alertmanager both route by the label `team`. Only what Alertmanager passes on counts.
"""

import http.client
import json
import os
import signal
import struct
import subprocess
import time
from dataclasses import astuple, dataclass

from scripting.waiting import eventually, require, wait_for
from upgrade.harness.cluster import MEMBERS, SERVICES_PORT, Cluster, http_port
from upgrade.harness.services import Services, ServicesHandler

PROBERS = ("p1", "p2", "p3")
ALERTMANAGER_PORT = 17793
# A prober's self-check needs an answer from this port.
GATEWAY_PORT = 17794


@dataclass
class Host:
    """The failures of one host. See host.c."""

    clock_seconds: int = 0
    disk_hangs: bool = False
    unreachable_port: int = 0
    detour_from: int = 0
    detour_to: int = 0


class PagerHandler(ServicesHandler):
    def do_POST(self):
        message = json.loads(self.read_body())
        self.server.notifications.extend(message["alerts"])
        self.answer(200)


class Day(Cluster):
    def __init__(self, directory, host, program):
        super().__init__(directory, host, program)
        self.services = Services(host, SERVICES_PORT)
        self.services.RequestHandlerClass = PagerHandler
        self.url = f"http://{host}:{SERVICES_PORT}"
        self.library = directory / "host.so"
        source = os.path.join(os.path.dirname(__file__), "host.c")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", self.library, source], check=True)
        self.set_host(Host(), *MEMBERS, *PROBERS)

    def set_host(self, host, *names):
        for name in names:
            path = self.directory / f"{name}.failures"
            path.touch()
            with path.open("r+b") as file:
                file.write(struct.pack("5q", *astuple(host)))

    def preload(self, name):
        return {"LD_PRELOAD": str(self.library), "FAILURES": f"{name}.failures"}

    def start(self, program, *names):
        for name in names:
            super().start(program, name, env=self.preload(name))

    def restart(self, *names, how=signal.SIGTERM):
        self.stop(how, *names)
        self.start(self.program, *names)

    def begin(self, pager_matches=('team="shop"', 'severity="page"')):
        self.start_alertmanager(pager_matches)
        init = ["ca", "init", "--dir", "tls", "--admin", "me"]
        init += [f"--coordinator={member}={self.host}" for member in MEMBERS]
        init += [f"--prober={prober}" for prober in PROBERS]
        # The certificates must be valid for a member whose clock is behind.
        self.set_host(Host(clock_seconds=-3600), "ca")
        self.must(*init, env=self.preload("ca"))
        (self.directory / "secrets").mkdir(mode=0o700)
        (self.directory / "secrets/key").write_text("a-key-for-the-shop")
        for member in MEMBERS:
            self.configure_member(member, joins=False)
        for prober in PROBERS:
            reach = [f"{self.host}:{GATEWAY_PORT}"]
            config = {"coordinators": self.servers().split(","), "secretsDir": "secrets"}
            config["selfCheck"] = {"route": False, "resolver": False, "reach": reach, "every": "2s"}
            self.write_config(prober, config)
        self.start(self.program, *MEMBERS, *PROBERS)
        eventually("the cluster to form", lambda: self.must("cluster", "init"))
        wait_for("three probers", lambda: len(self.statuses("probers")) == len(PROBERS))
        urls = [f"http://{self.host}:{ALERTMANAGER_PORT}"]
        self.apply("Receiver", "am", {"alertmanager": {"urls": urls}})
        self.apply("Route", "shop", {"match": {"team": "shop"}, "receivers": ["am"]})
        self.add_probe("web", self.url, [{"downFor": "5s"}])
        wait_for("the verdict up", lambda: self.statuses("probes")["web"]["verdict"] == "up")

    def start_alertmanager(self, pager_matches):
        team = {"matchers": pager_matches, "receiver": "pager"}
        route = {"receiver": "nobody", "group_by": ["..."], "routes": [team]}
        route |= {"group_wait": "1s", "group_interval": "2s"}
        receivers = [{"name": "nobody"}, {"name": "pager", "webhook_configs": [{"url": self.url}]}]
        (self.directory / "am.json").write_text(json.dumps({"route": route, "receivers": receivers}))
        command = ["prometheus-alertmanager", "--config.file=am.json", "--storage.path=am"]
        command += [f"--web.listen-address={self.host}:{ALERTMANAGER_PORT}"]
        self.launch("am", *command, "--cluster.listen-address=")

    def apply(self, kind, name, spec):
        metadata = {"name": name, "labels": {"team": "shop"}}
        document = {"apiVersion": "probity/v1", "kind": kind, "metadata": metadata, "spec": spec}
        self.must("apply", "-f", "-", stdin=json.dumps(document))

    def add_probe(self, name, url, alerts):
        spec = {"target": f"{url}/{name}", "interval": "2s", "timeout": "2s", "alerts": alerts}
        self.apply("Probe", name, spec | {"http": {"auth": {"bearer": {"secretRef": "key"}}}})

    def health(self, member):
        connection = http.client.HTTPSConnection(
            self.host, http_port(member), context=self.admin_tls, timeout=30
        )
        connection.request("GET", "/healthz")
        return connection.getresponse().status

    def leader(self):
        return self.ask("status")["leader"]["name"]

    def followers(self):
        leader = self.leader()
        return [member for member in MEMBERS if member != leader]

    def paged(self, status="firing"):
        alerts = self.services.notifications
        return [alert["labels"]["alertname"] for alert in alerts if alert["status"] == status]

    def fail_until_paged(self, alert_name):
        """Breaks the target, and says how long the page took."""
        require("ProbityProbeDown" not in self.paged(), "a target that works has paged")
        began = time.monotonic()
        self.services.down.add("web")
        wait_for(f"the page {alert_name}", lambda: alert_name in self.paged())
        return f"{alert_name} after {time.monotonic() - began:.0f} s; all pages: {self.paged()}"
