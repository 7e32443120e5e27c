"""Follows scenarios/journeys/README.md with `probity up`, and a receiver for the page."""

import json
import os
import re
import shutil
import subprocess

from harness import EXAMPLE, PASSWORD, PLAYWRIGHT, PROBITY, Case, fetch
from scripting.mocks import Receiver
from scripting.waiting import wait_for

ROUTE = """---
{apiVersion: probity/v1, kind: Receiver, metadata: {name: hook},
 spec: {webhook: {url: "http://127.0.0.1:%d/"}}}
---
{apiVersion: probity/v1, kind: Route, metadata: {name: all}, spec: {receivers: [hook]}}
"""


class Example(Case):
    def start_up(self, shop, probes=None, runner=None):
        hook = self.enterContext(Receiver())
        self.pages = hook.requests
        shutil.copytree(EXAMPLE / "shop", self.dir / "shop")
        probes = probes or (EXAMPLE / "probes.yaml").read_text().replace("http://shop.localhost:8300/", shop)
        self.write({
            "probes.yaml": probes + ROUTE % hook.port,
            "runner.yaml": runner or (EXAMPLE / "runner.yaml").read_text() + f"playwright: {PLAYWRIGHT}",
            "probity-data/secrets/buyer": PASSWORD,
        })
        self.log = self.dir / "log"
        self.up = self.spawn(
            PROBITY, "up", "-f", "probes.yaml", "--runner", "runner.yaml", "--http-port", "27600",
            "--grpc-port", "27700", cwd=self.dir, env=self.env | {"HOME": str(self.dir)},
            stdout=self.enterContext(self.log.open("w")), stderr=subprocess.STDOUT,
        )
        self.web = wait_for("up", lambda: re.search(r"http://\S+:276\d\d", self.log.read_text()))[0]

    def runs(self, name):
        try:
            return json.loads(fetch(f"{self.web}/api/v1/probes/default/{name}"))["status"]["runs"]
        except OSError:
            return {}

    def test_warning_is_a_ticket_and_critical_a_page(self):
        run = ["sh", "-c", f"echo DISK; echo sdb is full; exit `cat {self.dir}/code`"]
        commands = [{"name": "disk", "run": run, "format": "nagios"}, {"name": "plain", "run": run}]
        probe = """{apiVersion: probity/v1, kind: Probe, metadata: {name: disk}, spec: {interval: 5s,
            command: {name: disk}, alerts: [{downFor: 5s}, {warningFor: 5s}]}}\n"""
        self.write({"code": "1", "plain.yaml": probe.replace("disk", "plain")})
        self.start_up("", probe, json.dumps({"commands": commands}))

        wait_for("the ticket", lambda: self.pages)
        self.write({"code": "2"})
        wait_for("the page", lambda: len(self.pages) > 1)

        for page, severity in zip(self.pages, ["ticket", "page"]):
            alert = page.json()["data"]
            self.assertEqual((alert["status"], alert["labels"]["severity"]), ("firing", severity))
            self.assertIn("Output: sdb is full", alert["annotations"]["description"])
        for file, has_effect in [("probes.yaml", True), ("plain.yaml", False)]:
            apply = [PROBITY, "apply", "--dry-run", "-f", self.dir / file, "--server", "127.0.0.1:27700"]
            said = subprocess.check_output(apply, stderr=subprocess.STDOUT, text=True)
            self.assertEqual("warningFor has no effect" not in said, has_effect, said)

    def test_broken_script_pages_with_its_step_and_screenshot(self):
        shop = self.start_shop()
        self.start_up(shop)
        wait_for("a good journey", lambda: self.runs("buy").get("good"))

        fetch(shop.replace("shop.", "") + "deploy/broken", b"")

        wait_for("the page", lambda: any(r'step \"pay\"' in page.text for page in self.pages), 240)
        incident = fetch(f"{self.web}/incidents/default/1").decode()
        link = self.web + re.search(r"/probes/default/buy/recordings/[\w-]+", incident)[0]
        recording = fetch(link).decode()
        self.assertIn("TypeError", recording)
        self.assertEqual(fetch(f"{link}/screenshot.png")[1:4], b"PNG")
        self.assertEqual(fetch(f"{link}/trace.zip")[:2], b"PK")
        self.assertEqual(self.runs("front-page")["bad"], 0)
        self.assertNotIn(PASSWORD, f"{self.pages} {incident} {recording} {self.log.read_text()}")

        wait_for("the next browser", lambda: self.processes("chrom"))
        self.up.kill()
        wait_for("the end of all", lambda: not self.processes() and not os.listdir(self.temp))
