"""A seeded service: its true events, and the dirty samples that its targets give of them."""

import random
from dataclasses import dataclass, field

# Events and scrapes happen on a grid of this many seconds.
TICK = 15
# The past is longer than the seven hours that Probity reads in fine steps.
PAST = 9 * 3600
FUTURE = 1800
# Each shape is a way to count: its part of the ratio, that part's selector, and the total's.
SHAPES = {
    "codes": ("bad", 'requests_total{JOB,code="500"}', "requests_total{JOB}"),
    "good-codes": ("good", 'requests_total{JOB,code!~"5.."}', "requests_total{JOB}"),
    "histogram": ("good", 'seconds_bucket{JOB,le="1"}', "seconds_count{JOB}"),
    "two-targets": ("bad", "errors_total{JOB}", "balanced_total{JOB}"),
    "good-elsewhere": ("good", "served_total{JOB}", "balanced_total{JOB}"),
    "jobs": ("good", "succeeded_total{JOB}", "started_total{JOB}"),
    "aggregated": ("bad", 'requests_total{JOB,code="500"}', "requests_total{JOB}"),
}
DIRT = ["gap", "reset", "label", "dip"]


@dataclass
class Target:
    name: str
    every: int
    phase: int
    late: int
    # When each kind of dirt begins.
    dirt: dict[str, int]
    # By metric, labels, and whether the series counts in the part and in the total.
    counters: dict[tuple[str, str, bool, bool], int] = field(default_factory=dict)
    # The events of the part and of the total that no scrape has shown yet.
    unshown: list[int] = field(default_factory=lambda: [0, 0])

    def count(self, metric, labels, events, *, part, total):
        key = (metric, labels, part, total)
        self.counters[key] = self.counters.get(key, 0) + events
        self.unshown[0] += events * part
        self.unshown[1] += events * total

    def has(self, dirt, at, seconds):
        return dirt in self.dirt and 0 <= at - self.dirt[dirt] < seconds


