"""The result of a decision: records and a response."""

from __future__ import annotations

from typing import TYPE_CHECKING, Generic, NamedTuple, TypeVar

if TYPE_CHECKING:
    from kbroker.wire.message import Message

T_co = TypeVar("T_co", covariant=True)


class Result(NamedTuple, Generic[T_co]):
    """A decision's records, which have yet to be appended, and its response."""

    records: tuple[Message, ...]
    response: T_co
    # A new kraft.version for the quorum. It is written before the records.
    kraft_version: int | None = None
