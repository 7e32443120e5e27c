"""Each function gives a cluster one failure of its own, and then expects a page for an outage."""

import contextlib
import itertools
import os
import resource
import signal
import time

import uplink
from day import ALERTMANAGER_PORT, GATEWAY_PORT, PROBERS, Host
from scripting.mocks import Receiver
from scripting.waiting import require_equal, wait_for
from upgrade.harness import builds
from upgrade.harness.cluster import MEMBERS, http_port

DOWN = "ProbityProbeDown"
BLIND = "ProbityBlind"


def prober_clocks_ahead(day):
    day.begin()
    day.set_host(Host(clock_seconds=7200), *PROBERS)
    day.restart(*PROBERS)
    return day.fail_until_paged(DOWN)


def two_probers_sick(day):
    day.begin()
    day.set_host(Host(unreachable_port=GATEWAY_PORT), *PROBERS[:2])
    wait_for("two sick probers", lambda: day.ask("status")["probers"]["sick"] == 2)
    return day.fail_until_paged(DOWN)


def all_probers_sick(day):
    day.begin()
    day.set_host(Host(unreachable_port=GATEWAY_PORT), *PROBERS)
    return day.fail_until_paged(BLIND)


def secret_gone(day):
    day.begin()
    (day.directory / "secrets/key").unlink()
    day.restart(*PROBERS)
    return day.fail_until_paged(BLIND)


def thin_uplink(day):
    day.begin()
    # On a busy host, these probes fill a server's queue. So the good target is on another one.
    with Receiver(day.host, status=503) as broken:
        for number in range(20):
            day.add_probe(f"broken-{number}", broken.url, [])
        ports = [http_port(member) + 1 for member in MEMBERS]
        day.set_host(Host(detour_from=ports[0], detour_to=ports[-1] + 1), *PROBERS)
        day.restart(*PROBERS)
        wait_for("the page about the lost probers", lambda: BLIND in day.paged())
        uplink.serve(day.host, ports)
        return day.fail_until_paged(DOWN)


def leader_cut_from_pager(day):
    day.begin()
    day.set_host(Host(unreachable_port=ALERTMANAGER_PORT), day.leader())
    return day.fail_until_paged(DOWN)


def leader_disk_hangs(day):
    day.begin()
    leader = day.leader()
    day.set_host(Host(disk_hangs=True), leader)
    said = day.fail_until_paged(DOWN)
    wait_for("/healthz to fail", lambda: day.health(leader) == 503)
    return said


def leader_opens_no_files(day):
    day.begin()
    pid = day.processes[day.leader()].pid
    _, most = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (3, most))
    return day.fail_until_paged(DOWN)


def logs_stall(day):
    """The leader logs that its attempt has failed, before another member can send."""
    pipes = []
    for member in MEMBERS:
        os.mkfifo(day.directory / f"{member}.log")
        pipes.append(os.open(day.directory / f"{member}.log", os.O_RDWR | os.O_NONBLOCK))
    day.begin()
    leader = day.leader()
    for pipe in pipes:
        with contextlib.suppress(BlockingIOError):
            while os.write(pipe, b"\n"):
                pass
    day.set_host(Host(unreachable_port=ALERTMANAGER_PORT), leader)
    said = day.fail_until_paged(DOWN)
    day.stop(signal.SIGTERM, leader)
    return said


def leader_wakes_after_the_outage(day):
    day.begin()
    leader = day.processes[day.leader()]
    day.set_host(Host(unreachable_port=ALERTMANAGER_PORT), *MEMBERS)
    day.services.down.add("web")
    time.sleep(15)
    leader.send_signal(signal.SIGSTOP)
    day.set_host(Host(), *MEMBERS)
    said = page_and_resolve(day)
    leader.send_signal(signal.SIGCONT)
    time.sleep(20)
    require_equal("the pages for the outage", day.paged().count(DOWN), 1)
    return said


def page_and_resolve(day):
    said = day.fail_until_paged(DOWN)
    day.services.down.clear()
    wait_for("the resolve", lambda: DOWN in day.paged("resolved"))
    return said


def clocks_step(day, wrong_by_seconds):
    day.set_host(Host(clock_seconds=wrong_by_seconds), *MEMBERS)
    day.begin()
    day.set_host(Host(), *MEMBERS)
    return page_and_resolve(day)


def clocks_step_forward(day):
    return clocks_step(day, -1800)


