"""Renders the Java library's operations, results and start options.

Some files are generated whole. Others are written by hand around a marked region.
"""

import html
import re
import textwrap
from itertools import groupby
from pathlib import Path
from typing import TYPE_CHECKING

from model import Field, Type, camel_case, pascal_case

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from model import Model, Operation, Struct

PACKAGING = Path(__file__).resolve().parents[1]
SOURCES = "java/src/main/java/io/kbroker"
WIDTH = 120
REGION = re.compile(r"( *)(// Generated from here.*?\n).*?(\1// Generated up to here)", re.DOTALL)
IMPORTS = {
    "Duration": "java.time",
    "Arrays": "java.util",
    "List": "java.util",
    "Map": "java.util",
    "Consumer": "java.util.function",
}
# By kind: the primitive type, the reference type, and the method of Result that converts JSON.
SCALARS = {
    "string": ("String", "String", "string"),
    "int32": ("int", "Integer", "int32"),
    "int64": ("long", "Long", "int64"),
    "number": ("double", "Double", "number"),
    "boolean": ("boolean", "Boolean", "bool"),
    "duration": ("Duration", "Duration", "duration"),
    "bytes": ("byte[]", "byte[]", "bytes"),
    "any": ("Object", "Object", "any"),
}
OBJECTS = ("Map<?, ?>", "List<?>", "Record")  # which a key or value takes as JSON
KEYWORDS = {"class", "default", "final", "for", "import", "new", "return", "static", "wait"}
SPRINGS_OWN = {"nodes", "topics", "settings", "port"}  # @EmbeddedKafka has other names for these
NOT_CLASSES = {"Warnings", "NewRecord"}  # they are logged, and written by hand


def render(model: Model) -> dict[str, str]:
    """Return the texts by path under packaging/."""
    families = {
        name: list(operations)
        for name, operations in groupby(sorted(model.operations, key=_family), _family)
    }
    own = [line for each in families.pop("") for line in _operation(each, "")]
    waits = [line for each in families.pop("wait") for line in _wait(each)]
    files = {
        "Operations": _file(
            "The test operations on a broker or cluster. Any thread may call them.",
            "abstract class Operations extends Caller",
            ["Operations() {}", "", *map(_accessor, families), "", *own, *waits],
        ),
        **{pascal_case(name): _family_file(name, each) for name, each in families.items()},
        **_struct_files(model),
    }
    options = model.start_options
    extras = [each for each in options if each.name not in SPRINGS_OWN]
    (fault,) = (each for each in model.operations if each.path == "faults/add")
    record = [each for each in model.structs["NewRecord"].fields if each.name != "headers"]
    regions = {
        "Version": [f'static final String LIBRARY = "{model.version}";'],
        "Fault": _setters("Fault", fault.parameters),
        "NewRecord": _setters("NewRecord", record),
        "StartOptions": _setters("StartOptions", options),
        "junit/KBrokerTest": _attributes(options),
        "junit/Declaration": _transfers(options),
        "spring/EmbeddedKBroker": _attributes(extras),
        "spring/Attributes": _transfers(extras),
    }
    files |= {name: _filled(name, lines) for name, lines in regions.items()}
    pom = (PACKAGING / "java/pom.xml").read_text(encoding="utf-8")
    pom = re.sub(r"(?<=<version>)[^<]*", model.version, pom, count=1)
    return {f"{SOURCES}/{name}.java": text for name, text in files.items()} | {"java/pom.xml": pom}


def _family(operation: Operation) -> str:
    return operation.path.rpartition("/")[0]


def _accessor(family: str) -> str:
    name = pascal_case(family)
    head = f"public {name} {_name(family)}()"
    return "\n".join(
        _method(f"return the operations on the {family}", head, f"return new {name}(this);")
    )


def _family_file(family: str, operations: list[Operation]) -> str:
    name = pascal_case(family)
    lines = ["private final Caller kafka;", ""]
    lines += _method("", f"{name}(Caller kafka)", "this.kafka = kafka;")
    lines += [line for each in operations for line in _operation(each, "kafka.")]
    return _file(
        f"The operations of {{@code kafka.{_name(family)}()}}.", f"final class {name}", lines
    )


