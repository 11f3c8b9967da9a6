"""Gives the batches of a Fetch response wrong checksums, as a damaged disk does.

Kafka sends stored batches without checking them, so only the client can notice. The records stay
intact, and a client that skips the check gets the right ones.
"""

from typing import TYPE_CHECKING, Final

from kbroker.storage.record.batch import ATTRIBUTES_AT, LOG_OVERHEAD
from kbroker.storage.record.legacy_batch import is_legacy

from .exchange import content_of

if TYPE_CHECKING:
    from kbroker.wire.messages.fetch import PartitionData

_LENGTH: Final = slice(8, LOG_OVERHEAD)


def damage(answer: PartitionData) -> None:
    if not answer.records:
        return
    records, at = bytearray(content_of(answer.records)), 0
    while at + ATTRIBUTES_AT <= len(records):
        # The checksum follows the length in formats 0 and 1, and precedes the attributes in 2.
        records[at + (LOG_OVERHEAD if is_legacy(records, at) else ATTRIBUTES_AT - 1)] ^= 1
        at += LOG_OVERHEAD + int.from_bytes(records[at : at + LOG_OVERHEAD][_LENGTH])
    answer.records = bytes(records)
