"""Playwright projects in the shapes that teams have. test_comparison.py runs each in both ways."""

import shutil
from dataclasses import dataclass, field

CHROMIUM = shutil.which("chromium-headless-shell") or shutil.which("chromium")
IMPORT = "import { test, expect } from '@playwright/test';"
CONFIG = "playwright.config.ts"
SPEC = "e2e/a.spec.ts"
ORDER = "expect((await request.post('/order')).status()).toBe(200);"


@dataclass
class Shape:
    """In texts, @TARGET@ and @OTHER@ stand for the addresses of two sites."""

    # Added to a configuration at the top, and a test that orders. None removes a file.
    files: dict = field(default_factory=dict)
    passes: bool = True
    # Probity's outcome, if it is not Playwright's. Otherwise the target must get the same POSTs.
    differs: str = ""
    says: str = "^$"
    posts: list | None = None
    entry: dict = field(default_factory=dict)
    browser: dict = field(default_factory=dict)
    timeout: str = "3m"
    # How a person calls Playwright.
    flags: tuple = ()
    folder: str = "."
    # What `npm install` gets, if the runner's own packages are not enough.
    packages: str = ""
    links: dict = field(default_factory=dict)
    is_down: bool = False
    has_tls: bool = False


def config(keys="", use="", head=""):
    return f"""{head} export default {{ testDir: './e2e', timeout: 120000, {keys}
        expect: {{ timeout: 30000 }}, use: {{ {use} launchOptions: {{ executablePath: '{CHROMIUM}' }} }} }};"""


def case(title, body, fixtures="request"):
    return f"test('{title}', async ({{ {fixtures} }}) => {{ {body} }});"


def spec(body, fixtures="request", head=""):
    return IMPORT + head + case("buys", body, fixtures)


def post(path):
    return f"await request.post('/{path}');"


def sleep(seconds):
    return f"await new Promise((done) => setTimeout(done, {seconds * 1000}));"


USUAL = {"package.json": "{}", CONFIG: config(), SPEC: spec(ORDER)}
LIBRARIES = "@playwright/test@1.55.1 dotenv@16.6.1 node-fetch@2.7.0 ioredis@5.6.1"
DEVICES = "import { devices } from '@playwright/test';"
DOTENV = "require('dotenv').config(%s);"
LOGGED_IN = "extraHTTPHeaders: { cookie: 'user=1' },"
ACCOUNT = spec("await expect(await request.post('/account')).toBeOK();")
NEEDS_CONFIG = {CONFIG: config(use=LOGGED_IN), SPEC: ACCOUNT}
OTHER_NAME = NEEDS_CONFIG | {CONFIG: None, "playwright-ci.config.ts": config(use=LOGGED_IN)}
NEEDS_ENV = spec(ORDER + "expect(process.env.BUYER).toBe('ann');")
ENV_ABOVE = {
    ".env": "BUYER=ann", CONFIG: None, SPEC: NEEDS_ENV,
    f"e2e/{CONFIG}": config("testDir: '.',", head=DOTENV % "{ path: '../.env' }"),
}
ONLY_TESTS = {"entry": {"dir": "repo/e2e"}, "browser": {"journey": "shop/a.spec.ts"}}
BROWSERS = {CONFIG: config("""projects: [{ name: 'chromium' },
    { name: 'firefox', use: devices['Desktop Firefox'] }, { name: 'webkit', use: devices['iPhone 12'] }],""",
    head=DEVICES)}
THREE = {CONFIG: config("""projects: [{ name: 'desktop' }, { name: 'mobile', use: devices['Pixel 5'] },
    { name: 'chrome', use: { channel: 'chrome' } }],""", head=DEVICES)}
TAGGED = IMPORT + """test.describe.configure({ mode: 'serial' });
    test('buys', { tag: '@smoke' }, async ({ request }) => { await request.post('/order'); });
    """ + case("wipes @smoke @destructive", post("wipe")) + case("rates", post("rate"))