def _operation(operation: Operation, caller: str) -> Iterator[str]:
    """Yield a method with the required parameters, overloads for the others, and their class."""
    verb = operation.path.rpartition("/")[2]
    required = [each for each in operation.parameters if each.is_required]
    optional = [each for each in operation.parameters if not each.is_required]
    returned, conversion = _returned(operation, caller.rstrip(".") or "this")

    def overload(parameters: list[str], arguments: str) -> list[str]:
        call = f'{caller}call("{operation.path}", {arguments})'
        head = f"public {returned} {_name(verb)}({', '.join(parameters)})"
        if returned == "void":
            return _method(operation.summary, head, f"{call};")
        body = [f"var json = {call};", f"return {conversion.format('json')};"]
        return _method(operation.summary, head, *body)

    if operation.path == "faults/add":
        yield from overload(["Fault fault"], "fault")
        return
    declared = [_parameter(each) for each in required]
    yield from overload(declared, _arguments("Arguments.Required", required))
    if required and (last := required[-1]).type.kind == "list":
        arguments = _arguments("Arguments.Required", required[:-1])
        listed = f'{arguments}.set("{last.name}", Arrays.asList({_name(last.name)}))'
        yield from overload([*declared[:-1], _varargs(last)], listed)
    if optional and optional[0].name == "node":
        positional = [*required, optional[0]]
        arguments = _arguments("Arguments.Required", positional)
        yield from overload([_parameter(each) for each in positional], arguments)
    if any(each.name != "node" for each in optional):
        name = f"{pascal_case(verb)}Options"
        arguments = f"{_arguments(name, required)}.with(options)"
        yield from overload([*declared, f"Consumer<{name}> options"], arguments)
        yield from _block(
            f"The optional arguments of {{@code {_name(verb)}}}.",
            f"public static final class {name} extends Arguments<{name}>",
            [f"{name}() {{}}", "", *_setters(name, optional)],
        )


def _wait(operation: Operation) -> Iterator[str]:
    what = pascal_case(operation.path.removeprefix("wait/"))
    name = f"{what}Wait"
    required = [each for each in operation.parameters if each.is_required]
    optional = [each for each in operation.parameters if not each.is_required]
    returned, conversion = _returned(operation, "kafka")
    yield from _method(
        f"{operation.summary} End the chain with {{@code await()}}.",
        f"public {name} waitFor{what}({', '.join(map(_parameter, required))})",
        f"return {_arguments(name, required, 'this')};",
    )
    body = "run();" if returned == "void" else f"return {conversion.format('run()')};"
    yield from _block(
        f"The conditions of {{@code waitFor{what}}}.",
        f"public static final class {name} extends Wait<{name}>",
        [
            *_method("", f"{name}(Caller kafka)", f'super(kafka, "{operation.path}");'),
            *_setters(name, optional),
            *_method("wait, or throw WaitTimeoutException", f"public {returned} await()", body),
        ],
    )


def _returned(operation: Operation, caller: str) -> tuple[str, str]:
    """Return an operation's Java type, and the format of an expression that converts its JSON."""
    result = operation.result
    if result is None or result.name == "Warnings":
        return "void", "{}"
    kind, value = Type("struct", name=result.name), "{}"
    if _is_wrapper(result):
        kind, value = result.fields[0].type, f'{{}}.get("{result.fields[0].name}")'
    java, conversion = _type(kind), _converted(kind, value)
    if operation.path != "faults/get" and java in ("RuleState", "List<RuleState>"):
        return java.replace("State", ""), f"Rule.of({caller}, {conversion})"
    return java, conversion


def _is_wrapper(result: Struct) -> bool:
    others = [each.name for each in result.fields[1:]]  # warnings are logged
    return bool(result.fields) and result.fields[0].is_required and others in ([], ["warnings"])


def _struct_files(model: Model) -> dict[str, str]:
    wrappers = {o.result.name for o in model.operations if o.result and _is_wrapper(o.result)}
    parameters = [*model.start_options, *(p for o in model.operations for p in o.parameters)]
    inputs = {_innermost(each.type).name for each in parameters}
    return {
        name: (_input_file if name in inputs or _is_entry(struct) else _result_file)(struct)
        for name, struct in model.structs.items()
        if name not in wrappers | NOT_CLASSES
    }


