"""Control records of the quorum, which Raft itself writes into the log and into snapshots.

Source: org.apache.kafka.common.record.ControlRecordType and ControlRecordUtils.
"""

from enum import IntEnum
from typing import TYPE_CHECKING, Final

from kbroker.wire.codec import decode, encode
from kbroker.wire.message import ZERO_UUID
from kbroker.wire.records.leader_change_message import LeaderChangeMessage
from kbroker.wire.records.leader_change_message import Voter as LeaderChangeVoter

from .log import NewBatch
from .voters import NO_QUORUM_RECORDS, Endpoint, QuorumRecords, ReplicaKey, Voter, VoterSet

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.wire.message import Message
    from kbroker.wire.records.voters_record import VotersRecord

    from .voters import Membership


class ControlType(IntEnum):
    """The type in a control record's key."""

    ABORT = 0
    COMMIT = 1
    LEADER_CHANGE = 2
    SNAPSHOT_HEADER = 3
    SNAPSHOT_FOOTER = 4
    KRAFT_VERSION = 5
    KRAFT_VOTERS = 6


# Readers decode the record at this version regardless of its version field (ControlRecordUtils in
# 4.3.0). So version 1's directory ids must not be written, even if the voter set has them.
LEADER_CHANGE_VERSION: Final = 0


def leader_change_batch(
    *,
    base_offset: int,
    epoch: int,
    leader: ReplicaKey,
    voters: VoterSet,
    granting: Iterable[int],
    membership: Membership | None = None,
) -> NewBatch:
    """Build an epoch's first batch, which names the leader, voters and granting voters.

    Pass `membership` to include it if the log does not have it yet.
    """
    message = LeaderChangeMessage(
        version=LEADER_CHANGE_VERSION,
        leader_id=leader.id,
        voters=[LeaderChangeVoter(voter_id=each.key.id) for each in voters],
        granting_voters=[LeaderChangeVoter(voter_id=node_id) for node_id in sorted(granting)],
    )
    records = [] if membership is None else quorum_records(membership)
    return _batch([(ControlType.LEADER_CHANGE, message), *records], base_offset, epoch)


def _batch(records: list[tuple[ControlType, Message]], base_offset: int, epoch: int) -> NewBatch:
    """Build a control batch with every record encoded at version 0."""
    return NewBatch(
        base_offset=base_offset,
        epoch=epoch,
        values=tuple(encode(record, LEADER_CHANGE_VERSION) for _, record in records),
        control_types=tuple(control_type for control_type, _ in records),
    )


def voter_set(record: VotersRecord) -> VoterSet:
    """Convert a VotersRecord (kraft.version 1) to a voter set."""
    return VoterSet(
        {
            each.voter_id: Voter(
                ReplicaKey(each.voter_id, each.voter_directory_id),
                tuple((point.name, Endpoint(point.host, point.port)) for point in each.endpoints),
                (
                    each.kraft_version_feature.min_supported_version,
                    each.kraft_version_feature.max_supported_version,
                ),
            )
            for each in record.voters
        }
    )


def read_quorum_records(
    control_types: Iterable[int],
    values: Iterable[bytes | memoryview],
    records: QuorumRecords = NO_QUORUM_RECORDS,
) -> QuorumRecords:
    """Return `records`, updated with the kraft.version and voters in a control batch.

    Raises ProtocolError if a record is malformed.
    """
    for control_type, value in zip(control_types, values, strict=True):
        if control_type == ControlType.KRAFT_VERSION:
            from kbroker.wire.records.kraft_version_record import KRaftVersionRecord

            version = decode(KRaftVersionRecord, 0, value).kraft_version
            records = records._replace(kraft_version=version)
        elif control_type == ControlType.KRAFT_VOTERS:
            from kbroker.wire.records.voters_record import VotersRecord

            records = records._replace(voters=voter_set(decode(VotersRecord, 0, value)))
    return records


def leader_change_voters(
    control_types: Iterable[int], values: Iterable[bytes | memoryview]
) -> tuple[int, ...]:
    """Return the ids of the voters in a control batch's leader change, if it has one."""
    for control_type, value in zip(control_types, values, strict=True):
        if control_type == ControlType.LEADER_CHANGE:
            message = decode(LeaderChangeMessage, LEADER_CHANGE_VERSION, value)
            return tuple(each.voter_id for each in message.voters)
    return ()


def quorum_batch(membership: Membership, *, base_offset: int, epoch: int) -> NewBatch:
    """Build a control batch that records `membership` in the log."""
    return _batch(quorum_records(membership), base_offset, epoch)


def quorum_records(membership: Membership) -> list[tuple[ControlType, Message]]:
    """Return the control records for `membership`. A static quorum has none."""
    kraft_version, voters = membership
    if kraft_version == 0:
        return []
    from kbroker.wire.records import voters_record
    from kbroker.wire.records.kraft_version_record import KRaftVersionRecord

    listed = [
        voters_record.Voter(
            voter_id=each.key.id,
            voter_directory_id=each.key.directory_id or ZERO_UUID,
            endpoints=[
                voters_record.Endpoint(name=name, host=point.host, port=point.port)
                for name, point in each.endpoints
            ],
            kraft_version_feature=voters_record.KRaftVersionFeature(
                min_supported_version=each.kraft_versions[0],
                max_supported_version=each.kraft_versions[1],
            ),
        )
        for each in voters
    ]
    records: list[tuple[ControlType, Message]] = [
        (ControlType.KRAFT_VERSION, KRaftVersionRecord(kraft_version=kraft_version))
    ]
    if listed:
        records.append((ControlType.KRAFT_VOTERS, voters_record.VotersRecord(voters=listed)))
    return records
