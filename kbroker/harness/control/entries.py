"""The entries that `produce` and a `--seed` file write: records, gaps, transactions, batches."""

from typing import NamedTuple

from kbroker.client.record_json.forms import GivenRecord

from .batches import Batch


class Gap(NamedTuple):
    """Offsets without records."""

    offsets: int
    partition: int


class Transaction(NamedTuple):
    """Records that are committed or aborted together.

    If there are no records, the commit or abort marker is written to `partition`.
    """

    is_committed: bool
    records: list[GivenRecord]
    partition: int
    # The entries with one name are parts of one transaction, all but the last of which stay open.
    name: str = ""
    stays_open: bool = False


type Entry = GivenRecord | Gap | Transaction | Batch
