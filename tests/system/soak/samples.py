"""Measures a server from outside, and keeps the measurements in a CSV file."""

import csv
import os
import re
from collections import Counter
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

# Stands in the place of a process for the counts of the whole test.
TEST = "test"


class Sample(NamedTuple):
    second: int
    process: str
    measure: str
    value: int


def measure_process(pid: int) -> dict[str, int]:
    """Memory is anonymous memory with swap: a busy host takes the pages of files away."""
    proc = Path(f"/proc/{pid}")
    sizes_kib = re.findall(r"(?:RssAnon|VmSwap):\s+(\d+)", (proc / "status").read_text())
    user, system = (proc / "stat").read_text().rpartition(")")[2].split()[11:13]
    return {
        "memory_bytes": 1024 * sum(map(int, sizes_kib)),
        "descriptors": len(os.listdir(proc / "fd")),
        "threads": len(os.listdir(proc / "task")),
        "cpu_ms": (int(user) + int(system)) * 1000 // os.sysconf("SC_CLK_TCK"),
    }


def kind_of_file(path: Path) -> str:
    if path.parts[0] in ("history", "backups"):
        return path.parts[0]
    return {".redb": "store", ".wal": "raft_log"}.get(path.suffix, "other")


def size_of_file(path: Path) -> int:
    """redb doubles the length of a full file, and the new half takes no disk space."""
    status = path.stat()
    return status.st_blocks * 512 if path.suffix == ".redb" else status.st_size


def measure_disk(data: Path) -> dict[str, int]:
    sizes = Counter({"other_bytes": 0})
    for path in data.rglob("*"):
        # The server renames and deletes files meanwhile.
        with suppress(FileNotFoundError):
            if path.is_file():
                sizes[f"{kind_of_file(path.relative_to(data))}_bytes"] += size_of_file(path)
    return dict(sizes)


def append_samples(path: Path, samples: list[Sample]) -> None:
    with path.open("a", newline="") as file:
        writer = csv.writer(file, lineterminator="\n")
        if file.tell() == 0:
            writer.writerow(Sample._fields)
        writer.writerows(samples)


def read_samples(path: Path) -> list[Sample]:
    with path.open(newline="") as file:
        return [
            Sample(int(row["second"]), row["process"], row["measure"], int(row["value"]))
            for row in csv.DictReader(file)
        ]
