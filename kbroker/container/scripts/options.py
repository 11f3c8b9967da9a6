"""Parses command lines as Kafka's tools do, most of them with jopt-simple and some with argparse4j.

Python's argparse differs from both: it refuses a value that begins with a dash, for example.
"""

import os
import re
import sys
from typing import TYPE_CHECKING, NamedTuple

from kbroker.common.inputs import UserError
from kbroker.common.patterns import PatternError
from kbroker.config.parsers.java_patterns import InvalidPattern, compile_trusted

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

# Why options that several scripts have are not supported.
UNSUPPORTED = {
    "zookeeper": "Use --bootstrap-server.",
    "bootstrap-controller": "Use --bootstrap-server.",
}


class HelpWanted(Exception):
    """The command line asks for this text and exit status, and for no action."""

    def __init__(self, text: str, status: int) -> None:
        super().__init__(text)
        self.status = status


class Syntax(NamedTuple):
    """A script's options, as names without dashes that are separated by spaces.

    A name may have aliases, as in `config|c`. `optional` options may have a value. `unsupported`
    has advice for each option of Kafka's tool that is refused.
    """

    script: str
    flags: str = ""
    values: str = ""
    optional: str = ""
    unsupported: Mapping[str, str] = UNSUPPORTED

    def names(self) -> dict[str, str]:
        """Return the main name for each spelling."""
        entries = f"{self.flags} {self.values} {self.optional}".split()
        return {alias: each.split("|")[0] for each in entries for alias in each.split("|")}

    def help(self) -> str:
        lines = [
            ", ".join("-" * min(len(alias), 2) + alias for alias in entry.split("|")) + value
            for entries, value in (
                (self.flags, ""),
                (self.values, " <value>"),
                (self.optional, " [value]"),
            )
            for entry in entries.split()
        ]
        heading = f"{self.script} of kbroker supports these options of Apache Kafka's tool:"
        return "\n".join([heading, *sorted(lines)])


class Options:
    """The options of a command line. Each method raises UserError if they are used wrongly."""

    def __init__(self) -> None:
        self.given: list[tuple[str, str | None]] = []  # in order

    def __contains__(self, name: str) -> bool:
        return any(each == name for each, _ in self.given)

    def among(self, *names: str) -> list[str]:
        """Return those of these options that are given."""
        return [name for name in names if name in self]

    def all(self, name: str) -> list[str]:
        return [value for each, value in self.given if each == name and value is not None]

    def get(self, name: str) -> str | None:
        values = self.all(name)
        if len(values) > 1:
            raise UserError(
                f"Found multiple arguments for option {name}, but you asked for only one"
            )
        return values[0] if values else None

    def required(self, name: str) -> str:
        value = self.get(name)
        if value is None:
            raise UserError(f'Missing required argument "[{name}]"')
        return value

    def number(self, name: str) -> int | None:
        value = self.get(name)
        return None if value is None else integer(value, f"option {name}")

    def pairs(self, name: str) -> dict[str, str]:
        """Return the values of a repeated option of the form KEY=VALUE."""
        return {key: value for key, _, value in (each.partition("=") for each in self.all(name))}

    def one_of(self, *names: str) -> str:
        """Return the action, which must be exactly one of these options."""
        given = self.among(*names)
        if len(given) != 1:
            listed = ", ".join(f"--{name}" for name in names)
            raise UserError(f"Command must include exactly one action: {listed}")
        return given[0]

    def exclude(self, name: str, *others: str) -> None:
        """Refuse `name` together with any of `others`."""
        if name in self and (given := self.among(*others)):
            raise UserError(f"""Option "[{name}]" can't be used with option "[{given[0]}]\"""")


def integer(text: str, what: str) -> int:
    """Parse a number of at most 64 bits. Raises UserError, which names `what`, if it is none."""
    if not re.fullmatch(r"[+-]?[0-9]{1,19}", text) or not -(2**63) <= int(text) < 2**63:
        raise UserError(f"Cannot parse argument '{text}' of {what}")
    return int(text)


