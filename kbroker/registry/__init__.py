"""A schema registry with Confluent's REST API, whose state is the topic `_schemas`.

`api/` decides each request against `state.py`, and `store.py` writes and replays the records.
`formats/` parses, compares and decodes. This module itself imports none of their libraries.
"""

from __future__ import annotations

from importlib.util import find_spec

from kbroker.local.inputs import UserError

REGISTRY_URL_VARIABLE = "SCHEMA_REGISTRY_URL"
NEEDS_EXTRA = "needs the extra registry. Install it: pip install 'kbroker[registry]'."


def require_registry(option: str) -> None:
    """Raise UserError, which names `option`, unless at least Avro can be served."""
    if not all(map(find_spec, ("hypercorn", "starlette", "avro"))):
        raise UserError(f"{option} {NEEDS_EXTRA}")
