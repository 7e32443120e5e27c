"""Starts Probity and other servers for a test, runs Probity's commands, and stops the servers.

Each server has a name, and writes to NAME.log in the launcher's directory. A `with` statement
creates that directory, prints the ends of the logs if the test fails, and removes everything.
"""

import os
import shutil
import signal
import subprocess
import tempfile
import uuid
from collections.abc import Callable, Iterable
from pathlib import Path

from .ports import free_port, is_listening
from .waiting import PATIENCE_SECONDS, Failure, require, wait_for

ROOT = Path(__file__).resolve().parents[2]
PROBITY = Path(os.environ.get("PROBITY") or ROOT / "target/debug/probity").resolve()
# The launcher writes this to a server's log at each start.
STARTED = "== started "


class Launcher:
    """A caller that passes its own `directory` uses no `with` statement, and calls `close`."""

    def __init__(self, directory: Path | None = None, program: Path = PROBITY) -> None:
        self.directory = directory or Path(tempfile.gettempdir(), f"probity-{uuid.uuid4().hex}")
        self.program = program
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        # The user's proxies, contexts and other settings must not reach the test.
        self.environment = {
            name: value
            for name, value in os.environ.items()
            if not name.upper().startswith(("PROBITY_", "OTEL_", "RUST_LOG"))
            and not name.upper().endswith("_PROXY")
        }
        self.environment["XDG_CONFIG_HOME"] = str(self.directory / "config")
        # Variables for commands only, such as PROBITY_SERVER.
        self.access: dict[str, str] = {}

    def __enter__(self):
        self.directory.mkdir(mode=0o700)
        return self

    def __exit__(self, _kind, error, _traceback) -> None:
        if isinstance(error, Exception):
            subprocess.run("tail -v -n 20 ./*.log", shell=True, cwd=self.directory, check=False)
        self.close(signal.SIGTERM)
        shutil.rmtree(self.directory)

    def launch(self, name: str, *command, env=None, **options) -> subprocess.Popen[bytes]:
        """Starts a server. `env` has additional variables, and `options` go to `Popen`."""
        earlier = self.processes.get(name)
        require(not earlier or earlier.poll() is not None, f"{name} is already running")
        with (self.directory / f"{name}.log").open("a") as log:
            print(f"{STARTED}{command[0]}", file=log, flush=True)
            self.processes[name] = subprocess.Popen(
                command,
                env=self.environment | (env or {}),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                **{"cwd": self.directory} | options,
            )
        return self.processes[name]

    def launch_up(self, *arguments, **options) -> subprocess.Popen[bytes]:
        """Starts `probity up` on free ports, as the server "up". Later commands go to it."""
        web, self.grpc_port = free_port(), free_port()
        self.url = f"http://127.0.0.1:{web}"
        self.access["PROBITY_SERVER"] = f"127.0.0.1:{self.grpc_port}"
        ports = [f"--http-port={web}", f"--grpc-port={self.grpc_port}"]
        return self.launch("up", self.program, "up", *ports, *arguments, **options)

    def log(self, name: str) -> str:
        """Returns the output of a server since its latest start."""
        return (self.directory / f"{name}.log").read_text().rpartition(STARTED)[2]

    def wait_until_ready(self, name: str, is_ready: Callable[[], object]) -> None:
        """Fails immediately if the server ends."""
        process = self.processes[name]
        wait_for(f"the start of {name}", lambda: process.poll() is not None or is_ready())
        self.require_alive([name])

    def wait_for_log(self, name: str, text: str) -> None:
        self.wait_until_ready(name, lambda: text in self.log(name))

    def wait_for_port(self, name: str, port: int) -> None:
        self.wait_until_ready(name, lambda: is_listening(port))

    def require_alive(self, names: Iterable[str]) -> None:
        for name in names:
            if (code := self.processes[name].poll()) is not None:
                raise Failure(f"{name} has ended with {code}: {self.log(name).splitlines()[-1]}")

    def stop(self, how: signal.Signals, *names: str) -> None:
        """Signals these servers, and waits for them. Each must exit with 0, unless it is killed."""
        self.require_alive(names)
        for name in names:
            self.processes[name].send_signal(how)
        for name in names:
            try:
                code = self.processes[name].wait(PATIENCE_SECONDS)
            except subprocess.TimeoutExpired:
                raise Failure(f"{name} does not end after {how.name}") from None
            del self.processes[name]
            require(code == 0 or how == signal.SIGKILL, f"{name} ended with {code}")

    def close(self, how: signal.Signals = signal.SIGKILL) -> None:
        """Ends all servers, the latest first, and ignores their exit codes."""
        while self.processes:
            _, process = self.processes.popitem()
            process.send_signal(how)
            try:
                process.wait(PATIENCE_SECONDS)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()

    def run(self, *arguments, stdin="", env=None, **options) -> subprocess.CompletedProcess[str]:
        """Runs a command of Probity. `env` has additional variables."""
        try:
            return subprocess.run(
                [self.program, *arguments],
                env=self.environment | self.access | (env or {}),
                input=stdin,
                capture_output=True,
                text=True,
                check=False,
                **{"cwd": self.directory, "timeout": PATIENCE_SECONDS} | options,
            )
        except subprocess.TimeoutExpired:
            raise Failure(f"{describe(arguments)} does not end") from None

    def must(self, *arguments, **options) -> str:
        """Like `run`, but requires the exit code 0, and returns the output."""
        done = self.run(*arguments, **options)
        said = f"exits with {done.returncode}: {done.stdout}{done.stderr}"
        require(done.returncode == 0, f"{describe(arguments)} {said}")
        return done.stdout


def describe(arguments: Iterable[object]) -> str:
    return f"`probity {' '.join(map(str, arguments))}`"
