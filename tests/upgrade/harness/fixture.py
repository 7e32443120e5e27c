"""Lets a release write the files of tests/upgrade/fixtures/COMMIT.tar.xz, and records its answers.

The release runs at a fixed date in the past. PROBITY_OLD names a ready program of the commit.
README.md in tests/upgrade/ describes the archive.
"""

import argparse
import json
import re
import shutil
import socket
import subprocess
import tarfile
import tempfile
import time
from datetime import UTC, datetime
from pathlib import Path
from signal import SIGKILL, SIGTERM, Signals

from scripting.waiting import Failure, require, wait_for

from . import builds
from .cluster import MEMBERS, PROBERS, SERVICES_PORT, Cluster, Json
from .services import Services
from .workload import RESOURCES, Workload

HERE = Path(__file__).resolve().parent.parent
# Tests do not listen on this address, so servers that run on a fixture reach nothing there.
HOST = "127.29.0.1"
FIRST_DAY = datetime(2024, 3, 1, 12, tzinfo=UTC)
LISTS = (
    "probes slos burnratepolicies receivers routes scenarios maintenances alerts episodes "
    "gamedays faults events audit tokens revocations probers"
)
# The probers run this long without a coordinator. A fault's lease of 15 s outlasts it.
UNSENT_SECONDS = 5


