"""Reads the --seed file, which holds the input records of a drill."""

from typing import TYPE_CHECKING

from kbroker.harness.control.seed import read_seed

from .ids import mark_placeholders

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.harness.control.seed import Seed


def drill_seed(
    paths: str | Sequence[str] | None, encode: Callable[[Seed], Seed] | None, *, is_service: bool
) -> Seed:
    """Read the --seed files of input records. Raises UserError if one is not valid.

    With `is_service`, placeholders such as `{{id}}` are kept and JSON is not yet encoded with its
    schema, since fresh ids are filled in each time the records are written.
    """
    if not is_service:
        return read_seed(paths, encode)
    return read_seed(paths, encode and (lambda seed: seed), mark_placeholders)
