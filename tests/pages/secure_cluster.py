"""Three coordinators and two probers under TLS, with a login and a status page."""
import json
import pathlib
import subprocess

from browser import free_port, wait_for
from checks import PROBITY
from provider import CLIENT_SECRET

MEMBERS = ["c1", "c2", "c3"]
PROBERS = {"fra-1": "fra", "sin-1": "sin"}


class SecureCluster:
    """Use it in a `with` statement. The prober fra-1 has a proxy before `upstream`."""

    def __init__(self, directory, issuer, upstream):
        self.directory, self.processes = pathlib.Path(directory), {}
        self.grpc, self.http, self.public = ({name: f"127.0.0.1:{free_port()}" for name in MEMBERS} for _ in range(3))
        self.proxy = f"127.0.0.1:{free_port()}"
        parts = [f"--coordinator={name}=127.0.0.1" for name in MEMBERS] + [f"--prober={name}" for name in PROBERS]
        subprocess.run([PROBITY, "ca", "init", "--dir", f"{directory}/tls", "--admin", "me", *parts],
                       check=True, capture_output=True)
        (self.directory / "client").write_text(CLIENT_SECRET)
        openid = {"issuer": issuer, "audience": "probity", "login": {"clientSecret": {"secretRef": "client"}},
                  "roles": {"sre": ["operator"], "other": ["operator:other"]}}
        for name in MEMBERS:
            self.configure(name, cluster="test", listen={"http": self.http[name], "grpc": self.grpc[name]},
                           initialMembers=self.grpc, secretsDir=directory, openid=openid,
                           statusPage={"listen": self.public[name], "resource": "default/public"})
        faults = {"faults": {"allow": ["proxy.*"]}, "proxies": [{"name": "search", "listen": self.proxy, "upstream": upstream}]}
        for name, zone in PROBERS.items():
            self.configure(name, coordinators=list(self.grpc.values()), labels={"zone": zone},
                           selfCheck={"route": False, "resolver": False}, **(faults if zone == "fra" else {}))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for name in self.processes:
            self.kill(name)

    def form(self):
        for name in MEMBERS:
            self.start(name)
        wait_for("the cluster", lambda: self.command("cluster", "init", check=False).returncode == 0)
        for name in PROBERS:
            self.start(name)

    def configure(self, name, **keys):
        own = {"name": name, "dataDir": f"{self.directory}/{name}", "tls": {"dir": f"{self.directory}/tls/{name}"}}
        (self.directory / f"{name}.yaml").write_text(json.dumps({**own, "allowLoopback": True, **keys}))

    def start(self, name):
        command = [PROBITY, "coordinator" if name in MEMBERS else "prober", "--config", f"{self.directory}/{name}.yaml"]
        with open(self.directory / f"{name}.log", "ab") as log:
            self.processes[name] = subprocess.Popen(command, stdout=log, stderr=log)

    def kill(self, name):
        self.processes[name].kill()
        self.processes[name].wait()

    def command(self, *arguments, check=True, text=None):
        options = ["--server", ",".join(self.grpc.values()), "--tls-dir", f"{self.directory}/tls/me"]
        done = subprocess.run([PROBITY, *options, *arguments], input=text, capture_output=True, text=True)
        if check and done.returncode:
            raise SystemExit(f"probity {' '.join(arguments)} failed: {done.stdout}{done.stderr}")
        return done

    def json(self, *arguments):
        return json.loads(self.command(*arguments, "-o", "json", check=False).stdout or "{}")

    def leader(self):
        return wait_for("a leader", lambda: self.json("status").get("leader"))["name"]

    def use_follower(self):
        """Lets `url` name a member that must forward changes."""
        leader = self.leader()
        self.member = next(name for name in MEMBERS if name != leader)

    def url(self, path):
        return path if "://" in path else f"https://{self.http[self.member]}{path}"

    def public_url(self, path="/"):
        return f"http://{self.public[self.member]}{path}"
