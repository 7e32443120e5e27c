"""Gives a script a network and mounts of its own, so that it cannot change or reach the host's."""

import os
import subprocess
import sys
from pathlib import Path

SKIP = Path(__file__).resolve().parents[1] / "support/skip"
INSIDE = "--inside"


def is_inside() -> bool:
    """Whether this is the script's second start. Ask before `enter_namespaces`."""
    return INSIDE in sys.argv


def enter_namespaces(*options: str) -> None:
    """Starts the script again with `unshare` and these further options, and returns only there.

    Reports a skip if the host refuses. Without `--map-root-user`, it needs root.
    """
    if is_inside():
        sys.argv.remove(INSIDE)
        return
    unshare = ["unshare", "--net", "--mount", *options]
    if subprocess.call([*unshare, "true"]) != 0:
        sys.exit(subprocess.call([SKIP, sys.argv[0], "cannot create namespaces"]))
    os.execvp("unshare", [*unshare, sys.executable, *sys.argv, INSIDE])
