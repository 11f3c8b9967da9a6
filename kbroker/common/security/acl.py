"""The vocabulary of ACLs: Kafka's codes, an ACL as a value, and filters that select ACLs.

Source: org.apache.kafka.common.acl and org.apache.kafka.common.resource.
"""

from enum import IntEnum
from typing import TYPE_CHECKING, Final, NamedTuple, Self

if TYPE_CHECKING:
    from kbroker.wire.messages.delete_acls import DeleteAclsFilter, DeleteAclsMatchingAcl
    from kbroker.wire.messages.describe_acls import DescribeAclsRequest
    from kbroker.wire.records.access_control_entry_record import AccessControlEntryRecord

CLUSTER_NAME: Final = "kafka-cluster"
WILDCARD: Final = "*"
ALL_USERS: Final = "User:*"


class _Code(IntEnum):
    @classmethod
    def _missing_(cls, value: object) -> Self:
        return cls(0)  # UNKNOWN


class AclResource(_Code):
    """The type of a resource. Kafka calls it ResourceType, as it does that of a configuration."""

    UNKNOWN = 0
    ANY = 1
    TOPIC = 2
    GROUP = 3
    CLUSTER = 4
    TRANSACTIONAL_ID = 5
    DELEGATION_TOKEN = 6
    USER = 7


class PatternType(_Code):
    UNKNOWN = 0
    ANY = 1
    MATCH = 2
    LITERAL = 3
    PREFIXED = 4


class AclOperation(_Code):
    UNKNOWN = 0
    ANY = 1
    ALL = 2
    READ = 3
    WRITE = 4
    CREATE = 5
    DELETE = 6
    ALTER = 7
    DESCRIBE = 8
    CLUSTER_ACTION = 9
    DESCRIBE_CONFIGS = 10
    ALTER_CONFIGS = 11
    IDEMPOTENT_WRITE = 12
    CREATE_TOKENS = 13
    DESCRIBE_TOKENS = 14
    TWO_PHASE_COMMIT = 15


class Permission(_Code):
    UNKNOWN = 0
    ANY = 1
    DENY = 2
    ALLOW = 3


class Acl(NamedTuple):
    """One ACL. The fields have the names that they have in the metadata record."""

    resource_type: int
    resource_name: str
    pattern_type: int
    principal: str
    host: str
    operation: int
    permission_type: int

    @classmethod
    def of(cls, entry: AccessControlEntryRecord | DeleteAclsMatchingAcl) -> Acl:
        return cls(*(getattr(entry, name) for name in cls._fields))

    def covers(self, name: str) -> bool:
        """Return whether the ACL's pattern includes the resource of that name."""
        if self.pattern_type == PatternType.PREFIXED:
            return name.startswith(self.resource_name)
        return self.resource_name in (name, WILDCARD)


def is_selected(acl: Acl, wanted: DescribeAclsRequest | DeleteAclsFilter) -> bool:
    """Return whether a filter selects an ACL. None and ANY select every value."""
    if (
        wanted.resource_type_filter not in (AclResource.ANY, acl.resource_type)
        or wanted.principal_filter not in (None, acl.principal)
        or wanted.host_filter not in (None, acl.host)
        or wanted.operation not in (AclOperation.ANY, acl.operation)
        or wanted.permission_type not in (Permission.ANY, acl.permission_type)
    ):
        return False
    name, pattern = wanted.resource_name_filter, wanted.pattern_type_filter
    if pattern == PatternType.MATCH:
        return name is None or acl.covers(name)
    return pattern in (PatternType.ANY, acl.pattern_type) and name in (None, acl.resource_name)


def has_unknown_code(wanted: DescribeAclsRequest | DeleteAclsFilter) -> bool:
    """Return whether a filter uses the code UNKNOWN, which makes its request malformed."""
    return not (
        wanted.resource_type_filter
        and wanted.pattern_type_filter
        and wanted.operation
        and wanted.permission_type
    )
