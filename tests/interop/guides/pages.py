"""A guide is a page and a script of one name. The page shows what the script prints.

Each paragraph of the output stands in the page in a block of its own, under `<!-- output -->`.
"""

import os
import re
import subprocess
import sys
from typing import TYPE_CHECKING, Final

from kbroker.compat.brokers import REPOSITORY

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

FOLDER: Final = REPOSITORY / "docs" / "guides"
TIMEOUT_S: Final = 300
BLOCK: Final = re.compile(r"(<!-- output -->\n```text\n)(.*?)```", re.DOTALL)
# Text that differs between runs: numbers, bars, leader marks, and the blanks between them.
MEASURED: Final = re.compile(r"[0-9][0-9.,]*|#+|LEADER|copy\b| +")


def scripts() -> list[Path]:
    return sorted(FOLDER.glob("*.py"))


def page_of(script: Path) -> Path:
    return script.with_name(script.stem.replace("_", "-") + ".md")


def run(script: Path, arguments: Sequence[str] = ()) -> list[str]:
    """Run a script and return the paragraphs that it prints. Raises AssertionError if it fails."""
    done = subprocess.run(
        [sys.executable, script, *arguments],
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
        cwd=FOLDER,
        env={**os.environ, "PYTHONUNBUFFERED": "1"},
    )
    assert done.returncode == 0, f"{script.name}: {done.stdout}\n{done.stderr}"
    assert "fenced broker" not in done.stderr, f"{script.name} prints the log: {done.stderr}"
    return [f"{paragraph.strip(chr(10))}\n" for paragraph in re.split(r"\n\n+", done.stdout)]


def shown(page: str) -> list[str]:
    """Return the output blocks of a page."""
    return [text for _, text in BLOCK.findall(page)]


def renewed(page: str, paragraphs: list[str]) -> str:
    """Return the page with this output. Raises ValueError unless each paragraph has a block."""
    if len(shown(page)) != len(paragraphs):
        raise ValueError(f"{len(shown(page))} blocks for {len(paragraphs)} paragraphs")
    rest = iter(paragraphs)
    return BLOCK.sub(lambda block: f"{block[1]}{next(rest)}```", page)


def wording(paragraph: str) -> list[str]:
    """Return a paragraph's distinct lines, without the text that differs between runs."""
    lines = [MEASURED.sub(" ", line).strip() for line in paragraph.splitlines()]
    return list(dict.fromkeys(lines))
