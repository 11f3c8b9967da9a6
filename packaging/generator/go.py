"""Renders the Go library's operations, options and types, exactly as gofmt would format them."""

import textwrap
from dataclasses import replace
from typing import TYPE_CHECKING

import shapes

if TYPE_CHECKING:
    from model import Field, Model, Operation, Struct, Type

_INITIALISMS = {
    "acl": "ACL", "acls": "ACLs", "api": "API", "apis": "APIs", "id": "ID", "ids": "IDs",
    "ip": "IP", "isr": "ISR", "url": "URL",
}  # fmt: skip
_PLAIN = {
    "string": "string", "int32": "int", "int64": "int64", "number": "float64", "boolean": "bool",
    "duration": "time.Duration", "bytes": "[]byte", "any": "any",
}  # fmt: skip
# Names that a parameter, or a type, cannot have.
_RESERVED = {"ctx", "default", "func", "map", "options", "range", "select", "time", "type", "var"}
_HANDWRITTEN = {"Broker", "Credentials", "Error", "Node", "Option", "Program", "Rule", "Values"}


def render(model: Model) -> dict[str, str]:
    go = _Renderer(model)
    operations = [each for family in shapes.families(model).items() for each in go.family(*family)]
    version = [
        "// Version is the version of this library, and the oldest kbroker that it works with.",
        f'const Version = "{model.version}"',
        "",
        f"const protocol = {model.protocol}",
    ]
    options = [*map(go.start_option, model.start_options), *go.operation_options()]
    return {
        "go/generated_operations.go": _file(operations),
        "go/generated_options.go": _file(options),
        "go/generated_types.go": _file([version, *map(go.struct, shapes.all_structs(model))]),
    }


