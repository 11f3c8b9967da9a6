"""The result of a decision: records and a response."""

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from kbroker.wire.message import Message


class Result[T](NamedTuple):
    """A decision's records, which have yet to be appended, and its response."""

    records: tuple[Message, ...]
    response: T
    # A new kraft.version for the quorum. It is written before the records.
    kraft_version: int | None = None
