"""Runs the manual's commands and HTTP requests in a shell, and checks their exit codes."""

import json
import re
import subprocess

from pages import Example
from scripting.launcher import Launcher
from scripting.waiting import PATIENCE_SECONDS

# The commands that one `up` cannot serve. The comments name the tests that run their kind.
NOT_RUN = re.compile(
    # Servers, and further hosts: tests/processes and tests/system/zones.
    r"probity (up|coordinator|prober|operator|blackbox|proxy|runner|injector|join|restore)\b"
    r"|probity cluster (grow|join|replace|remove|repair|transfer)\b"
    r"|probity (ca (enrol|sign)|delete prober)\b|--server |--runner |:9115|:8474"
    # A grant that a team has used: tests/processes/server/grants.rs.
    r"|probity delete grant\b"
    # Faults, which also take minutes: tests/processes/game_days.
    r"|probity (fault|gameday (run|observe|explore|approve|report|abort|trend))\b"
    r"|probity drill (?!.*--every off)"
    # The files of other tools: common/resources/tests.
    r"|probity import\b| -f (gatus|slos|probes|manifests|checkout-dependencies)\b"
    # Placeholders, and a line that continues.
    r"|\.\.\.|<<"
)
# These need an `up` with a login.
NEEDS_LOGIN = re.compile(r"probity (token|ca|invite|get revocations)\b|--cacert ca.crt -|--tls-dir")
# These report a negative result with 1, because the targets are unreachable here.
MAY_BE_NEGATIVE = re.compile(r"probity (probe|status|receiver test|slo budget|alert explain)\b")
# Without this, curl exits with 0 after any response.
SHELL_SETUP = 'set -o pipefail; curl() { command curl --silent --show-error --fail "$@"; }\n'


def is_run(example: Example) -> bool:
    return not NOT_RUN.search(example.text)


def needs_login(example: Example) -> bool:
    return bool(NEEDS_LOGIN.search(example.text))


def find_newest(launcher: Launcher, kind: str) -> str:
    items = json.loads(launcher.must("get", kind, "-o", "json"))["items"]
    return items[0]["metadata"]["name"]


def fill_in(launcher: Launcher, line: str) -> str:
    """Replaces the host and the ids of the manual by real ones, and drops a reader's own script."""
    line = line.replace("https://c1.example.com", "https://127.0.0.1").partition(" && ./")[0]
    line = re.sub(
        r"(?<=incident/)12|(?<=note )12", lambda _: find_newest(launcher, "incidents"), line
    )
    return re.sub(r"\bs-3\b", lambda _: find_newest(launcher, "silences"), line)


def find_problem(launcher: Launcher, example: Example) -> str | None:
    done = subprocess.run(
        ["bash", "-c", SHELL_SETUP + fill_in(launcher, example.text)],
        cwd=launcher.directory,
        env=launcher.environment | launcher.access,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=PATIENCE_SECONDS,
        check=False,
    )
    has_error = re.search(r"(?m)^error:", done.stderr)
    is_negative = done.returncode == 1 and MAY_BE_NEGATIVE.match(example.text) and not has_error
    if done.returncode == 0 or is_negative:
        return None
    return f"exits with {done.returncode}: {done.stdout}{done.stderr}"
