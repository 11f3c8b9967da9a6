"""Finds the error in what a program has printed before it ended."""

import re
from typing import Final

from kbroker.common.text import cut, printable

LINE_MAX: Final = 300
SEARCHED_BYTES: Final = 64 << 10
# A program that has printed more lines after an error, besides its stack, has survived it.
SEARCHED_LINES: Final = 25
_COLOURS: Final = re.compile(r"\x1b\[[0-9;]*m")
# What follows an error: stack frames, an error object's members, and the words of a launcher.
_TRAILER: Final = re.compile(
    r"\s|[]}*]|Node\.js v|npm (ERR!|error)|exit status \d|goroutine \d|created by |\[signal "
    r"|[\w./*()-]+\(.*\)$"
)
# An exception's own line. In Java and Python, the last of them is the one to act on.
_EXCEPTION: Final = re.compile(
    r'(Caused by: |Exception in thread ".*?" |\[)?[\w.$]*(Exception|Error)\b[^.(]|panic: '
    r"|fatal error: "
)
_COMPLAINT: Final = re.compile(r"\b(error|fatal|fail\w*|cannot|refused|denied)\b", re.IGNORECASE)
_DESCRIPTION: Final = "Description:"  # Spring Boot's analysis, after which it only gives advice


def without_colours(text: str) -> str:
    return _COLOURS.sub("", text)


def error_in(printed: bytes) -> str:
    """Return the line that says best why a program has ended, or an empty string."""
    text = without_colours(printed[-SEARCHED_BYTES:].decode(errors="replace"))
    lines = [each.rstrip() for each in text.split("\n") if each.strip()]
    if not lines:
        return ""
    told = [each for each in lines if _is_told(each[:LINE_MAX])][-SEARCHED_LINES:]
    exceptions = [each for each in told if _EXCEPTION.match(f"{each} ")]
    complaints = [each for each in told if _COMPLAINT.search(each)]
    if _DESCRIPTION in lines[:-1]:
        line = lines[lines.index(_DESCRIPTION) + 1]
    elif complaints[-1:] == lines[-1:]:
        line = lines[-1]
    else:
        line = (exceptions or complaints or told or lines)[-1]
    return printable(cut(line.strip().removeprefix("Caused by: "), LINE_MAX))


def _is_told(line: str) -> bool:
    return bool(_EXCEPTION.match(f"{line} ")) or not _TRAILER.match(line)
