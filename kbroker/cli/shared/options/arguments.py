"""The parser of all sub-commands, whose errors are sentences, and the types of their arguments.

argparse has no public way to list arguments or to extend its messages. Only this module uses its
inner API.
"""

import argparse
import math
import re
from typing import TYPE_CHECKING, Any, NamedTuple, NoReturn

from kbroker.common.durations import duration_s
from kbroker.common.inputs import UserError, whole_number

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

PARTITION_MAX = 1_000_000  # far more than a topic can have, and a range is a list in memory


def _mentions_secret(text: str) -> bool:
    pattern = r"password|secret|jaas\.config|scram.users|keystore\.key|-----BEGIN"
    return re.search(pattern, text, re.IGNORECASE) is not None


class _HelpFormatter(argparse.HelpFormatter):
    """Fits the paragraphs of a description or an epilog to the terminal.

    A paragraph with an indented line is an example, and one that is underlined is a heading. Both
    stay as they are. packaging/command_reference.py turns the same text into docs/cli.md.
    """

    def _fill_text(self, text: str, width: int, indent: str) -> str:
        from textwrap import fill

        return "\n\n".join(
            paragraph
            if re.search(r"^(  |-+$)", paragraph, re.MULTILINE)
            else fill(paragraph, width, break_long_words=False, break_on_hyphens=False)
            for paragraph in text.rstrip().split("\n\n")
        )


class Parser(argparse.ArgumentParser):
    """An ArgumentParser that raises UserError, and takes no abbreviations."""

    def __init__(self, **options: Any) -> None:
        # argparse passes its own options to the parsers of actions, such as `color`.
        options.update(allow_abbrev=False, formatter_class=_HelpFormatter)
        super().__init__(**options)

    def parse_known_args(self, *words: Any, **options: Any) -> Any:
        """Refuse unknown words here, since only an action's own parser knows its options."""
        parsed, unknown = super().parse_known_args(*words, **options)
        if unknown and _mentions_secret(repr((*vars(parsed).values(), *unknown))):
            # The shell may have split an unquoted key or JAAS entry into these words.
            names = (re.match(r"--[a-z][a-z-]*", word) for word in unknown)
            unknown = list(dict.fromkeys(name[0] if name else "[hidden]" for name in names))
        for word in unknown:
            if word.startswith("--") and (
                close := suggestion(word.partition("=")[0], option_names(self), 0.8)
            ):
                self.error(f"unrecognized arguments: {' '.join(unknown)} (did you mean {close}?)")
        if unknown:
            self.error(f"unrecognized arguments: {' '.join(unknown)}")
        return parsed, unknown

    def _check_value(self, action: argparse.Action, value: Any) -> None:
        """Suggest the action, or the value of an option, that was probably meant."""
        try:
            super()._check_value(action, value)
        except argparse.ArgumentError as error:
            if close := suggestion(str(value), map(str, action.choices or ())):
                error.message += f" (did you mean {close}?)"
            raise

    def error(self, message: str) -> NoReturn:
        sentence = message[:1].upper() + message[1:]
        hint = f"Run {self.prog} --help to see the options."
        if action_parsers(self):
            hint = (
                f"Run {self.prog} --help to see the actions, or {self.prog} ACTION --help for the "
                "options that follow one."
            )
        raise UserError(f"{sentence}. {hint}")


def suggestion(word: str, known: Iterable[str], likeness_min: float = 0.7) -> str | None:
    """Return the known word that was probably meant, or None if none is close."""
    from difflib import get_close_matches

    return next(iter(get_close_matches(word, list(known), n=1, cutoff=likeness_min)), None)


type Actions = argparse._SubParsersAction[argparse.ArgumentParser]


def arguments_of(parser: argparse.ArgumentParser) -> list[argparse.Action]:
    """Return a parser's options and positional arguments, in the order of their definition."""
    return list(parser._actions)


def option_names(parser: argparse.ArgumentParser) -> list[str]:
    """Return every spelling of a parser's options, with its dashes."""
    return [name for each in arguments_of(parser) for name in each.option_strings]


