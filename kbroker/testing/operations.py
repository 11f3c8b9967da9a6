"""The typed methods of `kafka` and `kafka_cluster`. The hub's operations do the work."""

import warnings
from collections.abc import Coroutine, Iterable, Mapping
from datetime import date, time
from decimal import Decimal
from functools import partial
from types import NoneType
from typing import Any
from uuid import UUID

from kbroker.harness.control.errors import ControlError, ControlWarning, InvalidArgument

from .admin import Acls, Configs, Features, Quotas, Users
from .arguments import Duration, Topics, given, suggesting, topic_texts
from .faults import Faults
from .remote import Remote
from .results import (
    Chaos,
    Finding,
    Group,
    Record,
    Request,
    Status,
    group_from,
    record_from,
    status_from,
)
from .waits import Waits, wait_blocking, wait_in_thread

_SCALARS = (str, bytes, int, float, NoneType)


class Clock:
    """The brokers' clock. The clients' clocks and the timestamps of new records do not move."""

    def __init__(self, remote: Remote) -> None:
        self._remote = remote

    @suggesting
    def advance(self, seconds: Duration) -> None:
        """Advance by a timedelta or by seconds, and wait until the work that became due is done.

        Existing records become older, and a record that is written afterwards starts at age zero.
        As in Kafka, retention deletes a segment when its newest record is old enough.

        If a node has just stopped, this first waits until other nodes lead its partitions and have
        loaded its groups and transactions. A node that is down or cut off catches up at the next
        advance, but a partition without any running replica does not age.

        A member's session ages only if its connection to the coordinator has closed. A restart, a
        move of the coordinator or a fault also closes the connections of live members, so after
        those this waits up to 10 seconds for each member's next heartbeat.
        """
        self._remote.call("clock.advance", given(locals()))


class Expiry:
    """Lets one kind of timeout pass at once. Each method returns how many things have expired."""

    def __init__(self, remote: Remote) -> None:
        self._remote = remote

    @suggesting
    def records(self, topic: str) -> int:
        """Let retention delete all records that a topic has now, and count their offsets."""
        return self._count("records", given(locals()))

    @suggesting
    def producers(self, topic: str) -> int:
        """Make each partition of a topic forget the producers that have no open transaction."""
        return self._count("producers", given(locals()))

    def transactions(self) -> int:
        """Abort all open transactions, as after their transaction.timeout.ms."""
        return self._count("transactions", {})

    def transactional_ids(self) -> int:
        """Forget all transactional ids. Open transactions time out first."""
        return self._count("transactional_ids", {})

    def offsets(self) -> int:
        """Forget the offsets of all topics that no member of their group subscribes to."""
        return self._count("offsets", {})

    @suggesting
    def rebalance(self, group: str) -> int:
        """End a group's rebalance as after its timeout, without the members that it waits for."""
        return self._count("rebalance", given(locals()))

    @suggesting
    def locks(self, group: str) -> int:
        """Release the records that a share group has locked, and return their number."""
        return self._count("locks", given(locals()))

    def connections(self) -> int:
        """Close the connections that have no request, except those on which members heartbeat."""
        return self._count("connections", {})

    def fetch_sessions(self) -> int:
        """Evict the fetch sessions of consumers."""
        return self._count("fetch_sessions", {})

    def _count(self, name: str, arguments: dict[str, Any]) -> int:
        return int(self._remote.call(f"expire.{name}", arguments)["count"])


