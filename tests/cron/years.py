"""Prints years.txt: how often and when cronsim, a model of Debian's cron, starts jobs in 2025.

Needs `pip install cronsim`. The tests of coordinator/src/calendar/job_cron.rs read the result.
"""

from datetime import UTC, datetime
from itertools import takewhile
from zoneinfo import ZoneInfo

from cronsim import CronSim

PATTERNS = [
    "0 0 * * *",
    "30 2 * * *",
    "0 2,14 * * *",
    "15,45 0-3,23 * * *",
    "*/20 0-2 * * *",
    "30 * * * *",
    "0 */2 * * *",
    "0 9 1-7 * */7",
    "0 9 */2 * MON",
    "0 9 1,15 * 5-7",
    "0 9 1-31 * 1",
    "5 4 * jan-oct/3 mon-fri",
    "0 1 L * *",
    "0 2 * * 0#1",
]
ZONES = [
    "UTC",
    "Europe/Berlin",
    "America/New_York",
    "America/Santiago",
    "America/Havana",
    "Australia/Sydney",
    "Asia/Kathmandu",
]
START = datetime(2025, 1, 1, tzinfo=UTC)
END = datetime(2026, 1, 1, tzinfo=UTC)

for pattern in PATTERNS:
    for zone in ZONES:
        starts = CronSim(pattern, START.astimezone(ZoneInfo(zone)))
        seconds = [int(at.timestamp()) for at in takewhile(lambda at: at < END, starts)]
        print(f"{pattern} | {zone} | {len(seconds)} {sum(seconds)}")
