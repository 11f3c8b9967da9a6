"""Renders the parsers of `kbroker` as Markdown, for reference.py.

It reads what the parsers were given and never calls argparse's formatter, whose output depends on
the version of Python and the width of the terminal.

Descriptions and epilogs are plain text in paragraphs. Indented lines are code, which a line such as
`examples:` may introduce. An underlined line is a heading, and `docs/ci.md` becomes a link.
"""

import argparse
import re
import textwrap
from typing import TYPE_CHECKING, Final

from kbroker.cli import COMMANDS, parser_of
from kbroker.cli.shared.options.arguments import action_parsers, arguments_of, exclusive_groups
from kbroker.cli.shared.streams.output import JSON_HELP
from kbroker.cli.shared.times import DURATION_UNITS, TIME_FORMS

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

WIDTH: Final = 120
REPEATED_WORDS_MAX: Final = 25  # a shorter list of options is quicker to read again than to look up
# The introduction of cli.md explains these and the plain --json once, for all commands.
COMMON: Final = {"--help", "--bootstrap", "--command-config", "--url"}
# A positional argument with such a help says no more than its name in the usage line.
OBVIOUS: Final = re.compile(
    r"- `([A-Z]+)`: the (?:(?:name|id) of the )?\1|.*: one or more", re.IGNORECASE
)
SPECIAL: Final = re.compile(
    r"(?P<span>`[^`]+`)"
    r"|docs/(?P<link>(?P<page>[\w/-]+\.md)(?:#[\w-]+)?)"
    r"|(?P<code>(?<![\w-])--[a-z][a-z-]*|\$[A-Z_]+|<\w+>|(?<!\S)\*(?![^\s;])|\w+\[:\S+\])"
    r"|(?P<markup>[*\[\]])"
)


def overview() -> str:
    """Render a table of the commands, with links to their sections."""
    rows = (f"| [`{name}`](#{name}) | {purpose} |" for name, purpose in COMMANDS.items())
    return "\n".join(["| command | purpose |", "|---|---|", *rows])


def commands() -> str:
    """Render a section for each command, and one below it for each of its actions."""
    listed: dict[str, set[str]] = {}
    return "\n\n".join(
        block for name in COMMANDS for block in _section(parser_of(name), [name], listed, set())
    )


def _section(
    parser: argparse.ArgumentParser,
    words: list[str],
    listed: dict[str, set[str]],
    explained: set[str],
    like: str = "",
) -> Iterator[str]:
    """Yield the blocks of a command or an action.

    `listed` has the items of earlier sections by their titles, and gets those of this one. Items
    and sentences in `explained` are left out. `like` names a section with the same options.
    """
    level, title = min(len(words) + 1, 4), " ".join(words)
    yield f"{'#' * level} {title}"
    actions = action_parsers(parser)
    if parser.epilog or not actions:  # otherwise it only lists the headings that follow
        yield from _blocks(parser.description or "", level)
    if not actions:
        if usage := _usage(parser, words):
            yield f"```text\n{usage}\n```"
        repeated = {*_option_items(parser), *_exclusions(parser)} if like else set()
        yield from _options(parser, title, listed, explained | repeated)
        if like:
            yield f"It takes the options of {_link(like)}."
    yield from _blocks(parser.epilog or "", level)
    shared = [item for item in _shared(parser, _option_items) if item not in explained]
    if len(actions) > 1 and shared:
        yield "Every action takes:"
        yield "\n".join(shared)
        if exclusions := _shared(parser, _exclusions):
            yield _fill(" ".join(exclusions))
        explained = explained | {*shared, *exclusions}
    first_by_options: dict[str, str] = {}
    for word, action in actions.items():
        options = " ".join([*_option_items(action), *_exclusions(action)])
        first = first_by_options.setdefault(options, word)
        is_repeated = first != word and len(options.split()) > REPEATED_WORDS_MAX and not shared
        like = f"{title} {first}" if is_repeated else ""
        yield from _section(action, [*words, word], listed, explained, like)


def _arguments(parser: argparse.ArgumentParser) -> list[argparse.Action]:
    """Return the arguments that a section lists, the positional ones first."""
    listed = (
        each
        for each in arguments_of(parser)
        if each.help not in (argparse.SUPPRESS, JSON_HELP)
        and COMMON.isdisjoint(each.option_strings)
    )
    return sorted(listed, key=lambda each: bool(each.option_strings))


def _shared(
    parser: argparse.ArgumentParser, texts_of: Callable[[argparse.ArgumentParser], list[str]]
) -> list[str]:
    """Return the texts that all actions below a parser have."""
    if not (actions := action_parsers(parser)):
        return texts_of(parser)
    first, *others = (_shared(each, texts_of) for each in actions.values())
    return [text for text in first if all(text in other for other in others)]


def _option_items(parser: argparse.ArgumentParser) -> list[str]:
    return [_item(each) for each in _arguments(parser) if each.option_strings]


