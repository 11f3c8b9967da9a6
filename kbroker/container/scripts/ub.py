"""`ub`, which takes the place of `cub` and `dub` in Confluent's later images."""

from typing import TYPE_CHECKING

from . import cub, dub

if TYPE_CHECKING:
    from collections.abc import Sequence


def run(words: Sequence[str]) -> int:
    return cub.run(words) if words and words[0] in cub.ACTIONS else dub.run(words)
