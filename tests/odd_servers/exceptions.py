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


EXCEPTIONS = {
    "header: a value of 1 MB": Departure(
        ONLY_GO, Outcome.BAD, "a head is limited to 512 KiB, because thousands of runs share memory"
    ),
    "header: cut off": Departure(
        ONLY_CURL, Outcome.BAD, "the server died within a line, so a part of the answer is missing"
    ),
    "http2: Connection header": Departure(
        ONLY_GO, Outcome.BAD, "RFC 9113 tells clients to refuse it, and the crate h2 has no option"
    ),
    "http2: HEAD with a body": Departure(
        ONLY_GO, Outcome.BAD, "RFC 9113 calls the answer malformed, and the crate h2 has no option"
    ),
    "url: dot segments": Departure(
        ONLY_CURL, Outcome.BAD, "a valid URL is sent as written, so that a probe can test /a/../b"
    ),
}
