"""Three namespaces that share secrets, under `.allow` files that only the old build accepts."""

from scripting.waiting import require, require_equal, wait_for

from .cluster import PROBERS, Json
from .workload import Workload

NAMESPACES = ("team-a", "team-b", "team-c")
TICKET = "ProbityAllowFileInvalid"


class Teams:
    def __init__(self, workload: Workload) -> None:
        self.workload, self.cluster = workload, workload.cluster
        self.secrets = self.cluster.directory / "secrets"

    def add(self) -> None:
        """Stores the resources of the teams with the old build."""
        for name in ("without-file", "by-hosts", "with-typo"):
            (self.secrets / name).write_text(f"value-of-{name}")
        (self.secrets / "by-hosts.allow").write_text(f"hosts: [{self.cluster.host}]\n")
        self.write_typo("# no typo yet")
        for namespace in NAMESPACES:
            self.workload.apply("team.yaml", namespace)
        self.check()

    def write_typo(self, line: str) -> None:
        listed = ", ".join(NAMESPACES)
        (self.secrets / "with-typo.allow").write_text(f"namespaces: [{listed}]\n{line}\n")

    def status(self, namespace: str) -> Json:
        status: Json = self.cluster.ask(f"probes/{namespace}/{namespace}")["status"]
        return status

    def check(self) -> None:
        """Waits for a new good run on each prober. No run may have lacked a secret."""
        since = self.cluster.ask("status")["asOf"]["time"]
        for namespace in set(NAMESPACES) - self.workload.services.down:

            def has_runs(namespace: str = namespace) -> bool:
                (check,) = self.status(namespace)["checks"]
                runs = [(p.get("lastReason"), p.get("lastAt", "")) for p in check.get("probers", [])]
                return sum(reason == "good" and at > since for reason, at in runs) == len(PROBERS)

            wait_for(f"good runs of {namespace}", has_runs)
        for namespace in NAMESPACES:
            missed = self.status(namespace)["runs"].get("missed", {})
            require_equal(f"runs of {namespace} without a secret", missed.get("secret_missing"), None)

    def page(self, namespace: str) -> None:
        self.workload.break_targets(namespace)
        self.workload.repair_targets(namespace)
        self.check()

    def add_typo(self) -> None:
        """The old build reads this line as a comment. Restart the probers afterwards."""
        self.workload.judged_apart.add(TICKET)
        self.write_typo("#!rotue example.com")

    def correct_typo(self) -> None:
        """The typo has cost no run, and is a ticket until it is corrected."""
        self.check()

        def has_ticket() -> bool:
            return TICKET in str(self.cluster.ask("alerts")["items"])

        wait_for("the ticket about the typo", has_ticket)
        self.write_typo("# corrected")
        wait_for("the end of that ticket", lambda: not has_ticket())

    def check_grants(self) -> None:
        """Checks that the uses are listed, and that the unchanged files still apply."""
        for namespace in NAMESPACES:
            grants = self.cluster.ask(f"grants?namespace={namespace}")["items"]
            secrets = {each["status"]["secret"] for each in grants if "actor" not in each["status"]}
            require(len(secrets) == 4, f"{namespace} has kept only the secrets {secrets}")
            self.workload.apply("team.yaml", namespace)
        self.check()
