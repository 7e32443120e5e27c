"""One upgrade of one cluster, with the checks of what must survive it."""

import json
import time
from collections import Counter, defaultdict
from pathlib import Path
from signal import SIGTERM, Signals

from scripting.waiting import eventually, require, require_equal, wait_for

from .cluster import PROBERS, SERVICES_PORT, Cluster, Json
from .last_page import LastPage
from .services import HEALED_FAILURES, Services
from .workload import Workload
from .writer import Writer

# The working tree has at least this command version.
COMMAND_VERSION_MIN = 8
RESOURCE_KINDS = ("probes", "slos", "receivers", "routes", "scenarios")


class Trial:
    """The command line stays the old one, as in a user's scripts, until `finish`."""

    def __init__(self, name: str, cluster: Cluster, new: Path) -> None:
        self.name, self.old, self.new = name, cluster.program, new
        self.began = time.monotonic()
        self.services = Services(cluster.host, SERVICES_PORT)
        self.cluster = cluster
        self.workload = Workload(self.cluster, self.services)
        self.writer = Writer(self.cluster)
        self.before: Json = {}
        self.old_version = 0
        self.good_runs_before = 0
        self.last_page: LastPage | None = None
        self.has_history = self.workload.offers("history", "--help")
        self.has_notes = self.workload.offers("annotate", "--help")
        self.omits_late_runs = "4742b6e" in self.old.name

    def close(self) -> None:
        self.writer.stopping.set()
        self.cluster.close()
        self.writer.stop()
        self.services.close()

    def step(self, text: str) -> None:
        print(f"{self.name:<26}{time.monotonic() - self.began:4.0f} s  {text}", flush=True)

    def prepare(self, *later_alerts: str, keep_firing: bool = True) -> None:
        """Fills a cluster of the old build. The targets of `later_alerts` are still up."""
        self.step("fill a cluster of the old build")
        self.cluster.create()
        if self.workload.has_pager:
            self.workload.apply("pagerduty.yaml")
        self.workload.fill()
        self.workload.add_healed()
        if self.has_notes:
            self.cluster.must("annotate", "deployed version 2")
        if not keep_firing:
            self.workload.repair_targets(*self.workload.paged())
        for name in later_alerts:
            self.workload.add_alert(name)
        wait_for("the last runs of the game day", self.game_day_is_counted)
        eventually("the failures of `healed`", self.require_healed)
        self.old_version = self.version()
        self.remember()
        self.writer.start()
        self.writer.wait_for_changes()

    def remember(self) -> None:
        """Notes what each later check must find again."""
        member = self.cluster.members[0]
        self.good_runs_before = self.good_runs(member)
        self.before = self.lasting_facts(member)

    def good_runs(self, member: str) -> int:
        return int(self.cluster.ask("probes/default/steady", member)["status"]["runs"]["good"])

    def healed_counts(self, member: str) -> Json:
        """The bad runs of `healed` in its counts, its budget and its history."""
        cluster = self.cluster
        counts = {
            "bad runs": cluster.ask("probes/default/healed", member)["status"]["runs"]["bad"],
            "spent runs": cluster.ask("slos/default/healed", member)["status"]["window"]["bad"],
        }
        if self.has_history:
            history = cluster.ask("history/default/healed?since=2h&step=5m", member)
            counts["bad runs in the history"] = sum(history["total"]["bad"])
        return counts

    def require_healed(self) -> None:
        counts = self.healed_counts(self.cluster.members[0])
        require(min(counts.values()) >= HEALED_FAILURES, f"not all are counted: {counts}")

    def game_day_is_counted(self) -> bool:
        accounts = self.workload.wait_for_result(self.workload.game_day)["accounts"]
        return not any(account["pending"] for account in accounts)

    def version(self) -> int:
        return int(self.cluster.ask("status")["cluster"]["version"])

    def newest_version(self) -> int:
        return max(
            int(each["commandVersion"]) for each in self.cluster.statuses("members").values()
        )

    def restart(self, how: Signals, program: Path, *names: str) -> None:
        self.cluster.stop(how, *names)
        self.cluster.start(program, *names)
        self.cluster.wait_until_healthy()

    def lasting_facts(self, member: str) -> Json:
        """Returns what `member` says about the things that no step of a trial changes."""
        cluster, facts = self.cluster, self.healed_counts(member)
        for kind in RESOURCE_KINDS:
            for item in cluster.ask(f"{kind}?checks=false", member)["items"]:
                metadata = item["metadata"]
                facts[f"{kind}/{metadata['name']}"] = [metadata["generation"], item["spec"]]
        for name, alert in self.workload.firing(member).items():
            acknowledged = alert.get("acknowledged", {}).get("at")
            facts[f"alerts/{name}"] = [alert["episode"], acknowledged]
        if "maintained" in self.services.down:
            for name, window in cluster.statuses("maintenances", member).items():
                facts[f"maintenances/{name}"] = [window["phase"], window.get("end")]
        if "silenced" in self.services.down:
            for name, silence in cluster.statuses("silences", member).items():
                facts[f"silences/{name}"] = [silence["match"], silence["until"]]
        if self.has_notes:
            for name, note in cluster.statuses("annotations", member).items():
                facts[f"annotations/{name}"] = [note["at"], note["actor"], note["text"]]
        report = cluster.ask(f"gamedays/default/{self.workload.game_day}", member)["status"]
        facts["game day"] = [report[key] for key in ("result", "startedAt", "endedAt")]
        facts["game day's timeline"] = [[e["at"], e["what"]] for e in report["timeline"]]
        facts["game day's measurements"] = [
            [each.get(key) for key in ("ok", "withinSeconds", "measuredSeconds")]
            for each in report["measured"]
        ]
        facts["game day's runs"] = [[e["planned"], e["good"], e["bad"]] for e in report["accounts"]]
        return facts

    def leave_out_late_runs(self, accounts: list[list[int]]) -> None:
        """Subtracts the good runs that were on their way when the game day ended.

        4742b6e leaves them out of the report. After a kill, the new build replays and counts them.
        """
        for account, (planned, _, _) in zip(accounts, self.before["game day's runs"], strict=True):
            late = account[0] - planned
            require(0 <= late <= len(PROBERS), f"the game day has gained {late} runs")
            account[0] -= late
            account[1] -= late

    def check(self, *members: str) -> None:
        """Checks that the cluster works, and that these members, or all, have lost nothing."""
        self.writer.wait_for_changes()
        self.wait_for_runs()
        acknowledged = set(self.writer.acknowledged)
        for member in members or self.cluster.members:
            policies = self.cluster.ask("burnratepolicies", member)["items"]
            lost = acknowledged - {policy["metadata"]["name"] for policy in policies}
            require_equal(f"acknowledged changes that {member} lost", lost, set())
            facts = self.lasting_facts(member)
            if self.last_page and self.omits_late_runs:
                self.leave_out_late_runs(facts["game day's runs"])
            for what, expected in self.before.items():
                require_equal(f"{what} on {member}", facts.get(what), expected)
            good = self.good_runs(member)
            require(good >= self.good_runs_before, f"{member} has only {good} good runs left")
            runs = self.cluster.ask("status", member)["runs"]
            require_equal(f"unexplained runs on {member}", runs["unexplained"], 0)
        self.check_notifications()

    def wait_for_runs(self) -> None:
        """Waits until the cluster has counted a new run of each prober."""

        def newest() -> dict[str, str]:
            (check,) = self.cluster.ask("probes/default/steady")["status"]["checks"]
            good = [each for each in check["probers"] if each.get("lastReason") == "good"]
            return {each["prober"]: each["lastAt"] for each in good}

        since = self.cluster.ask("status")["asOf"]["time"]
        for prober in PROBERS:

            def has_run(prober: str = prober) -> bool:
                return newest().get(prober, "") > str(since)

            wait_for(f"a good run of {prober}", has_run)

    def check_notifications(self) -> None:
        require_equal(
            "notifications", self.workload.notifications(), sorted(self.workload.expected)
        )
        episodes = Counter(source for source, _ in self.episodes())
        require(max(episodes.values()) == 1, f"an alert changed its id: {self.episodes()}")

    def episodes(self) -> set[tuple[str, str]]:
        found = {(each.source, each.episode) for each in self.services.notifications}
        return {each for each in found if each[0] not in self.workload.judged_apart}

    def require_resolved_keys(self) -> None:
        keys = self.services.pager_keys
        require(keys or not self.workload.has_pager, "the pager got no page")
        still_open = [key for key, actions in list(keys.items()) if actions[-1] != "resolve"]
        require_equal("keys that are open at the pager", still_open, [])

    def wait_for_new_version(self) -> None:
        def check() -> None:
            wanted = max(COMMAND_VERSION_MIN, self.newest_version())
            require_equal("command version", self.version(), wanted)
            status = json.loads(self.cluster.run("status", "-o", "json").stdout or "{}")
            states = [member.get("state") for member in status.get("members", [])]
            equal = ["equal"] * len(self.cluster.members)
            require_equal("comparison of the members' states", states, equal)

        eventually("the new command version", check)

    def finish(self) -> None:
        """Checks a cluster in which every server runs the new build."""
        self.cluster.program = self.new
        self.wait_for_new_version()
        self.step("each member leads once")
        for member in self.cluster.members:
            self.cluster.lead(member)
            self.check(member)
        self.step("a game day passes, and the alerts resolve under their old ids")
        self.workload.pass_game_day()
        self.check()
        self.workload.repair_targets(*self.workload.paged())
        if self.last_page:
            self.last_page.end()
        eventually("the resolves at the pager", self.require_resolved_keys)
        self.check_notifications()
        self.step("the members have the same state")
        self.cluster.wait_until_healthy()
        self.compare_hashes()

    def compare_hashes(self) -> None:
        """Stops the changes, so that all members write their state at the same index."""
        self.writer.stop()
        self.cluster.stop(SIGTERM, *PROBERS)
        first = self.cluster.ask("status")["index"]
        hashes: dict[int, dict[str, str]] = defaultdict(dict)

        def common() -> dict[str, str] | None:
            for member in self.cluster.members:
                status = self.cluster.read("status?stale=true", member)
                hashes[status["stateHashIndex"]][member] = status["stateHash"]
            size = len(self.cluster.members)
            whole = (of for at, of in hashes.items() if at >= first and len(of) == size)
            return next(whole, None)

        found = wait_for("a common index", common)
        require(len(set(found.values())) == 1, f"the state hashes differ: {found}")
