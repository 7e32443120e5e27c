"""DNS modules: answers that fail, and the text of each type of record."""

import contextlib
import socket
import struct
import threading
from dataclasses import dataclass

from case import maker
from servers import Closed, Peer, Tcp, Tls


@dataclass
class Udp:
    """Answers one query. `reply` is a function of the query."""

    reply: object

    def serve(self, server):
        with contextlib.suppress(OSError):
            query, client = server.recvfrom(512)
            server.sendto(self.reply(query), client)

    @contextlib.contextmanager
    def listen(self):
        with socket.socket(type=socket.SOCK_DGRAM) as server:
            server.bind(("127.0.0.1", 0))
            threading.Thread(target=self.serve, args=(server,), daemon=True).start()
            yield server.getsockname()[1]


def record(kind, data, owner=b"\xc0\x0c", dns_class=1, ttl=30):
    return owner + struct.pack(">HHIH", kind, dns_class, ttl, len(data)) + data


def reply(*answers, authority=(), additional=(), flags=0x8180, change=lambda whole: whole):
    header = struct.pack(">5H", flags, 1, len(answers), len(authority), len(additional))
    records = b"".join([*answers, *authority, *additional])
    return Udp(lambda query: change(query[:2] + header + query[12:] + records))


def dns(title, server, **options):
    return maker("dns")(title, server, **{"query_name": "shop.test", "query_type": "A"} | options)


def has_text(kind, data, text):
    rule = {"fail_if_none_matches_regexp": [rf"^shop\.test\.\t30\t\w+\t\Q{text}\E$"]}
    title = "text " + " ".join(text.split())[:50].strip()
    return dns(title, reply(record(kind, data)), validate_answer_rrs=rule)


def soa(serial):
    return record(6, b"\0\0" + struct.pack(">5I", serial, 1, 2, 3, 4))


V4, V6, NAME = b"\x7f\0\0\1", bytes(15) + b"\1", b"\1A\1b\0"
A, OPT = record(1, V4), record(41, b"", b"\0", 1232, 0)
TEXTS = [
    (1, V4, "A\t127.0.0.1"),
    (2, b"\3a b\2\xc3\xa4\0", "NS\ta\\ b.\\195\\164."),
    (3, NAME, "MD\tA.b."),
    (4, NAME, "MF\tA.b."),
    (5, b"\3www\xc0\x0c", "CNAME\twww.shop.test."),
    (6, NAME + b"\3a.b\1b\0" + b"\xff" * 20, "SOA\tA.b. a\\.b.b." + " 4294967295" * 5),
    (7, NAME, "MB\tA.b."),
    (8, NAME, "MG\tA.b."),
    (9, NAME, "MR\tA.b."),
    (12, NAME, "PTR\tA.b."),
    (13, b"\7RFC8482\0", 'HINFO\t"RFC8482" ""'),
    (14, NAME * 2, "MINFO\tA.b. A.b."),
    (15, b"\0\0\0", "MX\t0 ."),
    (16, b'\4a;"\\\0\2\t\xff', 'TXT\t"a;\\"\\\\" "" "\\009\\255"'),
    (16, b"", "TXT\t"),
    (17, NAME * 2, "RP\tA.b. A.b."),
    (18, b"\0\1" + NAME, "AFSDB\t1 A.b."),
    (19, b"\x043110", "X25\t3110"),
    (20, b"\x0215\x014", 'ISDN\t"15" "4"'),
    (23, NAME, "NSAP-PTR\tA.b."),
    (25, b"\1\0\3\x0dabc", "KEY\t256 3 13 YWJj"),
    (26, b"\0\1" + NAME * 2, "PX\t1 A.b. A.b."),
    (27, b"\x011\x012\x013", "GPOS\t1 2 3"),
    (28, bytes(10) + b"\xff\xff" + V4, "AAAA\t::ffff:127.0.0.1"),
    (31, b"\xab", "EID\tAB"),
    (32, b"\xab", "NIMLOC\tAB"),
    (33, b"\0\1\0\2\0\3" + NAME, "SRV\t1 2 3 A.b."),
    (35, b"\0\1\0\2\1U\3sip\4!\\1!" + NAME, 'NAPTR\t1 2 "U" "sip" "!\\\\1!" A.b.'),
    (37, b"\0\3\0\7\x08abc", "CERT\tPGP 7 RSASHA256 YWJj"),
    (37, b"\0\x63\0\7\0abc", "CERT\t99 7 0 YWJj"),
    (39, NAME, "DNAME\tA.b."),
    (42, b"\0\1\x08\1\x7f\0\2\x08\x81\xff", "APL\t1:127.0.0.0/8 !2:ff00::/8"),
    (43, b"\0\7\x0d\2\xab", "DS\t7 13 2 AB"),
    (44, b"\4\2\xab", "SSHFP\t4 2 AB"),
    (45, b"\1\0\2abc", "IPSECKEY\t1 0 2 . YWJj"),
    (45, b"\1\1\2" + V4 + b"abc", "IPSECKEY\t1 1 2 127.0.0.1 YWJj"),
    (45, b"\1\3\2" + NAME + b"abc", "IPSECKEY\t1 3 2 A.b. YWJj"),
    (
        46,
        struct.pack(">HBB3IH", 1, 13, 2, 30, 1_800_000_000, 1_700_000_000, 7) + NAME + b"abc",
        "RRSIG\tA 13 2 30 20270115080000 20231114221320 7 A.b. YWJj",
    ),
    (47, NAME + b"\0\1\x60", "NSEC\tA.b. A NS"),
    (48, b"\1\1\3\x10abc", "DNSKEY\t257 3 16 YWJj"),
    (51, b"\1\0\0\0\1\xab", "NSEC3PARAM\t1 0 0 AB"),
    (52, b"\3\1\1\xab", "TLSA\t3 1 1 ab"),
    (55, b"\1\2\0\3\xababc" + NAME, "HIP\t2 ab YWJj A.b."),
    (57, b"\0\0\1\2abc", "RKEY\t0 1 2 YWJj"),
    (58, NAME * 2, "TALINK\tA.b. A.b."),
    (59, bytes(5), "CDS\t0 0 0 00"),
    (60, b"\0\0\3\0\0", "CDNSKEY\t0 3 0 AA=="),
    (62, b"\0\0\0\1\0\3\0\1\x60", "CSYNC\t1 3 A NS"),
    (63, b"\0\0\0\1\1\1\xab", "ZONEMD\t1 1 1 ab"),
    (64, b"\0\0" + NAME, "SVCB\t0 A.b."),
    (64, b"\0\1\0\0\1\0\4\3a,\\", 'SVCB\t1 . alpn="a\\\\\\044\\\\\\092"'),
    (65, b"\0\1\0\0\5\0\3\0\1a\0\6\0\x10" + V6, 'HTTPS\t1 . ech="AAFh" ipv6hint="::1"'),
    (65, b"\0\2\0\0\7\0\2/q\1\0\0\1a", 'HTTPS\t2 . dohpath="/q" key256="a"'),
    (100, b"\1a", 'UINFO\t"a"'),
    (101, b"\0\0\0\7", "UID\t7"),
    (102, b"\0\0\0\7", "GID\t7"),
    (104, b"\0\1" + b"\0\xab" * 4, "NID\t1 00ab:00ab:00ab:00ab"),
    (105, b"\0\1" + V4, "L32\t1 127.0.0.1"),
    (106, b"\0\1" + b"\0\xab" * 4, "L64\t1 00AB:00AB:00AB:00AB"),
    (108, b"\xab" * 6, "EUI48\tab-ab-ab-ab-ab-ab"),
    (256, b"\0\1\0\2a:b", 'URI\t1 2 "a:b"'),
    (257, b"\x80\5Issue;", 'CAA\t128 Issue ";"'),
    (260, b"\1\2" + V6, "AMTRELAY\t1 0 2 ::1"),
    (65280, b"\xab", "TYPE65280\t\\# 1 ab"),
]
RULES = ["matches", "all_match", "not_matches", "none_matches"]

