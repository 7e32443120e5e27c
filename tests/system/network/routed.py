"""Four zones on a routed network, and the faults of that network.

Each zone has one host behind its own router, and that router has a link to both core routers:

    ams - ams-router - core - lon-router - lon
                     \\ spare /

The spare core is idle until a fault uses it. The caller's namespace is attached to the other one.
All routers ration their ICMP errors as Linux does by default.
"""

import fcntl
import os
import queue
import struct
import threading
import time

from hosts import INTERNET, Host, shell

ZONES = {"ams": 1, "fra": 2, "lon": 3, "par": 4}
# The subnets of a zone. The first address of each is on the side of the cores.
LAN = 0
UPLINKS = {"core": 1, "spare": 2}
# The two ends of the link between the cores.
CROSSING = {"core": "10.0.0.1", "spare": "10.0.0.2"}
GATEWAY = "198.51.100.2"
# `drop` acts when the core forwards a packet, so the core itself still responds to each trace.
LOSSY_HOP = 3
ROUTER = """cd /proc/sys/net
echo 1 | tee ipv4/ip_forward ipv6/conf/all/forwarding ipv4/icmp_errors_use_inbound_ifaddr
echo 0 | tee ipv4/conf/*/rp_filter ipv6/conf/*/accept_dad"""
TUNSETIFF = 0x400454CA
TUN_WITHOUT_HEADER = 0x1001


def address(zone, subnet, number, family=4):
    if family == 4:
        return f"10.{ZONES[zone]}.{subnet}.{number}"
    return f"fd00:{ZONES[zone]}:{subnet + 1}::{number}"


def host_address(zone, family=4):
    return address(zone, LAN, 2, family)


def tool_address(zone, family=4):
    """The source of mtr and ping, so that they do not use up the prober's ration of ICMP errors."""
    return address(zone, LAN, 3, family)


def prefix(zone, family=4):
    return f"10.{ZONES[zone]}.0.0/16" if family == 4 else f"fd00:{ZONES[zone]}::/32"


def path(source, target, core="core", family=4):
    """The address of each hop between two zones."""
    return [
        address(source, LAN, 1, family),
        address(source, UPLINKS[core], 1, family),
        address(target, UPLINKS[core], 2, family),
        host_address(target, family),
    ]


def add_addresses(device, zone, subnet, number, options=""):
    return f"""ip address add {address(zone, subnet, number)}/24 dev {device}
        ip address add {address(zone, subnet, number, 6)}/64 dev {device} nodad {options}
        ip link set {device} up
        """


def create_router(name):
    router = Host(name)
    router.run(ROUTER)
    return router


def add_rule(router, chain, rule):
    router.run(f"nft 'table inet faults {{ chain {chain.split()[3]} {{ {chain}; {rule}; }}; }}'")


def create_tunnel(host, name):
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), TUN_WITHOUT_HEADER))
    shell(f"ip link set {name} netns {host.pid}")
    return device


def carry_late(source, target, seconds):
    """Copies the packets of one TUN device to another, so the kernel needs no netem."""
    under_way = queue.SimpleQueue()

    def receive():
        while packet := os.read(source, 2048):
            under_way.put((time.monotonic() + seconds, packet))

    def deliver():
        while True:
            due, packet = under_way.get()
            time.sleep(max(0, due - time.monotonic()))
            os.write(target, packet)

    for work in (receive, deliver):
        threading.Thread(target=work, daemon=True).start()