def _innermost(kind: Type) -> Type:
    return _innermost(kind.item) if kind.item else kind


def _is_entry(struct: Struct) -> bool:
    """Return True for an alternative to NewRecord in `produce`."""
    return struct.name.startswith("New")


def _input_file(struct: Struct) -> str:
    name = struct.name
    required = [each for each in struct.fields if each.is_required]
    factory = f"public static {name} of({', '.join(map(_parameter, required))})"
    choices = [f"{x.name} is {' or '.join(x.type.choices)}" for x in required if x.type.choices]
    lines = [
        f"private {name}() {{}}",
        "",
        *_method("; ".join(choices), factory, f"return {_arguments(name, required)};"),
        *_setters(name, [each for each in struct.fields if not each.is_required]),
    ]
    interface = " implements NewEntry" if _is_entry(struct) else ""
    return _file(
        struct.description, f"final class {name} extends Arguments<{name}>{interface}", lines
    )


def _result_file(struct: Struct) -> str:
    names = "".join(f', "{each.name}"' for each in struct.fields) if struct.is_array else ""
    lines = _method("", f"{struct.name}(Object json)", f"super(json{names});")
    for field in struct.fields:
        is_optional = field.type.is_nullable or not field.is_required
        value = f'fields.get("{field.name}")'
        head = f"public {_type(field.type, is_boxed=is_optional)} {_name(field.name)}()"
        text = "may be null" if is_optional and field.type.item is None else ""
        body = f"return {_converted(field.type, value).replace('Result.', '')};"
        lines += _method(field.description or text, head, body)
        if field.type.kind == "bytes":
            head = f"public String {_name(field.name)}AsString()"
            lines += _method("decoded as UTF-8, or null", head, f"return text({value});")
    return _file(struct.description, f"final class {struct.name} extends Result", lines)


def _converted(kind: Type, value: str, depth: int = 0) -> str:
    inner = f"v{depth}"
    if kind.item is not None:
        return f"Result.{kind.kind}({value}, {inner} -> {_converted(kind.item, inner, depth + 1)})"
    if kind.kind == "struct":
        return f"Result.optional({value}, {kind.name}::new)"
    return f"Result.{SCALARS[kind.kind][2]}({value})"


def _type(kind: Type, *, is_boxed: bool = False) -> str:
    if kind.item is not None:
        item = _type(kind.item, is_boxed=True)
        return f"List<{item}>" if kind.kind == "list" else f"Map<String, {item}>"
    return kind.name or SCALARS[kind.kind][is_boxed]


def _parameter(field: Field) -> str:
    java = "Rule" if field.name == "rule" and field.type.kind == "int64" else _type(field.type)
    if java == "List<NewRecord>" and field.is_required:
        java = "List<? extends NewEntry>"
    return f"{java.replace('Double>', '? extends Number>')} {_name(field.name)}"


def _item_type(field: Field) -> str:
    return _type(_innermost(field.type))


def _varargs(field: Field) -> str:
    return re.sub(r"List<(?:\? extends )?(.*)>", r"\1...", _parameter(field))


def _arguments(name: str, fields: Iterable[Field], argument: str = "") -> str:
    sets = "".join(f'.set("{each.name}", {_name(each.name)})' for each in fields)
    return f"new {name}({argument}){sets}"


def _setters(owner: str, fields: Iterable[Field]) -> list[str]:
    lines = []
    for field in fields:
        name = _name(field.name)
        forms = {_parameter(field): name}
        if field.type.kind == "list" and (item := _item_type(field)) in ("int", "long"):
            # A literal such as 0 would not be converted to a Long.
            forms[f"{item}... {name}"] = f"Arrays.stream({name}).boxed().toList()"
        elif field.type.kind == "list":
            forms[_varargs(field)] = f"Arrays.asList({name})"
        elif field.type.kind == "bytes":
            forms[f"String {name}"] = name
        if field.type.takes_objects:
            forms |= {f"{each} {name}": f"Json.text({name})" for each in OBJECTS}
        for parameter, value in forms.items():
            head = f"public {owner} {name}({parameter})"
            lines += _method(_help(field), head, f'return set("{field.name}", {value});')
    return lines


