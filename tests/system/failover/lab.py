"""Three database hosts in network namespaces, each with a prober and an injector.

The caller's own namespace routes to them, and has the coordinator, the pager and the prober ops.
"""

import contextlib
import json
import os
import select
import shutil
import socket
import subprocess
import threading
import time
from pathlib import Path

from scripting.launcher import PROBITY, ROOT, Launcher
from scripting.mocks import Receiver, Server
from scripting.namespaces import enter_namespaces
from scripting.waiting import wait_for

SCENARIOS = ROOT / "scenarios"
HOSTS = {f"db{n}": f"10.0.1.{n}" for n in (1, 2, 3)}
OPS = "10.0.2.1"
NETWORK = f"""ip link set lo up; mount -t tmpfs -o mode=755 none /run
mount -t tmpfs -o mode=755 none /var/lib
ip link add lab up type bridge; ip address add {OPS}/16 dev lab
printf '127.0.0.1 localhost\\n{OPS} redis\\n' > hosts; mount --bind hosts /etc/hosts
echo nameserver 127.0.0.1 > resolv.conf; mount --bind resolv.conf /etc/resolv.conf
for n in 1 2 3; do
  ip netns add db$n; ip link add to$n up master lab type veth peer eth0 netns db$n
  ip -n db$n link set lo up; ip -n db$n link set eth0 up
  ip -n db$n address add 10.0.1.$n/16 dev eth0; echo 10.0.1.$n db$n >> hosts
done"""
launcher = Launcher()


@contextlib.contextmanager
def own_network():
    enter_namespaces()
    with launcher:
        os.chdir(launcher.directory)
        subprocess.run(["sh", "-ec", NETWORK], check=True)
        yield


def start(host, role, *command):
    inside = ["ip", "netns", "exec", host] if host in HOSTS else []
    return launcher.launch(f"{host}-{role}", *inside, *command)


def probity(words, person="me"):
    env = {"PROBITY_SERVER": f"{OPS}:7601", "PROBITY_TLS_DIR": f"tls/{person}"}
    return launcher.run(*words.split(), env=env, timeout=None)


def must(words):
    done = probity(words)
    assert done.returncode == 0, done
    return done.stdout


def start_proxy(port, find_primary):
    """Passes each connection to the address that find_primary returns."""

    def relay(client, *_):
        with contextlib.suppress(OSError), socket.create_connection((find_primary(), port)) as far:
            while data := (ready := select.select([client, far], [], [])[0][0]).recv(65536):
                (far if ready is client else client).sendall(data)

    Server(relay, OPS, port)


def start_server(role, name, config):
    config |= {"name": name, "dataDir": f"data/{name}", "tls": {"dir": f"tls/{name}"}}
    config["allowLoopback"] = True
    Path(f"{name}.yaml").write_text(json.dumps(config))
    return start(name, role, PROBITY, role, "--config", f"{name}.yaml")


def start_prober(name, role, faults):
    config = {"coordinators": [f"{OPS}:7601"], "labels": {"role": role}, "faults": faults}
    return start_server("prober", name, config | {"selfCheck": {"route": False, "resolver": False}})


def start_ops():
    return start_prober("ops", "ops", {"commands": ["./writes * *"]})


def start_probity(database):
    """Starts all but the prober ops, and applies the database's example. Returns the pager."""
    probers = " ".join(f"--prober {name}" for name in [*HOSTS, "ops"])
    must(f"ca init --dir tls --admin me --admin second --coordinator c1={OPS} {probers}")
    listen = {"http": f"{OPS}:7600", "grpc": f"{OPS}:7601"}
    config = {"cluster": "lab", "listen": listen, "initialMembers": {"c1": listen["grpc"]}}
    start_server("coordinator", "c1", config)
    wait_for("cluster", lambda: probity("cluster init").returncode == 0)
    for host in HOSTS:
        allow, path = {"allow": ["network.partition"]}, Path(f"{host}.socket").resolve()
        Path(f"{host}-injector.yaml").write_text(json.dumps(allow | {"socket": str(path)}))
        start(host, "injector", PROBITY, "injector", "--config", f"{host}-injector.yaml")
        wait_for("injector", path.exists)
        start_prober(host, "db", allow | {"injector": str(path)})
    pager = Receiver(OPS)
    shutil.copy(SCENARIOS / "writes", ".")
    shutil.copy(SCENARIOS / f"failover-{database}.yaml", "example.yaml")
    head = "apiVersion: probity/v1\nmetadata: {name: pager}\nkind:"
    Path("pager.yaml").write_text(
        f"{head} Receiver\nspec: {{webhook: {{url: '{pager.url}/'}}}}\n---\n"
        f"{head} Route\nspec: {{receivers: [pager]}}\n"
    )
    must("apply -f pager.yaml -f example.yaml")
    return pager


def run_game_day(database, can_write):
    """Returns the exit code, the report, and the outage that a client has seen in seconds."""
    wait_for("plan", lambda: probity(f"gameday plan {database}-failover").returncode == 0)
    failed, is_over = [], threading.Event()

    def watch():
        while not is_over.is_set():
            began = time.monotonic()
            is_good = can_write()
            time.sleep(0.1)
            failed.append(0 if is_good else time.monotonic() - began)

    threading.Thread(target=watch, daemon=True).start()
    done = probity(f"gameday run {database}-failover --yes")
    is_over.set()
    print(done.stdout, done.stderr, f"the client was down for {sum(failed):.1f} s\n", flush=True)
    days = [day["status"] for day in json.loads(must("get gamedays -o json"))["items"]]
    return done.returncode, max(days, key=lambda day: day["startedAt"]), sum(failed)
