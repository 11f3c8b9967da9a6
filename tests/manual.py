"""Reads the manual and the source files, for the tests that compare the two."""

import argparse
import os
import re
import shlex
import textwrap
from functools import cache
from pathlib import Path

from kbroker.cli import COMMANDS, parser_of

ROOT = Path(__file__).resolve().parents[1]
DOCS = ROOT / "docs"
TOP = ("kbroker", "wire", "storage", "controller", "compat", "tests", "packaging", "docs", ".ci")
LINKED = ("compat", "controller", "storage", "wire")  # a checkout may lack their links in kbroker/
NOT_SOURCE = {"__pycache__", "node_modules", "target"}
PRODUCT = ("kbroker/", "wire/", "storage/", "controller/", "compat/", "packaging/")
FENCED = re.compile(r"^ *```(\w*)\n(.*?)^ *```$", re.DOTALL | re.MULTILINE)
# `packaging/reference.py --check` compares these with the code.
GENERATED = {"docs/cli.md", "docs/configuration.md", "docs/apis.md"}
WORDS = ("one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten")
NUMBERS = {word: number for number, word in enumerate(WORDS, 1)}
NUMBERS |= {"fifteen": 15, "twenty": 20, "thirty": 30, "sixty": 60}
SECONDS = {"ms": 0.001, "s": 1, "second": 1, "minute": 60, "hour": 3600, "day": 86400}
NUMBER = rf"\d[\d,]*(?:\.\d+)?|{'|'.join(NUMBERS)}"
REWORDED = (
    "The product is not at fault: the test does not recognize the manual's wording. "
    "Make either the page's wording or the test's pattern follow the other."
)


@cache
def files():
    """Return the repository's files, relative to its root. A copy without git has them too."""
    found = [path.name for path in ROOT.iterdir() if path.is_file()]
    for top in (*TOP, ".github"):
        for folder, folders, names in os.walk(ROOT / top):
            folders[:] = set(folders) - NOT_SOURCE
            found += [Path(folder, name).relative_to(ROOT).as_posix() for name in names]
    return found


@cache
def source(*prefixes, suffix=""):
    """Return the text of all files whose paths begin with a prefix, except pages and pictures."""
    names = (name for name in files() if name.startswith(prefixes) and name.endswith(suffix))
    texts = ((ROOT / name).read_bytes() for name in names if not name.endswith(".md"))
    return "\n".join(text.decode(errors="replace") for text in texts if b"\0" not in text)


@cache
def pages():
    """Return the text of each page of the manual, by its path."""
    names = (name for name in sorted(files()) if name.endswith(".md"))
    starts = ("README.md", "docs/", "packaging/")
    return {name: (ROOT / name).read_text("utf-8") for name in names if name.startswith(starts)}


@cache
def user_pages():
    """Return the pages that are not generated, and not listed as being for contributors."""
    listed = pages()["docs/README.md"].partition("\n## Contributors\n")[2]
    left_out = GENERATED | {f"docs/{name}" for name in re.findall(r"\]\(([^)#]+)", listed)}
    assert "docs/internals/architecture.md" in left_out
    return {name: text for name, text in pages().items() if name not in left_out}


def blocks(text, *languages):
    """Return the contents of the fenced blocks in these languages."""
    return [textwrap.dedent(code) for kind, code in FENCED.findall(text) if kind in languages]


def prose(text):
    """Return a page without its fenced blocks."""
    return FENCED.sub("", text)


@cache
def spans(text):
    """Return the inline code of a page, each span in one line."""
    found = re.findall(r"`([^`]+)`", prose(text))
    return [" ".join(span.replace("\\|", "|").split()) for span in found]


@cache
def script_lines(text):
    """Return the lines of a page's scripts and YAML, and those that follow a prompt."""
    scripts = "".join(blocks(text, "sh", "yaml")).replace("\\\n", " ")
    shown = "".join(blocks(text, "console", "text", "")).replace("\\\n", " ")
    return [*scripts.splitlines(), *re.findall(r"^\$ (.*)", shown, re.MULTILINE)]


def number(text):
    """Return the value of a match of NUMBER."""
    return NUMBERS.get(text) or float(text.replace(",", ""))


def found_in(some_pages, pattern):
    """Return (page, match) for each match in the pages. Fails if there is none."""
    found = [
        (page, each) for page, text in some_pages.items() for each in re.findall(pattern, text)
    ]
    assert found, f"Nothing matches {pattern}. {REWORDED}"
    return found


def shell_words(line):
    """Split a command into words, up to its first operator, redirection or comment."""
    quoted = r"""'[^']*'|"(?:\\.|[^"\\])*"|\$\{\{.*?\}\}|\$\([^)]*\)"""
    command = re.match(rf"(?:{quoted}|(?! \d>| #)[^|&;<>)'\"])*", line)[0]
    return shlex.split(re.sub(r"\$\{\{.*?\}\}|\$\([^)]*\)", "$VALUE", command))


@cache
def parsers():
    return {name: parser_of(name) for name in COMMANDS}


@cache
def commands():
    """Return the parser of each command that has no subcommands, by its words."""
    return dict(each for name, parser in parsers().items() for each in _leaves(parser, (name,)))


def _leaves(parser, words):
    choices = [each for each in parser._actions if isinstance(each, argparse._SubParsersAction)]
    if not choices:
        yield words, parser
    for choice in choices:
        for word, inner in choice.choices.items():
            yield from _leaves(inner, (*words, word))
