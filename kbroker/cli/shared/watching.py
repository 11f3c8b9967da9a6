"""Prints a report in sections, once or repeatedly until Ctrl-C."""

from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from kbroker.common.inputs import UserError

from .options.arguments import seconds
from .streams.output import (
    Column,
    escape_controls,
    is_terminal,
    json_line,
    print_heading,
    print_table,
    rich_table,
    table_lines,
)
from .streams.terminal import can_redraw, console
from .times import now_ms, time_text

if TYPE_CHECKING:
    import argparse
    from collections.abc import Awaitable, Callable, Mapping, Sequence

    from rich.console import RenderableType

    from .streams.output import Json


WATCH_S: Final = 2.0
WATCH_S_MIN: Final = 0.1


class Section(NamedTuple):
    """A table in a report. Without a title, it continues the previous section."""

    title: str | None
    columns: Sequence[Column]
    rows: Sequence[Mapping[str, Json]]


class Report(NamedTuple):
    """A report in two forms: `sections` for people, and `shape` as JSON."""

    sections: Sequence[Section]
    shape: Json


def add_watch(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--watch",
        metavar="SECONDS",
        nargs="?",
        type=seconds,
        const=WATCH_S,
        help=f"refresh until Ctrl-C (default: every {WATCH_S:.0f} s)",
    )


def check_watch(every_s: float | None) -> None:
    """Raise UserError if the --watch interval is too short."""
    if every_s is not None and every_s < WATCH_S_MIN:
        raise UserError(f"--watch {every_s}: the minimum is {WATCH_S_MIN}.")


def print_sections(sections: Sequence[Section]) -> None:
    for position, section in enumerate(sections):
        if section.title is not None:
            if position:
                print()
            print_heading(section.title)
        if section.rows:
            print_table(section.columns, section.rows)


async def watch(look: Callable[[], Awaitable[Report]], every_s: float, *, as_json: bool) -> None:
    """Show reports repeatedly: in place if the terminal can, otherwise one after another."""
    if as_json:
        while True:
            report = await look()
            print(json_line({"time": time_text(now_ms()), "report": report.shape}), flush=True)
            await trio.sleep(every_s)
    elif not can_redraw():
        while True:
            report = await look()
            lines = [time_text(now_ms())]
            for section in report.sections:
                lines += [section.title] if section.title is not None else []
                lines += table_lines(section.columns, section.rows) if section.rows else []
            print(
                "\n".join(map(escape_controls, lines) if is_terminal() else lines),
                end="\n\n",
                flush=True,
            )
            await trio.sleep(every_s)
    else:
        from rich.live import Live

        with Live(console=console(), auto_refresh=False) as live:
            while True:
                report = await look()
                live.update(_picture(report.sections, every_s), refresh=True)
                await trio.sleep(every_s)


def _picture(sections: Sequence[Section], every_s: float) -> RenderableType:
    from rich.console import Group
    from rich.text import Text

    parts: list[RenderableType] = [
        Text(f"{time_text(now_ms())}, refreshed every {every_s:g} s, Ctrl-C stops", style="dim")
    ]
    for section in sections:
        if section.title is not None:
            parts += [Text(), Text(escape_controls(section.title), style="bold")]
        if section.rows:
            parts.append(rich_table(section.columns, section.rows))
    return Group(*parts)
