"""Finds or compiles the two programs that an upgrade involves."""

import os
import shutil
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
OLDER_RELEASES = ("4742b6e", "46b040b8", "1382bee7", "35de8dd3", "c84a47ea", "b1f8c337", "6828808a")
# Members of earlier commits cannot run beside the working tree.
LAST_RELEASE = "03790376"


def git(*arguments: str) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, check=False)


def resolve(commit: str) -> str:
    found = git("rev-parse", "--verify", "--end-of-options", f"{commit}^{{commit}}")
    if found.returncode != 0:
        raise SystemExit(f"git does not know the commit {commit!r}: try `git fetch --unshallow`")
    return found.stdout.decode().strip()


def can_roll(commit: str) -> bool:
    """Whether a cluster of this commit can be upgraded one member at a time."""
    first = resolve(LAST_RELEASE)
    return git("merge-base", "--is-ancestor", first, resolve(commit)).returncode == 0


def ready_program(variable: str) -> Path | None:
    if not os.environ.get(variable):
        return None
    program = Path(os.environ[variable]).resolve()
    if not program.is_file() or not os.access(program, os.X_OK):
        raise SystemExit(f"{variable} is {program}, which is not an executable file")
    return program


def compile_program(source: Path, target: Path) -> Path:
    command = ["cargo", "build", "--locked", "--bin", "probity", "--target-dir", str(target)]
    if subprocess.run(command, cwd=source, check=False).returncode != 0:
        raise SystemExit(f"cannot compile {source}")
    return target / "debug/probity"


def old_program(commit: str) -> Path:
    """Returns PROBITY_OLD, or else the program of `commit`, which is compiled only once."""
    if ready := ready_program("PROBITY_OLD"):
        return ready
    full = resolve(commit)
    cache = TARGET / "upgrade"
    program, source = cache / f"probity-{full}", cache / f"source-{full}"
    if not program.exists():
        source.mkdir(parents=True, exist_ok=True)
        subprocess.run(["tar", "-x"], input=git("archive", full).stdout, cwd=source, check=True)
        compile_program(source, source / "target").rename(program)
        shutil.rmtree(source)
    return program


def new_program() -> Path:
    """Returns PROBITY_NEW, or else the program of the working tree."""
    return ready_program("PROBITY_NEW") or compile_program(ROOT, TARGET)
