"""A journey gets the verdict of `npx playwright test`, or says why it does not."""

import base64
import functools
import hashlib
import json
import os
import re
import shutil
import ssl
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from harness import PLAYWRIGHT, Case
from shapes import SHAPES, SPEC, USUAL, Shape, sleep, spec

PAGE = """<!DOCTYPE html><link rel=icon href=data:,><a href=/name download>a</a> <a href=/ target=_blank>b</a>
<form><input type=file id=upload><input name=email><input type=password></form><canvas id=photo></canvas>"""
WEBSOCKET_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"


class Site(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def handle(self):
        if self.rfile.peek(1).startswith(b"*"):
            self.wfile.write(b"+PONG\r\n")
            self.rfile.read()
        else:
            super().handle()

    def do_POST(self):
        self.rfile.read(int(self.headers["content-length"] or 0))
        self.server.posts.append(self.path)
        self.do_GET()

    def do_GET(self):
        status = self.server.status
        body = self.server.name if self.path == "/name" else PAGE
        headers = {"content-type": "text/html", "access-control-allow-origin": "*", "connection": "close"}
        if self.path == "/login":
            headers["set-cookie"] = "user=1"
        elif self.path == "/account" and not (self.headers["cookie"] or self.headers["authorization"]):
            status, headers["www-authenticate"] = 401, "Basic"
        elif key := self.headers["sec-websocket-key"]:
            accept = base64.b64encode(hashlib.sha1((key + WEBSOCKET_GUID).encode()).digest()).decode()
            status, body = 101, ""
            headers = {"upgrade": "websocket", "connection": "upgrade", "sec-websocket-accept": accept}
        self.send_response(status)
        for name, value in (headers | {"content-length": len(body)}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


@functools.cache
def install(packages):
    if not packages:
        return PLAYWRIGHT / "node_modules"
    folder = PLAYWRIGHT.with_name("playwright-projects") / re.sub(r"\W", "-", packages)
    flags = ["--silent", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix", folder]
    subprocess.run(["npm", "install", *flags, *packages.split()], check=True)
    return folder / "node_modules"


class Comparison(Case):
    def start_site(self, name, status=200, has_tls=False):
        site = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), Site))
        site.name, site.status, site.posts = name, status, []
        site.handle_error = lambda *_: None
        site.url = f"http{'s' * has_tls}://127.0.0.1:{site.server_port}"
        if has_tls:
            create = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=shop -keyout -"
            self.write({"repo/tls.pem": subprocess.check_output(
                create.split(), text=True, stderr=subprocess.DEVNULL)})
            tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=self.dir / "repo/tls.pem")
            tls.load_cert_chain(self.dir / "repo/tls.pem")
            tls.verify_mode = ssl.CERT_REQUIRED
            site.socket = tls.wrap_socket(site.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=site.serve_forever, args=[0.05]).start()
        self.addCleanup(site.shutdown)
        return site

    def fill(self, text):
        return text.replace("@TARGET@", self.target.url).replace("@OTHER@", self.other.url)

    def prepare(self, shape):
        self.target = self.start_site("target", 503 if shape.is_down else 200, shape.has_tls)
        self.other = self.start_site("other")
        for name, content in (USUAL | shape.files).items():
            if isinstance(content, str):
                self.write({f"repo/{name}": self.fill(content)})
            elif content:
                self.write({f"repo/{name}": ""})
                os.truncate(self.dir / "repo" / name, content)
        for name, target in (shape.links | {"node_modules": install(shape.packages)}).items():
            (self.dir / "repo" / name).parent.mkdir(exist_ok=True)
            (self.dir / "repo" / name).symlink_to(target)

    def run_journey(self, shape, **keys):
        config = self.write_config(journeys=[{"name": "shop", "dir": "repo"} | shape.entry], **keys)
        probe = {"apiVersion": "probity/v1", "kind": "Probe", "metadata": {"name": "a"}, "spec": {
            "target": self.target.url + "/", "timeout": shape.timeout,
            "browser": {"journey": f"shop/{SPEC}"} | shape.browser,
        }}
        return self.probe(json.dumps(probe), config)["a"]

    def compare(self, shape):
        self.prepare(shape)
        env = dict.fromkeys(["PLAYWRIGHT_TEST_BASE_URL", "BASE_URL", "API_URL"], self.target.url)
        env |= {"PATH": os.environ["PATH"], "HOME": str(self.dir), "TMPDIR": str(self.dir)}
        direct = subprocess.run(
            ["npx", "--offline", "playwright", "test", "--workers=1", *shape.flags], env=env, check=False,
            cwd=self.dir / "repo" / shape.folder, capture_output=True, text=True, timeout=600,
        )
        self.assertEqual(direct.returncode == 0, shape.passes, direct.stdout + direct.stderr)
        direct_posts, self.target.posts = self.target.posts, []

        found = self.run_journey(shape)

        self.assertEqual(found["outcome"], shape.differs or ("good" if shape.passes else "bad"), found)
        self.assertRegex(found.get("message", ""), self.fill(shape.says))
        if not shape.differs:
            self.assertEqual(self.target.posts, direct_posts)
        if shape.posts is not None:
            self.assertEqual(self.target.posts, shape.posts)

    def test_page_with_a_photo_keeps_its_screenshot(self):
        shape = Shape({SPEC: spec("""await page.goto('/'); await page.evaluate(() => {
            const pen = Object.assign(photo, { width: 1200, height: 700 }).getContext('2d');
            const noise = Uint8ClampedArray.from({ length: 1200 * 700 * 4 }, () => Math.random() * 256);
            pen.putImageData(new ImageData(noise, 1200), 0, 0); });
            await expect(page.locator('[download]')).toHaveText('Shop', { timeout: 5000 });""", "page")})
        self.prepare(shape)

        found = self.run_journey(shape)

        self.assertIn('expected "Shop", received "a"', found["message"])
        picture = next((self.dir / "recordings").glob("*.png")).read_bytes()
        self.assertEqual(int.from_bytes(picture[16:20], "big"), 640)

    def test_requests_of_full_chromium_are_not_those_of_the_site(self):
        """The harness plays the proxy, which lets no request leave this host."""
        self.prepare(Shape({SPEC: spec("await page.goto('/');" + sleep(5), "page")}))
        project = {"name": "shop", "dir": "repo", "secrets": "PASSWORD"}
        self.start_runner(journeys=[project], chromium=shutil.which("chromium"))

        run = self.journey(f"shop/{SPEC}", self.target.url.replace("127.0.0.1", "shop.localhost"))

        self.assertIsNone(run.finish()["failure"])
        self.assertEqual(run.asked, {b"shop.localhost"})


for title, row in SHAPES.items():
    setattr(Comparison, f"test_{title}", lambda self, row=row: self.compare(row))
