"""Compares an outage on the chart of a probe with the times at which its target really failed."""

import http.server
import threading
import time

from browser import wait_for
from one_host import document

INTERVAL_S = 2
FAILED_RUNS = 5
# The browser rounds the edges of shapes.
PIXEL_S = 0.5
# The times of the left and the right edge of some shapes, as the browser has laid them out.
EDGES = """
const axis = document.querySelector("#chart .axis");
const {from, to} = axis.dataset;
const whole = axis.querySelector(".bands").getBoundingClientRect();
const time = x => Number(from) + (x - whole.left) / whole.width * (to - from);
const boxes = [...axis.querySelectorAll("%s")].map(shape => shape.getBoundingClientRect());
const edges = boxes.flatMap(box => [time(box.left), time(box.right)]);
return edges.length ? [Math.min(...edges), Math.max(...edges)] : [0, 0];
"""


class Target(http.server.BaseHTTPRequestHandler):
    """Returns the status that the test has set."""

    def do_GET(self):
        status = self.server.status
        self.send_response(status)
        self.send_header("Content-Type", "text/plain")
        self.end_headers()
        self.wfile.write(b"ok" if status == 200 else b"database pool exhausted")

    def log_message(self, *_):
        pass


def compare(test, when, truth):
    for shapes in (".band.outage", ".r-bad"):
        drawn = test.browser.run(EDGES % shapes)
        for edge, found, true in zip(("start", "end"), drawn, truth, strict=True):
            error = found - true
            message = f"{when}, the {edge} of {shapes} is off by {error:.1f} s"
            test.expect(message, abs(error) <= INTERVAL_S + PIXEL_S)


def test_drawn_outage(test, cluster):
    target = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Target)
    target.status = 200
    threading.Thread(target=target.serve_forever, daemon=True).start()
    url = f"http://127.0.0.1:{target.server_port}/"
    spec = {"interval": f"{INTERVAL_S}s", "timeout": "1900ms", "placement": {"count": 1}}
    cluster.apply(document("Probe", "drawn", {**spec, "target": url}))
    browser = test.browser
    browser.view(1440, "light")
    browser.open(cluster.url("/probes/default/drawn"))
    browser.wait_for_text(".badge", "Up")

    def count(outcome):
        return cluster.json("get", "probe", "drawn")["status"]["runs"][outcome]

    target.status = 503
    truth = [time.time()]
    browser.wait_for_text("#chart", "Down since")
    browser.wait_for_text("#failure", "database pool exhausted")
    wait_for("more failed runs", lambda: count("bad") >= FAILED_RUNS)
    target.status = 200
    truth.append(time.time())
    browser.wait_for_text("#chart", "Down for")
    compare(test, "with the series", truth)

    # A new target restarts the series, so the chart has only the history for the outage.
    good = count("good")
    cluster.apply(document("Probe", "drawn", {**spec, "target": url + "new"}))
    wait_for("runs of the new target", lambda: count("good") > good + 5)
    test.look(cluster, "recovered", {"probe": "/probes/default/drawn"})
    browser.wait_for_text("#chart", "Down for")
    compare(test, "after an edit", truth)
