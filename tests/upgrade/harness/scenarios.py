"""The ways from an old build to a new one, and back."""

import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from signal import SIGKILL, SIGTERM

from scripting.waiting import eventually, require, require_equal, wait_for

from .cluster import MEMBERS, PROBERS
from .last_page import LastPage
from .teams import NAMESPACES, Teams
from .trial import Trial

# Longer than the long window of the policy `quick`, so the window holds no run of the backup.
OUTAGE_SECONDS = 70


def rolling(trial: Trial) -> None:
    """Upgrades one member at a time, and the probers last."""
    cluster, workload = trial.cluster, trial.workload
    trial.prepare("under-old", "under-new")
    teams = Teams(workload)
    teams.add()
    cluster.lead("c1")

    trial.step("upgrade c2; the old leader c1 pages")
    trial.restart(SIGTERM, trial.new, "c2")
    workload.break_targets("under-old")
    trial.check()

    trial.step("the new c2 leads and pages; the old c3 catches up from its log")
    cluster.stop(SIGTERM, "c3")
    cluster.lead("c2")
    workload.break_targets("under-new")
    teams.page(NAMESPACES[0])
    trial.writer.wait_for_changes()
    cluster.start(trial.old, "c3")
    cluster.wait_until_healthy()
    trial.check()
    require_unfinished_upgrade(trial)

    trial.step("upgrade c3, and return it to the old build")
    trial.restart(SIGTERM, trial.new, "c3")
    trial.writer.wait_for_changes()
    roll_back(trial, "c3")
    trial.check()

    trial.step("the old c3 loses its data, and catches up from a snapshot of the new leader")
    cluster.lead("c2")
    cluster.stop(SIGTERM, "c3")
    cluster.data("c3").rename(cluster.data("c3-lost"))
    cluster.configure_member("c3", joins=True)
    cluster.start(trial.old, "c3")
    eventually(
        "the empty c3", lambda: cluster.must("cluster", "replace", "c3", cluster.address("c3"))
    )
    cluster.wait_until_healthy()
    trial.check()

    trial.step("the old c3 leads, and resolves the alert that the new c2 fired")
    cluster.lead("c3")
    workload.repair_targets("under-new")
    trial.check()

    trial.step("kill -9 c1; the new build replays its log")
    trial.restart(SIGKILL, trial.new, "c1")
    cluster.lead("c1")
    trial.check()
    require_unfinished_upgrade(trial)

    trial.step("upgrade c3, the last member; the old probers run a game day")
    trial.restart(SIGTERM, trial.new, "c3")
    trial.wait_for_new_version()
    workload.repair_targets("under-old")
    workload.pass_game_day()
    teams.page(NAMESPACES[1])
    trial.check()
    upgrade_probers(trial, teams)
    trial.finish()


def upgrade_probers(trial: Trial, teams: Teams) -> None:
    cluster = trial.cluster
    trial.step("upgrade the probers; the old build still opens their directories")
    for prober, how in zip(PROBERS, (SIGTERM, SIGKILL), strict=True):
        for program in (trial.new, trial.old, trial.new):
            trial.restart(how, program, prober)
            trial.wait_for_runs()
        damaged = list(cluster.data(prober).glob("*.damaged"))
        require_equal(f"stores that {prober} set aside", damaged, [])

    trial.step("the teams keep their shared secrets, also with a typo in an .allow file")
    teams.add_typo()
    cluster.stop(SIGTERM, *PROBERS)
    cluster.start(trial.new, *PROBERS)
    teams.page(NAMESPACES[2])
    teams.correct_typo()
    cluster.wait_until_healthy()
    teams.check_grants()


def half_way_back(trial: Trial) -> None:
    """Upgrades a majority, lets it lead through outages, and returns it to the old build."""
    cluster, workload = trial.cluster, trial.workload
    trial.prepare("under-old", "under-new")
    cluster.lead("c1")
    workload.break_targets("under-old")

    trial.step("upgrade c2 and c3; c2 pages, resolves, and applies a probe")
    for member in MEMBERS[1:]:
        trial.restart(SIGTERM, trial.new, member)
    cluster.lead("c2")
    workload.repair_targets("under-old")
    workload.break_targets("under-new")
    workload.apply("written-quorum.yaml", "written-quorum")
    trial.check()

    trial.step("return c2 and c3 to the old build")
    for member in MEMBERS[1:]:
        roll_back(trial, member)
    workload.repair_targets("under-new")
    trial.check()
    trial.compare_hashes()
    for member in MEMBERS:
        log = (cluster.directory / f"{member}.log").read_text()
        require_equal(f"repairs of {member}", log.count("replaced the state"), 0)


def roll_back(trial: Trial, member: str) -> None:
    """Follows "Before the command version is raised" in docs/how-to/upgrade.md."""
    trial.cluster.stop(SIGTERM, member)
    (trial.cluster.data(member) / "format").unlink()
    trial.cluster.start(trial.old, member)
    trial.cluster.wait_until_healthy()


def require_unfinished_upgrade(trial: Trial) -> None:
    """Checks a cluster with a new leader and an old member."""
    require_equal("command version with an old member", trial.version(), trial.old_version)
    if trial.newest_version() == trial.old_version:
        return
    done = trial.cluster.run("gameday", "run", "short-outage", "--yes", "--detach")
    said = done.stdout + done.stderr
    is_refused = done.returncode != 0 and "finish the upgrade first" in said
    require(is_refused, f"a game day during the upgrade exits with {done.returncode}: {said}")


def full_stop(trial: Trial) -> None:
    """Stops all servers cleanly, and starts the new build."""
    trial.prepare("afterwards")
    trial.step("stop all servers, and start the new build")
    trial.restart(SIGTERM, trial.new, *trial.cluster.members, *PROBERS)
    trial.check()
    trial.workload.break_targets("afterwards")
    trial.finish()


