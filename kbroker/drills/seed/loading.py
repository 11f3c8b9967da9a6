"""Reads the file of --seed."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.harness.control.seed import read_seed

from .ids import mark_placeholders

if TYPE_CHECKING:
    from collections.abc import Callable

    from kbroker.harness.control.seed import Seed


def drill_seed(
    path: str | None, encode: Callable[[Seed], Seed] | None, *, is_service: bool
) -> Seed:
    """Read the seed file. Raises UserError if it is not valid.

    For a service, the placeholders are kept and JSON is not yet encoded, since each copy of the
    seed gets its own ids first.
    """
    if not is_service:
        return read_seed(path, encode)
    return read_seed(path, encode and (lambda seed: seed), mark_placeholders)
