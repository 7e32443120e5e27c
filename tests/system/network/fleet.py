"""One coordinator, a prober in each zone, the mesh of `probity add --mesh`, a webhook and a chat."""

import json
import re
import time
from datetime import datetime
from pathlib import Path

from hosts import INTERNET, shell
from routed import ZONES, host_address
from scripting.mocks import Receiver
from scripting.waiting import require, require_equal, wait_for
from tools import Figures

COORDINATOR = f"{INTERNET}:7601"
NOBODY = 65534
LINKS = [(source, target) for source in ZONES for target in ZONES if source != target]
PACKETS_PER_RUN = 20
# The interval of the mesh. Each look starts a command, so more of them would only cost CPU time.
LOOK_SECONDS = 10
START_SECONDS = 300


def resource(kind, name, spec):
    return {"apiVersion": "probity/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def key(link):
    return f"{link[0]}-to-{link[1]}"


class Fleet:
    def __init__(self, launcher, network, family, user):
        self.launcher = launcher
        self.hosts = network.hosts
        self.family = family
        self.user = user
        self.probers = {}
        self.webhook = Receiver(INTERNET, 8080)
        self.chat = Receiver(INTERNET, 8081)
        self.notifications = {}
        # A pattern for each notification that may arrive, in their order.
        self.expected = []
        self.started_at = None

    def start(self):
        """Returns when the probers have joined and the mesh is applied."""
        probers = [f"--prober={zone}" for zone in ZONES]
        self.launcher.must("ca", "init", "--admin=me", f"--coordinator=c={INTERNET}", *probers)
        self.start_coordinator()
        for zone in ZONES:
            self.configure_prober(zone)
            self.start_prober(zone)

        def count_probers():
            # `status` exits with 1 for any warning.
            output = self.launcher.run("status", "-o", "json").stdout
            return json.loads(output or "{}").get("probers", {}).get("alive")

        self.wait("the probers", lambda: count_probers() == len(ZONES), START_SECONDS)
        self.apply(resource("Receiver", "hook", {"webhook": {"url": f"{self.webhook.url}/"}}))
        chat = {"url": f"{self.chat.url}/", "format": "mattermost"}
        self.apply(resource("Receiver", "chat", {"webhook": chat}))
        self.apply(resource("Route", "all", {"receivers": ["hook", "chat"]}))
        self.launcher.must("add", "--mesh")
        self.launcher.must("apply", "-f", "monitoring")
        self.started_at = time.time()

    def start_coordinator(self):
        config = {
            "cluster": "network",
            "name": "c",
            "dataDir": "data",
            "listen": {"http": f"{INTERNET}:7600", "grpc": COORDINATOR},
            "initialMembers": {"c": COORDINATOR},
            "tls": {"dir": "tls/c"},
            "allowLoopback": True,
        }
        Path("c.yaml").write_text(json.dumps(config))
        self.launcher.launch("c", self.launcher.program, "coordinator", "--config", "c.yaml")
        self.launcher.access |= {"PROBITY_SERVER": COORDINATOR, "PROBITY_TLS_DIR": "tls/me"}
        wait_for("the cluster", lambda: [self.launcher.must("cluster", "init")], START_SECONDS)

    def configure_prober(self, zone):
        host = self.hosts[zone]
        config = {
            "name": zone,
            "coordinators": [COORDINATOR],
            "labels": {"zone": zone},
            "dataDir": "/var/lib/probity/data",
            "tls": {"dir": "/var/lib/probity/tls"},
            # This network has no DNS server.
            "selfCheck": {"resolver": False},
        }
        if self.family == 6:
            config["pingAddress"] = host_address(zone, 6)
        (host.dir / "prober.yaml").write_text(json.dumps(config))
        host.run(f"""mkdir /var/lib/probity; cp prober.yaml /var/lib/probity
            cp -r ../tls/{zone} /var/lib/probity/tls
            chown -R {self.user}:{self.user} /var/lib/probity""")
        if self.user == NOBODY:
            host.run(f"echo {NOBODY} {NOBODY} > /proc/sys/net/ipv4/ping_group_range")

    def start_prober(self, zone):
        user = f"setpriv --reuid {self.user} --regid {self.user} --clear-groups"
        script = f"""echo $$ > prober.pid; cd /var/lib/probity
            exec {user} probity prober --config prober.yaml"""
        self.probers[zone] = self.hosts[zone].start(f"prober-{int(time.time())}", script)

    def stop_prober(self, zone, signal):
        self.hosts[zone].run(f"kill -{signal} $(cat prober.pid)")
        process = self.probers.pop(zone)
        wait_for(f"the end of the prober {zone}", lambda: process.poll() is not None)

    def apply(self, document):
        self.launcher.must("apply", "-f", "-", stdin=json.dumps(document))

    def read(self, *arguments):
        return json.loads(self.launcher.must(*arguments, "-o", "json"))

    def checks(self, probe):
        return self.read("get", "probe", probe)["status"]["checks"]

    def matrix(self):
        meshes = self.read("zones", "sites").get("meshes")
        require(meshes, "`zones` shows no mesh")
        return meshes[0]

    def cells(self):
        return {(cell["from"], cell["to"]): cell for cell in self.matrix()["links"]}

    def figures(self):
        packets = {link: cell["packets"] for link, cell in self.cells().items()}
        return {k: Figures(p["sent"], p["received"], p["p50Seconds"]) for k, p in packets.items()}

    def figures_since(self, earlier):
        """The packets after an earlier call of `figures`, with the median of all packets."""
        figures = self.figures()
        since = datetime.fromisoformat(self.matrix()["since"]).timestamp()
        require(since <= self.started_at, "the test is too slow: the matrix has dropped packets")
        return {
            link: Figures(now.sent - old.sent, now.received - old.received, now.median_seconds)
            for link, old in earlier.items()
            for now in [figures[link]]
        }

    def paths(self):
        """What Probity knows about the path of each link."""
        known = {check["check"]: check.get("paths") for check in self.checks("sites")}
        return {link: (known.get(f"default/sites/{key(link)}") or [{}])[0] for link in LINKS}

    def path_events(self):
        events = [item["status"] for item in self.read("events", "--for", "Probe/sites")["items"]]
        require(events, "the mesh has no events")
        return [event["message"] for event in events if event["kind"] == "path"]

    def wait_for_replies(self, links):
        """Waits until each link has had the replies of one more run."""

        def count():
            figures = self.figures()
            return all(link in figures for link in links) and [figures[k].received for k in links]

        before = wait_for("the links", count, START_SECONDS)

        def have_replies():
            return all(now >= old + PACKETS_PER_RUN for now, old in zip(count(), before))

        self.wait("replies on each link", have_replies, START_SECONDS)

    def expect(self, status, pattern, seconds):
        """Allows one more notification. Returns a function that waits for its annotations."""
        place = len(self.expected)
        self.expected.append(f"^{status}: .*{pattern}")
        deadline = time.monotonic() + seconds

        def finish():
            rest = deadline - time.monotonic()
            self.wait(f"{status}: {pattern}", lambda: len(self.notifications) > place, rest)
            return list(self.notifications.values())[place]

        return finish

    def verify(self):
        """Fails if a server has ended, or after a notification that was not expected."""
        self.launcher.require_alive(["c"])
        for zone, process in self.probers.items():
            require_equal(f"the exit code of the prober {zone}", process.poll(), None)
        for request in list(self.webhook.requests):
            event = request.json()
            # A notification can be delivered twice.
            if event["id"] in self.notifications:
                continue
            place = len(self.notifications)
            annotations = self.notifications[event["id"]] = event["data"]["annotations"]
            title = f"{event['data']['status']}: {annotations['summary']}"
            print(f"notification after {request.at - (self.started_at or request.at):.0f} s:")
            print(title, annotations.get("description", ""), sep="\n")
            require(place < len(self.expected), f"an unexpected notification: {title}")
            pattern = self.expected[place]
            require(re.search(pattern, title), f"expected {pattern!r}, and got: {title}")

    def wait(self, what, look, seconds):
        """Returns the first true result of `look`. Unlike in `wait_for`, each failure is final."""
        deadline = time.monotonic() + seconds
        while True:
            self.verify()
            if found := look():
                return found
            require(time.monotonic() < deadline, f"waited in vain for {what}")
            time.sleep(LOOK_SECONDS)

    def watch_until(self, end, look=lambda: None):
        """Verifies that nothing unexpected happens before this time of the monotonic clock."""

        def has_ended():
            look()
            return time.monotonic() >= end

        self.wait("the end of the observation", has_ended, end - time.monotonic() + LOOK_SECONDS)

    def show(self, *arguments):
        done = self.launcher.run(*arguments)
        print("$ probity", *arguments, f"\n{done.stdout}{done.stderr}")

    def show_failure(self):
        for command in ("status", "zones", "describe probe sites", "events"):
            self.show(*command.split())
        shell("tail -v -n 15 ./*/prober-*.log || true")
