"""Reads the examples in the manual's code blocks."""

import re
import textwrap
from collections.abc import Iterator
from dataclasses import dataclass

from scripting.launcher import ROOT

# The first page is generated, and tests/system/tutorial follows the second one.
OTHER_PAGES = ("docs/reference/commands.md", "docs/start/tutorial.md")
BLOCK = re.compile(r"(?ms)^ *```(\w*)\n(.*?)^ *```$")
COMMAND = re.compile(r"(?m)^(?:\$ )?((?:probity|curl) .*)$")


@dataclass(frozen=True)
class Example:
    page: str
    text: str


def read_blocks() -> Iterator[tuple[str, Example]]:
    """Yields each code block with its language."""
    for path in [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))]:
        page = str(path.relative_to(ROOT))
        if page not in OTHER_PAGES:
            for language, text in BLOCK.findall(path.read_text()):
                yield language, Example(page, textwrap.dedent(text))


def read_files() -> list[Example]:
    return [block for language, block in read_blocks() if language == "yaml"]


def read_commands() -> list[Example]:
    return [
        Example(block.page, line)
        for language, block in read_blocks()
        if language in ("", "bash", "sh")
        for line in COMMAND.findall(block.text.replace("\\\n", " "))
    ]
