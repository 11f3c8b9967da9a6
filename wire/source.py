"""A function's source text while it is generated, and the names that it may use."""

import struct
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from kbroker.turns.steps import ENTRIES_A_STEP

if TYPE_CHECKING:
    from collections.abc import Iterator


class Source:
    """Lines with an indent, fresh variable names, and the globals the text refers to."""

    def __init__(self, in_steps: bool = False) -> None:
        """Start an empty text. With `in_steps`, it becomes a generator: see `step`."""
        self.in_steps = in_steps
        self.lines: list[str] = []
        self.names: dict[str, object] = {}
        self.indent = 0
        self._fresh = 0

    def line(self, text: str) -> None:
        self.lines.append("    " * self.indent + text)

    def first_step(self) -> None:
        """Begin the function as a generator, if it is to run in steps."""
        if self.in_steps:
            self.line("yield")
            self.line("elements = 0")

    def step(self) -> None:
        """Count an array element, and let the caller pause after each ENTRIES_A_STEP of them."""
        if self.in_steps:
            self.line(f"if (elements := elements + 1) == {ENTRIES_A_STEP}:")
            self.line("    yield elements")
            self.line("    elements = 0")

    @contextmanager
    def block(self) -> Iterator[None]:
        self.indent += 1
        yield
        self.indent -= 1

    def fresh(self, letter: str) -> str:
        self._fresh += 1
        return f"{letter}{self._fresh}"

    def name(self, name: str, value: object) -> str:
        known = self.names.setdefault(name, value)
        assert known is value, name
        return name

    def struct(self, method: str, form: str) -> str:
        """Return a global name for a Struct's bound `pack` or `unpack_from`."""
        name = f"{method}_{form[1:].replace('?', 'bool')}"
        if name not in self.names:
            self.names[name] = getattr(struct.Struct(form), method)
        return name

    @property
    def text(self) -> str:
        return "\n".join(self.lines) + "\n"

    def function(self, name: str, filename: str) -> Any:
        """Compile the text and return the function that it defines."""
        scope = dict(self.names)
        exec(compile(self.text, filename, "exec"), scope)
        return scope[name]