CACHE = {".gitignore": ".next\n.env", ".next/cache": 80 << 20}
FLAKY = ORDER + "expect(test.info().retry).toBe(1);"
API = {
    CONFIG: config("projects: [{ name: 'api', use: { baseURL: '@OTHER@' } }],", "baseURL: '@TARGET@',"),
    SPEC: spec("expect(await (await request.get('/name')).text()).toBe('other');"),
}
NODE_FETCH = {SPEC: spec("await require('node-fetch')('@TARGET@/order', { method: 'POST' });", "")}
# Only the default agent of Node.js takes the proxy from the environment.
OWN_AGENT = {SPEC: spec("""await require('node-fetch')('@TARGET@/order',
    { method: 'POST', agent: new (require('http').Agent)() });""", "")}
# The other site answers a PING of Redis.
REDIS = {SPEC: spec(ORDER + """const redis = new (require('ioredis'))(new URL('@OTHER@').host,
    { enableReadyCheck: false, retryStrategy: null });
    expect(await redis.ping()).toBe('PONG'); redis.disconnect();""")}
SEEDED = {
    CONFIG: config("""globalTeardown: './last.ts', projects: [{ name: 'clean', testMatch: /clean.ts/ },
        { name: 'seed', testMatch: /seed.ts/, teardown: 'clean' }, { name: 'api', dependencies: ['seed'] }],"""),
    "e2e/seed.ts": spec(post("seed")),
    "e2e/clean.ts": spec(sleep(1) + post("clean")),
    "last.ts": "export default () => fetch('@TARGET@/last', { method: 'POST' });",
}


def from_env(name):
    return {
        ".env": f"{name}=@OTHER@", CONFIG: config(head="process.loadEnvFile();"),
        SPEC: spec(ORDER.replace("'/order'", f"process.env.{name} + '/order'")),
    }


