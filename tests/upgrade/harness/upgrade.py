"""Upgrades clusters of an earlier commit to the working tree, with real processes on loopback.

PROBITY_OLD and PROBITY_NEW name ready programs to use. Otherwise cargo compiles them, and the old
one is kept in target/upgrade/. The directory of a failed scenario is kept, with the servers' logs.
"""

import argparse
import random
import shutil
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import builds
from .scenarios import SCENARIOS
from .trial import Trial
from .waiting import Failure


def run_scenario(name: str, old: Path, new: Path) -> bool:
    directory = Path(tempfile.mkdtemp(prefix=f"probity-upgrade-{name}-"))
    host = "127." + ".".join(str(random.randint(100, 250)) for _ in range(3))
    trial = Trial(name, directory, host, old, new)
    try:
        SCENARIOS[name](trial)
    except Failure as failure:
        trial.step(f"FAILED: {failure}\n  the logs are in {directory}")
        return False
    finally:
        trial.close()
    shutil.rmtree(directory)
    trial.step(f"passed, with {len(trial.writer.acknowledged)} acknowledged changes")
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "commit", nargs="?", default="1382bee7", help="the old build (default: %(default)s)"
    )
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
    names: list[str] = arguments.only or list(SCENARIOS)
    if "rolling" in names and not builds.can_roll(arguments.commit):
        reason = f"commits before {builds.FIRST_ROLLING_RELEASE} need a full stop"
        if arguments.only:
            parser.error(f"cannot run `rolling`: {reason}")
        print(f"no rolling upgrade: {reason}")
        names.remove("rolling")
    old, new = builds.old_program(arguments.commit), builds.new_program()
    with ThreadPoolExecutor(arguments.jobs) as pool:
        passed = list(pool.map(lambda name: run_scenario(name, old, new), names))
    failed = [name for name, has_passed in zip(names, passed, strict=True) if not has_passed]
    print(f"FAILED: {', '.join(failed)}" if failed else f"passed: {', '.join(names)}")
    return 1 if failed else 0
