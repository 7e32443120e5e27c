"""The cluster of the README as real processes: coordinators and two probers, with TLS.

Each cluster has a loopback address of its own, so that several can run side by side. All paths in
its files are relative to its directory.
"""

import http.client
import json
import ssl
from functools import cached_property
from pathlib import Path
from typing import Any

from scripting.launcher import Launcher
from scripting.waiting import Failure, eventually, require, wait_for

Json = dict[str, Any]

MEMBERS = ("c1", "c2", "c3")
PROBERS = ("edge-1", "edge-2")
SERVICES_PORT = 17780
PROXY_PORT = 17781


def http_port(member: str) -> int:
    return 17710 + 10 * MEMBERS.index(member)


class Cluster(Launcher):
    """Commands use `program`. Each server can run another build."""

    def __init__(
        self, directory: Path, host: str, program: Path, members: tuple[str, ...] = MEMBERS
    ) -> None:
        super().__init__(directory, program)
        self.members = members
        self.host = host
        self.access = {"PROBITY_SERVER": self.servers(), "PROBITY_TLS_DIR": "tls/me"}
        self.access["PROBITY_NAMESPACE"] = "default"

    def address(self, member: str) -> str:
        return f"{self.host}:{http_port(member) + 1}"

    def servers(self) -> str:
        return ",".join(map(self.address, self.members))

    def data(self, name: str) -> Path:
        return self.directory / "data" / name

    def running_members(self) -> list[str]:
        return [member for member in self.members if member in self.processes]

    def create(self) -> None:
        """Writes the certificates and configurations, and forms the cluster."""
        init = ["ca", "init", "--dir", "tls", "--admin", "me"]
        init += [f"--coordinator={member}={self.host},127.0.0.1" for member in self.members]
        self.must(*init, *(f"--prober={prober}" for prober in PROBERS))
        secrets = self.directory / "secrets"
        secrets.mkdir(mode=0o700)
        (secrets / "pager-url").write_text(f"http://{self.host}:{SERVICES_PORT}/page")
        (secrets / "job-token").write_text("fedcba9876543210fedcba9876543210")
        (secrets / "pager-key").write_text("0123456789abcdef0123456789abcdef")
        for member in self.members:
            self.configure_member(member, joins=False)
        for prober in PROBERS:
            self.configure_prober(prober)
        self.start(self.program, *self.members, *PROBERS)
        eventually("the cluster to form", lambda: self.must("cluster", "init"))
        self.wait_until_healthy()

    def configure_member(self, name: str, *, joins: bool) -> None:
        config: Json = {
            "cluster": "tour",
            "listen": {"http": f"{self.host}:{http_port(name)}", "grpc": self.address(name)},
            "secretsDir": "secrets",
        }
        if not joins:
            config["initialMembers"] = {member: self.address(member) for member in self.members}
        self.write_config(name, config)

    def configure_prober(self, name: str) -> None:
        config: Json = {
            "coordinators": self.servers().split(","),
            "labels": {"zone": f"z{PROBERS.index(name) + 1}"},
            "secretsDir": "secrets",
            # These two self-checks would send packets beyond loopback.
            "selfCheck": {"route": False, "resolver": False},
        }
        if name == PROBERS[0]:
            listen, upstream = f"{self.host}:{PROXY_PORT}", f"{self.host}:{SERVICES_PORT}"
            config["faults"] = {"allow": ["proxy.*"]}
            config["proxies"] = [{"name": "shop", "listen": listen, "upstream": upstream}]
        self.write_config(name, config)

    def write_config(self, name: str, config: Json) -> None:
        config |= {"name": name, "dataDir": f"data/{name}", "tls": {"dir": f"tls/{name}"}}
        config["allowLoopback"] = True
        (self.directory / f"{name}.yaml").write_text(json.dumps(config, indent=2) + "\n")

    def start(self, program: Path, *names: str, flags: tuple[str, ...] = (), env=None) -> None:
        for name in names:
            role = "coordinator" if name in MEMBERS else "prober"
            self.launch(name, program, role, "--config", f"{name}.yaml", *flags, env=env)

    @cached_property
    def admin_tls(self) -> ssl.SSLContext:
        files = self.directory / "tls/me"
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(files / "ca.crt")
        context.load_cert_chain(files / "tls.crt", files / "tls.key")
        # X509_V_FLAG_NO_CHECK_TIME: the certificates of fixtures are valid at the servers' date.
        context.verify_flags |= 0x200000
        return context

    def read(self, path: str, member: str | None = None) -> Json:
        """Reads a path of the API from `member`, or else from the first member that runs."""
        member = member or self.running_members()[0]
        connection = http.client.HTTPSConnection(
            self.host, http_port(member), context=self.admin_tls, timeout=30
        )
        try:
            connection.request("GET", f"/api/v1/{path}")
            response = connection.getresponse()
            body = response.read()
        except (OSError, http.client.HTTPException) as error:
            self.require_alive([member])
            raise Failure(f"cannot read {path} from {member}: {error}") from None
        finally:
            connection.close()
        require(response.status == 200, f"{member} answers {path} with {body!r}")
        answer: Json = json.loads(body)
        return answer

    def ask(self, path: str, member: str | None = None) -> Json:
        """Like `read`, but waits while the cluster has no leader."""
        return wait_for(f"an answer to {path}", lambda: self.read(path, member))

    def statuses(self, kind: str, member: str | None = None) -> dict[str, Json]:
        """Returns the status of each object of a kind, by its name."""
        items = self.ask(kind, member)["items"]
        return {item["metadata"]["name"]: item["status"] for item in items}

    def wait_until_healthy(self) -> None:
        def check() -> None:
            self.require_alive(self.processes)
            for member in self.running_members():
                self.read("status", member)
            self.must("cluster", "status")

        eventually("`cluster status` to exit with 0", check)

    def lead(self, member: str) -> None:
        def leads() -> bool:
            if self.read("status", member).get("leader", {}).get("name") == member:
                return True
            self.must("cluster", "transfer", member)
            return False

        wait_for(f"{member} to lead", leads)