class Service:
    def __init__(self, seed, now, is_live):
        self.name = f"seed-{seed}"
        self.random = rng = random.Random(seed)
        self.shape = list(SHAPES)[seed % len(SHAPES)]
        self.start = now - PAST
        self.story = ["outage", "healthy", "outage", "past-outage", "healthy"][seed % 5]
        began = now - rng.randrange(180, 900) if not is_live else now + rng.randrange(30, 60)
        self.outage = range(began, now + FUTURE)
        if self.story == "past-outage":
            began = now - rng.randrange(3600, PAST - 3600)
            self.outage = range(began, began + 1200)
        self.share = 0 if self.story == "healthy" else rng.choice([0.1, 0.5, 1, 1])
        self.per_tick = rng.choice([0.05, 1, 20] if self.shape == "jobs" else [2, 30, 1500])
        self.routes = ["/", "/cart"] if rng.random() < 0.3 else ["/"]
        self.door = rng.choice(["plain", "flaky", "flaky", "partial", "strict"])
        if is_live and self.door == "plain":
            self.door = "forgetful"
        if self.shape == "good-elsewhere" and self.door == "partial":
            # Such an answer cannot tell a missing target from a failing one, so the SLO is blind.
            self.door = "flaky"
        self.wait = rng.choice([0, 60]) if is_live else 0
        self.every = rng.choice([15, 15, 30, 60, 120])
        self.targets = [self.make_target(name, now) for name in "ab"]
        # Only the target that fails is later than the short window.
        self.has_straggler = is_live and self.shape == "codes" and seed % 2 == 1
        if self.has_straggler:
            self.targets[1].late = 330
            self.outage = range(self.outage.start - 300, self.outage.stop)
        self.late = max(target.late for target in self.targets)
        # Each has when it arrives, its time, its labels and its value.
        self.samples = []
        # For each scrape: its time, and its new events of the part and of the total.
        self.shown = []
        self.endings = {}
        # For the route that can fail: times, with all events and the bad ones.
        self.truth = []
        self.play(now)

    def __str__(self):
        dirt = [f"{t.name}: {t.late} s late, {sorted(t.dirt)}" for t in self.targets]
        return (
            f"{self.name} ({self.shape}, {self.story} of {self.share}, {self.door} source, "
            f"{self.per_tick} events a tick, every {self.every} s, {self.routes}, {dirt})"
        )

    def make_target(self, name, now):
        rng = self.random
        # A server's rate loses the events of gaps and of new series, and misreads dips.
        kinds = ["reset"] if self.shape == "aggregated" else rng.sample(DIRT, rng.randint(1, 4))
        # One kind comes about now, and no two come together.
        times = [
            now + rng.randrange(-600, 240),
            *rng.sample(range(self.start + 1800, now - 1800, 1110), 3),
        ]
        phase = rng.randrange(0, self.every, TICK)
        return Target(
            name,
            self.every,
            phase,
            rng.choice([0, 0, 45, 90]),
            dict(zip(kinds, times, strict=False)),
        )

    def rounded(self, number):
        return int(number + self.random.random())

    def play(self, now):
        for target in self.targets:
            for route in self.routes:
                # Only the past of the processes has these errors.
                old_errors = self.random.choice([0, 5000]) + (self.shape == "aggregated")
                self.serve(target, route, 10**6, old_errors, self.start - 45)
        for at in range(self.start, now + FUTURE, TICK):
            for target in self.targets if at > self.start + 900 else []:
                for route in self.routes:
                    usual = self.per_tick if route == "/" else max(self.per_tick / 100, 0.05)
                    events = self.rounded(usual * self.random.uniform(0.5, 1.5))
                    fails = at in self.outage and route == self.routes[-1]
                    fails &= not self.has_straggler or target is self.targets[1]
                    bad = self.rounded(events * self.share) if fails else 0
                    self.serve(target, route, events - bad, bad, at)
                    if route == self.routes[-1]:
                        self.truth.append((at, events, bad))
            for target, labels, good in self.endings.pop(at, []):
                target.count("succeeded_total", labels, good, part=True, total=False)
            for target in self.targets:
                if at == self.start:
                    target.unshown = [0, 0]
                if at % target.every == target.phase and not target.has("gap", at, 200):
                    self.scrape(target, at)

    def serve(self, target, route, good, bad, at):
        labels = f"route={route}"
        balancer, server = self.targets
        if self.shape == "histogram":
            target.count("seconds_bucket", f"{labels},le=1", good, part=True, total=False)
            target.count("seconds_count", labels, good + bad, part=False, total=True)
        elif self.shape == "jobs":
            target.count("started_total", labels, good + bad, part=False, total=True)
            self.endings.setdefault(at + 45, []).append((target, labels, good))
        elif self.shape == "two-targets":
            balancer.count("balanced_total", labels, good + bad, part=False, total=True)
            server.count("errors_total", labels, bad, part=True, total=False)
        elif self.shape == "good-elsewhere":
            balancer.count("balanced_total", labels, good + bad, part=False, total=True)
            server.count("served_total", labels, good, part=True, total=False)
        else:
            is_good = self.shape == "good-codes"
            target.count("requests_total", f"{labels},code=200", good, part=is_good, total=True)
            # A partial answer cannot show that a series is new, so there it exists before.
            if bad or self.door == "partial":
                target.count(
                    "requests_total", f"{labels},code=500", bad, part=not is_good, total=True
                )

    def scrape(self, target, at):
        is_dip = target.has("dip", at, target.every)
        for (metric, own, _, _), value in target.counters.items():
            labels = f"__name__={metric},job={self.name},instance={target.name},{own}"
            if target.has("label", at, 2 * PAST):
                labels = labels.replace("le=1", "le=1.0") + ",team=pay"
            self.samples.append(
                (at + 3 + target.late, at + 3, labels, value - (is_dip and value > 1000))
            )
        self.shown.append((at + 3, *target.unshown))
        target.unshown = [0, 0]
        if target.has("reset", at, target.every):
            target.counters = dict.fromkeys(target.counters, 0)

    def counts_between(self, first, last):
        """The good and bad events that the samples show, for each end between two times."""
        part = total = 0
        counts = []
        for at, new_part, new_total in self.shown:
            if at > first:
                is_good = SHAPES[self.shape][0] == "good"
                counts.append((part, total - part) if is_good else (total - part, part))
            if at > last:
                break
            part += new_part
            total += new_total
        return counts

    def burns(self, now):
        """Whether the true errors are over the limit of the plain rule in both of its windows."""
        failed = sum(bad for at, _, bad in self.truth if at <= now)
        if self.shape == "jobs" and failed < 5:
            # So few jobs can also be open, and Probity does not page for them in time.
            return False
        return all(
            sum(bad - 0.0144 * events for at, events, bad in self.truth if now - window < at <= now)
            > 0
            for window in (300, 3600)
        )

    def delay_max(self):
        """How many seconds Probity may need for an event after the plain rule has seen it."""
        if self.shape in ("jobs", "good-elsewhere"):
            # An event must look bad for up to four minutes.
            return 300 + self.every
        if self.shape == "aggregated":
            # A rate spreads an event over its window.
            return 120 + self.every * 2
        return 120

    def queries(self):
        """The name of the part, its selector, and that of the total."""
        return [text.replace("JOB", f'job="{self.name}"') for text in SHAPES[self.shape]]

    def plain_rule(self):
        """The workbook's first rule, as a user of Prometheus writes it."""
        kind, part, total = self.queries()
        part = part.replace('le="1"', 'le=~"1|1.0"')

        def is_over(window):
            own, whole = (f"sum by (route) (rate({of}[{window}]))" for of in (part, total))
            return f"({'1 - ' * (kind == 'good')}{own} / {whole}) > 0.0144"

        return f"{is_over('1h')} and {is_over('5m')}"
