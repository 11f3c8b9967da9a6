"""The parts of the metadata that the image holds as plain records.

These are ACLs, SCRAM credentials, client quotas, delegation tokens and the state of the ZooKeeper
migration.
"""

from dataclasses import dataclass, field, fields
from typing import TYPE_CHECKING

from .acl_index import AclIndex

if TYPE_CHECKING:
    from kbroker.wire.records.client_quota_record import ClientQuotaRecord
    from kbroker.wire.records.delegation_token_record import DelegationTokenRecord
    from kbroker.wire.records.user_scram_credential_record import UserScramCredentialRecord
    from kbroker.wire.records.zk_migration_state_record import ZkMigrationStateRecord

type QuotaKey = tuple[tuple[tuple[str, str | None], ...], str]


@dataclass(slots=True)
class KeptRecords:
    """The latest record for each entity, keyed by the entity's identity."""

    acls: AclIndex = field(default_factory=AclIndex)
    scram: dict[tuple[str, int], UserScramCredentialRecord] = field(default_factory=dict)
    quotas: dict[QuotaKey, ClientQuotaRecord] = field(default_factory=dict)
    tokens: dict[str, DelegationTokenRecord] = field(default_factory=dict)
    zk_migration: dict[int, ZkMigrationStateRecord] = field(default_factory=dict)
    # Replaced by each change of `quotas`, so that caches can tell they are stale.
    quota_revision: object = field(default_factory=object, compare=False)

    def copy(self) -> KeptRecords:
        return KeptRecords(
            *(getattr(self, each.name).copy() for each in fields(self) if each.compare)
        )


def quota_key(record: ClientQuotaRecord) -> QuotaKey:
    """Return a quota's identity: its entity's sorted (type, name) pairs, and its key.

    A name of None means the default entity.
    """
    entity = ((each.entity_type, each.entity_name) for each in record.entity)
    return tuple(sorted(entity, key=lambda part: part[0])), record.key
