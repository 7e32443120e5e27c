"""`probity probe -f --runner` with monitoring plugins, real servers, and the example's shop."""

import json
import os
import shutil
import socket
import subprocess
import threading
from pathlib import Path

from harness import EXAMPLE, PASSWORD, Case, fetch
from scripting.waiting import wait_for

PLUGINS = "/usr/lib/nagios/plugins"


class Probes(Case):
    def start_postgres(self):
        """It listens only on a Unix socket in the returned folder, so it needs no free port."""
        programs = max(Path("/usr/lib/postgresql").glob("*/bin/initdb")).parent
        home = self.dir / "postgres"
        self.write({"postgres/password": PASSWORD})
        self.dir.chmod(0o755)
        shutil.chown(home, "nobody")
        options = {"user": "nobody", "cwd": home, "stdout": subprocess.DEVNULL, "env": {}}
        create = ["-N", "-U", "monitor", "-A", "scram-sha-256", "--pwfile", "password", "data"]
        subprocess.run([programs / "initdb", *create], check=True, **options)
        serve = ["-D", "data", "-F", "-h", "", "-k", home, "-c", "log_min_messages=panic"]
        self.spawn(programs / "postgres", *serve, **options)
        ask = [programs / "pg_isready", "-h", home]
        wait_for("PostgreSQL", lambda: subprocess.call(ask, **options) == 0)
        return home

    def start_sshd(self):
        """Serves one connection, as inetd does."""
        key = self.dir / "key"
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
        shutil.chown(key, "nobody")
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))

        def serve():
            with listener.accept()[0] as client:
                command = ["/usr/sbin/sshd", "-i", "-f", "/dev/null", "-h", key]
                subprocess.call(command, stdin=client, stdout=client, user="nobody")

        threading.Thread(target=serve, daemon=True).start()
        return listener.getsockname()[1]

    def test_monitoring_plugins(self):
        runs = {
            "pgsql": ["-H", str(self.start_postgres()), "-l", "$(user)", "-w", "60", "-c", "60"],
            "ssh": ["-H", "$(host)", "-p", str(self.start_sshd())],
        }
        config = self.write_config(commands=[
            {"name": name, "run": [f"{PLUGINS}/check_{name}", "-t", "60", *arguments],
             "format": "nagios", "secrets": "PGPASSWORD"} for name, arguments in runs.items()
        ])
        login = "pgsql, with: {user: '%s'}, secrets: {PGPASSWORD: {secretRef: %s}}"
        cases = {
            "db": (login % ("monitor", "buyer"), "good", "'time'"),
            "wrong": (login % ("monitor", "wrong"), "bad", "password authentication failed"),
            "two-words": (login % ("monitor dbname=x", "buyer"), "missed", "does not match"),
            "ssh": ("ssh, with: {host: $(target.address)}", "good", "'time'"),
        }
        resources = "\n---\n".join(
            f"apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: {name}}}\n"
            f"spec: {{target: 127.0.0.1, interval: 5m, timeout: 1m, command: {{name: {case[0]}}}}}"
            for name, case in cases.items()
        )

        found = self.probe(resources, config)

        for name, (_, outcome, text) in cases.items():
            self.assertEqual(found[name]["outcome"], outcome, found[name])
            self.assertIn(text, str(found[name]))

    def test_command_has_its_verdict_by_hand_or_says_why_not(self):
        daemon = self.spawn("sleep", "600")
        procs = [f"{PLUGINS}/check_procs", "-p", str(os.getpid()), "-u", "root", "-C", "sleep", "-c"]
        icmp = [f"{PLUGINS}/check_icmp", "-H", "127.0.0.1", "-n", "1", "-w", "5s,100%", "-c", "5s,100%"]
        hidden = "missed", "cannot see those of the host: give it `isolation: none`"
        # The exit code by hand, and then the outcome and the words in isolation.
        cases = {
            "runs": ([*procs, "1:"], 0, *hidden),
            "too-many": ([*procs, "0"], 2, *hidden),
            "script": ("ps -e | grep -q sleep", 0, *hidden),
            "pid": (f"kill -0 {daemon.pid} || exit 2", 0, "bad", "if the command works by hand"),
            "slow": ("cat /proc/loadavg /proc/self/stat; sleep 0.6", 0, "good", ""),
            "icmp": (icmp, 0, "missed", "lacks privileges"),
            "notice": ("echo odd >&2; echo 'Warning|t=21.5°C;20'; exit 1", 1, "good", "'warning_above': 20"),
            "long": ("seq 200000; echo FAILED; exit 2", 2, "bad", "200000\\nFAILED"),
        }
        runs = {name: ["sh", "-c", c[0]] if isinstance(c[0], str) else c[0] for name, c in cases.items()}
        commands = [
            {"name": f"{name}-{isolation}", "run": run, "format": "nagios", "isolation": isolation}
            for name, run in runs.items() for isolation in ["full", "none"]
        ]
        resources = "\n---\n".join(json.dumps({
            "apiVersion": "probity/v1", "kind": "Probe", "metadata": {"name": command["name"]},
            "spec": {"interval": "5m", "timeout": "1m", "command": {"name": command["name"]}},
        }) for command in commands)

        found = self.probe(resources, self.write_config(commands=commands, limits={"commands": 1}))

        for name, (_, code, outcome, words) in cases.items():
            by_hand = subprocess.run(runs[name], capture_output=True, check=False)
            self.assertEqual(by_hand.returncode, code, by_hand)
            self.assertEqual(found[f"{name}-none"]["outcome"], ["good", "good", "bad"][code], name)
            self.assertEqual(found[f"{name}-full"]["outcome"], outcome, name)
            self.assertIn(words, str(found[f"{name}-full"]))

    def test_journey_before_and_after_a_broken_deployment(self):
        url = self.start_shop()
        # Only the failure may depend on a time limit, however busy the host is.
        spec = (EXAMPLE / "shop/buy.spec.ts").read_text()
        self.write({
            "shop/buy.spec.ts": spec,
            "shop/playwright.config.ts": "export default { expect: { timeout: 60000 } };",
        })
        config = self.write_config(journeys=[{"name": "shop", "dir": "shop", "secrets": "PASSWORD"}])
        resources = f"""{{apiVersion: probity/v1, kind: Probe, metadata: {{name: buy}}, spec: {{
            target: "{url}", interval: 5m, timeout: 2m,
            browser: {{journey: shop/buy.spec.ts, secrets: {{PASSWORD: {{secretRef: buyer}}}}}}}}}}"""

        good = self.probe(resources, config)["buy"]
        fetch(url.replace("shop.", "") + "deploy/broken", b"")
        self.write({"shop/buy.spec.ts": spec.replace('order")', 'order", { timeout: 1000 })')})
        bad = self.probe(resources, config)["buy"]

        self.assertEqual(good["outcome"], "good", good)
        self.assertEqual(good["steps"][-1]["title"], "pay")
        self.assertEqual(bad["outcome"], "bad", bad)
        self.assertRegex(bad["message"], 'step "pay".*TypeError')

    def test_excused_tests_are_named_and_a_refused_fetch_fails(self):
        closed = self.enterContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        head = "import { test, expect } from '@playwright/test';"
        self.write({
            "p/skip.spec.ts": head + """test('opens', ({ baseURL }) => fetch(baseURL).catch(() => {}));
                test('pays', () => test.skip());
                test.fail('refunds', () => expect(1).toBe(2));""",
            "p/fetch.spec.ts": head + """test('a', ({ baseURL }) =>
                expect(fetch(baseURL)).rejects.toThrow('fetch failed'));""",
        })
        named = 'skipped, or expected to fail: "pays" and 1 more'
        cases = {
            "lax": ("skip", ", allowSkips: true", "good", named),
            "strict": ("skip", "", "bad", named),
            "fetch": ("fetch", "", "good", ""),
        }
        resources = "\n---\n".join(
            f"apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: {name}}}\n"
            f"spec: {{target: 'http://127.0.0.1:{closed.getsockname()[1]}/', interval: 5m, "
            f"timeout: 1m, browser: {{journey: p/{file}.spec.ts{fields}}}}}"
            for name, (file, fields, *_) in cases.items()
        )

        found = self.probe(resources, self.write_config(journeys=[{"name": "p", "dir": "p"}]))

        for name, case in cases.items():
            self.assertEqual((found[name]["outcome"], found[name].get("message", "")), case[2:])
