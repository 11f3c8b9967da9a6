"""Prints a syntax tree in the layout of Confluent's canonical text, which lookups compare."""

from typing import TYPE_CHECKING, Final

from kbroker.services.registry.budget import spend
from kbroker.services.registry.schema import SCHEMA_BYTES_MAX

from .tree import NUMBER_MAX, Word

if TYPE_CHECKING:
    from collections.abc import Iterable

    from .tree import Block, Field, Method, Option, Span, Value

# Indentation and full names make a text grow.
PRINTED_LENGTH_MAX: Final = 4 * SCHEMA_BYTES_MAX
_ESCAPES: Final = {
    ord(character): f"\\{letter}"
    for character, letter in zip("\a\b\f\n\r\t\v\\'\"", "abfnrtv\\'\"", strict=True)
}


def file_text(file: Block) -> str:
    """Print a file. Raises ValueError if the text exceeds PRINTED_LENGTH_MAX."""
    keyword = "edition" if file.syntax.isdigit() else "syntax"
    head = f'{keyword} = "{file.syntax}";\n' if file.syntax else ""
    if file.name:
        head += f"package {file.name};\n"
    imports = [f"import {_quoted(path)};" for kind, path in file.imports if not kind]
    imports += [
        f"import public {_quoted(path)};" for kind, path in file.imports if kind == "public"
    ]
    sections = (
        imports,
        _option_lines(file.options),
        _blocks(file, "message", "enum"),
        _blocks(file, "extend"),
        _blocks(file, "service"),
    )
    return head + "".join(f"\n{_lines(each, '')}" for each in sections if each)


def value_text(value: Value) -> str:
    spend(1)
    if isinstance(value, dict):
        spend(0, sum(map(len, value)))
        return "{\n" + _listed([f"{key}: {value_text(each)}" for key, each in value.items()]) + "}"
    if isinstance(value, list):
        return "[\n" + _listed([value_text(each) for each in value]) + "]"
    spend(len(value) // 16, len(value))
    return value if isinstance(value, Word) else _quoted(value)


def _blocks(parent: Block, *kinds: str) -> list[str]:
    return [_block(each) for kind in kinds for each in parent.children(kind)]


def _block(block: Block) -> str:
    head = f"{block.kind} {block.name}"
    if block.kind == "group":
        head = f"{block.label} {head} = {block.number}".lstrip()
    sections = [
        [f"reserved {_spans(each)};" for each in block.reserved],
        _option_lines(block.options),
        [_field(each) for each in block.fields],
        _blocks(block, "oneof"),
        _blocks(block, "group"),
        [f"extensions {_spans(spans)}{_bracketed(opts)};" for spans, opts in block.extensions],
        _blocks(block, "extend"),
        _blocks(block, "message", "enum"),
        [_method(each) for each in block.methods],
    ]
    if block.kind == "enum":
        sections = [[line for each in sections for line in each]]
    return head + " {" + "".join(f"\n{_lines(each)}" for each in sections if each) + "}"


def _field(field: Field) -> str:
    kind = f"map<{field.key_type}, {field.type}>" if field.key_type else field.type
    words = " ".join(filter(None, (field.label, kind, field.name)))
    return f"{words} = {field.number}{_bracketed(field.options)};"


def _method(method: Method) -> str:
    request, response = (
        f"stream {name}" if is_stream else name
        for name, is_stream in zip(method.types, method.streams, strict=True)
    )
    body = " {\n" + _lines(_option_lines(method.options)) + "}" if method.options else ""
    return f"rpc {method.name} ({request}) returns ({response}){body};"


def _spans(spans: list[Span]) -> str:
    return ", ".join(map(_span, spans))


def _span(span: Span) -> str:
    if isinstance(span, tuple):
        return f"{span[0]} to {span[1] if span[1] < NUMBER_MAX else 'max'}"
    return _quoted(span) if isinstance(span, str) else str(span)


def _option_lines(options: list[Option]) -> list[str]:
    return [f"option {_option(each)};" for each in options]


def _option(option: Option) -> str:
    name = ".".join((f"({option.name})" if option.is_custom else option.name, *option.path))
    spend(1 + len(option.path) // 16, len(name))
    if isinstance(option.value, list) and len(option.value) == 1:
        return f"{name} = [{value_text(option.value[0])}]"
    return f"{name} = {value_text(option.value)}"


def _bracketed(options: list[Option]) -> str:
    texts = [_option(each) for each in options]
    if len(texts) > 1:
        return f" [\n{_listed(texts)}]"
    return f" [{texts[0]}]" if texts else ""


def _listed(items: list[str]) -> str:
    return _lines([",\n".join(items)]) if items else ""


def _lines(items: Iterable[str], indent: str = "  ") -> str:
    text = "\n".join(items)
    if len(text) > PRINTED_LENGTH_MAX:
        raise ValueError(f"its canonical text exceeds {PRINTED_LENGTH_MAX} characters.")
    lines = text.count("\n")
    spend(2 + lines // 32 + len(text) // 256, lines * len(indent))
    return indent + text.replace("\n", f"\n{indent}") + "\n"


def _quoted(text: str) -> str:
    return f'"{text.translate(_ESCAPES)}"'
