"""TLS: versions, ciphers, keys, certificates, chains, and the behaviour of connections."""

import ssl

from certificates import AUTHORITY, NAMES, ROOT, Certificate, authority, leaf
from row import BLACKBOX, PAGE, REQWEST, RUSTLS, broken, issue, odd, plain
from servers import OpenSsl, Peer, Tcp, Tls, answer, replies, send_close_notify

RSA = leaf(key="RSA:2048")
RSA_ROOT = authority("RSA root", key="RSA:2048")
MIDDLE = authority("middle", ROOT)
LOWER = authority("lower", MIDDLE)
STRANGER = authority("stranger")
EXPIRED = (-90, -5)
CLIENT = leaf(subject="client", extensions="extendedKeyUsage=clientAuth")
BY_NAME = "shop.test:{port}/"
UNTIL_CLOSE = b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n" + PAGE


def cipher(name, certificate=RSA, **options):
    return Tls(version="1_2", ciphers=name, certificate=certificate, **options)


def shows(certificate, *chain, **options):
    return Tls(certificate=certificate, chain=chain, **options)


def extended(*extensions):
    return shows(leaf(extensions="\n".join([NAMES, *extensions])))


def named(*names):
    return shows(leaf(extensions="subjectAltName=" + ",".join(names)))


def below(middle):
    return shows(leaf(middle), middle)


def trusted(kind, name, root, **request):
    return kind(name, shows(leaf(root)), ca=root, **request)


def own_authority(kind, name, **fields):
    certificate = Certificate(**fields)
    return kind(name, shows(certificate), ca=certificate)


def greets(data):
    def handler(peer):
        peer.receive()
        peer.send(data)
        peer.close()

    return Tcp(handler, "https")


def needs_name(name):
    return None if name == "shop.test" else ssl.ALERT_DESCRIPTION_UNRECOGNIZED_NAME


VERSIONS = [
    plain("tls: 1.3", Tls(version="1_3")),
    plain("tls: 1.2", Tls(version="1_2")),
    broken("tls: 1.1", Tls(version="1_1")),
    broken("tls: 1.0", Tls(version="1")),
    odd("tls: 1.1, allowed", Tls(version="1_1"), old_tls=True),
    odd(
        "tls: 1.0, allowed",
        Tls(version="1", certificate=RSA),
        old_tls=True,
        report=issue(BLACKBOX, 1390),
    ),
    plain("tls: 1.3, with 1.0 allowed", Tls(), old_tls=True),
]

CIPHERS = [
    plain("cipher: ECDHE with GCM", cipher("ECDHE-RSA-AES256-GCM-SHA384")),
    plain("cipher: ChaCha20", cipher("ECDHE-RSA-CHACHA20-POLY1305")),
    odd("cipher: CBC with SHA-1", cipher("ECDHE-RSA-AES128-SHA")),
    odd("cipher: CBC with SHA-384", cipher("ECDHE-RSA-AES256-SHA384"), report=issue(RUSTLS, 1607)),
    odd("cipher: RSA key exchange", cipher("AES128-GCM-SHA256"), report=issue(BLACKBOX, 1437)),
    odd("cipher: RSA key exchange with CBC", cipher("AES256-SHA"), report=issue(RUSTLS, 512)),
    broken("cipher: Camellia", cipher("ECDHE-RSA-CAMELLIA128-SHA256")),
    broken("cipher: no encryption", cipher("ECDHE-RSA-NULL-SHA")),
    broken("cipher: no authentication", cipher("AECDH-AES128-SHA")),
    broken("cipher: CCM in TLS 1.3", OpenSsl("-tls1_3 -ciphersuites TLS_AES_128_CCM_SHA256")),
    plain("group: P-384", OpenSsl("-groups P-384")),
    odd("group: P-521", OpenSsl("-groups P-521")),
    odd("group: P-521 in TLS 1.2", OpenSsl("-tls1_2 -groups P-521", RSA)),
    plain("handshake: signed with PKCS 1", OpenSsl("-tls1_2 -sigalgs RSA+SHA512", RSA)),
    odd("handshake: P-256 signs with SHA-512", OpenSsl("-tls1_2 -sigalgs ECDSA+SHA512")),
    broken(
        "handshake: signed with SHA-1",
        OpenSsl("-tls1_2 -sigalgs RSA+SHA1", RSA),
        report=issue("curl/curl", 11434),
    ),
    plain("handshake: small records", OpenSsl("-max_send_frag 512")),
    plain("handshake: padded records", OpenSsl("-record_padding 1024")),
    odd(
        "handshake: renegotiation",
        OpenSsl("-tls1_2", renegotiates=True),
        report=issue(BLACKBOX, 593),
    ),
]

