"""The limits and the isolation of runs, and what remains after kills."""

import os
import signal
import sys

from harness import PASSWORD, WITHOUT_NAMESPACES, Case
from scripting.waiting import wait_for

ASK_FOR_OFFERS = """
import socket, sys
s = socket.socket(socket.AF_UNIX)
s.connect(sys.argv[1])
s.send(bytes([0, 0, 0, 8]) + b'"Offers"')
print(s.recv(99))
"""
SCRIPTS = {
    "env": "env; ls -A; mkdir -p a/b; chmod 0 a; echo oops >&2; exit 3",
    "hang": "touch file; (setsid sleep 600 &); exec sleep 600",
    "daemon": "(setsid sleep 600 &); echo done",
    "loud": 'yes "$PASSWORD" | head -n 400000',
    "look": "for n in `seq 99`; do cat /proc/$n/comm; done; find ../.. -type f; grep CapEff /proc/self/status",
}


class Isolated(Case):
    prefix = ()

    def setUp(self):
        super().setUp()
        self.isolation = self.start()["isolation"]

    def start(self):
        runs = {name: ["sh", "-c", script] for name, script in SCRIPTS.items()}
        runs["ask"] = [sys.executable, "-c", ASK_FOR_OFFERS, str(self.dir / "socket")]
        runs["large"] = [sys.executable, "-c", "import time; a = b'x' * 10**8; time.sleep(600)"]
        commands = [{"name": name, "run": run, "secrets": "PASSWORD"} for name, run in runs.items()]
        limits = {"commands": 2, "commandMemory": "50MiB"}
        return self.start_runner(self.prefix, commands=commands, limits=limits)

    def hang(self):
        run = self.command("hang", timeout=600)
        wait_for("both processes", lambda: len(self.processes("sleep\0")) >= 2)
        return run

    def wait_until_clean(self):
        wait_for("the end of the run", lambda: not self.processes("sleep"))
        wait_for("its folder", lambda: not any("run" in dirs for _, dirs, _ in os.walk(self.temp)))

    def test_isolation(self):
        self.assertRegex(self.isolation, "^namespaces")
        self.hang()
        seen = self.command("look").finish()["stdout"]
        self.assertRegex(seen, "^probity-cell\nsh\n")
        self.assertNotRegex(seen, "sleep|file")
        self.assertRegex(seen, r"CapEff:\s0{16}")

    def test_each_run_starts_empty(self):
        for _ in range(3):
            report = self.command("env").finish()
            names = {line.split("=")[0] for line in report["stdout"].splitlines()} - {"PWD"}
            self.assertEqual(names, {"HOME", "LANG", "PASSWORD", "PATH", "TMPDIR", "TRACEPARENT"})
            self.assertEqual((report["end"], report["stderr"]), ({"Exit": 3}, "oops\n"))

    def test_run_without_a_trace_has_no_traceparent(self):
        self.assertNotIn("TRACEPARENT", self.command("env", traceparent="").finish()["stdout"])

    def test_run_cannot_use_the_socket(self):
        self.assertNotIn("isolation", self.command("ask").finish()["stdout"])

    def test_limits(self):
        self.assertIn("limits.commandMemory", self.command("large").finish()["Broken"])
        self.assertEqual(set(self.command("loud").finish()["stdout"].split()), {PASSWORD, "…"})
        self.assertEqual(self.command("hang", timeout=0.3).finish()["end"], "Timeout")
        self.assertEqual(self.command("daemon").finish()["stdout"], "done\n")
        self.assertEqual(self.processes("sleep"), [])

    def test_full_queue_is_busy_until_the_prober_leaves(self):
        runs = [self.hang(), self.hang()]
        self.assertIn("limits.commands", self.command("env", wait=0.1).finish()["Busy"])
        for run in runs:
            run.close()
        self.wait_until_clean()
        self.assertIn("end", self.command("env").finish())

    def test_killed_cell(self):
        run = self.hang()
        os.kill(*self.processes('"Cell"'), signal.SIGKILL)
        self.assertIn("Broken", run.finish())
        self.wait_until_clean()
        self.assertIn("end", self.command("env").finish())

    def test_killed_guard_and_runner(self):
        run = self.hang()
        os.kill(*self.processes('"Guard"'), signal.SIGKILL)
        self.runner.kill()
        self.assertIn("Broken", run.finish())
        wait_for("the end of all", lambda: not self.processes() and not os.listdir(self.temp))

    def test_next_runner_sweeps_after_a_killed_janitor(self):
        self.hang()
        os.kill(*self.processes('"Janitor"'), signal.SIGKILL)
        self.runner.kill()
        self.runner.wait()
        wait_for("the end of all", lambda: not self.processes())
        self.start()
        self.assertEqual(len(os.listdir(self.temp)), 1)


class WithoutNamespaces(Isolated):
    prefix = WITHOUT_NAMESPACES

    def test_isolation(self):
        self.assertRegex(self.isolation, "^none .*cannot create user namespaces")
