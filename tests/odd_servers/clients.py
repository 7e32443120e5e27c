"""Asks a server with curl, Go and Probity. Each gets the row's options in its own words."""

import json
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

from certificates import new_file
from servers import Closed

ENVIRONMENT = {
    name: value
    for name, value in os.environ.items()
    if not name.lower().endswith("_proxy") and not name.startswith(("OTEL_", "GODEBUG"))
} | {"LC_ALL": "C.UTF-8"}
# The names that rows use. Probity's resolver for all others is a closed port on loopback.
HOSTS = ["shop.test", "shop.test.", "www.shop.test", "my_shop.test", "xn--bcher-kva.test"]
CURL_FAILED_VERIFICATION = 60


@dataclass(frozen=True)
class Verdict:
    accepts: bool
    # Why the client refuses, or the oddities that Probity found.
    detail: str = ""
    failed_verification: bool = False

    def __str__(self):
        word = "accepts" if self.accepts else "refuses"
        return f"{word} ({self.detail[:200]})" if self.detail else word


def run(row, *command):
    return subprocess.run(
        command,
        env=ENVIRONMENT,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        timeout=row.seconds + 60,
        check=False,
    )


def judge_answer(row, status, body):
    if status != row.status:
        return Verdict(False, f"status {status}")
    if row.body not in body:
        return Verdict(False, f"body {body[:40]!r}")
    return Verdict(True)


def curl(row, url):
    body = new_file()
    options = ["--silent", "--show-error", "--globoff", "--connect-to", "::127.0.0.1:"]
    options += ["--output", body, "--write-out", "%{response_code}", "--cookie", ""]
    options += ["--max-time", str(row.seconds), "--cacert", row.ca.file()]
    options += ["--proto-redir", "=http,https"]
    if row.method == "HEAD":
        options += ["--head"]
    elif row.method == "POST":
        options += ["--data-binary", f"@{new_file(row.data)}", "--header", "Expect:"]
    if row.redirects:
        options += ["--location", "--max-redirs", str(row.redirects)]
    if row.identity:
        options += ["--cert", row.identity.with_key()]
    options += ["--compressed"] * row.compressed + ["--insecure"] * row.insecure
    # OpenSSL 3 speaks TLS below 1.2 only at security level 0.
    options += ["--tlsv1.0", "--ciphers", "DEFAULT:@SECLEVEL=0"] * row.old_tls
    done = run(row, "curl", "--disable", *options, url)
    if done.returncode != 0:
        error = done.stderr.decode(errors="replace").partition("\n")[0]
        return Verdict(False, error, done.returncode == CURL_FAILED_VERIFICATION)
    return judge_answer(row, int(done.stdout), Path(body).read_bytes())


def build_go_client():
    program = new_file()
    source = Path(__file__).with_name("client.go")
    environment = os.environ | {"CGO_ENABLED": "0"}
    subprocess.run(["go", "build", "-o", program, source], env=environment, check=True)
    return program


def go(row, url, program):
    options = ["-method", row.method, "-ca", row.ca.file(), "-timeout", f"{row.seconds}s"]
    options += ["-redirects", str(row.redirects)]
    if row.data:
        options += ["-data", new_file(row.data)]
    if row.identity:
        options += ["-identity", row.identity.with_key()]
    options += ["-compressed"] * row.compressed + ["-insecure"] * row.insecure
    options += ["-old-tls"] * row.old_tls
    done = run(row, program, *options, url)
    if done.returncode != 0:
        raise RuntimeError(f"the Go client failed: {done.stderr.decode()}")
    result = json.loads(done.stdout)
    if result["error"]:
        return Verdict(False, result["error"], result["unverified"])
    return judge_answer(row, result["status"], result["body"].encode())


def probity(row, url, program, *further):
    options = ["--output", "json", "--timeout", f"{row.seconds}s", "--cacert", row.ca.file()]
    options += ["--method", row.method, "--expect-status", str(row.status), *further]
    options += [f"--resolve={host}:127.0.0.1" for host in HOSTS]
    if row.body:
        options += ["--expect-body", row.body.decode()]
    if row.data:
        options += ["--data", f"@{new_file(row.data)}"]
    if row.redirects:
        options += ["--location", "--max-redirs", str(row.redirects)]
    if row.identity:
        options += ["--cert", row.identity.with_key()]
    options += ["--compressed"] * row.compressed + ["--insecure"] * row.insecure
    options += ["--tls-min", "1.0"] * row.old_tls
    # On a busy host a run can be missed, which says nothing about the server.
    for _ in range(3):
        with Closed().listen() as port:
            done = run(row, program, "probe", f"--resolver=tcp://127.0.0.1:{port}", *options, url)
        if done.returncode == 2:
            return Verdict(False, done.stderr.decode().partition("\n")[0])
        if not done.stdout:
            raise RuntimeError(f"Probity ended with {done.returncode}: {done.stderr.decode()}")
        [result] = json.loads(done.stdout)["items"]
        if result["outcome"] == "good":
            return Verdict(True, result["facts"].get("oddities", ""))
        if result["outcome"] == "bad":
            return Verdict(False, f"{result['reason']}: {result.get('message', '')}")
    raise RuntimeError(f"Probity missed every run: {result['reason']}: {result.get('message')}")
