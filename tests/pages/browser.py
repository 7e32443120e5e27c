"""A small WebDriver client for Debian's Chromium."""
import base64
import json
import pathlib
import socket
import subprocess
import tempfile
import time
import urllib.error
import urllib.request

PROBLEMS = (pathlib.Path(__file__).parent / "problems.js").read_text()
FLAGS = ["--headless=new", "--no-sandbox", "--disable-gpu", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync", "--hide-scrollbars"]
ENTER, ESCAPE, TAB = "\ue007", "\ue00c", "\ue004"
GIVEN_PORTS = set()


def free_port():
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
    if port in GIVEN_PORTS:
        return free_port()
    GIVEN_PORTS.add(port)
    return port


def wait_for(what, look, seconds=60):
    """Polls until `look` returns something true."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        found = look()
        if found:
            return found
        time.sleep(0.2)
    raise SystemExit(f"waited in vain for {what}")


class Browser:
    """One tab. Use it in a `with` statement."""

    def __enter__(self):
        self.profile = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
        self.address = f"http://127.0.0.1:{free_port()}"
        port = self.address.rsplit(":", 1)[1]
        self.driver = subprocess.Popen(["chromedriver", f"--port={port}"], stdout=subprocess.DEVNULL)
        wait_for("chromedriver", self.is_ready)
        options = {"args": [*FLAGS, f"--user-data-dir={self.profile.name}"]}
        wanted = {"goog:chromeOptions": options, "goog:loggingPrefs": {"browser": "ALL"}, "acceptInsecureCerts": True}
        session = self.call("POST", "/session", {"capabilities": {"alwaysMatch": wanted}})
        self.session = f"/session/{session['sessionId']}"
        return self

    def __exit__(self, *_):
        self.call("DELETE", self.session)
        self.driver.terminate()
        self.driver.wait()
        self.profile.cleanup()

    def is_ready(self):
        try:
            return self.call("GET", "/status")["ready"]
        except (urllib.error.URLError, OSError):
            return False

    def call(self, method, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.address + path, data, method=method)
        request.add_header("Content-Type", "application/json")
        with urllib.request.urlopen(request, timeout=60) as answer:
            return json.load(answer)["value"]

    def devtools(self, command, **parameters):
        body = {"cmd": command, "params": parameters}
        return self.call("POST", f"{self.session}/goog/cdp/execute", body)

    def view(self, width, theme):
        """Emulates a screen: a phone if it is narrow."""
        is_phone = width < 500
        self.devtools("Emulation.setDeviceMetricsOverride", width=width, height=844 if is_phone else 900,
                      deviceScaleFactor=1, mobile=is_phone)
        self.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": theme}])

    def open(self, url):
        self.call("POST", f"{self.session}/url", {"url": url})

    def run(self, script):
        """Runs a script in the page, and returns what it returns."""
        return self.call("POST", f"{self.session}/execute/sync", {"script": script, "args": []})

    def text(self, selector):
        return self.run(f"return document.querySelector({json.dumps(selector)})?.innerText ?? ''")

    def press(self, key, times=1):
        keys = [{"type": "keyDown", "value": key}, {"type": "keyUp", "value": key}] * times
        actions = [{"type": "key", "id": "keyboard", "actions": keys}]
        self.call("POST", f"{self.session}/actions", {"actions": actions})

    def wait_for_text(self, selector, part):
        try:
            wait_for(f"{part!r} in {selector}", lambda: part in self.text(selector))
        except SystemExit:
            print(self.text("body"))
            raise

    def element(self, selector):
        found = self.call("POST", f"{self.session}/element", {"using": "css selector", "value": selector})
        return f"{self.session}/element/{next(iter(found.values()))}"

    def click(self, selector):
        """Clicks as a person does. It fails if something covers the element."""
        self.call("POST", f"{self.element(selector)}/click", {})

    def type(self, selector, text):
        """Replaces the text of a field."""
        self.call("POST", f"{self.element(selector)}/clear", {})
        self.call("POST", f"{self.element(selector)}/value", {"text": text})

    def answer_question(self, answer):
        """Answers a dialog with `accept` or `dismiss`."""
        self.call("POST", f"{self.session}/alert/{answer}", {})

    def unnamed(self):
        """What lacks a name in the tree that Chromium gives to screen readers."""
        roles = {"link", "button", "textbox", "searchbox", "image", "heading", "DisclosureTriangle"}
        nodes = [node for node in self.devtools("Accessibility.getFullAXTree")["nodes"] if not node["ignored"]]
        return [f"a screen reader finds a {node['role']['value']} without a name" for node in nodes
                if node["role"]["value"] in roles and not node.get("name", {}).get("value")]

    def beyond_keyboard(self):
        """The controls that Tab does not reach with a visible ring. Updates pause meanwhile."""
        count = self.run("""
            if (window.show) [window.realShow, window.show] = [show, () => { shownAt = Date.now(); }];
            const controls = document.querySelectorAll("a, button, summary, input, textarea, [tabindex='0']");
            window.unreached = new Set([...controls].filter(control => control.checkVisibility()));
            addEventListener("focusin", ({target}) => getComputedStyle(target).outlineStyle != "none" && unreached.delete(target));
            return unreached.size""")
        self.press(TAB, count)
        return self.run("""
            window.show = window.realShow;
            document.activeElement.blur();
            scrollTo(0, 0);
            return [...unreached].map(control => `Tab does not reach ${control.outerHTML.slice(0, 80)}`)""")

    def problems(self):
        """What is wrong with the open page, including script errors and violations of its policy."""
        errors = self.read_errors()
        return self.run(PROBLEMS) + errors

    def read_errors(self):
        """The errors in the browser's log since the last call."""
        log = self.call("POST", f"{self.session}/se/log", {"type": "browser"})
        return [entry["message"] for entry in log if entry["level"] == "SEVERE"]

    def save(self, path):
        """Writes a picture of the whole page."""
        size = self.devtools("Page.getLayoutMetrics")["cssContentSize"]
        clip = {"x": 0, "y": 0, "width": size["width"], "height": size["height"], "scale": 1}
        picture = self.devtools("Page.captureScreenshot", captureBeyondViewport=True, clip=clip)
        pathlib.Path(path).write_bytes(base64.b64decode(picture["data"]))