CASES = [
    *(has_text(*row) for row in TEXTS),
    *(dns(f"code {n}", reply(authority=[soa(1)], flags=0x8180 + n)) for n in [1, 2, 3, 5, 15]),
    *(
        dns(f"{rule}, {title}", server, validate_answer_rrs={f"fail_if_{rule}_regexp": ["127"]})
        for rule in RULES
        for title, server in [("none", reply()), ("all", reply(A)), ("some", reply(A, soa(1)))]
    ),
    dns("OPT record", reply(additional=[A, OPT], flags=0x8182)),
    dns("no serial", reply(flags=0x8185), query_type="SOA"),
    dns("two serials", reply(soa(1), soa(2)), query_type="SOA"),
    dns("only a header", reply(flags=0x8185, change=lambda whole: whole[:12])),
    dns("record cut", reply(A, change=lambda whole: whole[:-2])),
    dns("record missing", reply(A, A, change=lambda whole: whole[: -len(A)])),
    dns("bytes after the end", reply(A, change=lambda whole: whole + b"more")),
    dns("short address", reply(record(1, b"\1"))),
    dns("other id", reply(A, change=lambda w: bytes([w[0] ^ 1]) + w[1:]), seconds=1),
    dns("other question", reply(A, change=lambda w: w.replace(b"shop", b"shoe")), seconds=1),
    dns("more than 512 bytes", reply(*[A] * 40)),
    dns("truncated", reply(flags=0x8380)),
    dns("TCP, refused", Closed(), transport_protocol="tcp"),
    dns("TCP, closed", Tcp(Peer.close), transport_protocol="tcp"),
    dns("TCP, silent", Tcp(Peer.wait), transport_protocol="tcp", seconds=1),
    dns("TLS, untrusted", Tls(), transport_protocol="tcp", dns_over_tls=True),
    dns("bad source", reply(A), source_ip_address="here"),
]
