"""The voters of the quorum. Source: org.apache.kafka.raft.VoterSet, ReplicaKey (KIP-853)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple, TypeAlias

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping


KRAFT_VERSIONS: Final = (0, 1)
"""The lowest and the highest that this software knows."""


class ReplicaKey(NamedTuple):
    """A node's id and, where the voter set knows it, the id of its metadata directory.

    A node that lost its disk comes back under a new directory id, and so is no longer the voter it
    was.
    """

    id: int
    directory_id: bytes | None = None


class Endpoint(NamedTuple):
    """Where a listener is found."""

    host: str
    port: int


Endpoints: TypeAlias = tuple[tuple[str, Endpoint], ...]
"""A node's listeners, by name."""


def endpoint_of(endpoints: Endpoints, listener: str) -> Endpoint | None:
    return next((where for name, where in endpoints if name == listener), None)


class Voter(NamedTuple):
    """A member of the quorum: where its listeners are, by name, and which kraft.version it can."""

    key: ReplicaKey
    endpoints: Endpoints = ()
    kraft_versions: tuple[int, int] = KRAFT_VERSIONS

    def supports(self, kraft_version: int) -> bool:
        lowest, highest = self.kraft_versions
        return lowest <= kraft_version <= highest

    def says_the_same(self, other: Voter) -> bool:
        """Apache Kafka writes the listeners of a voter in an order of its own."""
        return self._replace(endpoints=()) == other._replace(endpoints=()) and dict(
            self.endpoints
        ) == dict(other.endpoints)


class VoterSet:
    """An immutable set of voters, by node id."""

    __slots__ = ("_voters",)

    def __init__(self, voters: Mapping[int, Voter]) -> None:
        assert all(node_id == voter.key.id for node_id, voter in voters.items())
        self._voters = dict(sorted(voters.items()))

    @classmethod
    def of(cls, *keys: ReplicaKey) -> VoterSet:
        return cls({key.id: Voter(key) for key in keys})

    def __len__(self) -> int:
        return len(self._voters)

    def __iter__(self) -> Iterator[Voter]:
        return iter(self._voters.values())

    def __eq__(self, other: object) -> bool:
        return isinstance(other, VoterSet) and self._voters == other._voters

    def __hash__(self) -> int:
        return hash(tuple(self._voters.items()))

    def __repr__(self) -> str:
        return f"VoterSet({list(self._voters.values())!r})"

    @property
    def ids(self) -> frozenset[int]:
        return frozenset(self._voters)

    def get(self, node_id: int) -> Voter | None:
        return self._voters.get(node_id)

    def contains(self, key: ReplicaKey) -> bool:
        """True if `key` is this set's voter of that id; a voter without a directory id matches
        any.
        """
        voter = self._voters.get(key.id)
        if voter is None:
            return False
        return voter.key.directory_id is None or voter.key.directory_id == key.directory_id

    def is_only(self, key: ReplicaKey) -> bool:
        return len(self._voters) == 1 and self.contains(key)


class Membership(NamedTuple):
    """At which kraft.version the quorum runs, and who votes in it."""

    kraft_version: int
    voters: VoterSet

    def with_voter(self, voter: Voter) -> Membership:
        """With what is new of a voter, or a new one."""
        return self._replace(voters=VoterSet({each.key.id: each for each in (*self.voters, voter)}))

    def without_voter(self, node_id: int) -> Membership:
        rest = {each.key.id: each for each in self.voters if each.key.id != node_id}
        return self._replace(voters=VoterSet(rest))


class QuorumRecords(NamedTuple):
    """What the control records of a batch or a snapshot say of the quorum; None: nothing."""

    kraft_version: int | None = None
    voters: VoterSet | None = None


SILENT = QuorumRecords()


class MembershipHistory:
    """What the log says of the quorum, by offset, as far back as the log goes.

    The latest entry counts, committed or not. If the log is truncated, the one before it counts
    again. A snapshot holds what counted at its end. Source: VoterSetHistory, KRaftVersionHistory.
    """

    __slots__ = ("_entries", "static")

    def __init__(self, static: VoterSet) -> None:
        """`static` are the voters that the configuration names: they count until a record says
        who does.
        """
        self.static = static
        self._entries = [(-1, Membership(0, static))]

    @property
    def latest(self) -> Membership:
        return self._entries[-1][1]

    @property
    def latest_offset(self) -> int:
        """-1 for what no record of the log says: the configuration, or the snapshot that a
        directory was formatted with.
        """
        return self._entries[-1][0]

    def at(self, end_offset: int) -> Membership:
        """What counts for a reader of everything before `end_offset`."""
        return next(
            (each for offset, each in reversed(self._entries) if offset < end_offset),
            self._entries[0][1],
        )

    def named_since(self, end_offset: int, key: ReplicaKey) -> bool:
        """Whether `key` votes, or did so at `end_offset` or after it."""
        return self.at(end_offset).voters.contains(key) or any(
            membership.voters.contains(key)
            for offset, membership in self._entries
            if offset >= end_offset
        )

    def note(self, offset: int, records: QuorumRecords) -> None:
        """The batch at `offset` says so."""
        if records == SILENT:
            return
        assert offset > self.latest_offset, f"{offset} after {self.latest_offset}"
        self._entries.append((offset, self._after(self.latest, records)))

    def start_over_at(self, end_offset: int, records: QuorumRecords) -> None:
        """Nothing counts but what the snapshot that ends there says.

        One that has a kraft.version and no voters is that of a directory which was formatted
        without initial controllers: its node has yet to learn who votes.
        """
        before = Membership(0, self.static if not records.kraft_version else VoterSet({}))
        self._entries = [(end_offset - 1, self._after(before, records))]

    @staticmethod
    def _after(before: Membership, records: QuorumRecords) -> Membership:
        version = before.kraft_version if records.kraft_version is None else records.kraft_version
        return Membership(version, before.voters if records.voters is None else records.voters)

    def truncate_to(self, offset: int) -> None:
        """Forget what the log says from `offset` on."""
        while len(self._entries) > 1 and self.latest_offset >= offset:
            self._entries.pop()

    def advance_start(self, offset: int) -> None:
        """Forget what nobody can ask for any more: the log starts at `offset` now."""
        while len(self._entries) > 1 and self._entries[1][0] < offset:
            del self._entries[0]
