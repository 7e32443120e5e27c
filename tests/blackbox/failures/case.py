"""A case of the comparison: one server, one module and one target."""

import contextlib
from dataclasses import dataclass, field

from certificates import ROOT


class NoServer:
    scheme = "http"

    def listen(self):
        return contextlib.nullcontext(1)


@dataclass(frozen=True)
class Case:
    prober: str
    title: str
    server: object = field(default_factory=NoServer)
    options: dict = field(default_factory=dict)
    target: str = "127.0.0.1:{port}"
    # Only a server that makes the probe wait until its time limit needs a shorter one.
    seconds: int = 10

    @property
    def name(self):
        return f"{self.prober}: {self.title}"

    def module(self):
        return {"prober": self.prober, "timeout": f"{self.seconds}s", self.prober: self.options}


def maker(prober):
    """Returns a function that makes cases. Its further keywords are the options of the module."""

    def make(title, server=None, target=Case.target, seconds=Case.seconds, **options):
        return Case(prober, title, server or NoServer(), options, target, seconds)

    return make


TRUST = {"ca_file": ROOT.file()}
