"""Joins three new network namespaces and the present one by a wide network.

Each has a TUN device, and this program carries the packets between them, so the kernel needs no
netem. It prints a process id for each new namespace, and ends when its input does.
"""

import fcntl
import heapq
import os
import random
import select
import struct
import subprocess
import sys
import time

DELAY_S = 0.125
LOSS = 0.01
BYTES_PER_S = 250_000
QUEUE_S = 0.1
MEMBERS = (1, 2, 3)
CLIENT = 4
TUNSETIFF = 0x400454CA
TUN_WITHOUT_HEADER = 0x1001


def attach(host, pid):
    """Gives the namespace of a process the address 10.77.0.HOST, and returns its device."""
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"wide", TUN_WITHOUT_HEADER))
    subprocess.run(["ip", "link", "set", "wide", "netns", str(pid)], check=True)
    for change in (
        "link set lo up",
        f"address add 10.77.0.{host} dev wide",
        "link set wide up",
        "route add 10.77.0.0/24 dev wide congctl cubic",
    ):
        subprocess.run(["nsenter", "-n", "-t", str(pid), "ip", *change.split()], check=True)
    return device


def new_namespace():
    command = ["unshare", "-n", "sh", "-c", "echo; exec cat"]
    holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    holder.stdout.readline()
    return holder


def carry(devices):
    under_way = []
    free_at = {}
    while True:
        wait = max(0, under_way[0][0] - time.monotonic()) if under_way else None
        ready, _, _ = select.select([sys.stdin, *devices.values()], [], [], wait)
        if sys.stdin in ready:
            return
        now = time.monotonic()
        for device in ready:
            packet = os.read(device, 2048)
            source, target = packet[15], packet[19]
            if packet[0] >> 4 != 4 or target not in devices:
                continue
            start = max(now, free_at.get((source, target), 0))
            if CLIENT in (source, target):
                os.write(devices[target], packet)
            elif start < now + QUEUE_S and random.random() >= LOSS:
                free_at[source, target] = start + len(packet) / BYTES_PER_S
                heapq.heappush(under_way, (free_at[source, target] + DELAY_S, target, packet))
        while under_way and under_way[0][0] <= now:
            _, target, packet = heapq.heappop(under_way)
            os.write(devices[target], packet)


def main():
    holders = {host: new_namespace() for host in MEMBERS}
    devices = {host: attach(host, holder.pid) for host, holder in holders.items()}
    devices[CLIENT] = attach(CLIENT, os.getpid())
    print(*(holder.pid for holder in holders.values()), flush=True)
    carry(devices)


main()
