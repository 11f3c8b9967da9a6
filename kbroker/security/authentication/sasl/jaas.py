"""Parses JAAS configuration: the value of `sasl.jaas.config`, and files with named sections.

The syntax is that of Java's StreamTokenizer as Kafka's JaasConfig and the JDK's ConfigFile set it
up. The text holds passwords, so an error gives a position and never quotes it.
"""

import re
from dataclasses import dataclass, field
from typing import Final

_FLAGS: Final = ("required", "requisite", "sufficient", "optional")
_SKIPPED: Final = re.compile(r"(?:[\x00-\x20]|//[^\r\n]*|/\*.*?\*/)*", re.DOTALL)
_WORD: Final = re.compile(r"[A-Za-z_$*\xa0-\U0010ffff][\w$*.\xa0-\U0010ffff-]*")
_QUOTED: Final = re.compile(r"""(["'])((?:\\.|(?!\1)[^\\\r\n])*)\1""", re.DOTALL)
_ESCAPE: Final = re.compile(r"\\(?:([0-3][0-7]{2}|[0-7]{1,2})|(.))", re.DOTALL)
_CONTROL_CHARACTERS: Final = dict(zip("abfnrtv", "\a\b\f\n\r\t\v", strict=True))


class JaasError(ValueError):
    """The text is not valid JAAS configuration."""


@dataclass(frozen=True, slots=True)
class LoginModule:
    """One entry: the name of a Java class and its options."""

    name: str
    options: dict[str, str] = field(repr=False)

    def text(self) -> str:
        """Return the entry as a value for `sasl.jaas.config`."""
        options = "".join(
            f" {name if _WORD.fullmatch(name) else _quote(name)}={_quote(value)}"
            for name, value in self.options.items()
        )
        return f"{self.name} required{options};"


def parse_module(text: str) -> LoginModule:
    """Parse the value of `sasl.jaas.config`. Raises JaasError unless it is exactly one module."""
    scanner = _Scanner(text)
    module = _module(scanner)
    if not scanner.is_at_end:
        raise scanner.error("nothing after the first login module")
    return module


def parse_sections(text: str) -> dict[str, list[LoginModule]]:
    """Parse a JAAS file into the modules of each section. Raises JaasError if it is malformed."""
    scanner = _Scanner(text)
    sections: dict[str, list[LoginModule]] = {}
    while not scanner.is_at_end:
        name = scanner.text("the name of a section")
        if name in sections:
            raise scanner.error("each section only once")
        scanner.expect("{")
        modules = sections[name] = []
        while not scanner.take("}"):
            modules.append(_module(scanner))
        scanner.expect(";")
    return sections


def _module(scanner: _Scanner) -> LoginModule:
    name = scanner.text("the name of a login module")
    flag = "a control flag such as 'required'"
    if scanner.text(flag).lower() not in _FLAGS:
        raise scanner.error(flag)
    options = {}
    while not scanner.take(";"):
        option = scanner.text("an option or ';'")
        scanner.expect("=")
        options[option] = scanner.text("a word or a value in quotes")
    return LoginModule(name, options)


class _Scanner:
    """A position in the text, always past any blanks and comments."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._move_to(0)

    @property
    def is_at_end(self) -> bool:
        return self._position == len(self._text)

    def take(self, symbol: str) -> bool:
        is_next = self._text.startswith(symbol, self._position)
        if is_next:
            self._move_to(self._position + 1)
        return is_next

    def expect(self, symbol: str) -> None:
        if not self.take(symbol):
            raise self.error(f"'{symbol}'")

    def text(self, expected: str) -> str:
        if word := _WORD.match(self._text, self._position):
            self._move_to(word.end())
            return word[0]
        if quoted := _QUOTED.match(self._text, self._position):
            self._move_to(quoted.end())
            return _ESCAPE.sub(_unescape, quoted[2])
        raise self.error(expected)

    def error(self, expected: str) -> JaasError:
        lines = self._text[: self._position].split("\n")
        return JaasError(f"expected {expected} at line {len(lines)}, column {len(lines[-1]) + 1}")

    def _move_to(self, position: int) -> None:
        skipped = _SKIPPED.match(self._text, position)
        assert skipped is not None
        self._position = skipped.end()


def _unescape(match: re.Match[str]) -> str:
    octal, character = match.groups()
    return chr(int(octal, 8)) if octal else _CONTROL_CHARACTERS.get(character, character)


def _quote(text: str) -> str:
    escaped = re.sub(r'["\\\r\n]', lambda match: f"\\{ord(match[0]):03o}", text)
    return f'"{escaped}"'
