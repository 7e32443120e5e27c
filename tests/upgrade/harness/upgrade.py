"""Upgrades clusters of earlier commits to the working tree, with real processes on loopback.

PROBITY_OLD and PROBITY_NEW name ready programs to use. Otherwise cargo compiles them, and the old
one is kept in target/upgrade/. The directory of a failed scenario is kept, with the servers' logs.
"""

import argparse
import random
import shutil
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from scripting.waiting import Failure

from . import builds
from .cluster import Cluster
from .scenarios import MIXED, OF_ALL_RELEASES, SCENARIOS
from .trial import Trial


def run_scenario(commit: str, name: str, old: Path, new: Path) -> bool:
    directory = Path(tempfile.mkdtemp(prefix=f"probity-upgrade-{name}-"))
    host = "127." + ".".join(str(random.randint(100, 250)) for _ in range(3))
    trial = Trial(f"{commit} {name}", Cluster(directory, host, old, SCENARIOS[name].members), new)
    try:
        SCENARIOS[name].run(trial)
    except Failure as failure:
        trial.step(f"FAILED: {failure}\n  the logs are in {directory}")
        return False
    finally:
        trial.close()
    shutil.rmtree(directory)
    trial.step(f"passed, with {len(trial.writer.acknowledged)} acknowledged changes")
    return True


def choose(commit: str | None, only: list[str] | None) -> list[tuple[str, str]]:
    """Returns the pairs of a commit and a scenario that the arguments ask for."""
    if commit:
        pairs = [(commit, name) for name in SCENARIOS]
    else:
        pairs = [(builds.LAST_RELEASE, name) for name in SCENARIOS]
        pairs += [(older, name) for older in builds.OLDER_RELEASES for name in OF_ALL_RELEASES]
    pairs = [(old, name) for old, name in pairs if name not in MIXED or builds.can_roll(old)]
    return [(old, name) for old, name in pairs if not only or name in only]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("commit", nargs="?", help="the old build (default: each release)")
    parser.add_argument(
        "--only", action="append", choices=SCENARIOS, help="run this scenario; repeatable"
    )
    parser.add_argument(
        "--jobs",
        type=int,
        choices=range(1, len(SCENARIOS) + 1),
        default=3,
        help="scenarios that run side by side (default: %(default)s)",
    )
    arguments = parser.parse_args()
    if builds.ready_program("PROBITY_OLD") and not arguments.commit:
        parser.error("PROBITY_OLD is set: name its commit")
    pairs = choose(arguments.commit, arguments.only)
    if not pairs:
        parser.error(f"cannot mix builds: commits before {builds.LAST_RELEASE} need a full stop")
    old = {commit: builds.old_program(commit) for commit in dict(pairs)}
    new = builds.new_program()
    with ThreadPoolExecutor(arguments.jobs) as pool:
        runs = [pool.submit(run_scenario, commit, name, old[commit], new) for commit, name in pairs]
    failed = [" ".join(pair) for pair, run in zip(pairs, runs, strict=True) if not run.result()]
    print(f"FAILED: {', '.join(failed)}" if failed else f"passed: {len(pairs)} upgrades")
    return 1 if failed else 0
