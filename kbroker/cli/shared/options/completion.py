"""Shell completion, by argcomplete (the extra `completion`).

The shell runs `kbroker` for each completion, with the line in its environment.
"""

import os
from typing import TYPE_CHECKING, Final

from kbroker.common.extras import why_missing
from kbroker.common.inputs import UserError

from .arguments import Parser, add_action, add_actions

if TYPE_CHECKING:
    import argparse
    from collections.abc import Callable, Mapping

SHELLS: Final = ("bash", "zsh", "fish")


def print_script(words: list[str]) -> None:
    """Print the code with which a shell completes `kbroker`. Raises UserError."""
    if len(words) != 1 or words[0] not in SHELLS:
        raise UserError(f"--completion needs the name of a shell: {', '.join(SHELLS)}.")
    _require_library()
    from argcomplete.shell_integration import shellcode

    print(shellcode(["kbroker"], shell=words[0]))


def complete(
    commands: Mapping[str, str], add_arguments: Callable[[str, argparse.ArgumentParser], None]
) -> None:
    """Give the shell the completions of its line, and end the process. Raises UserError."""
    _require_library()
    from argcomplete.finders import CompletionFinder

    parser = Parser(prog="kbroker")
    parser.add_argument("--version", action="store_true", help="print the version")
    parser.add_argument("--completion", choices=SHELLS, help="print the code for a shell")
    actions = add_actions(parser, "command_name")
    typed = os.environ.get("COMP_LINE", "").split()
    for name, help_text in commands.items():
        action = add_action(actions, name, help_text)
        if name in typed:  # importing all commands would take several times as long
            add_arguments(name, action)
    CompletionFinder()(parser)


def _require_library() -> None:
    if (sentence := why_missing("Shell completion", "completion", "argcomplete")) is not None:
        raise UserError(sentence)
