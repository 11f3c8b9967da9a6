"""Quotes words for PowerShell and for batch files. This is only text, so any system can test it."""

import errno
import re
import shlex
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

# PowerShell splits a word such as -Da.b at the dot.
_PLAIN: Final = re.compile(r"--[\w=:./\\-]*|-\w+|[\w./\\][\w=:./\\+-]*", re.ASCII)
_QUOTES: Final = re.compile("['\u2018-\u201b]")  # it takes the typographic ones for quotes too
_PLAIN_FOR_CMD: Final = re.compile(r"[\w#$*+./:?@\\-]*[\w#$*+./:?@-]", re.ASCII)


def quote(word: str) -> str:
    return word if _PLAIN.fullmatch(word) else _string(word)


def quote_unprintable(word: str) -> str:
    return '"' + "".join(map(_escaped, word)) + '"'


def split(line: str) -> list[str]:
    words = shlex.shlex(line, posix=True)
    words.whitespace_split = True
    words.commenters = words.escape = ""  # a backslash separates folders
    return list(words)


def join(words: Iterable[str]) -> str:
    line = " ".join(map(quote, words))
    return f"& {line}" if line.startswith("'") else line  # or it would only be a string


def export_line(name: str, value: str) -> str:
    return f"$env:{name} = {_string(value)}"


def batch_line(shell: str, script: str, arguments: Sequence[str]) -> str:
    """Return the command line with which cmd.exe passes the arguments to a batch file as text.

    These are the rules of Rust's standard library since CVE-2024-24576. Raises OSError for a line
    break, at which cmd.exe would end the command.
    """
    if any(re.search("[\r\n]", each) for each in arguments):
        raise OSError(errno.EINVAL, "A batch file cannot take an argument with a line break")
    words = [each if _PLAIN_FOR_CMD.fullmatch(each) else _for_cmd(each) for each in arguments]
    # /d skips AutoRun, /e:on allows %cd:~,%, /v:off leaves ! alone, /s removes the outer quotes.
    return f'"{shell}" /d /e:on /v:off /s /c "{" ".join([_for_cmd(script), *words])}"'


def _string(text: str) -> str:
    return "'" + _QUOTES.sub(r"\g<0>\g<0>", text) + "'"


def _escaped(character: str) -> str:
    if character.isprintable():
        return f"`{character}" if character in '`$"\u201c\u201d\u201e' else character
    # Windows PowerShell 5.1 lacks `u{...}. Its characters are those of UTF-16.
    units = character.encode("utf-16-be", "surrogatepass").hex(" ", 2).split()
    return "".join(f"$([char]0x{each})" for each in units)


def _for_cmd(word: str) -> str:
    # A doubled quote keeps cmd.exe within quotes. The backslashes before a quote are doubled for
    # the program to which the batch file passes its arguments.
    word = re.sub(r'(\\*)("|\Z)', r"\1\1\2\2", word)
    # %cd:~,% is empty, and keeps the % before it from beginning a variable.
    return '"' + word.replace("%", "%%cd:~,%") + '"'
