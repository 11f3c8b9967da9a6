"""A schema registry with Confluent's REST API, whose state is the topic `_schemas`.

`api/` decides each request against `state.py`, and `store.py` writes and replays the records.
`formats/` parses, compares and decodes. This module itself imports none of their libraries.
"""

from __future__ import annotations

from kbroker.extras import why_missing
from kbroker.local.inputs import UserError

REGISTRY_URL_VARIABLE = "SCHEMA_REGISTRY_URL"


def require_registry(option: str) -> None:
    """Raise UserError, which names `option`, unless at least Avro can be served."""
    if (sentence := why_missing(option, "registry", "hypercorn", "starlette", "avro")) is not None:
        raise UserError(sentence)