def action_parsers(parser: argparse.ArgumentParser) -> dict[str, argparse.ArgumentParser]:
    """Return the parser of each ACTION by its name."""
    found = (each for each in arguments_of(parser) if each.nargs == argparse.PARSER)
    return next((each.choices for each in found if isinstance(each.choices, dict)), {})


def exclusive_groups(parser: argparse.ArgumentParser) -> list[tuple[list[argparse.Action], bool]]:
    """Return each group of arguments that exclude each other, and whether one is required."""
    return [(each._group_actions, each.required) for each in parser._mutually_exclusive_groups]


def add_actions(parser: argparse.ArgumentParser, dest: str = "action") -> Actions:
    """Add the required ACTION sub-parsers to a command such as `topics`."""
    return parser.add_subparsers(dest=dest, metavar="ACTION", required=True)


def add_action(
    actions: Actions, name: str, help_text: str, example: str = "", *, epilog: str | None = None
) -> argparse.ArgumentParser:
    """Add one action's parser. `help_text` is a clause without a full stop.

    The help ends with `epilog`, or else with the one command line in `example`.
    """
    description = help_text[:1].upper() + help_text[1:] + "."
    if epilog is None and example:
        epilog = f"example:\n  {example}"
    return actions.add_parser(name, description=description, help=help_text, epilog=epilog)


def at_least(minimum: int) -> Callable[[str], int]:
    """Return an argparse type that accepts integers of at least `minimum`."""

    def parse(text: str) -> int:
        try:
            number = int(text)
        except ValueError:
            raise argparse.ArgumentTypeError(f"{text!r} is not a whole number") from None
        if number < minimum:
            raise argparse.ArgumentTypeError(f"{number} is too small: the minimum is {minimum}")
        return number

    return parse


def seconds(text: str) -> float:
    """Parse a finite, non-negative duration, as an argparse type. A bare number is seconds."""
    number = any_seconds(text)
    if not 0 <= number < math.inf:
        raise _not_seconds(text)
    return number


def any_seconds(text: str) -> float:
    """Parse a duration like `seconds`, for an option whose range is checked later."""
    if (number := duration_s(text)) is None:
        raise _not_seconds(text)
    return number


def _not_seconds(text: str) -> argparse.ArgumentTypeError:
    return argparse.ArgumentTypeError(
        f"{text!r} is not a number of seconds, or a duration such as 500ms or 2m"
    )


class PartitionsArgument(NamedTuple):
    """A TOPIC[:PARTITIONS] argument. `partitions` is None for all partitions."""

    topic: str
    partitions: tuple[int, ...] | None


def parse_partitions(text: str, option: str) -> PartitionsArgument:
    """Parse TOPIC or TOPIC:0,2,4-6. Raises UserError if the text is malformed."""
    topic, colon, listed = text.partition(":")
    if not topic:
        raise UserError(
            f"{option} {text}: expected TOPIC or TOPIC:PARTITIONS, such as orders:0,2-4."
        )
    if not colon:
        return PartitionsArgument(topic, None)
    partitions: list[int] = []
    for part in listed.split(","):
        begin, dash, end = part.partition("-")
        first = whole_number(begin, PARTITION_MAX)
        last = whole_number(end, PARTITION_MAX) if dash else first
        if first is None or last is None or first > last:
            raise UserError(
                f"{option} {text}: {part!r} is not a partition number or a range such as 2-4."
            )
        partitions += range(first, last + 1)
    return PartitionsArgument(topic, tuple(dict.fromkeys(partitions)))


def parse_settings(pairs: Iterable[str], option: str) -> dict[str, str]:
    """Parse the KEY=VALUE pairs of a repeated option. Raises UserError if one is malformed."""
    settings: dict[str, str] = {}
    for pair in pairs:
        key, equals, value = pair.partition("=")
        if not equals or not key:
            shown = "[hidden]" if _mentions_secret(pair) else pair
            raise UserError(f"{option} {shown}: expected KEY=VALUE.")
        settings[key.strip()] = value
    return settings