def clocks_step_back(day):
    return clocks_step(day, 6 * 3600)


def clocks_wrong(day, seconds):
    day.begin()
    day.set_host(Host(clock_seconds=seconds), *MEMBERS)
    return page_and_resolve(day)


def clocks_behind_alertmanager(day):
    return clocks_wrong(day, -3600)


def clocks_ahead_of_alertmanager(day):
    return clocks_wrong(day, 3600)


def quorum_lost_during_outage(day, *, is_announced=False):
    """Alertmanager resolves an alert that nobody has repeated for five minutes."""
    day.begin()
    said = day.fail_until_paged(DOWN)
    if is_announced:
        day.must("cluster", "announce-stop", "--for", "1h")
    day.stop(signal.SIGKILL, day.leader(), day.followers()[0])
    time.sleep(320)
    require_equal("the resolves", day.paged("resolved"), [])
    return said


def stop_during_outage(day):
    return quorum_lost_during_outage(day, is_announced=True)


def outdated_member_revives_nothing(day):
    """Its state has an alert that the others have resolved, and it gets no quorum."""
    day.begin()
    said = day.fail_until_paged(DOWN)
    time.sleep(3)
    outdated = day.followers()[0]
    day.stop(signal.SIGTERM, outdated)
    day.services.down.clear()
    wait_for("the resolve", lambda: DOWN in day.paged("resolved"))
    day.stop(signal.SIGKILL, *(member for member in MEMBERS if member != outdated))
    day.start(day.program, outdated)
    wait_for("the page about the quorum", lambda: "ProbityNoQuorum" in day.paged())
    time.sleep(15)
    require_equal("the pages for the outage", day.paged().count(DOWN), 1)
    return said


def skew_and_death(day):
    day.begin()
    day.set_host(Host(clock_seconds=3), day.followers()[0])
    day.stop(signal.SIGKILL, day.leader())
    return day.fail_until_paged(DOWN)


def quorum_lost(day):
    day.begin()
    lost = [day.leader(), day.followers()[0]]
    day.stop(signal.SIGKILL, *lost)
    said = day.fail_until_paged("ProbityNoQuorum")
    day.start(day.program, *lost)
    wait_for("its resolve", lambda: "ProbityNoQuorum" in day.paged("resolved"))
    wait_for("the page of the outage", lambda: DOWN in day.paged())
    return said


def overrun_stop(day, names, alert_name):
    """An announced stop pages nobody, but only for as long as it was announced."""
    day.must("cluster", "announce-stop", "--for", "110s")
    day.stop(signal.SIGKILL, *names)
    time.sleep(90)
    require_equal("the pages", day.paged(), [])
    return day.fail_until_paged(alert_name)


def members_overrun_stop(day):
    day.begin()
    return overrun_stop(day, day.followers(), "ProbityNoQuorum")


def probers_overrun_stop(day):
    day.begin()
    return overrun_stop(day, PROBERS, BLIND)


def outage_during_announced_stop(day):
    day.begin()
    day.must("cluster", "announce-stop", "--for", "1h")
    return day.fail_until_paged(DOWN)


def quiet_hour(day):
    """A rolling upgrade, and then a restart each minute, must page nobody."""
    new = day.program
    day.program = builds.old_program(builds.LAST_RELEASE)
    day.begin(pager_matches=['severity="page"'])
    day.apply("Route", "all", {"receivers": ["am"]})
    day.program = new
    servers = itertools.cycle([*MEMBERS, *PROBERS])
    for minute in range(60):
        time.sleep(60)
        day.restart(next(servers), how=signal.SIGKILL if minute % 5 == 4 else signal.SIGTERM)
        require_equal("the pages", day.paged(), [])
    return f"no page in an hour; then {day.fail_until_paged(DOWN)}"


FAILURES = [
    quorum_lost_during_outage,
    stop_during_outage,
    members_overrun_stop,
    probers_overrun_stop,
    outage_during_announced_stop,
    thin_uplink,
    quorum_lost,
    all_probers_sick,
    secret_gone,
    prober_clocks_ahead,
    two_probers_sick,
    leader_cut_from_pager,
    leader_disk_hangs,
    leader_opens_no_files,
    logs_stall,
    leader_wakes_after_the_outage,
    clocks_step_forward,
    clocks_step_back,
    clocks_behind_alertmanager,
    clocks_ahead_of_alertmanager,
    outdated_member_revives_nothing,
    skew_and_death,
]
