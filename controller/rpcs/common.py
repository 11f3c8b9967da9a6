"""Conversions shared by the quorum's requests and responses.

The quorum has one partition of one topic, although the schemas allow more.
"""

from typing import TYPE_CHECKING, Final, Protocol

from kbroker.controller.raft.messages import Known, Refusal
from kbroker.controller.raft.voters import Endpoint, Endpoints, ReplicaKey, endpoint_of
from kbroker.controller.topic_names import CLUSTER_METADATA
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.message import ZERO_UUID

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from kbroker.wire.message import Blob

PARTITION: Final = 0
NOBODY: Final = -1


class _Topic[P](Protocol):
    """A topic entry in a request or response."""

    topic_name: str
    partitions: list[P]


class _Listener(Protocol):
    name: str
    host: str
    port: int


class _Node(Protocol):
    node_id: int
    host: str
    port: int


class _MakesNode[N](Protocol):
    def __call__(self, *, node_id: int, host: str, port: int) -> N: ...


class _MakesListener[N](Protocol):
    def __call__(self, *, name: str, host: str, port: int) -> N: ...


def partition_of[P](topics: Iterable[_Topic[P]]) -> P:
    """Return the metadata topic's partition entry.

    Raises RequestError (INVALID_REQUEST) unless there is exactly one.
    """
    return only(each.partitions for each in topics if each.topic_name == CLUSTER_METADATA)


def only[P](found: Iterable[Sequence[P]]) -> P:
    """Return the only item in the lists. Raises RequestError unless there is exactly one."""
    listed = [each for some in found for each in some]
    if len(listed) != 1:
        raise RequestError(ErrorCode.INVALID_REQUEST)
    return listed[0]


def directory_of(key: ReplicaKey) -> bytes:
    return key.directory_id or ZERO_UUID


def key_of(node_id: int, directory_id: bytes) -> ReplicaKey:
    return ReplicaKey(node_id, None if directory_id == ZERO_UUID else directory_id)


def voter_of(node_id: int, directory_id: bytes, local_id: int) -> ReplicaKey:
    """Return a request's target voter. The oldest versions omit it and mean this node."""
    return key_of(local_id if node_id == NOBODY else node_id, directory_id)


def endpoints_of(listeners: Iterable[_Listener]) -> Endpoints:
    return tuple((each.name, Endpoint(each.host, each.port)) for each in listeners)


def listeners_of[N](endpoints: Endpoints, make: _MakesListener[N]) -> list[N]:
    """Convert endpoints to listener entries. `make` is the request's own class for them."""
    return [make(name=name, host=where.host, port=where.port) for name, where in endpoints]


def node_endpoints[N](known: Known, listener: str, make: _MakesNode[N]) -> list[N]:
    """Return the leader's endpoint for `listener` as a list, which is empty if unknown."""
    endpoint = endpoint_of(known.endpoints, listener)
    if known.leader_id is None or endpoint is None:
        return []
    return [make(node_id=known.leader_id, host=endpoint.host, port=endpoint.port)]


def leader_id_of(known: Known) -> int:
    return NOBODY if known.leader_id is None else known.leader_id


def known_of(epoch: int, leader_id: int, nodes: Iterable[_Node], listener: str) -> Known:
    """Return the epoch and leader in a response that was received through `listener`."""
    if leader_id == NOBODY:
        return Known(epoch)
    endpoints = tuple(
        (listener, Endpoint(each.host, each.port)) for each in nodes if each.node_id == leader_id
    )
    return Known(epoch, leader_id, endpoints)


def bytes_of(records: Blob | None) -> bytes:
    """Return a received records field as bytes, empty if it is null."""
    if records is None:
        return b""
    assert isinstance(records, bytes | bytearray | memoryview)
    return bytes(records)


def code_of(refusal: Refusal) -> ErrorCode:
    return ErrorCode[refusal.value]


def refusal_of(code: int) -> Refusal:
    """Convert an error code to a Refusal. Raises RequestError if it is not a Raft error."""
    try:
        return Refusal(ErrorCode(code).name)
    except ValueError:
        raise RequestError(_known_code(code)) from None


def check(code: int) -> None:
    """Raise RequestError if a response's top-level error code is set."""
    if code != ErrorCode.NONE:
        raise RequestError(_known_code(code))


def _known_code(code: int) -> ErrorCode:
    try:
        return ErrorCode(code)
    except ValueError:
        return ErrorCode.UNKNOWN_SERVER_ERROR
