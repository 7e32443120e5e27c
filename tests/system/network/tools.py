"""Measures links with mtr and ping, and compares their figures with those of Probity."""

import math
import re
import statistics
from dataclasses import dataclass

from routed import host_address, path, tool_address
from scripting.waiting import require, require_equal, wait_for

PACKETS_PER_SECOND = 5
# Two samples of one link differ by more standard deviations in about 1 of 10,000 comparisons.
DEVIATIONS_MAX = 4
# The history rounds a median by up to 4 %, and mtr takes its times in user space.
ROUND_TRIP_SHARE_MAX = 0.1
ROUND_TRIP_SECONDS_MAX = 0.002
HOPS_MAX = 6


@dataclass(frozen=True)
class Figures:
    sent: int
    received: int
    median_seconds: float | None

    @classmethod
    def of(cls, sent, round_trips):
        return cls(sent, len(round_trips), statistics.median(round_trips) if round_trips else None)

    @property
    def lost(self):
        return self.sent - self.received

    @property
    def loss(self):
        return self.lost / max(self.sent, 1)

    def __str__(self):
        median = "none" if self.median_seconds is None else f"{self.median_seconds * 1e3:.2f} ms"
        return f"{self.lost} of {self.sent} lost ({self.loss:.1%}), median {median}"


def require_agreement(what, own, reference):
    problem = f"{what}: Probity has {own}, and the tool has {reference}"
    require(own.sent > 0 and reference.sent > 0, problem)
    pooled = (own.lost + reference.lost) / (own.sent + reference.sent)
    deviation = math.sqrt(pooled * (1 - pooled) * (1 / own.sent + 1 / reference.sent))
    require(abs(own.loss - reference.loss) <= DEVIATIONS_MAX * deviation, problem)
    require(own.median_seconds is not None and reference.median_seconds is not None, problem)
    tolerance = ROUND_TRIP_SECONDS_MAX + ROUND_TRIP_SHARE_MAX * reference.median_seconds
    require(abs(own.median_seconds - reference.median_seconds) <= tolerance, problem)


def read_mtr(output):
    """In the raw format, `x HOP NUMBER` is a request, and `p HOP MICROSECONDS NUMBER` a reply."""
    replies = re.findall(r"^p \d+ (\d+)", output, re.MULTILINE)
    sent = len(re.findall(r"^x ", output, re.MULTILINE))
    return Figures.of(sent, [int(reply) / 1e6 for reply in replies])


def read_ping(output):
    sent = re.search(r"(\d+) packets transmitted", output)
    require(sent, f"ping has failed: {output}")
    replies = re.findall(r"time=([\d.]+) ms", output)
    return Figures.of(int(sent[1]), [float(reply) / 1e3 for reply in replies])


class Tools:
    """A link is a pair of zones."""

    def __init__(self, network, family):
        self.hosts = network.hosts
        self.family = family

    def mtr(self, link, options):
        source, target = tool_address(link[0], self.family), host_address(link[1], self.family)
        return f"mtr -{self.family} --raw --no-dns --address {source} {options} {target}"

    def ping(self, link, options):
        source, target = tool_address(link[0], self.family), host_address(link[1], self.family)
        return f"ping -n -I {source} -i {1 / PACKETS_PER_SECOND} {options} {target}"

    def responds(self, link, options=""):
        command = self.ping(link, f"-c 3 -W 1 {options}")
        return read_ping(self.hosts[link[0]].run(f"{command} || true")).received > 0

    def trace(self, link):
        """The address of each hop, or None for a silent one."""
        command = self.mtr(link, f"-c 1 --gracetime 1 --max-ttl {HOPS_MAX}")
        output = self.hosts[link[0]].run(command)
        found = dict(re.findall(r"^h (\d+) (\S+)", output, re.MULTILINE))
        hops = [found.get(str(index)) for index in range(HOPS_MAX)]
        target = host_address(link[1], self.family)
        return hops[: hops.index(target) + 1] if target in hops else hops

    def wait_for_path(self, link, hops):
        def check():
            require_equal("the hops", self.trace(link), hops)
            return True

        wait_for(f"the path of {link} in mtr", check)
        print(f"mtr from {link[0]} to {link[1]}:", *hops)

    def start_measuring(self, links, seconds):
        """Returns a function that waits for the end, and returns the figures by link and tool."""
        count = seconds * PACKETS_PER_SECOND
        running = []
        for link in links:
            last = len(path(*link))
            options = f"-c {count} -i {1 / PACKETS_PER_SECOND} --first-ttl {last} --max-ttl {last}"
            for tool, command, read in (
                ("mtr", self.mtr(link, options), read_mtr),
                ("ping", self.ping(link, f"-c {count}"), read_ping),
            ):
                name = f"{tool}-to-{link[1]}"
                running.append((link, tool, read, name, self.hosts[link[0]].start(name, command)))

        def finish():
            figures = {}
            for link, tool, read, name, process in running:
                wait_for(f"the end of {name}", lambda own=process: own.poll() is not None)
                figures[link, tool] = read(self.hosts[link[0]].log(name))
            return figures

        return finish
