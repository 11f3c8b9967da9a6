"""Finds the stored versions that count as the same schema as a given one."""

from contextlib import suppress
from typing import TYPE_CHECKING

from kbroker.services.registry.contracts import VERSION_PROPERTY, property_of, with_version
from kbroker.services.registry.formats import parse
from kbroker.services.registry.schema import AVRO, PROTOBUF
from kbroker.services.registry.spelling import avro_structure, is_respelt, outline, own_structure

if TYPE_CHECKING:
    from kbroker.services.registry.schema import Schema
    from kbroker.services.registry.state import Version

    from .call import Call


def sharing_id(call: Call, schema: Schema, context: str) -> list[Version]:
    """List the versions whose id a canonical schema gets in a context, the best first."""
    state = call.state
    found = state.guids.get(schema.guid(), {}).values()
    same = [each for each in found if each.context == context and each.schema == schema]
    if not state.outlines or schema.metadata or schema.rule_set:
        return same
    # Earlier releases stored other spellings, and gave all spellings of a schema one id.
    # The canonical text may lack some of what they kept of the request's text.
    outlines = {outline(schema)}
    with suppress(ValueError):  # the text has comments, which Avro's parser allows
        outlines.add(outline(schema._replace(text=call.body.get("schema") or schema.text)))
    return same + [
        each
        for key in sorted(outlines)
        for each in state.outlines.get(key, {}).values()
        if each.context == context and each not in same
        if not each.schema.metadata and not each.schema.rule_set
        if is_respelt(schema.in_context(context), each.resolvable(), state.resolve)
    ]


def find_version(call: Call, schema: Schema, versions: list[Version]) -> Version | None:
    """Find a canonical schema among versions of one subject."""
    if not versions:
        return None
    state, context = call.state, versions[0].context
    for shared in sharing_id(call, schema, context):
        if same := [each for each in versions if each.id == shared.id]:
            return same[-1]
    structure = None
    for each in reversed(versions):
        if each.schema.type != schema.type or not _has_same_contract(schema, each):
            continue
        # A schema that a client builds from a generated class has no references.
        if schema.references not in ((), each.schema.references):
            continue
        if schema.text == each.schema.text:
            return each
        if schema.type == PROTOBUF and _differ_in_option_dots(call, schema, each):
            return each
        if schema.type == AVRO:
            structure = structure or avro_structure(
                schema.in_context(context), state.resolve, own_structure
            )
            if structure == avro_structure(each.resolvable(), state.resolve, state.structure):
                return each
    return None


def _differ_in_option_dots(call: Call, schema: Schema, version: Version) -> bool:
    """Return True if only a dot before an option's name differs, as between Java's clients."""
    if schema.text.replace("(.", "(") != version.schema.text.replace("(.", "("):
        return False
    stored = version.resolvable()
    given = parse(stored._replace(text=schema.text), call.state.resolve)
    return given.normalized() == parse(stored, call.state.resolve).normalized()


def _has_same_contract(schema: Schema, version: Version) -> bool:
    given, stored = schema.metadata, version.schema.metadata
    wanted, number = property_of(given, VERSION_PROPERTY), property_of(stored, VERSION_PROPERTY)
    if (wanted is None) != (number is None) and wanted in (None, str(version.number)):
        given, stored = with_version(given, None), with_version(stored, None)
    return given == stored and schema.rule_set == version.schema.rule_set
