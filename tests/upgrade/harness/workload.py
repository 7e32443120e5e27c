"""Fills a cluster with what people have in it: probes, SLOs, alerts, holds and game days.

Each alert watches a path of the target with the same name. The workload knows which notifications
the receiver must have got, so any other notification is a failure.
"""

from collections import Counter
from pathlib import Path

from scripting.waiting import require_equal, wait_for

from .cluster import PROBERS, PROXY_PORT, SERVICES_PORT, Cluster, Json
from .services import Services

RESOURCES = Path(__file__).resolve().parent.parent / "resources"
GAME_DAY_ATTEMPTS = 3


class Workload:
    def __init__(self, cluster: Cluster, services: Services) -> None:
        self.cluster = cluster
        self.services = services
        self.expected: list[tuple[str, str]] = []
        # The sources whose notifications are not compared with `expected`.
        self.judged_apart: set[str] = set()
        self.game_day = ""
        self.has_probe_alerts = self.offers("explain", "probe.spec.alerts")
        # 4742b6e can send only to the real PagerDuty.
        self.has_pager = self.offers("validate", "-f", str(RESOURCES / "pagerduty.yaml"))

    def offers(self, *command: str) -> bool:
        """Whether the cluster's release has this command."""
        return self.cluster.run(*command).returncode == 0

    def find_command(self, verb: str) -> list[str]:
        """Returns `ack` or `silence` as the release spells it, or nothing if it has neither."""
        forms = (["alert", verb], [verb])
        return next((form for form in forms if self.offers(*form, "--help")), [])

    def apply(self, file: str, name: str = "", option: str = "") -> None:
        text = (RESOURCES / file).read_text().replace("NAME", name).replace("OPTION", option)
        text = text.replace("TARGET", f"{self.cluster.host}:{SERVICES_PORT}")
        text = text.replace("PROXY", f"{self.cluster.host}:{PROXY_PORT}")
        self.cluster.must("apply", "-f", "-", stdin=text)

    def add_alert(self, name: str) -> None:
        """Adds a probe with an alert. A release without alerts on probes gets an SLO."""
        self.apply("probe-alert.yaml" if self.has_probe_alerts else "slo.yaml", name)
        self.wait_for_good_runs(name)

    def wait_for_good_runs(self, name: str) -> None:
        """A zone in which a check has never worked would not count, and would cause a notice."""

        def has_worked() -> bool:
            (check,) = self.cluster.ask(f"probes/default/{name}")["status"]["checks"]
            reasons = [each.get("lastReason") for each in check.get("probers", [])]
            return reasons.count("good") == len(PROBERS)

        wait_for(f"a good run of {name} in each zone", has_worked)

    def add_healed(self) -> None:
        """Adds an SLO whose first few requests fail. A second look would use up these failures."""
        has_looks = self.offers("explain", "probe.spec.secondLook")
        self.apply("slo.yaml", "healed", "secondLook: none" if has_looks else "")

    def fill(self) -> None:
        """Leaves firing alerts, a finished game day, and each hold that the release has."""
        self.apply("base.yaml")
        self.apply("slo.yaml", "burning")
        self.add_alert("broken")
        if self.offers("maintenance", "--help"):
            self.add_alert("maintained")
            self.cluster.must("maintenance", "start", "maintained", "--for", "3d")
            self.services.down.add("maintained")
        if silence := self.find_command("silence"):
            self.apply("slo.yaml", "silenced")
            self.cluster.must(*silence, "silenced/page", "--for", "3d")
            self.wait_for_good_runs("silenced")
            self.services.down.add("silenced")
        self.break_targets("burning", "broken")
        if ack := self.find_command("ack"):
            self.cluster.must(*ack, "burning/page", "--reason", "rolling back")
        self.game_day = self.pass_game_day()
        wait_for("the held alerts to fire", lambda: self.firing().keys() == self.services.down)
        self.wait_for_notifications()

    def add_last_changes(self) -> None:
        """Acknowledges, silences and annotates, as far as the release can."""
        cluster = self.cluster
        if ack := self.find_command("ack"):
            (alert,) = (name for name in cluster.statuses("alerts") if "broken" in name)
            cluster.must(*ack, alert, "--reason", "on it")
        if silence := self.find_command("silence"):
            cluster.must(*silence, "healed/page", "--for", "3d")
            # Only 0.1.0 accepts a silence for a probe that does not exist yet.
            cluster.run(*silence, "probe:planned/down", "--for", "3d")
        if self.offers("annotate", "--help"):
            cluster.must("annotate", "the last note")

    def firing(self, member: str | None = None) -> dict[str, Json]:
        """Returns the status of each firing alert, by the name of its SLO or probe."""
        alerts = self.cluster.statuses("alerts", member).values()
        return {
            alert["labels"].get("slo") or alert["labels"].get("probe", ""): alert
            for alert in alerts
            if alert["state"] == "firing"
        }

    def paged(self) -> list[str]:
        """Returns the targets that are down, and whose alerts are not held."""
        return [name for name in self.services.down if (name, "firing") in self.expected]

    def break_targets(self, *names: str) -> None:
        self.services.down.update(names)
        self.expected += [(name, "firing") for name in names]
        self.wait_for_notifications()

    def expect_repeats(self) -> None:
        """A restored cluster sends each firing alert once more."""
        self.expected += [(name, "firing") for name in self.paged()]
        self.wait_for_notifications()

    def repair_targets(self, *names: str) -> None:
        self.services.down.difference_update(names)
        self.expected += [(name, "resolved") for name in names]
        self.wait_for_notifications()

    def notifications(self) -> list[tuple[str, str]]:
        judged = (e for e in self.services.notifications if e.source not in self.judged_apart)
        return sorted((each.source, each.status) for each in judged)

    def wait_for_notifications(self) -> None:
        """Waits until the cluster has recorded the deliveries: else it may rightly repeat them."""

        def delivered() -> bool:
            missing = Counter(self.expected) - Counter(self.notifications())
            require_equal("notifications that did not arrive", set(missing), set())
            sources = {source for source, _ in self.expected}
            # Failures that begin together share a key at a pager, whose resolve waits for the last.
            return all(
                receiver["delivered"] or (receiver["resolved"] and receiver["suppressed"])
                for episode in self.cluster.statuses("episodes").values()
                if sources & {episode["labels"].get("slo"), episode["labels"].get("probe")}
                for receiver in episode.get("receivers", [])
            )

        wait_for("the notifications", delivered)

    def start_game_day(self, scenario: str) -> str:
        wait_for("the shop", lambda: self.cluster.statuses("probes")["shop"]["verdict"] == "up")
        earlier = self.cluster.statuses("gamedays")
        self.cluster.must("gameday", "run", scenario, "--yes", "--detach")
        (name,) = self.cluster.statuses("gamedays").keys() - earlier.keys()
        return name

    def wait_for_result(self, game_day: str) -> Json:
        def ended() -> Json | None:
            status: Json = self.cluster.read(f"gamedays/default/{game_day}")["status"]
            return status if status["phase"] == "ended" else None

        return wait_for(f"the end of {game_day}", ended)

    def pass_game_day(self) -> str:
        """Returns the name of a game day that passed. A busy host can spoil an attempt."""
        for _ in range(GAME_DAY_ATTEMPTS):
            name = self.start_game_day("short-outage")
            status = self.wait_for_result(name)
            if status["result"] == "passed":
                break
        require_equal(f"result of {name} ({status.get('reason')})", status["result"], "passed")
        return name

    def start_long_outage(self) -> str:
        """Returns the name of a game day whose fault is active, and has been detected."""
        name = self.start_game_day("long-outage")
        wait_for("the fault", lambda: self.cluster.statuses("probes")["shop"]["verdict"] == "down")
        return name