class _Renderer:
    """Each public method returns the lines of one declaration, or a list of such."""

    def __init__(self, model: Model) -> None:
        self._model = model
        self._taken = _HANDWRITTEN | {_exported(each.name) for each in model.start_options}
        self._options: dict[str, tuple[Field, list[Operation]]] = {}
        for operation in model.operations:
            for field in shapes.optional(operation):
                self._options.setdefault(self._option_name(field), (field, []))[1].append(operation)

    def family(self, name: str, operations: list[Operation]) -> list[list[str]]:
        if not name:
            return [self._operation(each, "b *Broker", "b") for each in operations]
        kind = f"{_exported(name)}Operations"
        is_operation = any(each.path == name for each in self._model.operations)
        getter = kind if is_operation else _exported(name)
        declarations = [
            f"// {kind} are the operations under {name}/.",
            f"type {kind} struct{{ broker *Broker }}",
            "",
            f"// {getter} returns the operations under {name}/.",
            *_function(f"(b *Broker) {getter}() {kind}", f"return {kind}{{b}}"),
        ]
        methods = [self._operation(each, f"o {kind}", "o.broker") for each in operations]
        return [declarations, *methods]

    def start_option(self, field: Field) -> list[str]:
        name, kind = _exported(field.name), self._parameter_type(field)
        parameter, value = f"value {kind}", "value"
        if field.type.kind == "list":
            parameter, value = f"values ...{kind.removeprefix('[]')}", "values"
        elif field.default is False:
            parameter, value = "", "true"
        return [
            *_comment(f"{name} is an option of [Start] and [New]: {_about(field)}."),
            *_function(f"{name}({parameter}) Option", f'return option{{"{field.name}", {value}}}'),
        ]

    def operation_options(self) -> list[list[str]]:
        declarations = []
        for name, (field, operations) in sorted(self._options.items()):
            kinds = [_option_type(each) for each in operations]
            result = "\n\t".join(["interface {", *kinds]) + "\n}" if kinds[1:] else kinds[0]
            signature = f"{name}(value {self._parameter_type(field)}) {result}"
            body = f'return option{{"{field.name}", value}}'
            comment = f"// {name} sets the field {field.name} of an operation."
            declarations.append([comment, *_function(signature, body)])
        for operation in filter(shapes.optional, self._model.operations):
            kind, marker = _option_type(operation), f"of{_exported(operation.path)}()"
            comment = f"// {kind} is an option of {operation.path}."
            interface = [f"type {kind} interface {{", "\targument", f"\t{marker}", "}"]
            declarations.append([comment, *interface, "", f"func (option) {marker} {{}}"])
        return declarations

    def struct(self, struct: Struct) -> list[str]:
        name = self._struct_name(struct.name)
        names = _padded([_exported(each.name) for each in struct.fields])
        kinds = _padded([self._field_type(each) for each in struct.fields])
        # codec.go takes a struct without tags for an array.
        tags = [
            "" if struct.is_array else f'`json:"{f.name}{"" if f.is_required else ",omitempty"}"`'
            for f in struct.fields
        ]
        rows = ["\t" + " ".join(row).rstrip() for row in zip(names, kinds, tags, strict=True)]
        comment = _comment(f"{name} holds {_lowered(struct.description)}")
        return [*comment, f"type {name} struct {{", *rows, "}"]

    def _operation(self, operation: Operation, receiver: str, broker: str) -> list[str]:
        name = _exported(operation.path.rpartition("/")[2])
        given = [(_unexported(each), each) for each in shapes.required(operation)]
        parameters = [f"{word} {self._parameter_type(field)}" for word, field in given]
        arguments = "fields{" + ", ".join(f'"{f.name}": {word}' for word, f in given) + "}"
        comment = _comment(f"{name} runs {operation.path}: {_lowered(shapes.summary(operation))}")
        if options := shapes.optional(operation):
            parameters.append(f"options ...{_option_type(operation)}")
            arguments = f"with({arguments}, options)"
            comment += [f"//   - [{self._option_name(f)}]: {_about(f)}".rstrip() for f in options]
        call = f'(ctx, {broker}, "{operation.path}", {arguments}'
        kind, field = shapes.returned(operation)
        if shapes.creates_rule(operation):
            result, body = "(*Rule, error)", f"addRule{call})"
        elif kind is None:
            result, body = "error", f"run{call})"
        else:
            result, body = (
                f"({self._type(kind)}, error)",
                f'get[{self._type(kind)}]{call}, "{field}")',
            )
        listed = ", ".join(["ctx context.Context", *parameters])
        return [*comment, *_function(f"({receiver}) {name}({listed}) {result}", f"return {body}")]

    def _option_name(self, field: Field) -> str:
        """Name an option. Operations share it, unless their fields differ in type."""
        name = f"With{_exported(field.name)}"
        first = self._options.get(name, (field,))[0]
        is_same = self._parameter_type(first) == self._parameter_type(field)
        return name if is_same else name + field.type.kind.capitalize()

    def _parameter_type(self, field: Field) -> str:
        is_count = field.type.kind == "int64" and not field.name.endswith("offset")
        return "int" if is_count else self._type(field.type).removeprefix("*")

    def _field_type(self, field: Field) -> str:
        if field.is_required:
            return self._type(field.type)
        return self._type(replace(field.type, is_nullable=True))

    def _type(self, kind: Type) -> str:
        if kind.takes_objects:
            return "any"
        if kind.item is not None:
            item = replace(kind.item, is_nullable=False) if kind.item.name else kind.item
            return ("[]" if kind.kind == "list" else "map[string]") + self._type(item)
        name = self._struct_name(kind.name) if kind.kind == "struct" else _PLAIN[kind.kind]
        # Zero is a meaningful number, so only a pointer can say that there is none.
        return f"*{name}" if kind.is_nullable and name not in ("string", "[]byte", "any") else name

    def _struct_name(self, name: str) -> str:
        name = _INITIALISMS.get(name.lower(), name)
        return f"{name}Result" if name in self._taken else name


def _file(declarations: list[list[str]]) -> str:
    blocks = ["\n".join(each) for each in declarations]
    code = "".join(line for each in declarations for line in each if not line.startswith("//"))
    used = {"context": "context.Context", "time": "time.Duration"}
    imports = "".join(f'\t"{name}"\n' for name, use in used.items() if use in code)
    head = [shapes.NOTICE, "package kbroker", *([f"import (\n{imports})"] if imports else [])]
    return "\n\n".join([*head, *blocks]) + "\n"


def _function(signature: str, body: str) -> list[str]:
    return [f"func {signature} {{", f"\t{body}", "}"]


def _comment(text: str) -> list[str]:
    return [f"// {line}" for line in textwrap.wrap(" ".join(text.split()), 97)]


def _about(field: Field) -> str:
    choices = f" ({' or '.join(field.type.choices)})" if field.type.choices else ""
    return shapes.about(field) + choices


def _padded(words: list[str]) -> list[str]:
    return [word.ljust(max(map(len, words))) for word in words]


def _lowered(sentence: str) -> str:
    return sentence[:1].lower() + sentence[1:]


def _option_type(operation: Operation) -> str:
    # "StartOption" would suggest the function Start, which starts a new broker.
    name = "StartNode" if operation.path == "start" else _exported(operation.path)
    return f"{name}Option"


def _exported(name: str) -> str:
    words = name.replace("/", "_").split("_")
    return "".join(_INITIALISMS.get(word, word.capitalize()) for word in words)


def _unexported(field: Field) -> str:
    first, _, rest = shapes.positional_name(field).partition("_")
    name = first + _exported(rest)
    return f"{name}Value" if name in _RESERVED else name
