"""Playwright projects of different shapes, and the ways in which a journey can end."""

import os
import shutil
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from harness import PLAYWRIGHT, TRACEPARENT, WITHOUT_NAMESPACES, Case
from scripting.waiting import wait_for

IMPORT = "import { test, expect } from '@playwright/test';"
OPEN = "test('opens', async ({ page }) => { await page.goto('/'); });"


class Site(BaseHTTPRequestHandler):
    """Refuses the preflight requests of CORS, as a server does that expects no traceparent."""

    def do_GET(self):
        host, port = self.headers["host"].split(".localhost")
        self.server.seen[host + self.path] = self.headers["traceparent"]
        if self.path == "/hang":
            self.rfile.read()
            return
        self.send_response(302 if "away" in self.path else 404 if "gone" in self.path else 200)
        self.send_header("location", f"http://other.localhost{port}/{self.path[5:]}")
        self.send_header("access-control-allow-origin", "*")
        self.send_header("content-type", "text/html")
        self.end_headers()
        script = "<script src=/hang></script>" if self.path == "/slow" else ""
        self.wfile.write(f"<link rel=icon href=data:,><h1>Shop</h1><input>{script}".encode())

    def log_message(self, *_):
        pass


class Projects(Case):
    def setUp(self):
        super().setUp()
        site = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), Site))
        self.seen = site.seen = {}
        threading.Thread(target=site.serve_forever).start()
        self.addCleanup(site.shutdown)
        self.url = f"http://shop.localhost:{site.server_port}/"

    def begin(self, files, prefix=(), keys=None, **options):
        """Starts the first of the files."""
        self.write({f"p/{name}": text for name, text in files.items()})
        if not self.offers():
            project = {"name": "p", "dir": "p", "secrets": "PASSWORD"}
            self.start_runner(prefix, journeys=[project], **(keys or {}))
        return self.journey(f"p/{next(iter(files))}", self.url, **options)

    def begin_body(self, body, **options):
        spec = f"{IMPORT} test('buys', async ({{ page, request, baseURL }}) => {{ {body} }});"
        return self.begin({"a.spec.ts": spec}, **options)

    def assert_passes(self, run, tests):
        report = run.finish()
        self.assertIsNone(report.get("failure", report))
        self.assertEqual([s["title"] for s in report["steps"] if s["parent"] is None], tests)
        return report

    def assert_fails(self, run, step, is_timeout=False):
        report = run.finish()
        failure = report.get("failure") or report
        found = failure.get("step"), failure.get("is_timeout")
        self.assertEqual(found, (step, is_timeout), failure)
        return report

    def test_configuration_with_fixtures_paths_and_setups(self):
        run = self.begin({
            "e2e/a.spec.ts": """import { test } from '@lib/fixtures';
                test('greets', async ({ heading, page }) => {
                  await test.expect(heading).toHaveText('Shop');
                  test.expect(await page.evaluate('document.cookie')).toBe('user=1');
                  test.expect(await page.evaluate('typeof gc')).toBe('function');
                });""",
            "lib/fixtures.ts": """import base from '@playwright/test';
                export const test = base.extend({ heading: async ({ page }, use) => {
                  await page.goto('/'); await use(page.locator('h1')); } });""",
            "e2e/login.setup.ts": IMPORT + """test('logs in', async ({ page, context }) => {
                await page.goto('/'); await page.evaluate('document.cookie = "user=1"');
                await context.storageState({ path: '.auth/user.json' }); });""",
            "global.ts": """import { chromium } from '@playwright/test';
                export default async (config) => {
                  const browser = await chromium.launch();
                  await (await browser.newPage()).goto(config.projects[0].use.baseURL);
                  await browser.close(); };""",
            "tsconfig.json": '{"compilerOptions": {"paths": {"@lib/*": ["./lib/*"]}}}',
            "playwright.config.ts": """import { defineConfig, devices } from '@playwright/test';
                export default defineConfig({
                  testDir: './e2e', retries: 2, reporter: 'html', globalSetup: './global',
                  webServer: { command: 'false' },
                  use: { baseURL: 'http://dev.invalid', video: 'on', headless: false,
                         launchOptions: { args: ['--js-flags=--expose-gc'] } },
                  projects: [
                    { name: 'setup', testMatch: /setup.ts/ },
                    { name: 'chrome', dependencies: ['setup'],
                      use: { channel: 'chrome', storageState: '.auth/user.json' } },
                    { name: 'firefox', use: devices['Desktop Firefox'] },
                  ] });""",
        })
        self.assert_passes(run, ["global setup", "logs in", "greets"])
        self.assertFalse((self.dir / "p/.auth").exists())

    def test_es_modules(self):
        run = self.begin({
            "a.spec.ts": IMPORT + "import.meta.url;" + OPEN,
            "package.json": '{"type": "module"}',
            "playwright.config.ts": "export default await Promise.resolve({});",
        })
        self.assert_passes(run, ["opens"])

    def test_commonjs_with_own_packages_and_an_odd_name(self):
        modules = os.environ.get("PROBITY_OTHER_MODULES", PLAYWRIGHT / "node_modules")
        shutil.copytree(modules, self.dir / "p/node_modules", symlinks=True)
        spec = "const { test } = require('@playwright/test'); require('own');" + OPEN
        run = self.begin({
            "-a (1)+.check.js": spec,
            "-a 1.check.js": spec,
            "node_modules/own/index.js": "",
            "playwright.config.js": "module.exports = { testMatch: '*.check.js' };",
        })
        self.assert_passes(run, ["opens"])

    def test_without_namespaces(self):
        run = self.begin({"a.spec.mjs": IMPORT + OPEN}, prefix=WITHOUT_NAMESPACES)
        self.assert_passes(run, ["opens"])

    def test_traceparent_goes_only_to_own_hosts(self):
        run = self.begin_body("""
            await page.goto('/');
            for (const url of [baseURL.replace('shop', 'other') + 'shop.localhost', '/data',
                               baseURL.replace('shop', 'api'), '/awayfetch']) {
              await page.evaluate((url) => fetch(url), url);
            }
            await page.goto('/awaypage');
            await request.get('/awayrequest');
            await fetch(baseURL + 'node');""", own_hosts=["api.localhost"])
        self.assertIn("ttfb", self.assert_passes(run, ["buys"])["vitals"])
        for own in ["shop/", "shop/data", "api/", "shop/awaypage"]:
            self.assertEqual(self.seen[own], TRACEPARENT, own)
        for other in ["shop.localhost", "fetch", "page", "request"]:
            self.assertIsNone(self.seen[f"other/{other}"], other)

    def test_run_without_a_trace_sends_no_traceparent(self):
        self.assert_passes(self.begin_body("await page.goto('/');", traceparent=""), ["buys"])
        self.assertIsNone(self.seen["shop/"])

    def test_failure_has_evidence_without_typed_values(self):
        run = self.begin_body("""
            await page.goto('/?token=hidden');
            await page.evaluate("fetch('/gone?token=hidden')");
            await page.evaluate('for (let i = 0; i < 50; i++) console.error(i)');
            await page.locator('input').fill('hidden');
            await page.locator('h1').fill('hidden');""", trace=True)
        report = self.assert_fails(run, "Fill locator('h1')")
        self.assertEqual(report.pop("screenshot")[1:4], b"PNG")
        self.assertEqual(report.pop("trace")[:2], b"PK")
        self.assertEqual(len(report["console_errors"]), 20)
        self.assertEqual([request["error"] for request in report["failed_requests"]], ["404"])
        self.assertNotIn("hidden", str(report))

    def test_innermost_step_is_named_and_not_a_caught_one(self):
        self.assert_fails(self.begin_body("""
            await test.step('banner', () => expect(1).toBe(2)).catch(() => {});
            await test.step('checkout', () => test.step('pay', () => expect(1).toBe(2)));"""), "pay")

    def test_hanging_page(self):
        body = "test.setTimeout(0); await test.step('open', () => page.goto('/slow'));"
        report = self.assert_fails(self.begin_body(body, timeout=8), "open", True)
        self.assertEqual(report["omissions"], [])
        self.assertEqual([request["error"] for request in report["failed_requests"]], ["no response"])

    def test_own_timeout(self):
        spec = IMPORT + """test('a', async () => {
            test.setTimeout(3000); await test.step('wait', () => new Promise(() => {})); });"""
        self.assert_fails(self.begin({"a.spec.ts": spec}), "wait", True)

    def test_blocked_worker(self):
        body = """await test.step('think', () =>
            Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0));"""
        self.assert_fails(self.begin_body(body, timeout=5), "think", True)
        self.assertEqual(self.processes("chrom"), [])

    def test_failed_global_setup(self):
        self.assert_fails(self.begin({
            "a.spec.ts": IMPORT + OPEN,
            "playwright.config.cjs": "module.exports = { globalSetup: './setup.js' };",
            "setup.js": "module.exports = () => { throw new Error('no login'); };",
        }), "global setup")

    def test_hanging_global_setup_is_followed_by_the_teardown(self):
        self.assert_fails(self.begin({
            "a.spec.ts": IMPORT + OPEN,
            "playwright.config.cjs": "module.exports = { globalSetup: './a.js', globalTeardown: './z.js' };",
            "a.js": "module.exports = () => fetch(process.env.BASE_URL + '/hang');",
            "z.js": "module.exports = () => fetch(process.env.BASE_URL + '/clean');",
        }, timeout=3), "global setup", True)
        self.assertIn("shop/clean", self.seen)

    def test_hanging_hook_is_followed_by_the_teardown(self):
        report = self.assert_fails(self.begin({
            "a.spec.ts": IMPORT + """const hang = () => new Promise(() => {});
                test.afterEach(hang); test('a', hang); test('b', ({ request }) => request.get('/late'));""",
            "z.ts": IMPORT + "test('z', ({ request }) => request.get('/clean'));",
            "playwright.config.cjs": """module.exports = {
                projects: [{ name: 'a', teardown: 'z' }, { name: 'z', testMatch: 'z.ts' }] };""",
        }, timeout=3), "a", True)
        self.assertEqual(list(self.seen), ["shop/clean"])
        self.assertIn("a hook or a fixture did not finish cleaning up", report["notes"])

    def test_no_test_ran(self):
        for spec in ["", "test(", "import 'absent';", "test.skip('a', () => {});",
                     "test.only('a', () => {});", "test.fail('a', () => expect(1).toBe(2));"]:
            self.assertIn("no test ran", self.begin({"a.spec.ts": IMPORT + spec}).finish()["Broken"])
        run = self.begin({"a.spec.ts": "", "playwright.config.ts": "throw new Error('no BASE');"})
        self.assertIn("no BASE", run.finish()["Broken"])

    def test_missing_playwright(self):
        miss = self.begin_body("", keys={"playwright": "absent"}).finish()
        self.assertIn("probity runner install --dir", miss["Broken"])

    def test_broken_chromium(self):
        miss = self.begin_body("", keys={"chromium": "/bin/false"}).finish()
        self.assertIn("cannot start /bin/false", miss["Broken"])

    def test_killed_parts_are_missed(self):
        for part in ["cli.js", "workerProcess", "--remote-debugging-pipe", '"Cell"']:
            self.seen.clear()
            run = self.begin_body("await page.goto('/hang');")
            wait_for("the request", lambda: self.seen)
            self.kill(part)
            self.assertIn("Broken", run.finish(), part)
            wait_for("the browser's end", lambda: not self.processes("chrom"))
