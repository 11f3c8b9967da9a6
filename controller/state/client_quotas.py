"""Decides AlterClientQuotas. Source: ClientQuotaControlManager."""

import math
from typing import TYPE_CHECKING, Final

from kbroker.common.security.hosts import parse_quota_address
from kbroker.controller.quota_entities import (
    CLIENT_KEYS,
    CONNECTION_CREATION_RATE,
    CONSUMER_BYTE_RATE,
    ENTITY_TYPES,
    IP,
    PRODUCER_BYTE_RATE,
)
from kbroker.turns.steps import converted
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.alter_client_quotas import (
    AlterClientQuotasRequest,
    AlterClientQuotasResponse,
    AlterClientQuotasResponseEntityData,
    AlterClientQuotasResponseEntryData,
    OpData,
)
from kbroker.wire.records import client_quota_record

from .assignments import RECORDS_A_REQUEST_MAX, TOO_MANY_RECORDS
from .result import Result

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.controller.context import DecisionContext
    from kbroker.controller.image.plain_records import KeptRecords
    from kbroker.turns.steps import Steps
    from kbroker.wire.message import Message

type Entity = tuple[tuple[str, str | None], ...]

# Keys whose values are whole numbers: the largest value, and the name of its type in messages.
_WHOLE: Final = {
    PRODUCER_BYTE_RATE: (float(1 << 63), "a LONG"),
    CONSUMER_BYTE_RATE: (float(1 << 63), "a LONG"),
    CONNECTION_CREATION_RATE: (float((1 << 31) - 1), "an INT"),
}
_FRACTION_MAX: Final = 1e-6


def decide_alter_client_quotas(
    context: DecisionContext, request: AlterClientQuotasRequest
) -> Steps[Result[AlterClientQuotasResponse]]:
    """Apply all changes of an entity or none. Raises RequestError if there are too many."""
    records: list[Message] = []
    problems: dict[Entity, str | None] = {}
    for entry in request.entries:
        yield
        entity = tuple(
            sorted({each.entity_type: each.entity_name for each in entry.entity}.items())
        )
        if entity in problems or len({op.key for op in entry.ops}) < len(entry.ops):
            parts = ", ".join(f"{kind}={'null' if name is None else name}" for kind, name in entity)
            problems[entity] = f"Ignoring duplicate entity ClientQuotaEntity(entries={{{parts}}})"
            continue
        found = (_value_problem(entity, op) for op in entry.ops)
        problems[entity] = _entity_problem(entity) or next(filter(None, found), None)
        if problems[entity] is None:
            records += _changes(entity, entry.ops, context.image.kept)
    if len(records) > RECORDS_A_REQUEST_MAX:
        raise RequestError(ErrorCode.POLICY_VIOLATION, TOO_MANY_RECORDS)
    entries = yield from converted(problems.items(), lambda each: _result(*each))
    return Result(
        () if request.validate_only else tuple(records), AlterClientQuotasResponse(entries=entries)
    )


def _result(entity: Entity, problem: str | None) -> AlterClientQuotasResponseEntryData:
    return AlterClientQuotasResponseEntryData(
        error_code=ErrorCode.NONE if problem is None else ErrorCode.INVALID_REQUEST,
        error_message=problem,
        entity=[
            AlterClientQuotasResponseEntityData(entity_type=kind, entity_name=name)
            for kind, name in entity
        ],
    )


def _entity_problem(entity: Entity) -> str | None:
    if not entity:
        return "Invalid empty client quota entity"
    for kind, name in entity:
        if kind not in ENTITY_TYPES:
            return f"Unhandled client quota entity type: {kind}"
        if name == "":
            return f"Empty {kind} not supported"
    names = dict(entity)
    if IP in names and len(names) > 1:
        # Kafka's message lacks the space.
        return (
            "Invalid quota entity combination, IP entity shouldnot be combined with User or "
            "ClientId"
        )
    address = names.get(IP)
    if address is not None and parse_quota_address(address) is None:
        return f"{address} is not a valid IP or resolvable host."
    return None


def _value_problem(entity: Entity, op: OpData) -> str | None:
    if op.remove:
        return None
    if op.key not in ((CONNECTION_CREATION_RATE,) if IP in dict(entity) else CLIENT_KEYS):
        return f"Invalid configuration key {op.key}"
    if not math.isfinite(op.value):
        return f"Quota {op.key} must be a finite number"
    if op.value <= 0:
        return f"Quota {op.key} must be greater than 0"
    if op.key in _WHOLE:
        largest, type_name = _WHOLE[op.key]
        if op.value > largest:
            return f"Proposed value for {op.key} is too large for {type_name}."
        if op.value % 1 > _FRACTION_MAX:
            return f"{op.key} cannot be a fractional value."
    return None


def _changes(entity: Entity, ops: list[OpData], kept: KeptRecords) -> Iterable[Message]:
    """Yield a record for each operation that changes something."""
    parts = [
        client_quota_record.EntityData(entity_type=kind, entity_name=name) for kind, name in entity
    ]
    # Kafka describes this key before producer_byte_rate if both are set at once, and otherwise
    # in the order in which they were set.
    for op in sorted(ops, key=lambda op: op.key != "request_percentage"):
        current = kept.quotas.get((entity, op.key))
        if op.remove:
            if current is not None:
                yield client_quota_record.ClientQuotaRecord(entity=parts, key=op.key, remove=True)
        elif current is None or current.value != op.value:
            yield client_quota_record.ClientQuotaRecord(entity=parts, key=op.key, value=op.value)
