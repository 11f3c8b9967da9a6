"""Writes the shell commands with which a user can run a drill again."""

from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.system.commands import quote, quote_unprintable

if TYPE_CHECKING:
    from collections.abc import Sequence

    from .options import Options


def repeat_command(options: Options, name: str) -> str:
    """Return the command that runs only the drill or the scenario with this name."""
    is_left_out = options.is_command_in_file or options.named_services
    command = [] if is_left_out else ["--", *options.command]
    return shell_text([*options.repeat, "--only", name, *command])


def history_command(options: Options, names: Sequence[str]) -> str:
    """Return the command that runs these scenarios in order, all against the same brokers."""
    # A second job would take the later scenarios to another start.
    alone = replace(options, repeat=[*options.repeat, *["--jobs", "1"] * (options.jobs > 1)])
    return repeat_command(alone, ",".join(names))


def shell_text(words: Sequence[str]) -> str:
    return " ".join(map(_quoted, words))


def _quoted(word: str) -> str:
    """Quote a word for a shell with printable characters only, since reports escape all others."""
    return quote(word) if word.isprintable() else quote_unprintable(word)
