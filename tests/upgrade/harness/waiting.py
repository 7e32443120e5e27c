"""Failures, and waiting for a condition."""

import time
from collections.abc import Callable
from typing import TypeVar

# No check measures speed, so the limit is generous.
PATIENCE_SECONDS = 120

T = TypeVar("T")


class Failure(Exception):
    """Something is not as it must be."""


def require(condition: object, message: str) -> None:
    if not condition:
        raise Failure(message)


def require_equal(what: str, found: object, expected: object) -> None:
    require(found == expected, f"{what}:\n  found    {found}\n  expected {expected}")


def wait_for(what: str, look: Callable[[], T | None]) -> T:
    """Returns the first true result of `look`. A Failure in `look` means "not yet"."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        last = ""
        try:
            if found := look():
                return found
        except Failure as failure:
            last = f": {failure}"
        require(time.monotonic() < deadline, f"waited in vain for {what}{last}")
        time.sleep(0.5)


def eventually(what: str, check: Callable[[], object]) -> None:
    """Repeats `check` until it raises no Failure."""
    wait_for(what, lambda: [check()])
