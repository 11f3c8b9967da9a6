"""Asks the person at a terminal before a command destroys something."""

import sys

from kbroker.system import streams

from .output import escape_controls


def is_attended() -> bool:
    """Return True if somebody can read a question and answer it."""
    return streams.is_terminal(sys.stdin) and sys.stderr.isatty()


def agrees(question: str) -> bool:
    print(f"{escape_controls(question)} [y/N] ", end="", file=sys.stderr, flush=True)
    return sys.stdin.buffer.readline().strip().lower() in (b"y", b"yes")
