"""A real Prometheus that gets its samples by remote write, each when it is due."""

import bisect
import json
import struct
import time
import urllib.parse
import urllib.request

from scripting.ports import free_address
from scripting.waiting import Failure, wait_for

# Prometheus refuses a sample that is an hour older than its newest one.
BATCH_SECONDS = 1200


def fetch(url, body=None, headers=None):
    try:
        with urllib.request.urlopen(
            urllib.request.Request(url, body, headers or {}), timeout=100
        ) as answer:
            return answer.read()
    except OSError as error:
        raise Failure(f"{url}: {error}") from error


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def message(number, content):
    return bytes([number << 3 | 2]) + varint(len(content)) + content


def write_request(samples):
    series = {}
    for _, at, labels, value in samples:
        series.setdefault(labels, []).append(
            message(2, struct.pack("<BdB", 9, value, 16) + varint(at * 1000))
        )
    parts = []
    for labels, encoded in series.items():
        pairs = sorted(pair.split(b"=") for pair in labels.encode().split(b","))
        names = [message(1, message(1, name) + message(2, value)) for name, value in pairs]
        parts.append(message(1, b"".join(names + encoded)))
    body = b"".join(parts)
    # One literal is valid Snappy.
    return varint(len(body)) + struct.pack("<BI", 63 << 2, len(body) - 1) + body


class Prometheus:
    def __init__(self, program, launcher, rules):
        directory = self.directory = launcher.directory
        address = free_address()
        self.url = f"http://{address}"
        self.unwritten = []
        group = {"name": "burn", "interval": "15s", "rules": rules}
        (directory / "rules.yml").write_text(json.dumps({"groups": [group]}))
        (directory / "prometheus.yml").write_text("global: {}")
        flags = [
            "--config.file=prometheus.yml",
            "--storage.tsdb.path=tsdb",
            f"--web.listen-address={address}",
            "--web.enable-remote-write-receiver",
            "--web.enable-lifecycle",
        ]
        launcher.launch("prometheus", program, *flags)

    def backfill(self, samples):
        """Writes the past. The rules start afterwards, because their samples would end it."""
        wait_for("Prometheus", lambda: fetch(f"{self.url}/-/ready"))
        self.unwritten = sorted(samples)
        self.write_due()
        (self.directory / "prometheus.yml").write_text("rule_files: [rules.yml]")
        fetch(f"{self.url}/-/reload", b"")

    def write_due(self):
        headers = {"content-encoding": "snappy", "content-type": "application/x-protobuf"}
        while self.unwritten and self.unwritten[0][0] < time.time():
            until = min(time.time(), self.unwritten[0][0] + BATCH_SECONDS)
            count = bisect.bisect(self.unwritten, (until,))
            fetch(f"{self.url}/api/v1/write", write_request(self.unwritten[:count]), headers)
            del self.unwritten[:count]

    def times_of(self, query, first, last):
        """The times, 15 s apart, at which a query has a value."""
        form = urllib.parse.urlencode(
            {"query": f"count({query})", "start": first, "end": last, "step": 15}
        )
        answer = json.loads(fetch(f"{self.url}/api/v1/query_range", form.encode()))
        return [at for series in answer["data"]["result"] for at, _ in series["values"]]
