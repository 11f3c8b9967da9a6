"""Accepts `--topic` and `--group`, as Kafka's tools spell them, for positional arguments."""

import argparse
from typing import Final

from .arguments import action_parsers, arguments_of, option_names

_OPTIONS_BY_METAVAR: Final = {"TOPIC": "--topic", "PATTERN": "--topic", "GROUP": "--group"}


def as_positionals(parser: argparse.ArgumentParser, words: list[str]) -> list[str]:
    """Return the words with `--topic NAME` or `--group NAME` replaced by a leading NAME.

    A command that has such an option of its own keeps it.
    """
    first = next((action for action in arguments_of(parser) if not action.option_strings), None)
    if first is None or not words:
        return words
    if first.nargs == argparse.PARSER:
        chosen = action_parsers(parser).get(words[0])
        return words if chosen is None else [words[0], *as_positionals(chosen, words[1:])]
    option = _OPTIONS_BY_METAVAR.get(str(first.metavar).partition(":")[0].rstrip("["))
    if option is None or option in option_names(parser):
        return words
    names: list[str] = []
    others: list[str] = []
    remaining = iter(words)
    for word in remaining:
        spelled, equals, name = word.partition("=")
        if word == "--":
            others += [word, *remaining]
        elif spelled == option:
            name = name if equals else next(remaining, "")
            if not name or name.startswith("-"):
                parser.error(f"argument {option}: expected a name")
            names.append(name)
        else:
            others.append(word)
    return names + others
