"""Recognizes a schema in another spelling than the stored one."""

import hashlib
import json
import re
from typing import TYPE_CHECKING, Any, Final, cast

from .budget import within
from .errors import InvalidSchema
from .formats import imports_of, parse
from .schema import AVRO, PROTOBUF

if TYPE_CHECKING:
    from collections.abc import Callable

    from .formats import Resolve
    from .formats.protobuf.schema import ProtobufSchema
    from .schema import Fields, Schema

type Structure = tuple[str, dict[str, str]]  # digests of the root and of each named type

_PRIMITIVES: Final = ("null", "boolean", "int", "long", "float", "double", "bytes", "string")
_NAMED: Final = ("record", "error", "enum", "fixed")


def outline(schema: Schema) -> bytes:
    """Hash what all spellings of a valid schema share, without the parser of its format."""
    content: object
    if schema.type == PROTOBUF:
        names = re.findall(r"^message (\w+)", schema.text, re.MULTILINE)
        content = sorted(names)
    elif schema.type == AVRO:
        definitions: Fields = {}
        content = _flattened(json.loads(schema.text), "", definitions), definitions
    else:
        content = json.loads(schema.text)
    identity = json.dumps([schema.type, content, sorted(schema.references)], sort_keys=True)
    return hashlib.sha256(identity.encode()).digest()


def is_respelt(one: Schema, other: Schema, resolve: Resolve) -> bool:
    """Tell whether a schema differs only in spelling from a stored one with its outline."""
    if one.type != PROTOBUF:
        return True
    # What an earlier release stored is not charged to the request, or it could block the
    # registration of others. Each parse has its own budget, and that bounds the comparison too.
    with within(None):
        try:
            first, second = parse(one, resolve), parse(other, resolve)
        except InvalidSchema:
            return False
        return cast("ProtobufSchema", first).is_respelling_of(cast("ProtobufSchema", second))


def avro_structure(schema: Schema, resolve: Resolve, read: Callable[[str], Structure]) -> Structure:
    """Describe an Avro schema the same way whether its named types are inline or referenced.

    `read` does what `own_structure` does, and can keep the results.
    """
    root, own = read(schema.text)
    if not schema.references:
        return root, own
    definitions: dict[str, str] = {}
    for _, text in imports_of(schema, resolve):
        definitions |= read(text)[1]
    return root, definitions | own


def own_structure(text: str) -> Structure:
    def digest(node: object) -> str:
        return _digest(json.dumps(node, sort_keys=True))

    definitions: Fields = {}
    root = _flattened(json.loads(text), "", definitions)
    return digest(root), {name: digest(each) for name, each in definitions.items()}


def _flattened(node: Any, namespace: str, definitions: Fields) -> Any:
    """Replace each named Avro type with its `_key`, and move it to `definitions`."""
    if isinstance(node, str):
        return node if node in _PRIMITIVES else _key(node, namespace)
    if isinstance(node, list):
        return [_flattened(each, namespace, definitions) for each in node]
    if len(node) == 1:
        return _flattened(node["type"], namespace, definitions)
    node, kind = dict(node), node["type"]
    if kind in ("array", "map"):
        key = "items" if kind == "array" else "values"
        node[key] = _flattened(node[key], namespace, definitions)
    if kind not in _NAMED:
        return node
    own, name = node.pop("namespace", None), node.pop("name")
    name = _key(name, namespace if own is None else _digest(str(own)))
    if kind in ("record", "error"):
        inner = name.rpartition(".")[0]
        node["fields"] = [
            each | {"type": _flattened(each["type"], inner, definitions)} for each in node["fields"]
        ]
    definitions[name] = node
    return name


def _key(name: str, namespace_digest: str) -> str:
    """Return a full name with the digest of its namespace, which may be long, in its place."""
    own, dot, simple = name.rpartition(".")
    return f"{_digest(own) if dot else namespace_digest}.{simple}"


def _digest(text: str) -> str:
    return text and hashlib.sha256(text.encode(errors="surrogatepass")).hexdigest()