KEYS = [
    plain("key: RSA", shows(RSA)),
    plain("key: P-384", shows(leaf(key="P-384"))),
    plain("key: Ed25519", shows(leaf(key="ED25519"))),
    odd("key: P-521", shows(leaf(key="P-521")), report=issue(RUSTLS, 2477)),
    odd("key: RSA-PSS", shows(leaf(key="RSA-PSS:2048"))),
    odd("key: RSA with 1,024 bits", shows(leaf(key="RSA:1024"))),
    odd("key: RSA with 1,024 bits, not verified", shows(leaf(key="RSA:1024")), insecure=True),
    broken("key: secp256k1", shows(leaf(key="secp256k1"), version="1_2")),
    trusted(odd, "key: root with P-521", authority("P-521 root", key="P-521")),
    trusted(odd, "key: root with 1,024 bits", authority("short root", key="RSA:1024")),
]

CERTIFICATES = [
    plain("certificate: signed with PSS", shows(leaf(RSA_ROOT, pss=True)), ca=RSA_ROOT),
    odd("certificate: P-256 signs with SHA-512", shows(leaf(digest="sha512"))),
    broken("certificate: signed with SHA-1", shows(leaf(RSA_ROOT, digest="sha1")), ca=RSA_ROOT),
    broken("certificate: signed with MD5", shows(leaf(RSA_ROOT, digest="md5")), ca=RSA_ROOT),
    broken("certificate: expired", shows(leaf(days=EXPIRED))),
    broken("certificate: not yet valid", shows(leaf(days=(5, 90)))),
    plain("certificate: valid for a century", shows(leaf(days=(-1, 36_500)))),
    odd("certificate: serial number 0", shows(leaf(serial="00"))),
    odd("certificate: serial number of 24 bytes", shows(leaf(serial="12" * 24))),
    broken("certificate: only for clients", extended("extendedKeyUsage=clientAuth")),
    odd("certificate: for any purpose", extended("extendedKeyUsage=anyExtendedKeyUsage")),
    odd("certificate: may only sign lists", extended("keyUsage=critical,cRLSign")),
    odd("certificate: is an authority", extended("basicConstraints=CA:TRUE")),
    plain("certificate: unknown extension", extended("1.2.3.4=ASN1:NULL")),
    broken("certificate: unknown critical extension", extended("1.2.3.4=critical,ASN1:NULL")),
    odd("certificate: critical policies", extended("certificatePolicies=critical,1.2.3.4")),
    broken("certificate: self-signed", shows(Certificate())),
    own_authority(
        odd, "certificate: its own authority", extensions=f"{NAMES}\nbasicConstraints=CA:TRUE"
    ),
    own_authority(odd, "certificate: its own authority, without CA:TRUE"),
    own_authority(broken, "certificate: its own authority, expired", days=EXPIRED),
    own_authority(
        broken,
        "certificate: its own authority, another name",
        extensions="subjectAltName=DNS:other.test\nbasicConstraints=CA:TRUE",
    ),
    odd("certificate: trusted without its issuer", shows(leaf(STRANGER)), ca=leaf(STRANGER)),
    odd("unverified: expired", shows(leaf(days=EXPIRED)), insecure=True),
    odd(
        "unverified: version 1",
        shows(Certificate(extensions="")),
        insecure=True,
        report=issue("EdJoPaTo/mqttui", 142),
    ),
    odd(
        "unverified: signed with MD5",
        shows(Certificate(key="RSA:2048", digest="md5")),
        insecure=True,
    ),
    odd(
        "unverified: unknown critical extension",
        extended("1.2.3.4=critical,ASN1:NULL"),
        insecure=True,
    ),
]

NAMES_IN_CERTIFICATES = [
    plain("name: in capitals", named("DNS:SHOP.test"), url=BY_NAME),
    plain("name: wildcard", named("DNS:*.shop.test"), url="www.shop.test:{port}/"),
    plain("name: one of 500", named(*(f"DNS:n{n}.test" for n in range(500)), "IP:127.0.0.1")),
    plain("name: dot after the host", Tls(on_name=needs_name), url="shop.test.:{port}/"),
    odd("name: underscore", named("DNS:my_shop.test"), url="my_shop.test:{port}/"),
    odd("name: beside an invalid one", named("DNS:not a name", "DNS:shop.test"), url=BY_NAME),
    odd(
        "name: only the common name",
        shows(leaf(extensions="basicConstraints=CA:FALSE")),
        url=BY_NAME,
    ),
    odd("name: version 1", shows(leaf(extensions="")), url=BY_NAME),
    broken("name: another one", named("DNS:other.test"), url=BY_NAME),
    broken("name: wildcard for its parent", named("DNS:*.shop.test"), url=BY_NAME),
    broken("name: wildcard for a top-level domain", named("DNS:*.test"), url=BY_NAME),
    broken("name: address as a DNS name", named("DNS:127.0.0.1")),
]

