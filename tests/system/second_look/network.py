"""A small internet in network namespaces, with nginx, Knot DNS and dnsmasq, and ways to break it.

    probers 10.8.0.1 -- router 10.8.0.2 -- router 10.8.1.2 -- servers 10.9.0.0/16, fd09::/64

The caller must be in network and mount namespaces of its own, and in the launcher's directory.
"""

import json
import os
import signal
import subprocess
import sys
import urllib.request
from pathlib import Path

from scripting.launcher import PROBITY, Launcher
from scripting.waiting import wait_for

SECOND_ROUTER = "10.8.1.2"
RESOLVER, OTHER_RESOLVER, SLOW_RESOLVER = "10.9.53.1", "10.9.53.2", "10.9.53.3"
ZONE_SERVER, OTHER_ZONE_SERVER = "10.9.53.11", "10.9.53.12"
# The prober of zone b has this group, by which the firewall knows its packets.
GROUP_B = 4242
SERVERS = ["ip", "netns", "exec", "servers"]

LINKS = f"""
ip link set lo up; mount -t tmpfs none /run
for n in r1 r2 servers; do
    ip netns add $n; ip -n $n link set lo up
    ip netns exec $n sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 \
        net.ipv4.icmp_ratemask=0 net.ipv6.conf.default.accept_dad=0 net.ipv6.ip_nonlocal_bind=1
done
sysctl -qw net.ipv6.conf.default.accept_dad=0
ip link add north type veth peer south netns r1
ip -n r1 link add north type veth peer south netns r2
ip -n r2 link add north type veth peer south netns servers
side() {{
    ip $1 address add 10.8.$3.$4/24 dev $2; ip $1 address add fd08:$3::$4/64 dev $2 nodad
    ip $1 link set dev $2 up
}}
side "" north 0 1; side "-n r1" south 0 2
side "-n r1" north 1 1; side "-n r2" south 1 2
side "-n r2" north 2 1; side "-n servers" south 2 2
route() {{ ip $1 route add $2 via 10.8.$4.$5; ip $1 route add $3 via fd08:$4::$5; }}
route "" 10.0.0.0/8 fd00::/8 0 2; route "-n r1" 10.9.0.0/16 fd09::/64 1 2
route "-n r2" 10.9.0.0/16 fd09::/64 2 2; route "-n r2" 10.8.0.0/24 fd08::/64 1 1
route "-n servers" 10.8.0.0/16 fd08::/16 2 1
ip -n servers route add local 10.9.0.0/16 dev lo; ip -n servers route add local fd09::/64 dev lo
for last in 1 2 3 11 12; do ip -n servers address add 10.9.53.$last/32 dev lo; done
ip netns exec servers nft 'add table inet t'
ip netns exec servers nft 'add chain inet t c {{ type filter hook input priority 0; }}'
ip netns exec servers nft 'add rule inet t c tcp dport 9 drop'
nft 'add table inet t; add chain inet t c {{ type filter hook output priority 0; }}'
echo nameserver {RESOLVER} > resolv.conf; mount --bind resolv.conf /etc/resolv.conf
"""

NGINX = """daemon off; pid nginx.pid; error_log nginx.log; user root; worker_rlimit_nofile 20000;
events { worker_connections 8000; }
http {
    log_format short '$msec $host $request_method';
    access_log access.log short;
    split_clients "a$request_id" $random { RANDOM 1; * 0; }
    split_clients "b$request_id" $share { 30% 1; * 0; }
    server {
        listen 80 backlog=4096; listen [::]:80; listen 443 ssl; listen [::]:443 ssl;
        ssl_certificate DIR/certificates/$server_addr.pem; ssl_certificate_key DIR/server.key;
        location / {
            set $shared 0;
            if (-f DIR/state/$server_addr.share) { set $shared $share; }
            if (-f DIR/state/$server_addr.502) { return 502; }
            if (-f DIR/state/$server_addr.403) { return 403; }
            if (-f DIR/state/$server_addr.429) { return 429; }
            if (-f DIR/state/$server_addr.redirect) { return 302 https://login.test/?to=secret; }
            if (-f DIR/state/$server_addr.hang) { proxy_pass http://127.0.0.1:9; break; }
            if ($shared) { return 500; }
            if ($random) { return 503; }
            return 200 fine;
        }
    }
}
"""

