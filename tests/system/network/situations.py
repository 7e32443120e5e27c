"""The situations. Each causes one fault, confirms it with other tools, and verifies Probity.

A notification fails its situation unless `Fleet.expect` has announced it.
"""

import re
import sys
import time

from fleet import LINKS, NOBODY, key, resource
from routed import CROSSING, LOSSY_HOP, UPLINKS, host_address, path
from scripting.waiting import require, require_equal, wait_for
from tools import HOPS_MAX, require_agreement

THERE, BACK = ("ams", "lon"), ("lon", "ams")
# Three links of lon, and one that no fault touches.
MEASURED = [THERE, BACK, ("fra", "lon"), ("par", "fra")]
LOSS = "numgen random mod 100 lt 5"
ROUND_TRIP_SECONDS = 0.08
PACKET_BYTES_MAX = 1400
# The window of the mesh's `lossAbove`.
WINDOW_SECONDS = 600
# 5 % of loss alerts within one window in 95 of 100 tries, so the limit is longer.
LOSS_SECONDS_MAX = 900
# The mesh's `downFor`, and the time for votes and the delivery.
DOWN_SECONDS = 180
DOWN_SECONDS_MAX = 420
# The matrix keeps all packets only during the first window.
LOSS_MEASURING_SECONDS = 400
MEASURING_SECONDS = 120
# A new link is traced once a minute. A change needs 11 traces at least, and 5 before it are best.
BEFORE_REROUTE_SECONDS = 300
PATH_SECONDS = 720
PATH_SECONDS_MAX = 900
REBOOT_SECONDS = 60

# By name: the function, the address family, and the user of the probers.
SITUATIONS = {}


def situation(family=4, user=0):
    def register(function):
        SITUATIONS[function.__name__] = (function, family, user)
        return function

    return register


def after(seconds):
    return time.monotonic() + seconds


def start_healthy(fleet, tools):
    tools.wait_for_path(THERE, path(*THERE, family=tools.family))
    fleet.start()
    fleet.wait_for_replies(LINKS)


def compare(fleet, tools, seconds, links=MEASURED, look=lambda: None):
    """Measures the links beside Probity. Returns the figures of mtr."""
    earlier = fleet.figures()
    finish = tools.start_measuring(links, seconds)
    fleet.watch_until(after(seconds), look)
    own = fleet.figures_since(earlier)
    references = finish()
    for link in links:
        print(f"{key(link)}\n  Probity: {own[link]}")
        for tool in ("mtr", "ping"):
            print(f"  {tool}: {references[link, tool]}")
    for (link, tool), reference in references.items():
        require_agreement(f"{key(link)} beside {tool}", own[link], reference)
    for link in links:
        # The mesh sends two packets a second. A busy machine may miss some runs.
        require(seconds <= own[link].sent <= 3 * seconds, f"{key(link)} has {own[link]}")
    return {link: references[link, "mtr"] for link in links}


def require_true_origin(finding, hops):
    """The finding names addresses of the path, and its range contains the lossy hop."""
    named = [(int(n), address) for n, address in re.findall(r"hop (\d+) \((\S+?)\)", finding)]
    is_on_path = all(hops[number - 1 : number] == [address] for number, address in named)
    require(named and is_on_path, f"the path is {hops}, and the finding is: {finding}")
    first, last = named[0][0], named[-1][0]
    if "The loss begins between" in finding:
        is_true = first < LOSSY_HOP <= last
    elif "The loss begins at or before" in finding:
        is_true = LOSSY_HOP <= last
    else:
        is_true = "The loss begins at hop" in finding and last == LOSSY_HOP
    require(is_true, f"the loss begins at hop {LOSSY_HOP}, and the finding is: {finding}")


def verify_loss(fleet, tools, lossy, where):
    end = after(WINDOW_SECONDS)
    notification = fleet.expect("firing", f"% of the packets {where} are lost", LOSS_SECONDS_MAX)
    findings = set()

    def read_findings():
        for link, known in fleet.paths().items():
            if (finding := known.get("lossFinding")) and (link, finding) not in findings:
                print(f"{key(link)}: {finding}")
                require(link in lossy, f"{key(link)} is clean, and has a finding")
                require_true_origin(finding, path(*link, family=tools.family))
                findings.add((link, finding))
        return findings

    for link, figures in compare(fleet, tools, LOSS_MEASURING_SECONDS, look=read_findings).items():
        low, high = (0.025, 0.075) if link in lossy else (0, 0.005)
        require(low <= figures.loss <= high, f"the fault is wrong: {key(link)} has {figures}")
    fleet.watch_until(end, read_findings)
    annotations = notification()
    rate = float(re.search(r"([\d.]+) % of the packets", annotations["summary"])[1])
    # An early alert has few packets, and a late one also has those before the fault.
    require(2 < rate < 15, f"5 % are lost, and the notification says {rate} %")
    if "The loss begins" in (finding := annotations.get("finding", "")):
        require_true_origin(finding, find_path_of(finding, lossy, tools.family))
    # A webhook gets the alert at once. The message for people waits for the hop.
    messages = fleet.wait("the chat", lambda: list(fleet.chat.requests), WINDOW_SECONDS)
    print(f"the chat after {messages[0].at - fleet.started_at:.0f} s: {messages[0].json()}")
    require_equal("the messages in the chat", len(messages), 1)
    finding = re.search(r"The loss begins .*?\)\.", messages[0].json()["text"].replace("\\", ""))
    require(finding, "the chat's message lacks the hop")
    require_true_origin(finding[0], find_path_of(finding[0], lossy, tools.family))
    fleet.wait("a finding", read_findings, LOSS_SECONDS_MAX - WINDOW_SECONDS)


