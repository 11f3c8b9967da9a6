"""The surroundings of the test that asks for a broker, and what the broker takes from them."""

import os
from contextlib import suppress
from typing import TYPE_CHECKING

from kbroker.harness.control.errors import InvalidArgument
from kbroker.harness.control.seed import seed_files
from kbroker.local.secure.registry import LOGIN_VARIABLE
from kbroker.services.registry.validation import VALIDATE_VARIABLE
from kbroker.testing.defaults import VARIABLES
from kbroker.testing.process import Surroundings, surroundings

if TYPE_CHECKING:
    from kbroker.testing.plans import Plan

    from .messages import Inputs


def surroundings_of(environment: dict[str, object] | None, directory: str | None) -> Surroundings:
    """Return the host's own surroundings, with those parts replaced. Raises InvalidArgument."""
    where = surroundings()
    if environment is not None:
        where = where._replace(environment=dict(map(_variable, environment.items())))
    if directory is not None:
        if not os.path.isabs(directory) or not os.path.isdir(directory):
            raise InvalidArgument(f"{directory!r} is not the absolute path of a directory.")
        where = where._replace(directory=directory)
    return where


def inputs_of(plan: Plan) -> Inputs:
    """List what a cache of test results must watch, because only the broker reads it."""
    of_registry = (LOGIN_VARIABLE, VALIDATE_VARIABLE) if plan.registry else ()
    return {
        "files": [] if plan.seed is None else seed_files(plan.seed),
        "variables": [*VARIABLES.values(), *of_registry],
        # Such files can name others, and a broker reads some of them only when a client connects.
        "is_complete": not plan.names_sources,
    }


def _variable(item: tuple[str, object]) -> tuple[str, str]:
    name, value = item
    if name and "=" not in name and isinstance(value, str):
        with suppress(UnicodeEncodeError):
            if b"\0" not in os.fsencode(name + value):
                return name, value
    raise InvalidArgument(f"environment: {name!r} has a name or a value that no variable can have.")