class Maker:
    def __init__(self, directory: Path, program: Path) -> None:
        self.program = program
        self.out = directory / "out"
        self.out.mkdir()
        library = directory / "clock.so"
        source = HERE.parent / "support/clock.c"
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source], check=True)
        self.cluster = Cluster(directory, HOST, program)
        self.cluster.environment["LD_PRELOAD"] = str(library)
        self.behind_seconds = int(time.time() - FIRST_DAY.timestamp())
        self.skip(0)
        self.services = Services(HOST, SERVICES_PORT)
        self.workload = Workload(self.cluster, self.services)
        # The paths of the API that only newer releases have recorded.
        self.newer_paths: list[str] = []

    def skip(self, seconds: int) -> None:
        """Moves the clock forward for the processes that start from now on."""
        self.behind_seconds -= seconds
        self.cluster.environment["CLOCK_BEHIND_SECONDS"] = str(self.behind_seconds)

    def make(self) -> None:
        cluster = self.cluster
        cluster.create()
        self.workload.apply("flaky.yaml")
        self.workload.fill()
        if self.workload.offers("history", "--help"):
            # History moves into files after the end of an hour, and of a day.
            cluster.stop(SIGTERM, *cluster.processes)
            self.skip(13 * 3600)
            self.resume(*MEMBERS)
            wait_for("history files", lambda: len(list(cluster.data("c1").glob("history/*"))) > 1)
        if self.workload.offers("explain", "probe.spec.domain"):
            self.add_records_since_0_4()
        if self.workload.offers("invite", "--help"):
            self.add_records_since_0_5()
            self.add_invitations()
        if self.workload.offers("explain", "scenario.spec.targets.hosts"):
            self.add_records_since_0_6()
            self.add_misread_revocations()
        if self.workload.offers("validate", "-f", str(RESOURCES / "until-0.7.0.yaml")):
            self.workload.apply("until-0.7.0.yaml")
        self.add_access()
        cluster.must("cluster", "backup", "out/cluster.backup")
        self.capture_member("member-stopped", SIGTERM)
        cut = self.workload.start_long_outage()
        self.capture_member("member-killed", SIGKILL)
        self.workload.wait_for_result(cut)
        for member in MEMBERS[1:]:
            cluster.must("cluster", "remove", member)
            process = cluster.processes.pop(member)
            process.kill()
            process.wait()
        self.capture_single("single-stopped", SIGTERM)
        self.resume("c1")
        self.workload.start_long_outage()
        self.capture_single("single-killed", SIGKILL)

    def resume(self, *members: str) -> None:
        self.cluster.start(self.program, *members, *PROBERS)
        self.cluster.wait_until_healthy()
        self.cluster.lead("c1")
        good = self.good_runs()
        wait_for("new runs", lambda: self.good_runs() > good + 10)

    def good_runs(self) -> int:
        return int(self.cluster.statuses("probes")["flaky"]["runs"]["good"])

    def add_records_since_0_4(self) -> None:
        """Adds a domain that warns, an outage with a second look, and a failover that fails."""
        workload = self.workload
        workload.apply("since-0.4.0.yaml")
        workload.expected.append(("registration", "firing"))
        workload.break_targets("orders-availability")
        game_day = workload.start_game_day("repeated-outage")
        require(workload.wait_for_result(game_day).get("outages"), f"{game_day} has no outage")
        self.newer_paths += ["incidents", "statuspages", f"gamedays/default/{game_day}"]
        self.newer_paths += ["probes/default/orders", "probes/default/registration"]

    def add_records_since_0_5(self) -> None:
        """Adds a target that fails in its only zone, and pages early because of extra runs."""
        self.services.down.add("branches")
        self.workload.apply("since-0.5.0.yaml")
        self.workload.break_targets("branches")
        self.newer_paths += ["zones", "probes/default/branches", f"uptime?month={FIRST_DAY:%Y-%m}"]

    def add_records_since_0_6(self) -> None:
        """Adds a probe with a written quorum, and a deleted receiver that awaits its resolve."""
        self.workload.apply("since-0.6.0.yaml")
        self.workload.wait_for_good_runs("quorum")
        self.workload.break_targets("quorum")
        for kind in ("route", "receiver"):
            self.cluster.must("delete", kind, "former")
        self.newer_paths.append("probes/default/quorum")

    def add_misread_revocations(self) -> None:
        """Revokes a token and a certificate in printed forms, which 0.6.0 takes for names."""
        cluster = self.cluster
        for name in ("misread", "serial"):
            token = cluster.must("ca", "token", f"--client={name}=viewer", "--valid", "7d")
            (self.out / f"{name}.token").write_text(token)
        cluster.must("ca", "enrol", "--token-file", "out/serial.token", "--dir", "tls/serial")
        token_id = re.findall(r"t-[0-9a-f]{8}", (self.out / "misread.token").read_text())[0]
        certificate = cluster.directory / "tls/serial/tls.crt"
        serial = subprocess.check_output(
            ["openssl", "x509", "-noout", "-serial", "-in", certificate], text=True
        )
        for text in (f"Token/{token_id}", serial.strip()):
            cluster.must("ca", "revoke", text)

    def add_invitations(self) -> None:
        """Adds an unused invitation, and that of a pool whose prober has joined and left."""
        cluster, name = self.cluster, "pool-1"
        invite = ["invite", "--valid=7d", f"--url={cluster.address('c1')}", "-o", "json"]
        cluster.must(*invite, "--zone=z4")
        pool = json.loads(cluster.must(*invite, "--zone=z3", "--pool=3", "--label=rack=r1"))
        (self.out / "pool.token").write_text(pool["token"])
        config = json.loads((cluster.directory / f"{PROBERS[1]}.yaml").read_text())
        cluster.write_config(name, config | {"labels": {}, "faultsOnly": True})
        cluster.start(self.program, name, flags=("--token-file", "out/pool.token"))
        wait_for("the invited prober", lambda: name in cluster.statuses("probers"))
        cluster.stop(SIGTERM, name)

        def is_deleted() -> bool:
            cluster.run("delete", "prober", name)
            return name not in cluster.statuses("probers")

        wait_for("the invited prober to leave", is_deleted)

    def add_access(self) -> None:
        """Adds tokens, an enrolled certificate, a revocation and a context."""
        cluster, out = self.cluster, self.out
        tokens = {
            "read": "--read=grafana=viewer:other",
            "unused": "--client=later=viewer",
            "used": "--client=anna=operator:other",
        }
        for name, holder in tokens.items():
            token = cluster.must("ca", "token", holder, "--valid", "7d")
            (out / f"{name}.token").write_text(token)
        cluster.must("ca", "enrol", "--token-file", "out/used.token", "--dir", "tls/anna")
        (cluster.directory / "gone.token").write_text(
            cluster.must("ca", "token", "--client=gone=viewer")
        )
        cluster.must("ca", "enrol", "--token-file", "gone.token", "--dir", "tls/gone")
        cluster.must("ca", "revoke", "gone", "--reason", "left the team")
        if self.workload.offers("annotate", "--help"):
            cluster.must("annotate", "deployed version 2")
        context = ["tour", "--tls-dir=/etc/probity/me", "--namespace=other"]
        cluster.must("context", "add", *context, "--token-file=out/read.token")
        (out / "contexts.json").write_text(cluster.must("context", "list", "-o", "json"))
        for name in ("tls", "config"):
            shutil.copytree(cluster.directory / name, out / name)

    def capture(self, name: str, servers: tuple[str, ...]) -> None:
        for server in servers:
            shutil.copytree(self.cluster.data(server), self.out / name / server)

    def put_back(self, name: str, servers: tuple[str, ...]) -> None:
        for server in servers:
            shutil.rmtree(self.cluster.data(server))
            shutil.copytree(self.out / name / server, self.cluster.data(server))

    def record(self, name: str, answers: Json) -> None:
        """Writes the answers, and the time at which a test opens the directories."""
        now = int(time.time()) - self.behind_seconds
        text = json.dumps({"openAt": now, "answers": answers}, indent=1)
        (self.out / name / "answers.json").write_text(text)

    def capture_member(self, name: str, how: Signals) -> None:
        """Keeps one member of three. Alone it has no quorum, so its answers never change."""
        cluster = self.cluster
        cluster.stop(how, *cluster.processes)
        self.capture(name, ("c1",))
        cluster.start(self.program, "c1")
        paths = ["status", *LISTS.split(), *self.newer_paths]
        if self.workload.find_command("silence"):
            paths.append("silences")
        if self.workload.offers("annotate", "--help"):
            paths.append("annotations")
        paths += [f"gamedays/default/{self.workload.game_day}", "slos/default/burning"]
        if self.workload.offers("history", "--help"):
            until = f"{FIRST_DAY:%Y-%m}-{FIRST_DAY.day + 1:02}T02:00:00Z"
            for step in ("5m", "1h"):
                paths.append(f"history/other/flaky?since=15h&step={step}&until={until}")
        stale = [f"{path}{'&' if '?' in path else '?'}stale=true" for path in paths]
        self.wait_until_replayed()
        self.record(name, {path: cluster.ask(path) for path in stale})
        cluster.stop(SIGKILL, "c1")
        self.put_back(name, ("c1",))
        self.resume(*MEMBERS)

    def wait_until_replayed(self) -> None:
        def index() -> int:
            return int(self.cluster.ask("status?stale=true")["asOf"]["index"])

        def rests() -> bool:
            before = index()
            time.sleep(2)
            return index() == before

        wait_for("the end of the log", rests)

    def capture_single(self, name: str, how: Signals) -> None:
        """Keeps a cluster of one with its probers, whose spools hold unsent rows.

        The target of `flaky` is down when the release runs on these directories again. So its good
        runs grow only by those in the spools.
        """
        cluster, servers = self.cluster, ("c1", *PROBERS)
        lists = {f"{kind}?stale=true": cluster.ask(kind) for kind in LISTS.split()}
        cluster.stop(how, "c1")
        time.sleep(UNSENT_SECONDS)
        cluster.stop(how, *PROBERS)
        self.capture(name, servers)
        self.services.down.add("flaky")
        cluster.start(self.program, "c1")
        reported = self.good_runs()
        cluster.start(self.program, *PROBERS)
        wait_for("the rows of the spools", self.flaky_is_down_everywhere)
        require(self.good_runs() > reported, "the spools hold no good run")
        counts = {"goodRunsWithoutSpools": reported, "goodRuns": self.good_runs()}
        self.record(name, counts | lists)
        cluster.stop(SIGTERM, *servers)
        self.services.down.remove("flaky")

    def flaky_is_down_everywhere(self) -> bool:
        """A prober sends its rows in order, so ten failures in a row come after all old rows."""
        (check,) = self.cluster.ask("probes/other/flaky")["status"]["checks"]
        newest = [each["recent"][-1] for each in check["probers"] if each.get("recent")]
        failing = [
            run for run in newest if run["count"] >= 10 and run["reason"] == "status_mismatch"
        ]
        return len(failing) == len(PROBERS)


