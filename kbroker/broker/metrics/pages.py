"""Packs samples into pages, in turns, because a node may have hundreds of thousands.

A page is what can be rendered in one turn. It is bytes, so that it crosses to another process as
one copy, and gives the garbage collector nothing to walk.

A source yields bundles: the samples of one thing, such as a partition, read at one moment. Other
tasks run between two bundles, so a source iterates over copies. One that only counts things yields
an empty bundle for each.

A scrape has 6 series for each replica and 7 for each partition, which are thus not from one
instant.
"""

import marshal
from typing import TYPE_CHECKING, Final

from kbroker.turns.driver import Turns

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from .families import Sample

    type Bundles = Iterator[Sequence[Sample]]

# Samples and bundles together. A page ends with the bundle that reaches this.
PAGE_ITEMS: Final = 256


async def pages_of(bundles: Iterable[Sequence[Sample]]) -> list[bytes]:
    """Pack the samples of a source, in turns."""
    pages = []
    samples: list[Sample] = []
    items, turns = 0, Turns(ordinary=0)
    for bundle in bundles:
        samples += bundle
        items += 1 + len(bundle)
        if items >= PAGE_ITEMS:
            if samples:
                pages.append(page_of(samples))
            samples, items = [], 0
            await turns.step()
    return [*pages, page_of(samples)] if samples else pages


def page_of(samples: list[Sample]) -> bytes:
    return marshal.dumps(samples)


def samples_in(page: bytes) -> list[Sample]:
    samples: list[Sample] = marshal.loads(page)
    return samples
