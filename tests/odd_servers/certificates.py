"""Describes certificates, and makes their files with the program openssl when a row needs them."""

import datetime
import functools
import subprocess
import tempfile
import threading
from dataclasses import dataclass
from pathlib import Path

FOLDER = tempfile.TemporaryDirectory(prefix="odd-servers-")
LOCK = threading.RLock()
NAMES = "subjectAltName=DNS:shop.test,IP:127.0.0.1"
AUTHORITY = "basicConstraints=critical,CA:TRUE\nkeyUsage=keyCertSign,cRLSign"


def new_file(content=b""):
    with tempfile.NamedTemporaryFile(dir=FOLDER.name, delete=False) as file:
        file.write(content)
    return file.name


def openssl(*arguments):
    done = subprocess.run(["openssl", *arguments], capture_output=True, timeout=120, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"openssl {' '.join(arguments)}: {done.stderr.decode()}")
    return done.stdout


def once(function):
    """Like functools.cache, but two threads never make two different files for one thing."""
    cached = functools.cache(function)

    def locked(*arguments):
        with LOCK:
            return cached(*arguments)

    return locked


@once
def key_file(kind, _owner):
    """`kind` is a curve, or a name such as RSA:2048 or ED25519."""
    algorithm, _, bits = kind.partition(":")
    if bits:
        options = [algorithm, "-pkeyopt", f"rsa_keygen_bits:{bits}"]
    elif kind.startswith("ED"):
        options = [kind]
    else:
        options = ["EC", "-pkeyopt", f"ec_paramgen_curve:{kind}"]
    return new_file(openssl("genpkey", "-algorithm", *options))


@dataclass(frozen=True)
class Certificate:
    subject: str = "shop.test"
    # None: the certificate is self-signed.
    issuer: "Certificate | None" = None
    # Certificates with the same subject and the same kind of key share their key.
    key: str = "P-256"
    # In the syntax of openssl.cnf. Without extensions, the certificate has version 1.
    extensions: str = NAMES
    # The first and the last day, counted from today.
    days: tuple = (-1, 90)
    digest: str = "sha256"
    pss: bool = False
    serial: str = ""

    def key_file(self):
        return key_file(self.key, self.subject)

    @once
    def file(self):
        serial = self.serial or f"{hash(self) % 2**60 + 2**60:016x}"
        config = (
            f"[ca]\ndefault_ca=one\n[one]\ndatabase={new_file()}\nnew_certs_dir={FOLDER.name}\n"
            f"serial={new_file(serial.encode())}\npolicy=names\n[names]\ncommonName=supplied\n"
            f"[extensions]\n{self.extensions}\n"
        )
        request = openssl("req", "-new", "-key", self.key_file(), "-subj", f"/CN={self.subject}")
        now = datetime.datetime.now(datetime.UTC)
        first, last = (f"{now + datetime.timedelta(days=n):%Y%m%d%H%M%SZ}" for n in self.days)
        options = ["-cert", self.issuer.file()] if self.issuer else ["-selfsign"]
        options += ["-extensions", "extensions"] if self.extensions else []
        options += ["-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:-1"] * self.pss
        return new_file(
            openssl(
                "ca",
                "-batch",
                "-notext",
                "-config",
                new_file(config.encode()),
                "-in",
                new_file(request),
                "-keyfile",
                (self.issuer or self).key_file(),
                "-md",
                self.digest,
                "-startdate",
                first,
                "-enddate",
                last,
                *options,
            )
        )

    def with_key(self, *chain):
        """A file with this certificate, the certificates of `chain`, and the key."""
        files = [self.file(), *(other.file() for other in chain), self.key_file()]
        return new_file(b"".join(Path(file).read_bytes() for file in files))


def authority(subject, issuer=None, extensions=AUTHORITY, days=(-30, 365), **fields):
    return Certificate(subject, issuer, extensions=extensions, days=days, **fields)


ROOT = authority("root")


def leaf(issuer=ROOT, **fields):
    return Certificate(issuer=issuer, **fields)


LEAF = leaf()