OLD_ROOT = authority("old root", days=EXPIRED)
CHAINS = [
    plain("chain: one intermediate", below(MIDDLE)),
    plain("chain: with its root", shows(leaf(MIDDLE), MIDDLE, ROOT)),
    odd("chain: wrong order", shows(leaf(LOWER), MIDDLE, LOWER)),
    odd("chain: a certificate twice", shows(leaf(MIDDLE), leaf(MIDDLE), MIDDLE, MIDDLE)),
    odd("chain: an unrelated certificate", shows(leaf(MIDDLE), STRANGER, MIDDLE)),
    odd(
        "chain: expired cross-certificate",
        shows(leaf(MIDDLE), MIDDLE, authority("root", OLD_ROOT, days=EXPIRED)),
        report=issue(BLACKBOX, 340),
    ),
    odd("chain: intermediate is trusted", below(MIDDLE), ca=MIDDLE),
    broken("chain: intermediate is missing", shows(leaf(MIDDLE))),
    broken("chain: intermediate has expired", below(authority("middle", ROOT, days=EXPIRED))),
    broken(
        "chain: intermediate is not an authority",
        below(authority("middle", ROOT, "basicConstraints=CA:FALSE")),
    ),
    broken(
        "chain: intermediate may not sign",
        below(authority("middle", ROOT, "basicConstraints=CA:TRUE\nkeyUsage=digitalSignature")),
    ),
    broken(
        "chain: name is not permitted",
        below(
            authority(
                "middle", ROOT, f"{AUTHORITY}\nnameConstraints=critical,permitted;DNS:other.test"
            )
        ),
    ),
    plain(
        "chain: name is permitted",
        below(
            authority(
                "middle", ROOT, f"{AUTHORITY}\nnameConstraints=critical,permitted;DNS:shop.test"
            )
        ),
    ),
    broken(
        "chain: too long for its intermediate",
        shows(leaf(LOWER), LOWER, authority("middle", ROOT, "basicConstraints=CA:TRUE,pathlen:0")),
    ),
    broken("chain: unknown root", shows(leaf(STRANGER), STRANGER)),
    broken("chain: root with another key", shows(leaf(authority("root", key="P-384")))),
    trusted(broken, "chain: root has expired", OLD_ROOT, report=issue("rustls/webpki-roots", 70)),
    trusted(broken, "chain: root is not yet valid", authority("new root", days=(5, 90))),
    trusted(
        broken,
        "chain: root is not an authority",
        authority("no root", extensions="basicConstraints=CA:FALSE"),
    ),
    trusted(odd, "chain: root of version 1", authority("first root", extensions="")),
    trusted(
        odd,
        "chain: root signs itself with SHA-1",
        authority("RSA root", key="RSA:2048", digest="sha1"),
    ),
]

CONNECTIONS = [
    plain("tls: server needs SNI", Tls(on_name=needs_name), url=BY_NAME),
    broken("tls: server needs SNI, but gets an address", Tls(on_name=needs_name)),
    plain("tls: ALPN with HTTP/1.1", Tls(alpn=("http/1.1",))),
    broken("tls: ALPN with another protocol", OpenSsl("-alpn imap")),
    plain("tls: client certificate is optional", Tls(client_certificate=ssl.CERT_OPTIONAL)),
    plain("tls: client certificate", Tls(client_certificate=ssl.CERT_REQUIRED), identity=CLIENT),
    odd(
        "tls: client certificate with RSA key exchange",
        cipher("AES128-SHA", client_certificate=ssl.CERT_REQUIRED),
        identity=CLIENT,
    ),
    odd(
        "tls: client certificate of version 1",
        Tls(client_certificate=ssl.CERT_REQUIRED),
        identity=leaf(subject="client", extensions=""),
    ),
    broken("tls: client certificate is missing", Tls(client_certificate=ssl.CERT_REQUIRED)),
    plain("tls: close_notify ends the body", Tls(replies(UNTIL_CLOSE, send_close_notify))),
    plain("tls: no close_notify after a whole body", Tls(replies(answer(), Peer.close))),
    odd(
        "tls: body ends without close_notify",
        Tls(replies(UNTIL_CLOSE, Peer.close)),
        report=issue(REQWEST, 2802),
    ),
    broken("tls: body is cut off", Tls(replies(answer(body=PAGE * 2)[:-5], Peer.close))),
    broken("tls: server speaks plain HTTP", greets(answer())),
    broken("tls: closed in the handshake", greets(b"")),
    broken("tls: plain HTTP to a TLS port", Tls(scheme="http")),
]

ROWS = VERSIONS + CIPHERS + KEYS + CERTIFICATES + NAMES_IN_CERTIFICATES + CHAINS + CONNECTIONS