KNOT = f"""server:
    rundir: DIR
    listen: [ {ZONE_SERVER}@53, {OTHER_ZONE_SERVER}@53 ]
    answer-rotation: on
database:
    storage: DIR
template:
  - id: default
    storage: DIR
    journal-content: none
zone:
  - domain: shop.test
  - domain: other.test
  - domain: far.test
"""

# Forwards queries, and holds each answer back while the file state/slow exists.
RELAY = f"""
import os, socket, threading, time
own = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
own.bind(("{SLOW_RESOLVER}", 53))
def relay(query, client):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as upstream:
        upstream.sendto(query, ("{RESOLVER}", 53))
        answer = upstream.recv(4096)
    time.sleep(2.5 * os.path.exists("state/slow"))
    own.sendto(answer, client)
while True:
    threading.Thread(target=relay, args=own.recvfrom(4096), daemon=True).start()
"""

launcher = Launcher()
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def sh(command):
    subprocess.run(["sh", "-ec", command], check=True)


def get(path, port=7600):
    with opener.open(f"http://127.0.0.1:{port}{path}", timeout=30) as response:
        return response.read().decode()


def resource(kind, name, spec):
    return {"apiVersion": "probity/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}


def apply(resources):
    Path("resources.yaml").write_text("\n---\n".join(map(json.dumps, resources)))
    launcher.must("apply", "-f", "resources.yaml", timeout=None)


class Network:
    """`records` has the addresses of each name in shop.test."""

    def __init__(self, records, random_percent):
        self.records = records
        self.serial = 0
        for folder in ("state", "certificates"):
            Path(folder).mkdir()
        sh(LINKS)
        self.make_certificates()
        here = os.getcwd()
        nginx = NGINX.replace("RANDOM 1;", f"{random_percent}% 1;" if random_percent else "")
        Path("nginx.conf").write_text(nginx.replace("DIR", here))
        launcher.launch("nginx", *SERVERS, "nginx", "-p", here, "-c", "nginx.conf")
        Path("knot.conf").write_text(KNOT.replace("DIR", here))
        self.write_zones()
        self.knot = launcher.launch("knot", *SERVERS, "knotd", "-c", "knot.conf")
        self.start_resolver()
        launcher.launch("relay", *SERVERS, sys.executable, "-c", RELAY)

    def make_certificates(self):
        sh("""key="-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
            exec 2>openssl.out
            openssl req -x509 $key -keyout ca.key -out ca.pem -subj /CN=ca -days 90
            openssl req $key -keyout server.key -out server.csr -subj /CN=shop
            echo 'subjectAltName=DNS:*.shop.test' > names
            sign="openssl x509 -req -in server.csr -CA ca.pem -CAkey ca.key -extfile names"
            $sign -days 60 -out new.pem; $sign -days -1 -out old.pem""")
        for address in {address for all_ in self.records.values() for address in all_}:
            self.serve_certificate(address, "new")

    def start_resolver(self):
        # dnsmasq keeps no NS records, so it gets those that a recursive resolver would have kept.
        name_server = "02:6e:73:05:6f:74:68:65:72:04:74:65:73:74:00"
        launcher.launch(
            "dnsmasq",
            *SERVERS,
            *["dnsmasq", "-k", "-R", "-h", "-z", "-c", "0", "-C", "/dev/null", "-x", "dnsmasq.pid"],
            *["-0", "2000", f"--listen-address={RESOLVER},{OTHER_RESOLVER}"],
            f"--server=/shop.test/{ZONE_SERVER}",
            f"--server=/other.test/far.test/{OTHER_ZONE_SERVER}",
            f"--dns-rr=other.test,2,{name_server}",
            f"--host-record=ns.other.test,{OTHER_ZONE_SERVER}",
        )

    def write_zones(self):
        self.serial += 1
        for zone, server, records in [
            ("shop.test", ZONE_SERVER, self.records),
            ("other.test", OTHER_ZONE_SERVER, {"www": ["10.9.200.1"]}),
            ("far.test", OTHER_ZONE_SERVER, {"www": ["10.9.200.1"]}),
        ]:
            lines = [f"@ 0 SOA ns me {self.serial} 1 1 1 0", "@ 0 NS ns", f"ns 0 A {server}"]
            for name, addresses in records.items():
                lines += [f"{name} 0 {'AAAA' if ':' in a else 'A'} {a}" for a in addresses]
            Path(f"{zone}.zone").write_text("\n".join(lines) + "\n")

    def set_record(self, name, addresses):
        self.records[name] = addresses
        self.write_zones()
        self.knot.send_signal(signal.SIGHUP)

    @staticmethod
    def serve_certificate(address, which):
        Path("next.pem").write_text(Path(f"{which}.pem").read_text())
        Path("next.pem").replace(f"certificates/{address}.pem")

    @staticmethod
    def answer(addresses, how):
        for address in addresses:
            Path(f"state/{address}.{how}").touch()

    @staticmethod
    def filter(addresses, rule):
        for address in addresses:
            family = "ip6" if ":" in address else "ip"
            sh(f"ip netns exec servers nft add rule inet t c {family} daddr {address} {rule}")

    def refuse(self, addresses):
        self.filter(addresses, "meta l4proto tcp reject with tcp reset")

    def drop(self, addresses):
        self.filter(addresses, "meta l4proto tcp drop")

    @staticmethod
    def end_at_second_router(address):
        # The router answers packets whose TTL ends there, and forwards nothing.
        sh(f"""ip netns exec r2 nft 'add table inet t'
            ip netns exec r2 nft 'add chain inet t c {{ type filter hook forward priority 0; }}'
            ip netns exec r2 nft add rule inet t c ip daddr {address} drop""")

    @staticmethod
    def cut_off_zone_b(address):
        sh(f"nft add rule inet t c meta skgid {GROUP_B} ip daddr {address} drop")


def start_cluster(zones):
    """The prober of zone b lacks the right to trace a path."""
    common = "allowLoopback: true\n"
    listen = "listen: {http: '127.0.0.1:7600', grpc: '127.0.0.1:7601'}\n"
    members = "initialMembers: {c: '127.0.0.1:7601'}\nautoMembers: true\n"
    Path("c.yaml").write_text(f"cluster: test\nname: c\ndataDir: c\n{listen}{members}{common}")
    launcher.launch("c", PROBITY, "coordinator", "--config", "c.yaml", "--insecure")
    launcher.access["PROBITY_SERVER"] = "127.0.0.1:7601"
    probers = []
    for port, zone in enumerate(zones, 7610):
        Path(f"{zone}.yaml").write_text(
            f"name: {zone}\ndataDir: {zone}\nlabels: {{zone: {zone}}}\n{common}"
            f"coordinators: ['127.0.0.1:7601']\nlisten: {{http: '127.0.0.1:{port}'}}\n"
            "selfCheck: {route: false, resolver: false}\n"
        )
        limited = ["setpriv", "--bounding-set=-net_raw", f"--regid={GROUP_B}", "--clear-groups"]
        command = [PROBITY, "prober", "--config", f"{zone}.yaml", "--insecure"]
        probers.append(launcher.launch(zone, *(limited if zone == "b" else []), *command))
    wait_for("probers", lambda: len(json.loads(get("/api/v1/probers"))["items"]) == len(zones))
    return probers