def _exclusions(parser: argparse.ArgumentParser) -> list[str]:
    """Return a sentence for each group of options that exclude each other."""
    return [
        f"Give {'exactly' if is_required else 'at most'} one of {_names(group)}."
        for group, is_required in exclusive_groups(parser)
    ]


def _usage(parser: argparse.ArgumentParser, words: list[str]) -> str:
    """Return the usage line, or an empty string if it would only repeat the heading."""
    if parser.usage:
        return parser.usage
    needed = [
        f"{each.option_strings[0]} {_value(each)}" if each.option_strings else _value(each)
        for each in _arguments(parser)
        if each.required or not each.option_strings
    ]
    return " ".join(["kbroker", *words, *needed]) if needed else ""


def _options(
    parser: argparse.ArgumentParser, title: str, listed: dict[str, set[str]], explained: set[str]
) -> Iterator[str]:
    """Yield the list of a parser's arguments, and which of them exclude each other.

    Options that `serve` lists, or that fill several lines of an earlier section, are only named.
    """
    own = {
        item: each
        for each in _arguments(parser)
        if (item := _item(each)) not in explained and not OBVIOUS.fullmatch(item)
    }
    exclusions = [each for each in _exclusions(parser) if each not in explained]
    sentences = []
    for earlier, items in listed.items():
        same = [item for item in own if item in items]
        is_long = len(" ".join(same).split()) > REPEATED_WORDS_MAX
        if is_long or (same and earlier == "serve"):
            names = _names([*map(own.pop, same)])
            if (choice := f"Give exactly one of {names}.") in exclusions:
                exclusions.remove(choice)
                names = f"exactly one of {names}"
            sentences.append(f"As in {_link(earlier)}, it also takes {names}.")
    listed[title] = {item for item, each in own.items() if each.option_strings}
    if own:
        yield "\n".join(own)
    sentences += exclusions
    if sentences:
        yield _fill(" ".join(sentences))


def _link(title: str) -> str:
    return f"[`{title}`](#{title.replace(' ', '-')})"


def _names(options: list[argparse.Action]) -> str:
    *others, last = (f"`{next(iter(each.option_strings), each.metavar)}`" for each in options)
    return f"{', '.join(others)} and {last}" if others else last


def _item(argument: argparse.Action) -> str:
    """Render an argument as an item of a list. Raises ValueError if it has no help."""
    if not argument.help:
        raise ValueError(f"the argument {argument.option_strings or argument.dest} has no help")
    if argument.option_strings:
        first, *aliases = argument.option_strings
        spellings = [f"{first} {_value(argument)}".rstrip(), *aliases]
    else:
        spellings = [_metavar(argument)]
    names = ", ".join(f"`{each}`" for each in spellings)
    # The introduction explains how to write durations and times.
    text = (argument.help % vars(argument)).replace(f"; {DURATION_UNITS}", "")
    text = text.replace(f": {TIME_FORMS}", "").replace(TIME_FORMS, "a time")
    return _fill(f"- {names}: {_inline(text)}", "  ")


def _metavar(argument: argparse.Action) -> str:
    if argument.metavar:
        return str(argument.metavar)
    return "|".join(map(str, argument.choices or ())) or argument.dest.upper()


def _value(argument: argparse.Action) -> str:
    forms: dict[object, str] = {0: "", "?": "[{}]", "*": "[{}]...", "+": "{}..."}
    return forms.get(argument.nargs, "{}").format(_metavar(argument))


def _blocks(text: str, level: int) -> Iterator[str]:
    """Yield the Markdown of a description or an epilog in a section of this level."""
    for paragraph in filter(None, text.rstrip().split("\n\n")):
        first, _, rest = paragraph.partition("\n")
        if set(rest) == {"-"}:
            yield f"{'#' * (level + 1)} {first}"
        elif first.startswith("  "):
            yield _code(paragraph)
        elif rest.startswith("  "):
            yield _inline(first[0].upper() + first[1:])
            yield _code(rest)
        else:
            yield _fill(_inline(" ".join(paragraph.split())))


def _code(indented: str) -> str:
    language = "sh" if "kbroker " in indented else "text"
    return f"```{language}\n{textwrap.dedent(indented)}\n```"


def _inline(text: str) -> str:
    """Mark options and variables as code, link to pages, and escape what Markdown would take."""

    def marked(found: re.Match[str]) -> str:
        if found["link"]:
            return f"[{found['page']}]({found['link']})"
        if found["code"]:
            return f"`{found['code']}`"
        return found["span"] or f"\\{found['markup']}"

    return SPECIAL.sub(marked, text)


def _fill(text: str, indent: str = "") -> str:
    """Wrap a paragraph, but not inside a code span or before what would begin a list."""
    kept = re.sub(r"`[^`]+`| (?:[+-]|\d+[.)])(?= |$)", lambda it: it[0].replace(" ", "\0"), text)
    lines = textwrap.wrap(
        kept, WIDTH, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False
    )
    return "\n".join(lines).replace("\0", " ")
