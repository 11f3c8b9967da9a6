"""Words for the short names of steps, and for the placeholders of ids, names, addresses and times.

The JSON report and baselines keep the placeholders, since programs match them. Two placeholders
never get the same words, so values that differ still read differently.
"""

import re
from typing import TYPE_CHECKING

from kbroker.compat.compare import ABSENT, ANSWERED, CLOSED, FRAMES, GARBLED, NOTE, SILENT

from .circumstances import leaves

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.compat.tree import Tree

OUTCOMES = {
    ANSWERED: "a response",
    CLOSED: "the connection is closed",
    SILENT: "no response in time",
    GARBLED: "an unreadable response",
}
# These replace a whole value.
VALUES = {
    ABSENT: "no such entry",
    "HOST": "the broker's host",
    "PORT": "the broker's port",
    "NODE": "the broker's node id",
    "A NODE": "the id of any node",
    "CLUSTER": "the cluster's id",
    "JUST NOW": "the current time",
    "APPEND TIME": "the time of the append",
    "of the batch": "the batch's timestamp",
    "SOME": "any number from 0",
    "LEVEL": "any log level",
    "LEFT OUT": "not compared",
}
GENERATED = {
    "topic-id": "unknown topic id",
    "member": "member id",
    "producer": "producer id",
    "session": "session id",
    "directory": "directory id",
    "log-dir": "log directory",
}
# These may also be part of a text or a path. "other" marks a value that Kafka does not have.
PARTS: dict[str, Callable[[re.Match[str]], str]] = {
    r"\bother (?=id \d+ of -|[a-z-]+-\d)": lambda _: "another ",
    r"\bid (\d+) of -([\w-]*)": lambda m: (
        f"<id of topic {m[2]}, the {_ordinal(int(m[1]) + 1)} created>"
    ),
    rf"(?<![\w-])({'|'.join(GENERATED)})-(\d{{1,9}})\b": lambda m: (
        f"<{_ordinal(int(m[2]))} {GENERATED[m[1]]}>"
    ),
    r"\buuid-(\d{1,9})\b": lambda m: f"<{_ordinal(int(m[1]))} random UUID>",
    r"\bNOW([+-])(\d+)": lambda m: f"<start of the scenario {m[1]} {m[2]} ms>",
    r"\[CLOCK, CLOCK\+(\d+)\]": lambda m: f"[<a time>, <that time + {m[1]} ms>]",
    r"^PORT of (\d+)$": lambda m: f"<the port of node {m[1]}>",
    r'(?<=cluster id ")CLUSTER(?=")': lambda _: f"<{VALUES['CLUSTER']}>",
    r"@(?=-|2d)|(?<!\w)@(?!\w)": lambda _: "<run's prefix>",  # 2d is the hyphen in hex
}
# The timestamps with a special meaning in ListOffsets.
SPECIAL_TIMES = {
    -1: "latest",
    -2: "earliest",
    -3: "max timestamp",
    -4: "earliest local",
    -5: "latest tiered",
}


def readable_step(step: str, api: str, version: int, request: Tree) -> str:
    """Spell out a step's name, which abbreviates the values that its scenario varies.

    A word and a number, such as "isolation 2", become the one field of the request that has the
    word in its name and the number as its value.
    """
    numbers = {(name, str(value)) for name, value in leaves(request) if type(value) is int}

    def field(match: re.Match[str]) -> str:
        found = [
            name for name, value in numbers if match[1] in name.split("_") and value == match[2]
        ]
        return f"{found[0]}={match[2]}" if len(found) == 1 else match[0]

    def special_time(match: re.Match[str]) -> str:
        if ("timestamp", match[1]) not in numbers:
            return match[0]
        meaning = SPECIAL_TIMES.get(int(match[1]))
        return f", timestamp={match[1]}{f' ({meaning})' if meaning else ''}"

    text = re.sub(r"(?<!\S)([a-z]+) (-?\d+)(?!\S)", field, step)
    if api == "ListOffsets":
        text = re.sub(r"(?<=\d) (-\d)$", special_time, text)
    if text.startswith(f"v{version} ") and api not in (FRAMES, NOTE):
        return f"{api} v{version}: {text.partition(' ')[2]}"
    return text


def readable(value: Tree) -> Tree:
    """Return a part of a normalised response with words for its placeholders, also in keys."""
    if isinstance(value, dict):
        return {readable_text(key): readable(one) for key, one in value.items()}
    if isinstance(value, list):
        return [readable(one) for one in value]
    return readable_text(value) if isinstance(value, str) else value


def readable_outcome(response: Tree) -> Tree:
    """Return words for a step that has no decoded response, and any other response unchanged."""
    if not isinstance(response, str):
        return response
    word, colon, rest = response.partition(":")
    return f"<{OUTCOMES[word]}{colon}{rest}>" if word in OUTCOMES else response


def readable_path(path: str) -> str:
    """Return words for a field's path. Metadata's topics are in parts that share an error code."""
    if found := re.match(r"topics\[(\d+)\](\[0\]$|\[1\]\.)", path):
        path = f"topics, part {int(found[1]) + 1}: {path[found.end() :] or 'error_code'}"
    return readable_text(path) or "the whole response"


def readable_text(text: str) -> str:
    if text in VALUES:
        return f"<{VALUES[text]}>"
    for pattern, words in PARTS.items():
        text = re.sub(pattern, words, text)
    return text


def _ordinal(number: int) -> str:
    is_teen = 11 <= number % 100 <= 13
    return f"{number}{'th' if is_teen else {1: 'st', 2: 'nd', 3: 'rd'}.get(number % 10, 'th')}"