def find_path_of(finding, links, family):
    """A notification stands for several links. The addresses in its finding identify the link."""
    named = set(re.findall(r"hop \d+ \((\S+?)\)", finding))
    paths = [path(*link, family=family) for link in links]
    return max(paths, key=lambda hops: len(named.intersection(hops)))


@situation(user=NOBODY)
def one_way_loss(network, fleet, tools):
    start_healthy(fleet, tools)
    network.drop(f"iifname ams oifname lon {LOSS}")
    verify_loss(fleet, tools, [THERE, BACK], "between ams and lon")


@situation(family=6)
def lossy_zone(network, fleet, tools):
    start_healthy(fleet, tools)
    network.drop(f"oifname lon {LOSS}")
    verify_loss(fleet, tools, [link for link in LINKS if "lon" in link], "to and from lon")


def wait_for_down_link(fleet, tools):
    notification = fleet.expect("firing", "the link between ams and lon is down", DOWN_SECONDS_MAX)
    require(not tools.responds(THERE), "the fault is wrong: lon responds to ams")
    require(tools.responds(("fra", "lon")), "the fault is wrong: lon does not respond to fra")
    annotations = notification()
    down = {link for link, cell in fleet.cells().items() if cell["state"] == "down"}
    require_equal("the links that are down", down, {THERE, BACK})
    return annotations


@situation()
def cut_link(network, fleet, tools):
    start_healthy(fleet, tools)
    network.drop_between(*THERE)
    wait_for_down_link(fleet, tools)
    fleet.watch_until(after(60))
    fleet.show("zones", "sites")

    notification = fleet.expect("resolved", "between ams and lon", DOWN_SECONDS_MAX)
    network.repair()
    # The packets that the cut has lost must not raise a ticket about loss.
    fleet.watch_until(after(WINDOW_SECONDS / 2))
    notification()


@situation()
def routing_loop(network, fleet, tools):
    start_healthy(fleet, tools)
    network.loop_between(*THERE)
    circle = [CROSSING["spare"], CROSSING["core"]]
    tools.wait_for_path(THERE, (path(*THERE)[:2] + circle * HOPS_MAX)[:HOPS_MAX])

    finding = wait_for_down_link(fleet, tools).get("finding", "")
    # The pings can use up all the errors that one of the routers may send.
    named = [" and ".join(sorted(circle)), circle[0]]
    expected = [f"circle in a routing loop from hop 3 on, through {names}." for names in named]
    is_named = any(sentence in finding for sentence in expected)
    require(is_named, f"expected one of {expected}, and the finding is: {finding}")
    fleet.watch_until(after(DOWN_SECONDS))


@situation(user=NOBODY)
def delay(network, fleet, tools):
    # The median of the matrix covers all packets, so the link is slow from the start.
    network.delay("lon", ROUND_TRIP_SECONDS)
    fleet.start()
    fleet.wait_for_replies(LINKS)
    for link, figures in compare(fleet, tools, DOWN_SECONDS).items():
        is_slow = figures.median_seconds >= ROUND_TRIP_SECONDS
        require(is_slow == ("lon" in link), f"the fault is wrong: {key(link)} has {figures}")


def wait_for_paths(fleet):
    def are_known():
        known = fleet.paths()
        return all(known[link].get("hops") == path(*link) for link in LINKS)

    fleet.wait("the path of each link", are_known, DOWN_SECONDS_MAX)