class Network:
    def __init__(self):
        shell(f"""ip link set lo up; ip link add lab up address 02:00:00:00:00:01 type bridge
            ip address add {INTERNET}/24 dev lab; ip route add 10.0.0.0/8 via {GATEWAY}""")
        self.cores = {name: create_router(name) for name in UPLINKS}
        self.core = self.cores["core"].connect(GATEWAY)
        spare = self.cores["spare"]
        shell(f"ip link add cross netns {self.core.pid} type veth peer cross netns {spare.pid}")
        for name, core in self.cores.items():
            core.run(f"ip address add {CROSSING[name]}/24 dev cross; ip link set cross up")
        self.hosts = {zone: Host(zone) for zone in ZONES}
        self.routers = {zone: create_router(f"{zone}-router") for zone in ZONES}
        for zone in ZONES:
            self.connect_host(zone)
            for name in UPLINKS:
                self.connect_router(zone, name)

    def connect_host(self, zone):
        host, router = self.hosts[zone], self.routers[zone]
        shell(f"ip link add lan netns {router.pid} type veth peer eth0 netns {host.pid}")
        router.run(add_addresses("lan", zone, LAN, 1))
        host.run(f"""echo 0 > /proc/sys/net/ipv6/conf/eth0/accept_dad
            {add_addresses("eth0", zone, LAN, 2)}
            {add_addresses("eth0", zone, LAN, 3, "preferred_lft 0")}
            ip route add default via {address(zone, LAN, 1)}
            ip route add default via {address(zone, LAN, 1, 6)}""")

    def connect_router(self, zone, name):
        """At each end, the device has the name of the other end."""
        router, core, subnet = self.routers[zone], self.cores[name], UPLINKS[name]
        shell(f"ip link add {name} netns {router.pid} type veth peer {zone} netns {core.pid}")
        core.run(add_addresses(zone, zone, subnet, 1))
        router.run(add_addresses(name, zone, subnet, 2))
        for family in (4, 6):
            core.run(f"ip route add {prefix(zone, family)} via {address(zone, subnet, 2, family)}")
            router.run(f"""ip route replace unreachable {prefix(zone, family)}
                ip route add default via {address(zone, subnet, 1, family)} metric {subnet}""")

    def drop(self, condition):
        """The core drops the packets that match this expression of nftables."""
        add_rule(self.core, "type filter hook forward priority 0", f"{condition} drop")

    def drop_between(self, first, second, condition=""):
        for source, target in ((first, second), (second, first)):
            self.drop(f"iifname {source} oifname {target} {condition}")

    def repair(self):
        self.core.run("nft delete table inet faults")

    def delay(self, zone, round_trip_seconds):
        """Moves the IPv4 packets between the core and a zone to a slow link."""
        router = self.routers[zone]
        ends = [create_tunnel(host, "slow") for host in (self.core, router)]
        self.core.run(f"ip link set slow up; ip route replace {prefix(zone)} dev slow")
        router.run("ip link set slow up; ip route add default dev slow")
        carry_late(*ends, round_trip_seconds / 2)
        carry_late(*reversed(ends), round_trip_seconds / 2)

    def reroute(self, source, target):
        spare = address(source, UPLINKS["spare"], 1)
        self.routers[source].run(f"ip route add {prefix(target)} via {spare}")

    def balance_by_address(self, source, target):
        """Uses both cores as Linux does, which keeps all pings between two hosts on one path."""
        hops = " ".join(f"nexthop via {address(source, link, 1)}" for link in UPLINKS.values())
        self.routers[source].run(f"ip route add {prefix(target)} {hops}")

    def balance_by_flow(self, source, target):
        """Chooses the core by the identifier of a ping, so consecutive traces can differ."""
        router = self.routers[source]
        router.run(f"""ip rule add fwmark 1 table 1
            ip route add {prefix(target)} via {address(source, UPLINKS["spare"], 1)} table 1""")
        rule = "iifname lan icmp type echo-request meta mark set jhash icmp id mod 2"
        add_rule(router, "type filter hook prerouting priority 0", rule)

    def loop_between(self, first, second):
        """Each core sends the packets between these zones to the other core."""
        for name, other in (("spare", "core"), ("core", "spare")):
            self.cores[name].run(f"""ip route add default via {CROSSING[other]} table 1
                ip rule add from {prefix(first)} to {prefix(second)} table 1
                ip rule add from {prefix(second)} to {prefix(first)} table 1""")

    def hide_behind_nat(self, zone):
        rule = "oifname core masquerade"
        add_rule(self.routers[zone], "type nat hook postrouting priority 100", rule)
        self.core.run(f"ip route add blackhole {address(zone, LAN, 0)}/24")

    def set_lan(self, zone, state):
        """While this is "down", the zone's host neither sends nor responds."""
        self.routers[zone].run(f"ip link set lan {state}")
