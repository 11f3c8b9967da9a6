"""Parses .proto text by the grammar of Confluent's registry, which is laxer than protoc's.

Names may contain hyphens, options need no definition, and numbers and names may repeat.
"""

import re
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final, NoReturn

from kbroker.services.registry.budget import spend

from .tree import NUMBER_MAX, Block, Field, Method, Option, Word, check_map_key, qualified

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .tree import Span, Value

DEPTH_MAX: Final = 100
NAME_LENGTH_MAX: Final = 1000  # of a package, and of a type's name within it
WORD: Final = re.compile(r"(?:[A-Za-z0-9_.-]|(?<=[0-9][eE])\+)++")
_TOKEN: Final = re.compile(
    r"(?:[ \t\r\n]++|//[^\n]*+|/\*.*?\*/)*+"
    rf"""({WORD.pattern}|"(?:[^"\\]|\\.)*+"|'(?:[^'\\]|\\.)*+'|.|\Z)""",
    re.DOTALL,
)
_ESCAPE: Final = re.compile(r"\\(?:[xX]([0-9a-fA-F]{1,2})|([0-7]{1,3})|(.))", re.DOTALL)
_CONTROLS: Final = dict(zip("abfnrtv", "\a\b\f\n\r\t\v", strict=True))
# These look like options, but are parts of a field, and are printed after its options.
_LAST: Final = {("default", False): 1, ("json_name", False): 2}
_MIXED_OPTION_NAME: Final = (
    "an option's name has an extension after a field, as in (x).y.(z). "
    "Write (x) = { y { [z]: ... } }."
)
_NESTED: Final = {
    "file": ("message", "enum", "extend", "service"),
    "message": ("message", "enum", "extend", "oneof"),
}


def parse_file(text: str, *, is_stored: bool) -> Block:
    """Parse a file, or raise ValueError. Only a stored file may have an edition."""
    return _Parser(text, is_stored).file()


