"""Runs our scripts: in this process, which is cheap, or installed as in the image."""

import io
import subprocess
import sys
import tempfile
from contextlib import redirect_stderr, redirect_stdout
from typing import TYPE_CHECKING, NamedTuple

from kbroker.compat.brokers import REPOSITORY
from kbroker.container.scripts.main import main

if TYPE_CHECKING:
    from pathlib import Path

INSTALL = REPOSITORY / "packaging" / "image" / "install-scripts"


class Result(NamedTuple):
    status: int
    stdout: str
    stderr: str = ""


def run_script(name: str, *words: str, stdin: str = "") -> Result:
    stdout = io.TextIOWrapper(io.BytesIO(), "utf-8", newline="", write_through=True)
    stderr, before = io.StringIO(), sys.stdin
    with tempfile.TemporaryFile("w+", encoding="utf-8", newline="") as source:
        source.write(stdin)
        source.seek(0)
        sys.stdin = source
        try:
            with redirect_stdout(stdout), redirect_stderr(stderr):
                status = main(name, words)
        finally:
            sys.stdin = before
    stdout.seek(0)
    return Result(status, stdout.read(), stderr.getvalue())


def install(root: Path) -> Path:
    subprocess.run([INSTALL, root, sys.executable], check=True)
    return root