def kill_after_page(trial: Trial) -> None:
    """Kills all servers during a game day, at the moment of a page."""
    trial.prepare("afterwards")
    # Each change makes the members save their state, which shortens the end of the log.
    trial.writer.stop()
    trial.last_page = LastPage(trial.workload)
    cut = trial.workload.start_long_outage()
    trial.remember()
    trial.last_page.begin()
    kill_and_upgrade(trial, trial.last_page)
    status = trial.workload.wait_for_result(cut)
    require_equal("result of the game day that was cut", status["result"], "inconclusive")
    states = [fault["state"] for fault in status["faults"]]
    require_equal("states of its faults", states, ["undone"])
    trial.workload.break_targets("afterwards")
    trial.finish()


def kill_after_changes(trial: Trial) -> None:
    """Kills all servers during an outage, right after a game day's end and people's changes."""
    trial.prepare("afterwards")
    trial.last_page = LastPage(trial.workload)
    trial.last_page.begin()
    trial.workload.game_day = trial.workload.pass_game_day()
    trial.workload.add_last_changes()
    wait_for("the last runs of the game day", trial.game_day_is_counted)
    trial.remember()
    trial.writer.stop()
    kill_and_upgrade(trial, trial.last_page)
    trial.workload.break_targets("afterwards")
    trial.finish()


def kill_and_upgrade(trial: Trial, last_page: LastPage) -> None:
    everything = (*trial.cluster.members, *PROBERS)
    trial.cluster.stop(SIGKILL, *everything)
    last_page.note_kill()
    trial.step("all servers are killed: start the new build")
    trial.cluster.start(trial.new, *everything)
    trial.cluster.wait_until_healthy()
    trial.writer.start()
    trial.check()
    last_page.note_start(trial.cluster)


def way_back(trial: Trial) -> None:
    """Returns the whole cluster to the copies that the migration kept, and upgrades it again."""
    cluster, everything = trial.cluster, (*MEMBERS, *PROBERS)
    # A release from before alerts on probes resolves its burn alerts after any long stop.
    trial.prepare("afterwards", keep_firing=trial.workload.has_probe_alerts)
    trial.step("upgrade all servers")
    trial.writer.stop()
    kept = list(trial.writer.acknowledged)
    trial.restart(SIGTERM, trial.new, *everything)
    trial.wait_for_new_version()
    trial.writer.start()
    trial.check()

    trial.step("start the old build on the copies, and the probers with empty directories")
    trial.writer.stop()
    cluster.stop(SIGTERM, *everything)
    for member in MEMBERS:
        # Without a new format there is no copy, and the old build must open the directory itself.
        for copy in list(cluster.data(member).glob("before-format-*")):
            upgraded = cluster.data(member).rename(cluster.data(f"{member}-upgraded"))
            (upgraded / copy.name).rename(cluster.data(member))
    for prober in PROBERS:
        cluster.data(prober).rename(cluster.data(f"{prober}-upgraded"))
    # The copies lack the changes that followed the upgrade.
    trial.writer.acknowledged = kept
    cluster.start(trial.old, *everything)
    cluster.wait_until_healthy()
    trial.writer.start()
    require_equal("command version after the way back", trial.version(), trial.old_version)
    trial.check()
    trial.workload.break_targets("afterwards")
    trial.workload.pass_game_day()

    trial.step("upgrade all servers again")
    trial.restart(SIGTERM, trial.new, *everything)
    trial.finish()


def restore(stopped: tuple[str, ...], trial: Trial) -> None:
    """Restores a backup of the old build with the new build, while the targets stay down."""
    cluster = trial.cluster
    trial.prepare()
    trial.step(f"take a backup, and lose {', '.join(stopped)}")
    trial.writer.stop()
    cluster.must("cluster", "backup", "old.backup")
    cluster.stop(SIGKILL, *stopped)
    for member in MEMBERS:
        cluster.data(member).rename(cluster.data(f"{member}-lost"))
        cluster.configure_member(member, joins=True)
    time.sleep(OUTAGE_SECONDS)

    trial.step("restore the backup with the new build")
    cluster.program = trial.new
    cluster.must("cluster", "restore", "old.backup", "--config", "c1.yaml")
    cluster.start(trial.new, *stopped)
    for member in MEMBERS[1:]:
        join = partial(cluster.must, "cluster", "join", cluster.address(member))
        eventually(f"{member} to join", join)
    cluster.wait_until_healthy()
    cluster.must("halt", "lift")
    trial.workload.expect_repeats()
    trial.writer.start()
    trial.check()
    if running := [prober for prober in PROBERS if prober not in stopped]:
        trial.restart(SIGTERM, trial.new, *running)
    trial.finish()


@dataclass(frozen=True)
class Scenario:
    run: Callable[[Trial], None]
    members: tuple[str, ...] = MEMBERS


SCENARIOS = {
    "rolling": Scenario(rolling),
    "half-way-back": Scenario(half_way_back),
    "way-back": Scenario(way_back),
    "restore-members": Scenario(partial(restore, MEMBERS)),
    "restore": Scenario(partial(restore, (*MEMBERS, *PROBERS))),
    "full-stop": Scenario(full_stop),
    "kill": Scenario(kill_after_page),
    "single-stop": Scenario(full_stop, MEMBERS[:1]),
    "single-kill": Scenario(kill_after_changes, MEMBERS[:1]),
}
# The scenarios in which members of both builds run side by side.
MIXED = ("rolling", "half-way-back")
# The scenarios that each release passes, however old it is.
OF_ALL_RELEASES = ("restore", "full-stop", "kill", "single-stop", "single-kill")
