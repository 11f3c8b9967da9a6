"""The story of a failed test as its file stores it: a timeline of text, within fixed limits."""

from typing import Any, Final, NamedTuple

from kbroker.common.text import printable

ROWS_MAX: Final = 1000
SAMPLES_MAX: Final = 8  # records that a row shows
TEXT_MAX: Final = 1000
SHORT_TEXT_MAX: Final = 256
NUMBER_MAX: Final = 2**63 - 1
KINDS: Final = ("test", "broker", "write", "read", "commit", "group", "admin", "error")


class Row(NamedTuple):
    first_ms: int  # since the first row
    last_ms: int
    kind: str
    who: str
    text: str
    times: int
    samples: list[str]
    topic: str | None
    partition: int | None
    offset: int | None
    group: str | None
    is_routine: bool = False  # a lookup, a first fetch or a resolved error


class Story(NamedTuple):
    rows: list[Row]
    warnings: list[str]  # about what is missing
    absent_nodes: list[tuple[int, str]]  # each with its state
    start: int = 0  # the number of rows from before the test


NO_STORY: Final = Story([], ["The kbroker that wrote this file kept no timeline."], [])


def checked_story(fields: Any) -> Story:
    """Return the story with short, printable texts. Raises ValueError or TypeError."""
    given = Story(*fields)
    rows, warnings, nodes = (_list(each, ROWS_MAX) for each in given[:3])
    return Story(
        [_checked_row(Row(*each)) for each in rows],
        [_text(each, TEXT_MAX) for each in warnings],
        [(_number(node), _text(state)) for node, state in nodes],
        min(_number(given.start), len(rows)),
    )


def shortened(text: str, characters_max: int) -> str:
    return text if len(text) <= characters_max else f"{text[: characters_max - 3]}..."


def _checked_row(row: Row) -> Row:
    if row.kind not in KINDS or type(row.is_routine) is not bool:
        raise ValueError("its timeline has an unknown kind of row")
    return Row(
        _number(row.first_ms),
        _number(row.last_ms),
        row.kind,
        _text(row.who),
        _text(row.text, TEXT_MAX),
        _number(row.times),
        [_text(each, TEXT_MAX) for each in _list(row.samples, SAMPLES_MAX)],
        None if row.topic is None else _text(row.topic),
        None if row.partition is None else _number(row.partition),
        None if row.offset is None else _number(row.offset),
        None if row.group is None else _text(row.group),
        row.is_routine,
    )


def _list(value: object, items_max: int) -> list[Any]:
    if not isinstance(value, list) or len(value) > items_max:
        raise ValueError(f"a part of its timeline is not a list of up to {items_max:,} items")
    return value


def _text(value: object, characters_max: int = SHORT_TEXT_MAX) -> str:
    if not isinstance(value, str):
        raise ValueError("its timeline has an invalid text")
    return shortened(printable(value[: characters_max + 1]), characters_max)


def _number(value: object) -> int:
    if type(value) is not int or not 0 <= value <= NUMBER_MAX:
        raise ValueError("its timeline has an invalid number")
    return value
