"""Hosts with their own network, name, processes and system directories, on one bridge.

The caller's namespace plays the internet: it has the DNS server, the targets and the chat.
"""

import os
import shutil
import subprocess
from pathlib import Path

from scripting.waiting import require, wait_for

ROOT = Path(__file__).resolve().parents[3]
PROGRAM = Path(os.environ["PROBITY"]).resolve()
INTERNET = "198.51.100.1"
BOOT = f"""ip link set lo up
for dir in /run /var/lib /var/backups /var/log /dev/shm; do
    mount -t tmpfs -o mode=755 none $dir
done
chmod 1777 /dev/shm; mkdir /var/lib/nginx
for dir in /etc /usr/bin; do
    mkdir -p /run/upper$dir /run/work$dir
    mount -t overlay -o lowerdir=$dir,upperdir=/run/upper$dir,workdir=/run/work$dir none $dir
done
rm -f /etc/resolv.conf; echo nameserver {INTERNET} > /etc/resolv.conf
echo 127.0.0.1 localhost > /etc/hosts
touch /usr/bin/probity; mount --bind '{PROGRAM}' /usr/bin/probity
touch booted; exec sleep infinity"""


def shell(script, **options):
    subprocess.run(["sh", "-ec", script], check=True, **options)


class Host:
    def __init__(self, name):
        self.name = name
        self.dir = Path(name).resolve()
        self.dir.mkdir()
        unshare = ["unshare", "--net", "--uts", "--pid", "--kill-child", "--mount-proc"]
        self.boot = subprocess.Popen([*unshare, "sh", "-ec", f"hostname {name}\n{BOOT}"], cwd=name)
        wait_for(f"the boot of {name}", (self.dir / "booted").exists)
        self.pid = self.boot.pid
        processes = f"--pid=/proc/{self.pid}/ns/pid_for_children"
        self.enter = ["nsenter", f"-t{self.pid}", "-n", "-m", "-u", "-w", processes, "sh", "-ec"]

    def connect(self, address):
        shell(f"ip link add to-{self.name} up master lab type veth peer eth0 netns {self.pid}")
        self.configure(address, INTERNET)
        return self

    def configure(self, address, gateway):
        self.run(f"ip address add {address}/24 dev eth0; ip link set eth0 up")
        self.run(f"ip route add default via {gateway}")

    def run(self, script):
        done = subprocess.run([*self.enter, script], capture_output=True, text=True, check=False)
        require(done.returncode == 0, f"{self.name}: {script}\n{done.stdout}{done.stderr}")
        return done.stdout + done.stderr

    def start(self, name, script):
        with (self.dir / f"{name}.log").open("w") as log:
            return subprocess.Popen([*self.enter, script], stdout=log, stderr=log)

    def log(self, name):
        return (self.dir / f"{name}.log").read_text()

    def wait_for_line(self, name, part):
        def find():
            return next((line for line in self.log(name).splitlines() if part in line), None)

        return wait_for(f"{part!r} from {name} on {self.name}", find)

    def install_package(self):
        shutil.copy(ROOT / "tests/system/zones/systemctl", self.dir)
        self.run(f"""sh '{ROOT}/deploy/packages/scripts/postinst' configure
            mkdir -p /run/systemd/system /etc/systemd/system
            cp '{ROOT}'/deploy/systemd/*.service /etc/systemd/system
            mv systemctl /usr/bin/systemctl""")

    def lose_power(self):
        shell(f"ip link set to-{self.name} down")
        self.boot.kill()
