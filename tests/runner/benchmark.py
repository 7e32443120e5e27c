"""The CPU time that a runner adds, and what 500 runs with kills leave behind."""

import ctypes
import os
import shutil
import subprocess
import time
from pathlib import Path

from harness import EXAMPLE, PASSWORD, PLAYWRIGHT, Case
from scripting.waiting import wait_for

COMMAND = ["/usr/lib/nagios/plugins/check_dummy", "0"]
PR_SET_CHILD_SUBREAPER = 36


def cpu_seconds(pids):
    """Includes the children that these processes have waited for."""
    stats = [Path(f"/proc/{pid}/stat").read_text().rsplit(") ")[-1].split() for pid in pids]
    return sum(int(ticks) for stat in stats for ticks in stat[11:15]) / os.sysconf("SC_CLK_TCK")


class Benchmark(Case):
    def setUp(self):
        super().setUp()
        self.url = self.start_shop()
        self.chromium = shutil.which("chromium-headless-shell") or shutil.which("chromium")
        runs = {"dummy": COMMAND, "hang": ["sh", "-c", "touch a; (setsid sleep 600 &); sleep 600"]}
        self.start_runner(
            commands=[{"name": n, "run": run, "secrets": "PASSWORD"} for n, run in runs.items()],
            journeys=[{"name": "shop", "dir": str(EXAMPLE / "shop"), "secrets": "PASSWORD"}],
            limits={"commands": 1}, chromium=self.chromium,
        )

    def family(self):
        return [self.runner.pid, *self.processes()]

    def run_command(self):
        self.assertEqual(self.command("dummy").finish()["end"], {"Exit": 0})

    def run_journey(self):
        self.assertIsNone(self.journey("shop/buy.spec.ts", self.url).finish()["failure"])

    def compare(self, name, count, directly, in_runner):
        directly()
        in_runner()
        before = sum(os.times()[2:4]), cpu_seconds(self.family())
        for _ in range(count):
            directly()
            in_runner()
        alone = (sum(os.times()[2:4]) - before[0]) / count * 1000
        ours = (cpu_seconds(self.family()) - before[1]) / count * 1000
        print(f"{name}: {alone:.2f} ms alone, {ours:.2f} ms in the runner ({ours / alone:.2f} times)")

    def test_command(self):
        self.compare("command", 2000, lambda: subprocess.check_output(COMMAND), self.run_command)

    def test_journey(self):
        shutil.copytree(EXAMPLE / "shop", self.dir / "alone")
        (self.dir / "alone/node_modules").symlink_to(PLAYWRIGHT / "node_modules")
        use = {"baseURL": self.url, "launchOptions": {"executablePath": self.chromium}}
        self.write({"alone/playwright.config.cjs": f"module.exports = {{ use: {use} }};"})
        # Chromium leaves orphans, whose time counts only if this process waits for them.
        ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)

        def directly():
            env = os.environ | {"PASSWORD": PASSWORD}
            subprocess.check_output(["npx", "playwright", "test"], cwd=self.dir / "alone", env=env)
            time.sleep(0.5)
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass

        self.compare("journey", 10, directly, self.run_journey)

    def disturb(self, run, program, victim):
        wait_for(program, lambda: self.processes(program))
        if victim == "prober":
            run.close()
        else:
            self.kill(victim)
            run.finish()
        wait_for("the end of the run", lambda: not self.processes(program))

    def test_500_runs(self):
        for hundred in range(1, 6):
            self.disturb(self.journey("shop/buy.spec.ts", self.url), "--type=utility", "cli.js")
            for victim in ["prober", "sleep", '"Cell"'] * 5:
                self.disturb(self.command("hang"), "sleep\0", victim)
                self.command("hang", timeout=0.05).finish()
            self.run_journey()
            for _ in range(68):
                self.run_command()
            family = [Path(f"/proc/{pid}") for pid in self.family()]
            memory = sum(int((p / "status").read_text().split("RssAnon:")[1].split()[0]) for p in family)
            descriptors = sum(len(os.listdir(p / "fd")) for p in family)
            files = sum(len(list(Path(f"{p}/root{self.temp}").rglob("*"))) for p in family)
            print(f"{hundred}00 runs: {len(family)} processes, {memory} KiB, "
                  f"{descriptors} descriptors, {files} files and folders")
