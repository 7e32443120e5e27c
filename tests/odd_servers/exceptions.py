"""The rows in which Probity departs from the rule, each with its reason.

An exception names the clients that accept the server. If other versions of the clients decide
differently, the rule applies. An exception that Probity no longer needs fails the test.
"""

import enum
from dataclasses import dataclass


class Outcome(enum.Enum):
    GOOD = "good without an oddity"
    ODD = "good with an oddity"
    BAD = "bad"


# Whether curl accepts, and whether Go accepts.
BOTH, ONLY_CURL, ONLY_GO, NEITHER = (True, True), (True, False), (False, True), (False, False)


@dataclass(frozen=True)
class Departure:
    accepted_by: tuple
    outcome: Outcome
    reason: str

    def applies(self, curl_accepts, go_accepts):
        return self.accepted_by == (curl_accepts, go_accepts)


EXCEPTIONS = {}
