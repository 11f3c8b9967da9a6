"""The voters of the quorum. Source: org.apache.kafka.raft.VoterSet, ReplicaKey (KIP-853)."""

from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping


KRAFT_VERSIONS: Final = (0, 1)
"""The lowest and highest kraft.version that kbroker supports."""


class ReplicaKey(NamedTuple):
    """A node's id and, where the voter set knows it, the id of its metadata directory.

    A node that lost its disk comes back under a new directory id, and so is no longer the voter it
    was.
    """

    id: int
    directory_id: bytes | None = None


class Endpoint(NamedTuple):
    """The address of a listener."""

    host: str
    port: int


type Endpoints = tuple[tuple[str, Endpoint], ...]
"""A node's listeners, by name."""


def endpoint_of(endpoints: Endpoints, listener: str) -> Endpoint | None:
    return next((where for name, where in endpoints if name == listener), None)


class Voter(NamedTuple):
    """A member of the quorum, with its named listeners and supported kraft.version range."""

    key: ReplicaKey
    endpoints: Endpoints = ()
    kraft_versions: tuple[int, int] = KRAFT_VERSIONS

    def supports(self, kraft_version: int) -> bool:
        lowest, highest = self.kraft_versions
        return lowest <= kraft_version <= highest

    def says_the_same(self, other: Voter) -> bool:
        """Compare two voters, ignoring listener order, since Apache Kafka uses its own."""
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
        """Return True if `key` is a voter. A voter with no directory id matches on id alone."""
        voter = self._voters.get(key.id)
        if voter is None:
            return False
        return voter.key.directory_id is None or voter.key.directory_id == key.directory_id

    def is_only(self, key: ReplicaKey) -> bool:
        return len(self._voters) == 1 and self.contains(key)


class Membership(NamedTuple):
    """The quorum's kraft.version and voter set."""

    kraft_version: int
    voters: VoterSet

    def with_voter(self, voter: Voter) -> Membership:
        """Return a copy with `voter` added or updated."""
        return self._replace(voters=VoterSet({each.key.id: each for each in (*self.voters, voter)}))

    def without_voter(self, node_id: int) -> Membership:
        rest = {each.key.id: each for each in self.voters if each.key.id != node_id}
        return self._replace(voters=VoterSet(rest))


class QuorumRecords(NamedTuple):
    """The membership fields that a batch or snapshot sets. A field that it omits is None."""

    kraft_version: int | None = None
    voters: VoterSet | None = None


NO_QUORUM_RECORDS = QuorumRecords()


class MembershipHistory:
    """The quorum's membership by offset, back to the start of the log.

    The latest entry applies, committed or not. If it is truncated, the previous one applies again.
    A snapshot holds the membership at its end. Source: VoterSetHistory, KRaftVersionHistory.
    """

    __slots__ = ("_entries", "static")

    def __init__(self, static: VoterSet) -> None:
        """Start with the configured `static` voters, which apply until a record names others."""
        self.static = static
        self._entries = [(-1, Membership(0, static))]

    @property
    def latest(self) -> Membership:
        return self._entries[-1][1]

    @property
    def latest_offset(self) -> int:
        """The latest entry's offset, or -1 if it is from the configuration or formatting."""
        return self._entries[-1][0]

    def at(self, end_offset: int) -> Membership:
        """Return the membership in effect after replaying the records below `end_offset`."""
        return next(
            (each for offset, each in reversed(self._entries) if offset < end_offset),
            self._entries[0][1],
        )

    def named_since(self, end_offset: int, key: ReplicaKey) -> bool:
        """Return True if `key` was a voter at `end_offset` or at any later point."""
        return self.at(end_offset).voters.contains(key) or any(
            membership.voters.contains(key)
            for offset, membership in self._entries
            if offset >= end_offset
        )

    def note(self, offset: int, records: QuorumRecords) -> None:
        """Record the membership change, if any, in the batch at `offset`."""
        if records == NO_QUORUM_RECORDS:
            return
        assert offset > self.latest_offset, f"{offset} after {self.latest_offset}"
        self._entries.append((offset, self._after(self.latest, records)))

    def start_over_at(self, end_offset: int, records: QuorumRecords) -> None:
        """Replace the history with the membership of the snapshot that ends at `end_offset`.

        A snapshot with a kraft.version but no voters comes from a directory formatted without
        initial controllers. Its node has yet to learn the voters.
        """
        before = Membership(0, self.static if not records.kraft_version else VoterSet({}))
        self._entries = [(end_offset - 1, self._after(before, records))]

    @staticmethod
    def _after(before: Membership, records: QuorumRecords) -> Membership:
        version = before.kraft_version if records.kraft_version is None else records.kraft_version
        return Membership(version, before.voters if records.voters is None else records.voters)

    def truncate_to(self, offset: int) -> None:
        """Remove the entries at or after `offset`."""
        while len(self._entries) > 1 and self.latest_offset >= offset:
            self._entries.pop()

    def advance_start(self, offset: int) -> None:
        """Remove the entries that were superseded before the new log start `offset`."""
        while len(self._entries) > 1 and self._entries[1][0] < offset:
            del self._entries[0]