class Operations:
    """What a test can do with a broker or a cluster.

    Each method raises InvalidArgument for wrong arguments, and ControlError if it fails otherwise.
    InvalidArgument means that nothing has changed. Durations are seconds or a timedelta. All
    methods but those of `async_wait` block, and any thread may call them.
    """

    __slots__ = ("_connected", "_registry_url")

    def __init__(self, remote: Remote | None) -> None:
        self._connected = remote
        self._registry_url: str | None = None

    @property
    def _remote(self) -> Remote:
        if self._connected is None:
            raise ControlError("This broker was not started by kbroker.testing.")
        return self._connected

    @property
    def registry_url(self) -> str:
        """The URL of the schema registry that `registry=True` starts."""
        if self._registry_url is None:
            raise ControlError("There is no schema registry. Start the broker with registry=True.")
        return self._registry_url

    @property
    def faults(self) -> Faults:
        return Faults(self._remote)

    @property
    def configs(self) -> Configs:
        return Configs(self._remote)

    @property
    def acls(self) -> Acls:
        return Acls(self._remote)

    @property
    def users(self) -> Users:
        return Users(self._remote)

    @property
    def quotas(self) -> Quotas:
        return Quotas(self._remote)

    @property
    def features(self) -> Features:
        return Features(self._remote)

    @property
    def clock(self) -> Clock:
        return Clock(self._remote)

    @property
    def expire(self) -> Expiry:
        return Expiry(self._remote)

    @property
    def wait(self) -> Waits[None, int]:
        return Waits(partial(wait_blocking, self._remote))

    @property
    def async_wait(self) -> Waits[Coroutine[Any, Any, None], Coroutine[Any, Any, int]]:
        return Waits(partial(wait_in_thread, self._remote))

    @suggesting
    def create_topics(self, topics: Topics) -> None:
        """Create the topics that do not exist, given as for `broker`.

        Creates nothing if one of them is invalid. Warns with ControlWarning of a topic that exists
        with another number of partitions.
        """
        _warn(self._remote.call("create_topics", {"topics": topic_texts(topics)}))

    @suggesting
    def produce(
        self,
        topic: str,
        records: Iterable[bytes | str | Mapping[str, object] | None],
        *,
        partition: int | None = None,
        key_subject: str | None = None,
        value_subject: str | None = None,
        raw: bool = False,
    ) -> None:
        """Write records: each a value, or a dict of value, key, headers, partition, timestamp.

        `{"gap": 3}` skips offsets, and `{"transaction": "abort", "records": [...]}` writes records
        in a transaction that is aborted, or with "commit" committed. A gap is an empty batch, such
        as compaction leaves. A transaction's marker takes an offset, and without `records` only
        the marker is written. Both take a `partition`; a gap or a lone marker goes to 0 by default.
        `{"transaction": "open", "id": "a", ...}` stays open until an entry with that id ends it.

        `{"batch": [...], "compression": "lz4", "removed_last": 2}` stores records as one batch of a
        chosen form. docs/testing.md lists its fields.

        A missing topic is created, with a ControlWarning if its name looks like a misspelling.

        With a registry, a key or value can be JSON, as text or as a dict. It is encoded with the
        latest schema of the given subject, or else of `TOPIC-key` or `TOPIC-value` if that exists.
        Bytes with a schema id are kept. With `raw`, so is all that names no schema.
        """
        if isinstance(records, str | bytes | Mapping):
            raise InvalidArgument(f"records must be a list. Use [{records!r:.100}].")
        try:
            listed = [_plain(each) for each in records]
        except RecursionError:
            raise InvalidArgument("A record is nested too deeply.") from None
        fields = {"topic": topic, "records": listed, "partition": partition}
        fields |= {"key_subject": key_subject, "value_subject": value_subject, "raw": raw}
        _warn(self._remote.call("produce", fields))

    @suggesting
    def records(
        self,
        topic: str,
        *,
        partition: int | None = None,
        uncommitted: bool = False,
        decode: bool = False,
    ) -> list[Record]:
        """Read a whole topic in order. `uncommitted` adds open and aborted transactions.

        Waits up to 5 seconds for the markers of a transaction that has just ended.
        `decode` fills in `decoded_key` and `decoded_value` with the registry's schemas.
        """
        return list(map(record_from, self._remote.call("records", given(locals()))["records"]))

    @suggesting
    def requests(
        self,
        *,
        api: str | None = None,
        node: int | None = None,
        topic: str | None = None,
        partition: int | None = None,
        group: str | None = None,
        client_id: str | None = None,
        transactional_id: str | None = None,
        failed: bool | None = None,
        last: int | None = None,
    ) -> list[Request]:
        """List the recent requests of clients that match, oldest first.

        Warns with ControlWarning if the journal has dropped requests that may have matched.
        """
        result = self._remote.call("requests", given(locals()))
        _warn(result)
        return [Request(**each) for each in result["requests"]]

    @suggesting
    def findings(self, *, running: bool = False, clear: bool = False) -> list[Finding]:
        """List the mistakes of clients that `check=True` has found, errors first.

        With `running`, what clients may yet put right is left out. With `clear`, the findings are
        forgotten afterwards, so that they do not fail the test.
        """
        found = self._remote.call("findings", given(locals()))["findings"]
        return [Finding(**each) for each in found]

    def groups(self) -> dict[str, Group]:
        """Describe all consumer groups, by id."""
        found = self._remote.call("groups", {})["groups"]
        return {each["group_id"]: group_from(each) for each in found}

    @suggesting
    def evict(self, group: str, member: str | None = None) -> list[str]:
        """Remove a member, or all, as if its session had expired, and return the member ids.

        `member` is a member id, a group.instance.id or a client.id.
        """
        return list(self._remote.call("evict", given(locals()))["members"])

    @suggesting
    def redeliver(
        self,
        group: str,
        *,
        records: int | None = None,
        topic: str | None = None,
        partition: int | None = None,
    ) -> None:
        """Deliver again what a group has committed, or the last `records` of each partition.

        Its members are evicted, and read from the earlier offsets when they have rejoined.
        """
        self._remote.call("redeliver", given(locals()))

    @suggesting
    def delete_group(self, group: str) -> None:
        """Delete a group with its offsets. Its members are evicted, and may then join anew."""
        self._remote.call("delete_group", given(locals()))

    @suggesting
    def occupy_group(
        self, group: str, *, instance_id: str | None = None, assignor: str | None = None
    ) -> str:
        """Replace a group's members by one that reads nothing, and return its member id.

        It fences the static member that had its `instance_id`. In a classic group, it keeps out
        the consumers that lack its `assignor`. It stays until `evict`, or for one session.
        """
        return str(self._remote.call("occupy_group", given(locals()))["member"])

    @suggesting
    def extend_sessions(self, seconds: float) -> int:
        """Postpone the end of each member's session, and return the number of sessions."""
        return int(self._remote.call("extend_sessions", given(locals()))["count"])

    @suggesting
    def add_partitions(self, topic: str, more: int = 1) -> None:
        """Give a topic `more` partitions, and wait until they have leaders."""
        self._remote.call("add_partitions", given(locals()))

    @suggesting
    def delete_records(
        self, topic: str, *, partition: int | None = None, before: int | None = None
    ) -> None:
        """Delete all records of a topic or a partition, or those below the offset `before`."""
        self._remote.call("delete_records", given(locals()))

    @suggesting
    def recreate_topic(self, topic: str) -> None:
        """Delete a topic, and create it again: empty, with a new id, and otherwise as it was."""
        self._remote.call("recreate_topic", given(locals()))

    def chaos(self) -> Chaos:
        """Return the seed of chaos, and what it has done as commands that repeat it."""
        return Chaos(**self._remote.call("chaos", {}))

    def status(self) -> Status:
        """Return the states of the nodes, the snapshots, and how far the clock is advanced."""
        return status_from(self._remote.call("status", {}))

    @suggesting
    def stop(self, node: int | None = None) -> None:
        """Shut a node down cleanly, or all. The data and the addresses stay."""
        self._remote.call("stop", given(locals()))

    @suggesting
    def kill(self, node: int | None = None) -> None:
        """Crash a node, or all: connections break, and the next start has to recover the logs."""
        self._remote.call("kill", given(locals()))

    @suggesting
    def start(self, node: int | None = None) -> None:
        """Start a node again, or all, and wait until clients are served."""
        self._remote.call("start", given(locals()))

    @suggesting
    def pause(self, node: int | None = None) -> None:
        """Make a node hang, or all: it keeps its connections, and does not respond."""
        self._remote.call("pause", given(locals()))

    @suggesting
    def resume(self, node: int | None = None) -> None:
        """Let a paused node continue, or all."""
        self._remote.call("resume", given(locals()))

    @suggesting
    def move_leader(self, topic: str, partition: int = 0, *, to: int | None = None) -> int:
        """Make node `to`, or any other node, the leader of a partition, and return its id."""
        return int(self._remote.call("move_leader", given(locals()))["node"])

    @suggesting
    def move_coordinator(
        self,
        group: str | None = None,
        *,
        transactional_id: str | None = None,
        to: int | None = None,
    ) -> int:
        """Make node `to`, or any other node, the coordinator, and return its id."""
        return int(self._remote.call("move_coordinator", given(locals()))["node"])

    @suggesting
    def change_address(self, node: int) -> str:
        """Restart a node of a cluster at another port, and return its address.

        `bootstrap` keeps the old address, to which the node returns if its process is restarted.
        """
        return str(self._remote.call("change_address", given(locals()))["address"])

    @suggesting
    def swap_addresses(self, node: int, other: int) -> None:
        """Restart two nodes of a cluster together, each at the other's address.

        Swap them back before you restart the process of either, which returns to its own address.
        """
        self._remote.call("swap_addresses", given(locals()))

    def fail_over(self) -> None:
        """Replace the cluster by a mirror of it, at the same addresses but with another cluster id.

        It has the topics, their committed records at other offsets, the groups' translated offsets
        and the ACLs. It knows no members, producers or transactions.
        """
        self._remote.call("fail_over", {})

    @suggesting
    def change_release(self, release: str, node: int | None = None) -> int:
        """Restart a node, or all in turn, as another release of Kafka, and count the restarts.

        The feature levels stay until `features.upgrade`. A release that lacks one is refused.
        """
        return int(self._remote.call("change_release", given(locals()))["count"])

    @suggesting
    def reassign(self, topic: str, partition: int, replicas: list[int]) -> list[int]:
        """Move a partition's replicas, wait until they are in sync, and return the old ones."""
        return list(self._remote.call("reassign", given(locals()))["previous"])

    @suggesting
    def elect_leaders(self, *, unclean: bool = False) -> int:
        """Give all partitions their preferred leaders, and return how many have got another.

        With `unclean`, instead give those without a leader one that may lack records.
        """
        return int(self._remote.call("elect_leaders", given(locals()))["count"])

    @suggesting
    def compact(self, topic: str) -> None:
        """Compact a topic now, including its active segments."""
        self._remote.call("compact", given(locals()))

    def reset(self) -> None:
        """Go back to the topics and records of the start, without faults, at the same address.

        Otherwise it acts as `restore` does. It refuses to delete a data directory that was in use
        before this start.
        """
        self._revive()
        self._remote.call("reset", {})

    @suggesting
    def snapshot(self, name: str | None = None) -> str:
        """Save all data and the clock, and return a name for `restore`. Clients see a restart."""
        return str(self._remote.call("snapshot", given(locals()))["snapshot"])

    @suggesting
    def restore(self, snapshot: str) -> None:
        """Go back to a snapshot, without faults, at the same address and with the same cluster id.

        This also empties `requests`, and starts the nodes that are down. Create new clients
        afterwards. A group has the members that it had, until their sessions expire or `evict`.
        """
        if snapshot in self.status().snapshots:
            self._revive()
        self._remote.call("restore", given(locals()))

    @suggesting
    def delete_snapshot(self, snapshot: str) -> None:
        """Free the memory of a snapshot."""
        self._remote.call("delete_snapshot", given(locals()))

    def _revive(self) -> None:
        """Bring back the processes that the test has ended or suspended, if it can do that."""


def _plain(value: object, depth: int = 0) -> object:
    """Convert mappings to dicts, and within a key or value, logical types to their JSON."""
    if isinstance(value, _SCALARS):
        return value
    if isinstance(value, (dict, Mapping)):  # asking for a dict is much faster
        # A record in a transaction is as little within a value as any other.
        depth = -1 if depth == 0 and "transaction" in value else depth + 1
        return {k: v if isinstance(v, _SCALARS) else _plain(v, depth) for k, v in value.items()}
    if isinstance(value, (list, tuple)):
        return [_plain(each, depth + 1) for each in value]
    if depth > 1 and isinstance(value, date | time):
        return value.isoformat()
    return str(value) if depth > 1 and isinstance(value, Decimal | UUID) else value


def _warn(result: Mapping[str, Any]) -> None:
    for sentence in result.get("warnings", ()):
        # Above this frame are the method, the wrapper of `suggesting`, and the test.
        warnings.warn(sentence, ControlWarning, stacklevel=4)
