"""Decides from the samples whether the servers have levelled off, and each outage was paged.

The first 45 minutes fill the lists that have a cap: 2,000 audit records, 5,000 events and 500
episodes. The judge cuts the rest into three periods, and compares the medians of the first and the
last. A leak below the tolerances goes unseen.

These things cannot be configured, and do not reach their bound in hours:
- The history keeps 90 days, in at most 1,000 MiB. Its files may grow by 1 MiB an hour.
- The state lists these files, and up to 1,000 deleted probers. It keeps the history of a deleted
  probe for a day, and the hourly buckets of each check too. That must fit the tolerances.
- Each vote keeps its last eight failures, which takes the sites about two hours.
"""

import math
from collections import defaultdict
from statistics import median_low

from fleet import STAYING
from samples import TEST, Sample

FILLING_SECONDS = 45 * 60
PERIOD_SECONDS_MIN = 10 * 60
CAPS = {"audit": 2_000, "events": 5_000, "firing": 500}
MIB = 1 << 20
# For each measure: by which share it may grow, or by which amount if that is more.
TOLERANCES = {
    "memory_bytes": (0.05, MIB // 2),
    # The connections of the guests and the watcher move between the members.
    "descriptors": (0.0, 4),
    "threads": (0.0, 2),
    # A store collects 8 MiB of changes before it writes the whole state again, and redb returns
    # the freed pages only at times. So its size rises and falls.
    "store_bytes": (0.0, 8 * MIB),
    # The two files are reused in turn, and each reserves up to 1 MiB at a time.
    "raft_log_bytes": (0.0, MIB),
    "backups_bytes": (0.0, 0),
    "other_bytes": (0.0, 1024),
}
# The files of an hour appear together.
HISTORY_BYTES_PER_HOUR_MAX = MIB


def judge_outages(samples: list[Sample]) -> list[str]:
    counts = {sample.measure: sample.value for sample in samples if sample.process == TEST}
    print(f"{counts['outages']} outages: {counts['firing']} paged, {counts['resolved']} resolved")
    return [
        f"the webhook did not get `{status}` for {missing} outages"
        for status in ("firing", "resolved")
        if (missing := counts[f"missing_{status}"])
    ]


def judge_load(samples: list[Sample]) -> list[str]:
    """An idle cluster is level too, so each part of the run must write enough to fill the lists."""
    counts = [sample for sample in samples if sample.process == TEST]
    filled = {count.measure: count.value for count in counts if count.second <= FILLING_SECONDS}
    last = {count.measure: count.value for count in counts}
    return [
        f"too little load: `{name}` rose to {filled[name]} and then {last[name]}; its cap is {cap}"
        for name, cap in CAPS.items()
        if filled[name] < cap or last[name] - filled[name] < cap // 2
    ]


def growth_max(measure: str, first: int, seconds: int) -> int:
    if measure == "history_bytes":
        return HISTORY_BYTES_PER_HOUR_MAX * math.ceil(seconds / 3600)
    share, amount = TOLERANCES[measure]
    return max(int(share * first), amount)


def judge_growth(samples: list[Sample], period_seconds: int) -> list[str]:
    series: dict[tuple[str, str], list[list[int]]] = defaultdict(lambda: [[], [], []])
    for second, process, measure, value in samples:
        if second >= FILLING_SECONDS and process in STAYING and measure != "cpu_ms":
            period = min((second - FILLING_SECONDS) // period_seconds, 2)
            series[measure, process][period].append(value)
    problems = [
        f"{process} has a period without samples"
        for process in STAYING
        if not all(series["memory_bytes", process])
    ]
    print(f"{f'medians of {period_seconds // 60} minutes':>60}{'growth':>13}{'allowed':>13}")
    for (measure, process), periods in sorted(series.items()):
        first, middle, last = (median_low(values or [0]) for values in periods)
        allowed = growth_max(measure, first, 2 * period_seconds)
        figures = "".join(f"{value:13,}" for value in (first, middle, last, last - first, allowed))
        print(f"{measure:15}{process:6}{figures}")
        if last - first > allowed:
            problems.append(f"{measure} of {process} grew from {first:,} to {last:,}")
    return problems


def judge(samples: list[Sample]) -> list[str]:
    """Prints the figures, and returns the problems."""
    if not samples:
        return ["there are no samples"]
    seconds = max(samples[-1].second, 1)
    print(f"{seconds // 60} minutes")
    problems = judge_outages(samples)
    period_seconds = (seconds - FILLING_SECONDS) // 3
    if period_seconds < PERIOD_SECONDS_MIN:
        needed = (FILLING_SECONDS + 3 * PERIOD_SECONDS_MIN) // 60
        return [*problems, f"the run is too short: to judge growth takes {needed} minutes"]
    return problems + judge_load(samples) + judge_growth(samples, period_seconds)