def pack(directory: Path, archive: Path, behind_seconds: int) -> None:
    private = [str(directory.parent), str(builds.ROOT), socket.gethostname()]
    files = sorted(path for path in directory.rglob("*") if path.is_file())
    for path in files:
        content = path.read_bytes()
        # A short host name also occurs by chance.
        for text in (text for text in private if len(text) > 5):
            require(text.encode() not in content, f"{path} contains {text!r}")

    def anonymous(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
        # The kernel dates files with the real clock. A prober reads the date of its fault journal.
        if entry.mtime > time.time() - behind_seconds:
            entry.mtime -= behind_seconds
        return entry

    with tarfile.open(archive, "w:xz") as tar:
        for path in sorted(directory.iterdir()):
            tar.add(path, path.name, filter=anonymous)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit", help="the release")
    commit: str = parser.parse_args().commit
    archive = HERE / "fixtures" / f"{commit}.tar.xz"
    program = builds.old_program(commit)
    directory = Path(tempfile.mkdtemp(prefix="probity-fixture-"))
    maker = Maker(directory, program)
    try:
        maker.make()
        pack(maker.out, archive, maker.behind_seconds)
    except Failure as failure:
        print(f"FAILED: {failure}\n  the logs are in {directory}")
        return 1
    finally:
        maker.cluster.close()
        maker.services.close()
    shutil.rmtree(directory)
    print(f"{archive}: {archive.stat().st_size} bytes")
    return 0