SHAPES = {
    "web_server": Shape({CONFIG: config(
        "webServer: { command: 'false', url: '@TARGET@', reuseExistingServer: true },")}),
    "setup_project": Shape({
        CONFIG: config("""projects: [{ name: 'setup', testMatch: /login/ },
            { name: 'shop', dependencies: ['setup'], use: { storageState: '.auth/a.json' } }],"""),
        "e2e/login.ts": spec(post("login") + "await request.storageState({ path: '.auth/a.json' });"),
        SPEC: ACCOUNT,
    }, browser={"project": "shop", "grep": "a.spec"}),
    "global_setup": Shape({
        CONFIG: config("globalSetup: './first.ts',"), SPEC: NEEDS_ENV,
        "first.ts": "export default () => { process.env.BUYER = 'ann'; };",
    }),
    "other_browsers": Shape(BROWSERS, flags=("--project=chromium",)),
    "other_browser_chosen": Shape(
        BROWSERS, browser={"project": "firefox"}, differs="missed", says="found chromium$", posts=[]),
    "several_projects": Shape(THREE, says="each of desktop, mobile, chrome: browser.project"),
    "one_project": Shape(
        THREE, flags=("--project=mobile",), browser={"project": "mobile"}, posts=["/order"]),
    "dotenv": Shape(
        {".env": "BUYER=ann", CONFIG: config(head=DOTENV % ""), SPEC: NEEDS_ENV}, packages=LIBRARIES),
    "grep_in_configuration": Shape({CONFIG: config("grep: /@smoke/,"), SPEC: TAGGED}),
    "tags": Shape(
        {SPEC: TAGGED}, flags=("--grep=@smoke", "--grep-invert=@destructive"), posts=["/order"],
        browser={"grep": "@smoke", "grepInvert": "@destructive"}),
    "unknown_tag": Shape(
        passes=False, flags=("--grep=--help",), browser={"grep": "--help"}, differs="missed",
        says="no test ran.*grep"),
    "invalid_tag": Shape(
        passes=False, flags=("--grep-invert=(",), browser={"grepInvert": "("}, differs="missed",
        says="browser.grepInvert: .*Invalid regular"),
    "screenshot": Shape(
        {SPEC: spec("await page.goto('/'); await expect(page).toHaveScreenshot();", "page")},
        flags=("--update-snapshots",)),
    "own_certificates_and_credentials": Shape({
        CONFIG: config(use="""ignoreHTTPSErrors: true, httpCredentials: { username: 'a', password: 'b' },
            clientCertificates: [{ origin: '@TARGET@', certPath: 'tls.pem', keyPath: 'tls.pem' }],"""),
        SPEC: spec("expect((await page.goto('/account')).status()).toBe(200);" + ORDER, "page, request"),
    }, has_tls=True),
    "downloads_uploads_popups_websocket_cors": Shape({SPEC: spec("""await page.goto('/');
        const [file] = await Promise.all([page.waitForEvent('download'), page.click('[download]')]);
        await page.setInputFiles('[type=file]', await file.path());
        await Promise.all([page.waitForEvent('popup'), page.click('[target]')]);
        await page.evaluate(() => new Promise((onopen, onerror) =>
          Object.assign(new WebSocket('/socket'), { onopen, onerror })));
        await page.evaluate(() => fetch('@OTHER@/name'));
        await page.evaluate(() => fetch('/upload', { method: 'POST', body: upload.files[0] }));""", "page")}),
    "modules_paths_and_workspace": Shape({
        "package.json": '{"type": "module"}',
        "tsconfig.json": '{"compilerOptions": {"paths": {"@lib/*": ["./lib/*"]}}}',
        "packages/cart/package.json": '{"type": "module", "main": "cart.js"}',
        "packages/cart/cart.js": "export class Cart { order = (request) => request.post('/order'); }",
        "lib/base.ts": """import base from '@playwright/test'; import { Cart } from 'cart';
            export const test = base.extend({ cart: ({}, use) => use(new Cart()) });""",
        SPEC: "import { test } from '@lib/base';" + case("buys", "await cart.order(request);", "cart, request"),
    }, links={"lib/node_modules/cart": "../../packages/cart"}),
    "version_1_45": Shape(packages="@playwright/test@1.45.3"),
    "version_1_49": Shape(packages="@playwright/test@1.49.1"),
    "version_1_55": Shape({SPEC: spec("await page.goto('/');", "page")}, packages=LIBRARIES),
    "configuration_above_dir": Shape(
        NEEDS_CONFIG, **ONLY_TESTS, differs="missed", says="^the configuration .* is not used"),
    "unneeded_configuration_above_dir": Shape(**ONLY_TESTS, says="is not used"),
    "configuration_above_dir_and_site_down": Shape(
        **ONLY_TESTS, is_down=True, passes=False, says="received 503.*is not used"),
    "build_cache": Shape(CACHE | {
        ".env": "BUYER=ann", CONFIG: config(head="process.loadEnvFile();"), SPEC: NEEDS_ENV}),
    "needed_build_cache": Shape(
        CACHE | {SPEC: spec(ORDER + "require('fs').statSync('.next/cache');")},
        differs="missed", says="^the tests need .next/cache"),
    "large_folder_excluded": Shape({"videos/a": 80 << 20}, entry={"exclude": ["videos"]}),
    "other_name": Shape(
        OTHER_NAME, flags=("-c", "playwright-ci.config.ts"), entry={"config": "playwright-ci.config.ts"}),
    "other_name_not_given": Shape(
        OTHER_NAME, flags=("-c", "playwright-ci.config.ts"), differs="missed",
        says="`config: playwright-ci.config.ts`"),
    "other_folder": Shape({
        CONFIG: None, ".env": "BUYER=ann", SPEC: NEEDS_ENV,
        f"config/{CONFIG}": config("testDir: '../e2e',", head="process.loadEnvFile();"),
    }, flags=("-c", "config"), entry={"config": f"config/{CONFIG}"}),
    "env_above_configuration": Shape(ENV_ABOVE, folder="e2e", packages=LIBRARIES),
    "env_above_dir": Shape(
        ENV_ABOVE, **ONLY_TESTS, folder="e2e", packages=LIBRARIES, differs="missed",
        says="repo/.env, which is outside `dir`"),
    "usual_variable": Shape(
        from_env("BASE_URL"), is_down=True, passes=False,
        says='^test "buys", step .*: expected 200, received 503; also seen: POST @TARGET@/order: 503$'),
    "own_variable": Shape(
        from_env("API_URL"), entry={"targetEnv": "API_URL"}, is_down=True, passes=False, says="503"),
    "own_variable_not_given": Shape(
        from_env("API_URL"), is_down=True, passes=False, differs="missed",
        says=r"never asked the target \S+, only 127.0.0.1:\d+: .*targetEnv"),
    "address_in_the_test": Shape(
        {SPEC: spec(ORDER, head="test.use({ baseURL: '@OTHER@' });")}, differs="missed", says="never asked"),
    "only_setup_and_teardown_ask_the_target": Shape(
        SEEDED | {SPEC: spec("await request.get('@OTHER@');")}, differs="missed", says="never asked"),
    "only_the_test_asks_the_target": Shape(SEEDED | {"e2e/seed.ts": spec(""), "e2e/clean.ts": spec("")}),
    "failed_hook_after_timeout": Shape({SPEC: spec(
        "test.setTimeout(8000);" + ORDER + sleep(99), head="test.afterAll(() => expect(1).toBe(2));",
    )}, timeout="5s", passes=False, says="timeout of 5s; the teardown has failed too$"),
    "retries": Shape(
        {CONFIG: config("retries: 1,"), SPEC: spec(FLAKY)}, differs="bad", says="not retried", posts=["/order"]),
    "retries_in_the_test": Shape(
        {SPEC: spec(FLAKY, head="test.describe.configure({ retries: 1 });")},
        differs="bad", says="not retried", posts=["/order"]),
    "three_slow_tests": Shape(
        {SPEC: IMPORT + "".join(case(n, ORDER + sleep(11)) for n in "abc") + case("d", post("late"))},
        timeout="30s", differs="bad", says="timeout of 30s.*raise the timeout", posts=["/order"] * 3),
    "teardown_after_timeout": Shape(SEEDED | {SPEC: spec(
        "test.setTimeout(15000);" + sleep(99),
        head=f"test.afterEach(async ({{ request }}) => {{ {sleep(1)} {post('after')} }});",
    )}, timeout="10s", passes=False, says="timeout of 10s", posts=["/seed", "/after", "/clean", "/last"]),
    "api_project": Shape(API, differs="missed", says="^the target replaces @OTHER@"),
    "api_project_as_setup": Shape({
        CONFIG: config("""projects: [{ name: 'shop', dependencies: ['api'] },
            { name: 'api', testMatch: /seed/, use: { baseURL: '@OTHER@' } }],""", "baseURL: '@TARGET@',"),
        "e2e/seed.ts": API[SPEC],
    }, browser={"project": "shop"}),
    "node_fetch": Shape(NODE_FETCH, packages=LIBRARIES),
    "own_agent": Shape(OWN_AGENT, packages=LIBRARIES, entry={"isolation": "hostNetwork"}),
    "own_agent_isolated": Shape(OWN_AGENT, packages=LIBRARIES, differs="missed", says="hostNetwork"),
    "database": Shape(REDIS, packages=LIBRARIES, entry={"isolation": "hostNetwork"}),
    "database_isolated": Shape(REDIS, packages=LIBRARIES, differs="missed", says="hostNetwork"),
    "hoisted_packages": Shape({
        CONFIG: None, "app/package.json": "{}", "app/node_modules/near/index.js": "",
        f"app/e2e/{CONFIG}": config("testDir: '.',"),
        f"app/{SPEC}": spec(ORDER, head="import 'near'; import 'dotenv';"),
    }, **ONLY_TESTS | {"entry": {"dir": "repo/app/e2e"}}, folder="app/e2e", packages=LIBRARIES),
    "imports_playwright_test": Shape(
        {SPEC: spec(ORDER).replace("@playwright", "playwright")}, packages="playwright@1.55.1"),
    "different_objects": Shape(
        {SPEC: spec(ORDER + "await test.step('pay', () => expect({ a: 1, b: 3 }).toEqual({ a: 1, b: 2 }));")},
        passes=False, says='^test "buys", step "pay": expected "b": 2, received "b": 3$'),
}