def topic_pattern(pattern: str | None) -> re.Pattern[str]:
    """Compile a pattern of topics, or for None one that matches all. Raises UserError."""
    # Commas separate alternatives. Spaces, and quotes that no shell has removed, do not count.
    text = ".*" if pattern is None else pattern.replace(",", "|").replace(" ", "").strip("\"'")
    try:
        return compile_trusted(text)
    except InvalidPattern as error:
        raise UserError(f"{text} is an invalid regex.") from error  # as Kafka words it
    except PatternError as error:
        raise UserError(f"{text} is an invalid regex here: {error}.") from error


def _broker_version() -> str:
    """Return the version of Apache Kafka that the broker in this container responds as."""
    from kbroker.common.releases.release import DEFAULT, UnknownRelease, find_release

    name = os.environ.get("KAFKA_KBROKER_RELEASE", "").strip()
    try:
        return (find_release(name) if name else DEFAULT).version
    except UnknownRelease as error:
        raise UserError(f"KAFKA_KBROKER_RELEASE={name}: {error}.") from error


def parse(syntax: Syntax, words: Sequence[str]) -> Options:
    """Parse as jopt-simple does for Kafka: no abbreviations, and stray words are no error."""
    syntax = syntax._replace(flags=f"{syntax.flags} help version")
    options, stray_count = _parse(syntax, words, abbreviates=False)
    if "help" in options or not words:
        raise HelpWanted(syntax.help(), 1)
    if "version" in options:
        raise HelpWanted(_broker_version(), 0)
    if stray_count:
        # They are not quoted, because the shell may have split a password into them.
        print(f"Ignoring arguments that belong to no option: {stray_count}.", file=sys.stderr)
    return options


def parse_action(actions: Mapping[str, Syntax], words: Sequence[str]) -> tuple[str, Options]:
    """Parse an action and its options as argparse4j does, which allows abbreviations."""
    listed = ", ".join(actions)
    if words and words[0] in ("-h", "--help"):
        raise HelpWanted(f"The actions are: {listed}. Each has --help.", 0)
    if not words:
        raise UserError(f"No action was given. The actions are: {listed}.")
    if words[0] not in actions:
        raise UserError(f"The action {words[0]} is not supported. The actions are: {listed}.")
    syntax = actions[words[0]]
    syntax = syntax._replace(flags=f"{syntax.flags} help|h")
    options, stray_count = _parse(syntax, words[1:], abbreviates=True)
    if "help" in options:
        raise HelpWanted(syntax.help(), 0)
    if stray_count:
        raise UserError(f"{syntax.script} takes no arguments other than options.")
    return words[0], options


def _parse(syntax: Syntax, words: Sequence[str], *, abbreviates: bool) -> tuple[Options, int]:
    """Return the options, and the number of words that belong to none."""
    names = syntax.names()
    flags = {entry.split("|")[0] for entry in syntax.flags.split()}
    options, stray_count, left = Options(), 0, list(reversed(words))
    while left:
        word = left.pop()
        if word == "--":
            return options, stray_count + len(left)
        if not _is_option(word):
            stray_count += 1
            continue
        spelling, has_value, value = word.removeprefix("-").removeprefix("-").partition("=")
        if abbreviates and spelling not in names:
            longer = {name for alias, name in names.items() if alias.startswith(spelling)}
            spelling = longer.pop() if len(longer) == 1 else spelling
        if spelling not in names:
            raise _refusal(syntax, spelling)
        name = names[spelling]
        is_optional = name in syntax.optional.split()
        if name in flags:
            options.given.append((name, None))
        elif has_value:
            options.given.append((name, value))
        elif left and not (is_optional and _is_option(left[-1])):
            options.given.append((name, left.pop()))
        elif is_optional:
            options.given.append((name, None))
        else:
            raise UserError(f"Option {name} requires an argument")
    return options, stray_count


def _is_option(word: str) -> bool:
    return word.startswith("-") and word != "-"


def _refusal(syntax: Syntax, name: str) -> UserError:
    if name in syntax.unsupported:
        advice = syntax.unsupported[name]
        return UserError(f"--{name} is not supported by kbroker's {syntax.script}. {advice}")
    return UserError(f"{name} is not a recognized option. {syntax.script} --help lists them.")