class _Parser:
    def __init__(self, text: str, is_stored: bool) -> None:
        self._text = text
        self._is_stored = is_stored
        self._tokens = _TOKEN.finditer(text)
        self._match = next(self._tokens)
        self._next: str = self._match[1]
        self._depth = 0
        self._scope = ""
        self._file = Block("file")

    def file(self) -> Block:
        file = self._file
        while self._accept(";"):
            pass
        if self._next == "edition" and not self._is_stored:
            self._fail("proto2 or proto3, since editions are not supported")
        if (keyword := self._next) in ("syntax", "edition"):
            self._take()
            self._expect("=")
            file.syntax = self._string()
            if keyword == "syntax" and file.syntax not in ("proto2", "proto3"):
                raise ValueError(f"the syntax '{file.syntax:.40}' is unknown.")
            self._expect(";")
        while self._next:
            if not file.name and self._accept("package"):
                file.name = self._word()
                self._check_name(file.name)
                self._expect(";")
            elif self._accept("import"):
                modifier = self._take() if self._next in ("public", "weak") else ""
                file.imports.append((modifier, self._string()))
                self._expect(";")
            else:
                self._declaration(file, 0)
        return file

    def _body(self, block: Block) -> Block:
        self._expect("{")
        outer, self._scope = self._scope, qualified(self._scope, block.name)
        self._check_name(self._scope)
        spend(len(self._scope) // 512)
        messages = 0
        with self._nested():
            while not self._accept("}"):
                is_message = self._next == "message"
                self._declaration(block, messages)
                messages += is_message
        self._scope = outer
        return block

    def _declaration(self, block: Block, messages_before: int) -> None:
        if self._accept(";"):
            return
        if self._next in _NESTED.get(block.kind, ()):
            block.blocks.append(self._body(Block(self._take(), self._word())))
        elif block.kind not in ("extend", "group") and self._accept("option"):
            block.options.append(self._option())
            self._expect(";")
        elif block.kind in ("message", "enum") and self._accept("reserved"):
            block.reserved.append(self._spans(allow_names=True))
            self._expect(";")
        elif block.kind == "message" and self._accept("extensions"):
            block.extensions.append((self._spans(allow_names=False), self._options()))
            self._expect(";")
        elif block.kind == "service":
            block.methods.append(self._method())
        elif block.kind == "enum":
            block.fields.append(Field(*self._numbered_name(), options=self._options()))
            self._expect(";")
        elif block.kind in ("message", "oneof", "group", "extend"):
            self._field(block, messages_before)
        else:
            self._fail("a declaration")

    def _field(self, block: Block, messages_before: int) -> None:
        label = key_type = ""
        syntax = self._file.syntax or "proto2"
        if block.kind != "oneof" and self._next in ("optional", "required", "repeated"):
            if self._next == "required" and syntax == "proto3":
                self._fail("a label of proto3")
            label = self._take()
        elif block.kind != "oneof" and syntax == "proto2" and self._next != "map":
            self._fail("optional, required or repeated")
        type_name = self._word()
        if type_name == "map":
            if label:
                raise ValueError("a map cannot have a label.")
            self._expect("<")
            check_map_key(key_type := self._word())
            self._expect(",")
            type_name = self._word()
            self._expect(">")
        name, number = self._numbered_name()
        if type_name == "group" and not key_type and block.kind in ("message", "oneof"):
            block.blocks.append(self._body(Block("group", name, label=label, number=number)))
            return
        options = sorted(self._options(), key=lambda o: _LAST.get((o.name, o.is_custom), 0))
        self._expect(";")
        block.fields.append(
            Field(name, number, type_name, label, options, key_type, messages_before)
        )

    def _numbered_name(self) -> tuple[str, int]:
        name = self._word()
        self._expect("=")
        return name, self._integer()

    def _method(self) -> Method:
        self._expect("rpc")
        method = Method(self._word(), [], [], [])
        for is_response in (False, True):
            if is_response:
                self._expect("returns")
            self._expect("(")
            method.streams.append(self._accept("stream"))
            method.types.append(self._word())
            self._expect(")")
        if self._next == "{":
            method.options = self._body(Block("rpc")).options
        else:
            self._expect(";")
        return method

    def _spans(self, *, allow_names: bool) -> list[Span]:
        spans: list[Span] = []
        while not spans or self._accept(","):
            if allow_names and self._is_at_string():
                spans.append(self._string())
            elif self._file.syntax.isdigit() and self._next.isidentifier():  # as editions write it
                spans.append(self._take())
            else:
                start = self._integer()
                if self._accept("to"):
                    spans.append((start, NUMBER_MAX if self._accept("max") else self._integer()))
                else:
                    spans.append(start)
        return spans

    def _options(self) -> list[Option]:
        options = []
        if self._accept("["):
            while not self._accept("]"):
                options.append(self._option())
                if self._next != "]":
                    self._expect(",")
        return options

    def _option(self) -> Option:
        is_custom = self._accept("(")
        name, path = self._word(), list[str]()
        if is_custom:
            self._expect(")")
            while self._next.startswith("."):
                word = self._take()
                path += filter(None, word.split("."))
                if word.endswith("."):
                    if word != ".":
                        self._file.tolerated = _MIXED_OPTION_NAME
                    self._expect("(")
                    path.append(f"({self._word()})")
                    self._expect(")")
                if len(path) > DEPTH_MAX:
                    raise ValueError("it is nested too deeply.")
        self._expect("=")
        return Option(name, self._value(), is_custom, tuple(path))

    def _value(self) -> Value:
        if self._accept("{"):
            with self._nested():
                return self._entries()
        if self._accept("["):
            values = []
            with self._nested():
                while not self._accept("]"):
                    values.append(self._value())
                    if self._next != "]":
                        self._expect(",")
            return values
        return self._string() if self._is_at_string() else Word(self._word())

    def _entries(self) -> dict[str, Value]:
        entries: dict[str, Value] = {}
        while not self._accept("}"):
            if self._accept("["):
                parts = [self._word()]
                while self._accept("/"):  # the type URL of an Any
                    parts.append(self._word())
                key = f"[{'/'.join(parts)}]"
                self._expect("]")
            else:
                key = self._word()
            if self._next != "{":
                self._expect(":")
            value = self._value()
            if key not in entries:
                entries[key] = value
            else:
                earlier = entries[key]
                values: list[Value] = earlier if isinstance(earlier, list) else [earlier]
                entries[key] = values
                values += value if isinstance(value, list) else [value]
            if self._next in (",", ";"):
                self._take()
        return entries

    def _is_at_string(self) -> bool:
        return len(self._next) > 1 and self._next[0] in "\"'"

    def _string(self) -> str:
        if not self._is_at_string():
            self._fail("a string")
        parts = []
        while self._is_at_string():
            parts.append(_ESCAPE.sub(_unescape, self._take()[1:-1]))
        return "".join(parts)

    def _integer(self) -> int:
        if re.fullmatch(r"-?[0-9]{1,20}|-?0[xX][0-9a-fA-F]{1,20}", self._next):
            number = int(self._next, 16 if "x" in self._next.lower() else 10)
            if -(2**31) <= number < 2**31:
                self._take()
                return number
        self._fail("an integer of 32 bits")

    def _word(self) -> str:
        if not WORD.match(self._next):
            self._fail("a name")
        return self._take()

    def _take(self) -> str:
        spend(1)
        taken = self._next
        self._match = next(self._tokens)
        self._next = self._match[1]
        return taken

    def _accept(self, token: str) -> bool:
        return self._next == token and bool(self._take())

    def _expect(self, token: str) -> None:
        if not self._accept(token):
            self._fail(f"'{token}'")

    @contextmanager
    def _nested(self) -> Iterator[None]:
        self._depth += 1
        if self._depth > DEPTH_MAX:
            raise ValueError("it is nested too deeply.")
        yield
        self._depth -= 1

    def _check_name(self, name: str) -> None:
        """Bound the cost of looking up types in a scope."""
        if not self._is_stored and (len(name) > NAME_LENGTH_MAX or name.count(".") > DEPTH_MAX):
            raise ValueError(
                f"a name has more than {NAME_LENGTH_MAX} characters or {DEPTH_MAX} dots."
            )

    def _fail(self, expected: str) -> NoReturn:
        at = self._match.start(1)
        line, column = self._text.count("\n", 0, at) + 1, at - self._text.rfind("\n", 0, at)
        found = f"'{self._next:.40}'" if self._next else "the end"
        raise ValueError(f"line {line}:{column}: expected {expected}, but found {found}.")


def _unescape(match: re.Match[str]) -> str:
    hexadecimal, octal, other = match.groups()
    if other:
        return _CONTROLS.get(other, other)
    return chr(int(hexadecimal, 16) if hexadecimal else int(octal, 8))
