"""Hides passwords in a report, before it is written to files that are passed around.

A password is known by its place in an option: in a URL, or after a name such as `password`. The
arguments of a command from the options file are all hidden, since any of them may be one.
"""

from __future__ import annotations

import re
from dataclasses import fields, is_dataclass, replace
from typing import TYPE_CHECKING, Final, TypeVar, cast

from kbroker.drills.judging import shell_text

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.drills.options import Options
    from kbroker.drills.results import DrillReport

T = TypeVar("T")

HIDDEN: Final = "[hidden]"
IN_FILE: Final = "[arguments in the options file]"
# A shorter password is hidden only in the options, since any text may have it by chance.
SEARCHED_CHARACTERS_MIN: Final = 4
# These fields stay unchanged: tools read them, and they hold only kbroker's own words.
_KEYWORDS: Final = (
    *("name", "result", "level", "rule", "kind", "questions", "untried"),
    *("cells", "confirmed_in", "same_as", "state", "harm", "seen_in", "passed_in"),
    *("to_accept", "to_keep"),
)
_NAME: Final = (
    r"(?:password|passwd|passphrase|(?<![a-z])pass|pwd|secret|token|credentials?"
    r"|(?:api|access|secret|private|keystore)[-_.]?key|user\.info|scram[-_.]users)"
)
_VALUE: Final = r"""(?:"([^"\0]+)"|'([^'\0]+)'|([^\s"';&\0]+))"""
_WORD_BREAK: Final = "\0"  # no argument can have it
_SPACE: Final = r"[ \t]+"
_VARIABLE: Final = re.compile(r"\$[A-Z_]+|\$\{\w+\}")
# Each pattern's last group that has matched is a password.
_PLACES: Final = (
    # All the rest of a word is the value, unless the word is a shell command.
    rf"(?i)(?<!\0-c)(?<!\0--setup)(?<!\0--results)(?<!\0--feed)\0[\w.-]*{_NAME}=([^\0]+)",
    rf"(?i)\0--?[\w.-]*{_NAME}\0([^\0]+)",
    rf"(?i)(?<![\w-])--?[\w.-]*{_NAME}{_SPACE}{_VALUE}",
    rf"""(?i){_NAME}(?:[ \t]*=[ \t]*|["']?:{_SPACE}|":){_VALUE}""",
    r"://[^\s/:@\0]*:([^\s/\0]+)@",
    r"\w:([^\s/\0]+)@(?:tcp|unix)\(",
    rf"(?i)authorization:[ \t]*(?:\w+{_SPACE})?{_VALUE}",
    r"""\bcurl\b[^|;]*?[\s\0](?:-u|--user)[\s\0=]*["']?[^\s:\0]*:([^\s"'\0]+)""",
    rf"\b(?:mysql|mariadb)\w*\b[^|;]*?[\s\0]-p{_VALUE}",
    rf"\b(?:redis|valkey)-cli\b[^|;]*?[\s\0]-a[\s\0]+{_VALUE}",
)


def without_passwords(report: DrillReport, options: Options) -> DrillReport:
    """Return a copy without the options' passwords, also where the application has printed one."""
    passwords: set[str] = set()
    command, repeat = (_hide(each, passwords) for each in (options.command, options.repeat))
    scripts = (options.setup, options.results, options.feed, options.signal_command)
    pairs = [f"{k}={v}" for each in (options.env, options.settings) for k, v in each.items()]
    for words in (pairs, *(["-c", each] for each in scripts if each)):
        _hide(words, passwords)
    searched = [each for each in passwords if len(each) >= SEARCHED_CHARACTERS_MIN]

    def hide_printed(text: str) -> str:
        for each in sorted(searched, key=len, reverse=True):
            text = text.replace(each, HIDDEN)
        return text

    def hide_repeated(text: str) -> str:
        text = text.replace(shell_text(options.repeat), shell_text(repeat), 1)
        return text.replace(f" -- {shell_text(options.command)}", f" -- {shell_text(command)}")

    drills = [replace(each, repeat=hide_repeated(each.repeat)) for each in report.drills]
    shown = [command[0], IN_FILE] if options.is_command_in_file and command[1:] else command
    return _with_texts(replace(report, command=shown, drills=drills), hide_printed)


def _hide(words: Sequence[str], passwords: set[str]) -> list[str]:
    """Return the words without their passwords, and add those to `passwords`."""

    def hide(found: re.Match[str]) -> str:
        assert found.lastindex is not None, "each pattern has a group"
        password = found[found.lastindex]
        if password == HIDDEN or _VARIABLE.fullmatch(password):
            return found[0]
        passwords.add(password)
        start = found.start(found.lastindex) - found.start()
        return found[0][:start] + HIDDEN + found[0][start + len(password) :]

    text = "".join(_WORD_BREAK + each for each in words)
    for each in _PLACES:
        text = re.sub(each, hide, text)
    return text.split(_WORD_BREAK)[1:]


def _with_texts(value: T, change: Callable[[str], str]) -> T:
    """Return a copy of a report or a part of it, with each free text changed."""
    if isinstance(value, str):
        return cast("T", change(value))
    if isinstance(value, list):
        return cast("T", [_with_texts(each, change) for each in value])
    if is_dataclass(value) and not isinstance(value, type):
        names = [each.name for each in fields(value) if each.name not in _KEYWORDS]
        return replace(value, **{name: _with_texts(getattr(value, name), change) for name in names})
    return value
