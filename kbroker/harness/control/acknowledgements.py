"""Reads the acknowledgements in a ShareFetch or a ShareAcknowledge (KIP-932)."""

from itertools import groupby
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.harness.check.events import Verb
    from kbroker.wire.messages.share_acknowledge import ShareAcknowledgeRequest
    from kbroker.wire.messages.share_fetch import ShareFetchRequest

SHARE_APIS: Final = ("ShareFetch", "ShareAcknowledge")
# By AcknowledgeType. The type 0 only says that an offset has no record.
VERBS: Final[dict[int, Verb]] = {1: "accepted", 2: "released", 3: "rejected", 4: "renewed"}


class Acknowledgement(NamedTuple):
    where: tuple[bytes, int]  # a topic id and a partition
    offset: int
    end_offset: int
    verb: Verb


def ranges_in(request: ShareFetchRequest | ShareAcknowledgeRequest) -> Iterator[Acknowledgement]:
    """Yield each offset range with one acknowledgement type. Skip gaps and unknown types."""
    for topic in request.topics:
        for partition in topic.partitions:
            where = (topic.topic_id, partition.partition_index)
            for batch in partition.acknowledgement_batches:
                first, types = batch.first_offset, batch.acknowledge_types
                for kind, run in groupby(types):
                    end = first + len(list(run)) if types[1:] else batch.last_offset + 1
                    if kind in VERBS:
                        yield Acknowledgement(where, first, end, VERBS[kind])
                    first = end
