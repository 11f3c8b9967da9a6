"""Hides passwords in all output of a run of drills.

A password is recognized by its position in an option or in the environment: in a URL, or after a
name such as `password`. It is then hidden in any text. A short or common password is hidden only in
such a position, since other text may contain it by chance.
"""

import json
import os
import re
from dataclasses import fields, is_dataclass, replace
from typing import TYPE_CHECKING, Final, cast
from urllib.parse import quote, unquote

from kbroker.drills.commands import shell_text
from kbroker.system import commands
from kbroker.system.processes import HAS_FORKS_AND_SIGNALS

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from kbroker.drills.options import Options
    from kbroker.drills.options.services import ServiceOptions
    from kbroker.drills.report_types import DrillReport, DrillResult


HIDDEN: Final = "[hidden]"
IN_FILE: Final = "[arguments in the options file]"
# Any text may have a shorter password by chance, or a shorter word or number.
SEARCHED_CHARACTERS_MIN: Final = 4
WORD_CHARACTERS_MIN: Final = 6
# Test set-ups have these as passwords, and as the names of their users and servers.
_COMMON: Final = (
    *("password", "passwd", "secret", "example", "default", "testing", "develop", "development"),
    *("postgres", "mariadb", "mongodb", "rabbitmq", "elastic", "cassandra", "clickhouse", "oracle"),
    *("kbroker", "broker", "client", "service", "localhost", "enabled", "disabled", "required"),
)
_FOLDERS: Final = ("PWD", "OLDPWD")  # the shell's variables
# These fields stay unchanged: tools read them, and they hold only kbroker's own words.
_KEYWORDS: Final = (
    *("name", "result", "level", "rule", "kind", "questions", "untried"),
    *("scenarios", "confirmed_in", "same_as", "state", "harm", "seen_in", "unlisted", "passed_in"),
    *("to_accept", "to_keep", "repeat", "command", "service", "promised"),
)
_NAME: Final = (
    r"(?:password|passwd|passphrase|(?<![a-z])(?:pass|pw)|pwd|secret|key_base|token|credentials?"
    r"|(?:api|access|secret|private|keystore)[-_.]?key|user\.info|scram[-_.]users)"
)
# As in DB_PASSWORD_PROD. Some suffixes only say where the password is.
_SUFFIX: Final = re.compile(r"(?<=PASSWORD)(?!_(?:FILE|PATH|COMMAND)$)[0-9_]\w*$")
_VALUE: Final = r"""(?:"([^"\0]+)"|'([^'\0]+)'|([^\s"';&\0]+))"""
_WORD_BREAK: Final = "\0"  # no argument can have it
_SPACE: Final = r"[ \t]+"
_VARIABLE: Final = re.compile(r"\$[A-Z_]+|\$\{\w+\}")
_SERVICE_COMMAND: Final = re.compile(r"([\w-]+\.command=)(.*)", re.DOTALL)  # of --services
# Each pattern's last group that has matched is a password.
_PLACES: Final = (
    # All the rest of a word is the value, unless the word is a shell command.
    rf"(?i)(?<!\0-c)(?<!\0--setup)(?<!\0--results)(?<!\0--feed)(?<!\0--invariant)"
    rf"\0[\w.-]*{_NAME}=([^\0]+)",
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


class Passwords:
    """Finds the passwords in a run's options and inherited environment, and hides them in text."""

    def __init__(self, options: Options, environment: Mapping[str, str] = os.environ) -> None:
        self._options = options
        # A shared value counts even if each service has its own.
        holders: list[Options | ServiceOptions] = [options, *options.named_services]
        texts = [options.feed, options.invariant]
        texts += [e for each in holders for e in (each.setup, each.results, each.signal_command)]
        texts += [e.text for each in holders for e in each.templates.values()]
        tables = (options.settings, *(each.env for each in holders))
        pairs = [_setting(*e) for each in tables for e in each.items()]
        given = (
            *(each.command for each in holders),
            [each for each in options.repeat if not _SERVICE_COMMAND.match(each)],
            pairs,
            *(["-c", each] for each in texts if each),
        )
        inherited = {
            name: _passwords_in([_setting(name, value)])
            for name, value in environment.items()
            # A variable such as GOOGLE_APPLICATION_CREDENTIALS only says where the secret is.
            if name not in _FOLDERS and not (os.path.isabs(value) and os.path.exists(value))
        }
        self._known = set[str]().union(*map(_passwords_in, given), *inherited.values())
        names = {*_COMMON, *(e.name.lower() for e in options.seed.topics), *options.seed.records}
        names |= {each.name for each in options.named_services}
        searched = {e for e in self._known if not _is_ordinary(e) and e.lower() not in names}
        forms = sorted({form for e in searched for form in _forms(e)}, key=len, reverse=True)
        self._pattern = re.compile("|".join(map(_pattern_of, forms)) or "(?!)")
        self._variables = {
            environment[name]: name
            for name, found in inherited.items()
            if found & searched and re.fullmatch(r"[A-Za-z_]\w*", name, re.ASCII)
        }
        self._ordinary = self._known - searched

    def hide(self, text: str) -> str:
        text = self._pattern.sub(HIDDEN, text)
        if any(each in text for each in self._ordinary):
            return _in_places(text, self._ordinary.__contains__)
        return text

    def hide_in[T](self, value: T) -> T:
        """Return a copy of a report or a result without passwords, except in its commands."""
        return _with_texts(value, self.hide) if self._known else value

    def with_working_commands(self, report: DrillReport) -> DrillReport:
        """Return a copy of the report for the user's terminal, with rerun commands that work.

        A password from the environment becomes "$VARIABLE". Any other stays as the user typed it.
        """
        return self._with_commands(report, lambda words: " ".join(map(self._shell_word, words)))

    def with_hidden_commands(self, report: DrillReport) -> DrillReport:
        """Return a copy of the report that can be shared, with no password in its commands.

        If the command comes from the options file, all its arguments are left out, since any of
        them may be a password.
        """

        def text_of(words: Sequence[str]) -> str:
            pairs = zip(map(self._shell_word, words), self._hidden(words), words, strict=True)
            return " ".join(
                named
                if named != shell_text([word]) and self._is_all_named(word)
                else shell_text([hidden])
                for named, hidden, word in pairs
            )

        command = self._hidden(report.command)
        if self._options.is_command_in_file and command[1:]:
            command = [command[0], IN_FILE]
        return replace(self._with_commands(report, text_of), command=command)

    def _with_commands(
        self, report: DrillReport, text_of: Callable[[Sequence[str]], str]
    ) -> DrillReport:
        before, command = self._options.repeat, self._options.command
        changes = [
            (shell_text(before), text_of(before)),
            (f" -- {shell_text(command)}", f" -- {text_of(command)}"),
        ]

        def changed(text: str) -> str:
            return text.replace(*changes[0], 1).replace(*changes[1], 1)

        def of_drill(drill: DrillResult) -> DrillResult:
            return replace(drill, repeat=changed(drill.repeat))

        bugs = [
            replace(e, repeat=changed(e.repeat), example=of_drill(e.example)) for e in report.bugs
        ]
        return replace(report, bugs=bugs, drills=[*map(of_drill, report.drills)])

    def _hidden(self, words: Sequence[str]) -> list[str]:
        places = _words_with(words, lambda _: True)
        return [self._hidden_command(e) or self.hide(h) for e, h in zip(words, places, strict=True)]

    def _hidden_command(self, word: str) -> str | None:
        """Hide the passwords of a service's command word by word, since quotes may divide them."""
        if (found := _SERVICE_COMMAND.fullmatch(word)) is None:
            return None
        try:
            words = commands.split(found[2])
        except ValueError:  # some other program's argument
            return None
        hidden = self._hidden(words)
        return None if hidden == words else found[1] + commands.join(hidden)

    def _parts(self, word: str) -> list[str]:
        """Split a shell word at each password from the environment. Those get the odd indexes."""
        if not self._variables or not HAS_FORKS_AND_SIGNALS:  # Windows has several shells
            return [word]
        values = sorted(self._variables, key=len, reverse=True)
        return re.split(f"({'|'.join(map(re.escape, values))})", word)

    def _shell_word(self, word: str) -> str:
        parts = (
            f'"${self._variables[each]}"' if at % 2 else shell_text([each])
            for at, each in enumerate(self._parts(word))
            if each or not word
        )
        return "".join(parts)

    def _is_all_named(self, word: str) -> bool:
        """Return True if every password in a word can be replaced by an environment variable."""
        rest = "${VARIABLE}".join(self._parts(word)[::2])
        return self._hidden([rest]) == [rest]


def _setting(name: str, value: str) -> str:
    return f"{_SUFFIX.sub('', name)}={value}"


def _is_ordinary(password: str) -> bool:
    is_word = password.isalpha() or password.isdigit()
    return len(password) < (WORD_CHARACTERS_MIN if is_word else SEARCHED_CHARACTERS_MIN)


def _forms(password: str) -> set[str]:
    """Return the ways in which a program may print a password."""
    forms = {password, unquote(password), json.dumps(password)[1:-1], repr(password)[1:-1]}
    forms.add(quote(password, safe="", errors="surrogateescape"))
    return {each for each in forms if not _is_ordinary(each)}


def _pattern_of(password: str) -> str:
    """Return a regex for a password, or for its beginning at the end of a truncated line.

    A password of only letters, or only digits, does not match within a longer word or number.
    """
    whole = re.escape(password)
    if password.isalpha():
        whole = rf"(?<![A-Za-z]){whole}(?![A-Za-z])"
    elif password.isdigit():
        whole = rf"(?<![0-9]){whole}(?![0-9])"
    start = re.escape(password[:WORD_CHARACTERS_MIN])
    return rf"{whole}|{start}\S{{0,{len(password)}}}(?=\.\.\. \([0-9,]+ more character)"


def _passwords_in(words: Sequence[str]) -> set[str]:
    found: set[str] = set()

    def note(password: str) -> bool:
        found.add(password)
        return True

    _words_with(words, note)
    return found


def _words_with(words: Sequence[str], is_hidden: Callable[[str], bool]) -> list[str]:
    text = "".join(_WORD_BREAK + each for each in words)
    return _in_places(text, is_hidden).split(_WORD_BREAK)[1:]


def _in_places(text: str, is_hidden: Callable[[str], bool]) -> str:
    """Hide each value in a password's position, as in a URL, if `is_hidden` is true for it."""

    def hide(found: re.Match[str]) -> str:
        assert found.lastindex is not None, "each pattern has a group"
        password = found[found.lastindex]
        if password == HIDDEN or _VARIABLE.fullmatch(password) or not is_hidden(password):
            return found[0]
        start = found.start(found.lastindex) - found.start()
        return found[0][:start] + HIDDEN + found[0][start + len(password) :]

    for each in _PLACES:
        text = re.sub(each, hide, text)
    return text


def _with_texts[T](value: T, change: Callable[[str], str]) -> T:
    """Return a copy of a report or a part of it, with `change` applied to each free-form string."""
    if isinstance(value, str):
        return cast("T", change(value))
    if isinstance(value, list):
        return cast("T", [_with_texts(each, change) for each in value])
    if is_dataclass(value) and not isinstance(value, type):
        names = [each.name for each in fields(value) if each.name not in _KEYWORDS]
        return replace(value, **{name: _with_texts(getattr(value, name), change) for name in names})
    return value
