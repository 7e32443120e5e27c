"""The failures that the oracle causes, and the findings that are true of each."""

from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from network import (
    OTHER_RESOLVER,
    OTHER_ZONE_SERVER,
    RESOLVER,
    SECOND_ROUTER,
    SLOW_RESOLVER,
)

CASES = []


@dataclass
class Case:
    name: str
    addresses: list[str]
    spec: dict
    # Each true cause with its subjects, or with None if any will do. The first is the best one.
    true: dict
    cause: Callable
    # What the sentence must contain.
    words: list[str] = field(default_factory=list)


def case(name, count, target, true, cause, words=(), **spec):
    """In `true`, a number stands for the address with that index. NAME is the case's own name."""
    block = len(CASES) + 1
    addresses = [f"10.9.{block}.{last}" for last in range(1, count + 1)]
    if spec.get("family") == "both":
        addresses.append(f"fd09::{block}")

    def named(subjects):
        return subjects and [addresses[s] if isinstance(s, int) else s for s in subjects]

    spec = {"target": target.replace("NAME", f"{name}.shop.test"), **spec}
    true = {found: named(subjects) for found, subjects in true.items()}
    CASES.append(Case(name, addresses, spec, true, cause, list(words)))


def resolver(address):
    return {"servers": [f"udp://{address}"]}


def stop_other_resolver(net, _):
    net.filter([OTHER_RESOLVER], "drop")


def stop_other_zone(net, _):
    net.filter([OTHER_ZONE_SERVER], "drop")


def move(net, _):
    net.refuse(["10.9.201.1"])
    net.set_record("moved", ["10.9.201.1"])


def move_and_close_both(net, addresses):
    net.refuse(["10.9.201.2", *addresses])
    net.set_record("moved-and-closed", ["10.9.201.2"])


def refuse_first_and_break_second(net, addresses):
    net.refuse(addresses[:1])
    net.answer(addresses[1:2], "502")


def break_second_among_slow_names(net, addresses):
    Path("state/slow").touch()
    net.answer(addresses[1:2], "502")


def close_port_and_break_second(net, addresses):
    net.answer(addresses[1:2], "502")
    net.refuse(addresses)


def answer(how, part=slice(None)):
    return lambda net, addresses: net.answer(addresses[part], how)


def refuse(part=slice(None)):
    return lambda net, addresses: net.refuse(addresses[part])


def drop(part=slice(None)):
    return lambda net, addresses: net.drop(addresses[part])


def end_path(net, addresses):
    for address in addresses:
        net.end_at_second_router(address)


def old_certificate(index):
    return lambda net, addresses: net.serve_certificate(addresses[index], "old")


WEB, SECOND, LAST = "http://NAME/", slice(1, 2), slice(-1, None)
TRUST = {"tls": {"ca": "CA"}}
ZONE_B = {"count": 1, "selector": {"matchLabels": {"zone": "b"}}}
ONE = {"some_addresses": [1]}

# Names
DEAD = {"resolver_down": [OTHER_RESOLVER]}
case("dead-resolver", 1, WEB, DEAD, stop_other_resolver, resolver=resolver(OTHER_RESOLVER))
case(
    "slow-resolver",
    1,
    WEB,
    {"resolver_slow": [SLOW_RESOLVER]},
    lambda *_: Path("state/slow").touch(),
    resolver=resolver(SLOW_RESOLVER),
)
case("zone", 0, "http://www.other.test/", {"zone_fails": [OTHER_ZONE_SERVER]}, stop_other_zone)
case("unknown-zone", 0, "http://www.far.test/", {"zone_fails": []}, stop_other_zone, [RESOLVER])
case("gone", 1, WEB, {"name_gone": []}, lambda net, _: net.set_record("gone", []), ["own servers"])
case("moved", 1, WEB, {"address_changed": ["10.9.201.1"]}, move)
case("dns-dead", 1, f"dns://{OTHER_RESOLVER}/NAME", DEAD, stop_other_resolver, ["The DNS server"])
case(
    "dns-gone",
    1,
    f"dns://{RESOLVER}/NAME",
    {"name_gone": []},
    lambda net, _: net.set_record("dns-gone", []),
)

# Addresses
case("one-refuses", 3, WEB, ONE, refuse(SECOND), ["connect_refused"])
case("one-drops", 3, "tcp://NAME:80", ONE, drop(SECOND), ["connect_timeout"])
case("one-hangs", 3, WEB, ONE, answer("hang", SECOND), ["response_timeout"])
case("one-502", 3, WEB, ONE, answer("502", SECOND), ["status 502"])
case("one-old", 3, "https://NAME/", ONE, old_certificate(1), ["tls_expired"], http=TRUST)
case("one-old-tls", 3, "tls://NAME:443", ONE, old_certificate(1), tls={"ca": "CA"})
case("ipv6", 1, WEB, {"one_family": [1]}, refuse(LAST), ["Only IPv6"], family="both")
case("all-502", 3, WEB, {"all_addresses": [0, 1, 2]}, answer("502"))

# Path
case("closed", 2, WEB, {"port_closed": [0, 1]}, refuse(), ["port 80"])
case("closed-post", 1, WEB, {"port_closed": [0]}, refuse(), http={"method": "POST"})
case("firewall", 1, "tcp://NAME:80", {"port_filtered": [0]}, drop())
case("firewalls", 2, "tcp://NAME:80", {"port_filtered": [0, 1]}, drop(), ["at least one"])
case("second-hops", 2, WEB, {"path_ends": [0, 1]}, end_path, [SECOND_ROUTER, "one of them"])
case("second-hop", 1, WEB, {"path_ends": [0]}, end_path, [SECOND_ROUTER, "hop 2"])
case("ping", 1, "ping://NAME", {"path_ends": [0]}, end_path, [SECOND_ROUTER, "hop 2"])
case("no-right", 1, WEB, {"no_answer": [0]}, drop(), placement=ZONE_B)
case(
    "one-zone",
    1,
    WEB,
    {"no_answer": [0]},
    lambda net, addresses: net.cut_off_zone_b(addresses[0]),
    placement={"count": 2},
    verdict={"quorum": 1},
)

# Service
case("share", 3, WEB, {"share": None}, answer("share"), ["status 500"])
case("slow", 2, WEB, {"slow_application": []}, answer("hang"), ["The last good run took"])
case("redirect", 1, WEB, {"redirect": ["https://login.test/"]}, answer("redirect"), ["now"])
case("rate-limit", 3, WEB, {"blocked": []}, answer("429"), ["too many requests"])
case("bot-wall", 1, WEB, {"blocked": []}, answer("403"), ["forbidden"])
case("certificate", 1, "https://NAME/", {"certificate_changed": [0]}, old_certificate(0), http=TRUST)
case(
    "certificates",
    2,
    "https://NAME/",
    {"certificate_changed": ["certificates.shop.test"]},
    lambda *where: [old_certificate(index)(*where) for index in (0, 1)],
    http=TRUST,
)

# Two failures at once
case("two-nodes", 3, WEB, {"some_addresses": [0, 1]}, refuse_first_and_break_second)
case(
    "slow-and-502",
    3,
    WEB,
    {"resolver_slow": [SLOW_RESOLVER], **ONE},
    break_second_among_slow_names,
    resolver=resolver(SLOW_RESOLVER),
)
case("closed-and-502", 3, WEB, {"port_closed": [0, 1, 2]}, close_port_and_break_second)
case("moved-and-closed", 1, WEB, {"port_closed": ["10.9.201.2"]}, move_and_close_both)
