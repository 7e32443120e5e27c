"""Gives each YAML block of the manual to the part of Probity that reads it.

Whole resources are applied. Most blocks show only some keys of a resource or of a configuration
file. Such a block passes if it completes one of the documents below, so a page needs no markers.
"""

import re
import textwrap
from collections.abc import Iterator

from pages import Example
from scripting.launcher import Launcher

# The files of Prometheus, Helm and Kubernetes, and `.allow` files.
OTHER_FILES = re.compile(
    r"# (\w+\.yml|values\.yaml|[\w-]+\.allow)|#!route|runner:|#.*\napiVersion: rbac"
)
# A reader replaces this with a key or a certificate.
PLACEHOLDER = "..."
# The error of a document to which a block does not belong.
WRONG_DOCUMENT = re.compile(r"spec\.\w+: unknown key|:1: \w+: unknown field")

PROBE = "target: https://shop.example.com/\n"
SLO = """\
service: shop
indicator: {spec: {ratioMetric: {
  good: {metricSource: {type: Prometheus, spec: {query: good_total}}},
  total: {metricSource: {type: Prometheus, spec: {query: all_total}}}}}}
timeWindow: [{duration: 30d, isRolling: true}]
objectives: [{target: 0.99}]
"""
SCENARIO = """\
targets:
  api: {pods: {matchLabels: {app: api}}}
  app: {pods: {matchLabels: {app: shop}}}
  primary: {max: 1}
  proxy: {max: 1}
steps:
  - {name: primary, fault: process.pause, target: TARGET, with: {process: db}, for: 1m}
  - {name: replica, fault: process.pause, target: TARGET, with: {process: db}, for: 1m}
"""
# The version and the kind of a resource, and a `spec` for the keys that a block leaves out.
RESOURCES = [
    ("probity/v1", "Probe", PROBE),
    ("probity/v1", "Probe", ""),
    ("probity/v1", "Scenario", SCENARIO),
    ("probity/v1", "Maintenance", "selector: {names: [web]}\n"),
    ("openslo/v1", "SLO", SLO),
    ("openslo/v1", "DataSource", "type: Prometheus\n"),
]
# The command of a server, and the keys that its file requires.
SERVERS = {
    "coordinator": (
        "cluster: shop\nname: c1\ndataDir: other\ntls: {dir: tls/c1}\n"
        "advertise: c1.example.com:7601\n"
        "listen: {http: '127.0.0.1:7700', grpc: '127.0.0.1:7701'}\n"
    ),
    "prober": "coordinators: [c1.example.com:7601]\ndataDir: other\ntls: {dir: tls/edge-1}\n",
    "injector": "",
    "runner": "",
}


def split_keys(text: str) -> dict[str, str]:
    """Returns the lines of each outermost key, without their indentation."""
    keys: dict[str, str] = {}
    name, depth = "", len(text)
    for line in text.splitlines(keepends=True):
        key = re.match(r"( *)(\w+):", line)
        if key and len(key[1]) <= depth:
            name, depth = key[2], len(key[1])
            keys[name] = ""
        if name:
            keys[name] += line[depth:] or "\n"
    return keys


def nest(name: str, text: str) -> str:
    return f"{name}:\n{textwrap.indent(text, '  ')}"


def complete_resources(text: str) -> Iterator[str]:
    keys = split_keys(text)
    metadata = keys.pop("metadata", "metadata: {name: example}\n")
    if "spec" in keys:
        keys = split_keys(keys["spec"].partition("\n")[2])
    if "ratioMetric" in keys:
        keys["indicator"] = nest("indicator", nest("spec", keys.pop("ratioMetric")))
    first_target = re.search(r"\w+", keys.get("targets", "").partition(":")[2])
    for version, kind, defaults in RESOURCES:
        spec = split_keys(defaults.replace("TARGET", first_target[0] if first_target else "app"))
        head = f"apiVersion: {version}\nkind: {kind}\n{metadata}"
        yield head + nest("spec", "".join((spec | keys).values()))


def adapt_to_host(text: str, server: str) -> str:
    """Replaces the users and folders of the manual, which this host lacks."""
    text = re.sub(r"(?m)^users: \[\w+\]", "users: [root]", text)
    text = text.replace("tls: {dir: /etc/probity/tls}\n", "")
    if server == "coordinator":
        # The file of `up` has a coordinator's keys, but needs no port for gRPC.
        text = re.sub(r'(?m)^(listen: \{http: "[\d.:]+")\}', r'\1, grpc: "0.0.0.0:7601"}', text)
    return text.replace("/etc/probity/secrets", "secrets")


def attempt(launcher: Launcher, text: str) -> Iterator[tuple[bool, str]]:
    """Tries each reading of a block. Yields whether Probity accepts it, and the error."""
    if "apiVersion:" in text:
        is_manifest = not re.search(r"apiVersion: (probity|openslo)/v1", text)
        arguments = ["validate"] if is_manifest else ["apply"]
        if "$(params.host)" in text:
            arguments += ["--set", "host=staging.example.com"]
        done = launcher.run(*arguments, "-f", "-", stdin=text)
        yield done.returncode == 0, done.stderr
        return
    for resource in complete_resources(text):
        done = launcher.run("apply", "-f", "-", stdin=resource)
        yield done.returncode == 0, done.stderr
    for server, defaults in SERVERS.items():
        keys = split_keys(defaults) | split_keys(adapt_to_host(text, server))
        (launcher.directory / "example.yaml").write_text("".join(keys.values()))
        # With 1, the file is valid, but this host lacks something that it names.
        done = launcher.run(server, "--config", "example.yaml", "--check")
        yield done.returncode in (0, 1), done.stderr


def is_checked(example: Example) -> bool:
    return not OTHER_FILES.match(example.text) and PLACEHOLDER not in example.text


def find_problem(launcher: Launcher, example: Example) -> str | None:
    errors = []
    for is_accepted, error in attempt(launcher, example.text):
        if is_accepted:
            return None
        errors.append(error)
    return "".join([error for error in errors if not WRONG_DOCUMENT.search(error)] or errors)
