"""A schema registry with Confluent's REST API, whose state is the topic `_schemas`.

`api/` decides each request against `state.py`, and `store.py` writes and replays the records.
`formats/` parses, compares, decodes and encodes. This module imports none of their libraries.
One encoder serves seeds, commands, operations and the console.
"""

from typing import TYPE_CHECKING

from kbroker.common.extras import why_missing
from kbroker.common.inputs import UserError
from kbroker.controller.topic_names import SCHEMAS_TOPIC as SCHEMAS_TOPIC

if TYPE_CHECKING:
    from kbroker.harness.control.seed import Seed

REGISTRY_URL_VARIABLE = "SCHEMA_REGISTRY_URL"


def encode_seed(seed: Seed) -> Seed:
    """Do what `read_seed` needs for schemas, with the libraries imported only now."""
    require_registry("A seed with schemas")
    from . import seeding

    return seeding.encode_seed(seed)


def require_registry(option: str) -> None:
    """Raise UserError, which names `option`, unless at least Avro can be served."""
    if (sentence := why_missing(option, "registry", "hypercorn", "starlette")) is not None:
        raise UserError(sentence)