@situation(user=NOBODY)
def reroute(network, fleet, tools):
    start_healthy(fleet, tools)
    end = after(BEFORE_REROUTE_SECONDS)
    wait_for_paths(fleet)
    compare(fleet, tools, MEASURING_SECONDS)
    fleet.watch_until(end)

    # The new path is as long and as fast as the old one, so only a trace shows the change.
    network.reroute(*THERE)
    old, new = path(*THERE), path(*THERE, "spare")
    tools.wait_for_path(THERE, new)
    events = fleet.wait("an event about the path", fleet.path_events, PATH_SECONDS_MAX)
    print(*events, sep="\n")
    both = f"has changed to {' → '.join(new)}; before: {' → '.join(old)}"
    require_equal("the events", events, [f"default/sites/{key(THERE)}: the path from ams {both}"])
    known = fleet.paths()[THERE]
    require_equal("the path", known["hops"], new)
    changes = [(change["before"], change["after"]) for change in known["changes"]]
    require_equal("the changes", changes, [(old, new)])
    fleet.watch_until(after(60))


@situation()
def equal_cost_paths(network, fleet, tools):
    network.balance_by_flow(*THERE)
    network.balance_by_address(*BACK)
    for core in UPLINKS:
        tools.wait_for_path(THERE, path(*THERE, core))
    fleet.start()
    end = after(PATH_SECONDS)
    fleet.wait_for_replies(LINKS)
    compare(fleet, tools, MEASURING_SECONDS)
    fleet.watch_until(end)

    require_equal("the events about paths", fleet.path_events(), [])
    for link, known in fleet.paths().items():
        real = [path(*link, core) for core in UPLINKS]
        require(known.get("hops") in real, f"{key(link)} has a path that does not exist: {known}")
        require_equal(f"the changes of {key(link)}", known["changes"], [])


@situation(user=NOBODY)
def mtu_black_hole(network, fleet, tools):
    server, client = network.hosts["lon"], network.hosts["ams"]
    (server.dir / "page").write_text("x" * 20_000)
    server.start("web", f"exec '{sys.executable}' -m http.server 8000")
    url = f"http://{host_address('lon')}:8000/page"
    curl = f"curl -fsS -o /dev/null --max-time 5 {url} 2>/dev/null && echo 0 || echo $?"
    wait_for("the web server", lambda: client.run(curl).strip() == "0")
    start_healthy(fleet, tools)
    spec = {"target": url, "interval": "10s", "timeout": "5s", "placement": {"zones": ["ams"]}}
    fleet.apply(resource("Probe", "web", spec | {"alerts": [{"downFor": "1m"}]}))

    def is_up():
        return [check["verdict"] for check in fleet.checks("web")] == ["up"]

    fleet.wait("good runs of the HTTP probe", is_up, DOWN_SECONDS_MAX)

    notification = fleet.expect("firing", "web is down", DOWN_SECONDS_MAX)
    network.drop_between(*THERE, f"meta length gt {PACKET_BYTES_MAX}")
    require_equal("curl's exit code for a time-out", client.run(curl).strip(), "28")
    # The headers of a ping have 28 bytes.
    arrivals = [tools.responds(THERE, f"-M do -s {PACKET_BYTES_MAX - 28 + n}") for n in (0, 1)]
    require_equal("the replies to the largest ping and to a larger one", arrivals, [True, False])
    finding = notification().get("finding", "")
    expected = f"Packets of more than {PACKET_BYTES_MAX} bytes are lost"
    require(expected in finding, f"expected {expected!r}, and the finding is: {finding}")
    compare(fleet, tools, MEASURING_SECONDS)


@situation()
def zone_behind_nat(network, fleet, tools):
    network.hide_behind_nat("par")
    require(not tools.responds(("ams", "par")), "the fault is wrong: par responds to ams")
    hidden = {link for link in LINKS if link[1] == "par"}
    fleet.start()
    end = after(WINDOW_SECONDS)
    fleet.wait_for_replies(sorted(set(LINKS) - hidden))
    compare(fleet, tools, MEASURING_SECONDS)
    fleet.watch_until(end)

    never = {link for link, cell in fleet.cells().items() if cell["neverWorked"]}
    require_equal("the links that have never worked", never, hidden)
    matrix = fleet.launcher.must("zones", "sites")
    rows = re.findall(r"^(ams|fra|lon) .* never worked *$", matrix, re.MULTILINE)
    require_equal("the rows that end with 'never worked'", rows, ["ams", "fra", "lon"])


@situation()
def prober_restart(network, fleet, tools):
    start_healthy(fleet, tools)
    end = after(WINDOW_SECONDS)
    fleet.stop_prober("ams", "TERM")
    fleet.start_prober("ams")

    # The host of another prober reboots, which costs a tenth of a window's packets.
    fleet.stop_prober("lon", "KILL")
    network.set_lan("lon", "down")
    back = after(REBOOT_SECONDS)
    require(not tools.responds(THERE), "the fault is wrong: lon responds to ams")
    fleet.watch_until(back)
    network.set_lan("lon", "up")
    fleet.start_prober("lon")

    fleet.wait_for_replies(LINKS)
    compare(fleet, tools, MEASURING_SECONDS)
    fleet.watch_until(end)
    require_equal("the events about paths", fleet.path_events(), [])
