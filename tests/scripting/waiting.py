"""Failures, and waiting for a condition."""

import time
from collections.abc import Callable
from typing import TypeVar

# No check measures speed, so the limit is generous.
PATIENCE_SECONDS = 120
# The pause between two looks doubles: short waits end soon, and long ones cost little.
PAUSE_SECONDS_MIN = 0.05
PAUSE_SECONDS_MAX = 0.3

T = TypeVar("T")


class Failure(AssertionError):
    """Something is not as it must be."""


def require(condition: object, message: str) -> None:
    if not condition:
        raise Failure(message)


def require_equal(what: str, found: object, expected: object) -> None:
    require(found == expected, f"{what}:\n  found    {found}\n  expected {expected}")


def wait_for(what: str, look: Callable[[], T | None], seconds: float = PATIENCE_SECONDS) -> T:
    """Returns the first true result of `look`. A Failure or OSError in `look` means "not yet"."""
    deadline = time.monotonic() + seconds
    pause = PAUSE_SECONDS_MIN
    while True:
        last = ""
        try:
            if found := look():
                return found
        except (Failure, OSError) as error:
            last = f": {error}"
        require(time.monotonic() < deadline, f"waited in vain for {what}{last}")
        time.sleep(pause)
        pause = min(2 * pause, PAUSE_SECONDS_MAX)


def becomes_true(look: Callable[[], object], seconds: float = PATIENCE_SECONDS) -> bool:
    """Waits like `wait_for`, and lets the caller report what is missing."""
    try:
        wait_for("a condition", look, seconds)
    except Failure as failure:
        print(failure, flush=True)
        return False
    return True


def eventually(what: str, check: Callable[[], object]) -> None:
    """Repeats `check` until it raises no Failure or OSError."""
    wait_for(what, lambda: [check()])
