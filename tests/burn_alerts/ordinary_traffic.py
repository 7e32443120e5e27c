"""A day of healthy, ordinary services, and then a burn. Times are seconds from the test's start."""

import math
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass

HOUR = 3600
DAY = 24 * HOUR
SCRAPE = 30
BURN_AT = 240
END = 810


@dataclass
class Traffic:
    job: str
    # Requests a second. None: the series have expired.
    rate: Callable
    restarts_every: int = 100 * DAY
    # The hosts that fail in the burn. `pay` has a hundredth of the requests.
    failing: tuple = ("www", "pay")
    # Whether 6 % of the requests failed for two minutes, just before the start.
    has_blip: bool = False
    is_up: bool = True
    # The requests that have failed before the burn.
    failed: int = 0

    def failing_share(self, host, at):
        if at > BURN_AT and host in self.failing:
            return 1
        return 0.06 if self.has_blip and -180 < at <= -60 else 0

    def scrapes(self):
        counts = Counter()
        for at in range(-27 * HOUR, END + 300, SCRAPE):
            life, age = divmod(at + 30 * HOUR + 600, self.restarts_every)
            pod = f"instance=pod-{life if self.job == 'deploys' else 0}"
            yield at, f"up,{pod}", int(self.is_up or at < -600)
            if age == 0 or self.rate(at) is None:
                counts.clear()
            if self.rate(at) is None:
                continue
            for host, share in [("www", 0.99), ("pay", 0.01)]:
                requests = self.rate(at) * SCRAPE * share
                bad = round(requests * self.failing_share(host, at))
                counts[host, 200] += max(0, requests - bad)
                counts[host, 500] += bad
                self.failed += bad * (at <= BURN_AT)
            for (host, code), count in counts.items():
                if code == 200 or count:
                    labels = f"{pod},host={host},code={code}"
                    yield at, f"time_count,{labels}", int(count)
                    yield at, f"time_bucket,le=1,{labels}", int(count) * (code == 200)
            if self.job == "batches":
                waiting = max(0, 2400 - since_batch(at))
                yield at, f"started_total,{pod}", sum(map(int, counts.values())) + waiting

    def samples(self, start):
        for at, series, value in self.scrapes():
            yield start + at, start + at, f"__name__={series},job={self.job}", value


def since_batch(at):
    """Every eight hours, 2,400 jobs start at once. They take 40 minutes."""
    return (at + 2700) % (8 * HOUR)


def until_ten_minutes_ago(rate):
    return lambda at: rate if at < -600 else None


TRAFFIC = [
    Traffic("nights", lambda at: max(0, 50 * math.cos(at / DAY * math.tau)), has_blip=True),
    Traffic("deploys", lambda _: 50, restarts_every=3 * HOUR),
    Traffic("rush", lambda at: 500 if -2400 < at < -600 else 20, failing=(), has_blip=True),
    Traffic("one-host", lambda _: 100, failing=("pay",)),
    Traffic("restarts", lambda at: (2 + at // 600 % 5 * 4) / HOUR, restarts_every=1200, failing=()),
    Traffic("batches", lambda at: 10 + (0 < since_batch(at) <= 2400)),
    Traffic("idle", until_ten_minutes_ago(1 / 60)),
    Traffic("evening", lambda at: 20 if (at + 600) % DAY > 14 * HOUR else None),
    Traffic("vanished", until_ten_minutes_ago(20)),
    Traffic("down", until_ten_minutes_ago(1 / 60), is_up=False),
]