def _help(field: Field) -> str:
    text = field.description
    if field.type.choices:
        text += f" ({' or '.join(field.type.choices)})"
    if field.default:
        text += f" (default: {field.default}{' s' if field.type.kind == 'duration' else ''})"
    return text


def _attribute(field: Field) -> tuple[str, str, str]:
    """Return an option's type in an annotation, its default, and the test that it is set."""
    match field.type.kind:
        case "list" | "map":
            return f"{_item_type(field)}[]", "{}", "{}.length > 0"
        case "string":
            return "String", '""', "!{}.isEmpty()"
        case "boolean":
            return "boolean", "false", "{}"
        case "int32" | "int64" | "number":
            return _type(field.type), "-1", "{} != -1"
    raise ValueError(f"An annotation cannot express the start option {field.name}.")


def _attributes(fields: Iterable[Field]) -> list[str]:
    lines = []
    for field in fields:
        java, default, _ = _attribute(field)
        form = ", each as KEY=VALUE" if field.type.kind == "map" else ""
        lines += _doc(field.description + form)
        lines += [f"{java} {_name(field.name)}() default {default};", ""]
    return lines


def _transfers(fields: Iterable[Field]) -> list[str]:
    lines = []
    for field in fields:
        value = f"annotation.{_name(field.name)}()"
        argument = f"pairs({value})" if field.type.kind == "map" else value
        lines += [f"if ({_attribute(field)[2].format(value)}) {{"]
        lines += [f"    options.{_name(field.name)}({argument});", "}"]
    return lines


def _name(name: str) -> str:
    return f"{name}Value" if name in KEYWORDS else camel_case(name)


def _doc(text: str) -> list[str]:
    if not text:
        return []
    text = html.escape(text, quote=False).replace("*/", "*&#47;")
    text = re.sub(r"`(.*?)`", r"\1", re.sub(r" as `\w+`", "", text))  # these are names in JSON
    text = text[0].upper() + text[1:].rstrip(".") + "."
    lines = textwrap.wrap(text, WIDTH - len("        /**  */"))
    return (
        [f"/** {lines[0]} */"] if len(lines) == 1 else ["/**", *(f" * {x}" for x in lines), " */"]
    )


def _method(doc: str, head: str, *statements: str) -> list[str]:
    """Return a method, on one line if it has one statement and that fits."""
    if len(statements) == 1 and len(line := f"{head} {{ {statements[0]} }}") <= WIDTH - 8:
        return [*_doc(doc), line, ""]
    if len(head) > WIDTH - 10:
        head = head.replace("(", "(\n        ", 1)
    return _block(doc, head, [_broken(each) for each in statements])


def _broken(statement: str) -> str:
    if len(statement) <= WIDTH - 12:
        return statement
    return re.sub(r"(?=\.(set|with)\()| (?=v0 ->)", "\n        ", statement)


def _block(doc: str, head: str, lines: list[str]) -> list[str]:
    return [*_doc(doc), f"{head} {{", _indented(lines, "    "), "}", ""]


def _indented(lines: list[str], margin: str) -> str:
    return textwrap.indent(re.sub(r"\n{3,}", "\n\n", "\n".join(lines)).strip("\n"), margin)


def _file(doc: str, head: str, lines: list[str]) -> str:
    body = "\n".join(_block(doc, f"public {head}", lines))
    code = re.sub(r"/\*\*.*?\*/", "", body, flags=re.DOTALL)
    used = [name for name in IMPORTS if re.search(rf"\b{name}\b", code)]
    imports = "".join(f"import {IMPORTS[name]}.{name};\n" for name in used)
    parts = [
        "// Generated by packaging/generator. Do not edit.\npackage io.kbroker;\n",
        imports,
        body,
    ]
    return "\n".join(filter(None, parts))


def _filled(name: str, lines: list[str]) -> str:
    text = (PACKAGING / SOURCES / f"{name}.java").read_text(encoding="utf-8")
    text, count = REGION.subn(lambda m: f"{m[1]}{m[2]}{_indented(lines, m[1])}\n{m[3]}", text)
    if count != 1:
        raise ValueError(f"{name}.java must have one region for generated code.")
    return text
