"""Reads from the environment whether the registry validates new schemas by default."""

import os

from kbroker.common.inputs import UserError

VALIDATE_VARIABLE = "KBROKER_REGISTRY_VALIDATE_NEW_SCHEMAS"


def validates_new_schemas() -> bool:
    """Read the default of the config `validateNewSchemas`. Raises UserError."""
    value = os.environ.get(VALIDATE_VARIABLE, "").lower() or "true"
    if value not in ("true", "false"):
        raise UserError(f"{VALIDATE_VARIABLE} must be true or false.")
    return value == "true"
