"""All operations on each type of resource. An API's rule removes those that a client lacks.

Bit n stands for the code n of AclOperation (Kafka's AclEntry.supportedOperations).
"""

from typing import TYPE_CHECKING, Final, Protocol

if TYPE_CHECKING:
    from collections.abc import Iterable

    from kbroker.common.releases.release import Release

_READ, _WRITE, _CREATE, _DELETE, _ALTER, _DESCRIBE = (1 << code for code in range(3, 9))
_CLUSTER_ACTION, _DESCRIBE_CONFIGS, _ALTER_CONFIGS, _IDEMPOTENT_WRITE = (
    1 << code for code in range(9, 13)
)

NOT_ASKED: Final = -(1 << 31)
TOPIC_OPERATIONS: Final = (
    _READ | _WRITE | _CREATE | _DELETE | _ALTER | _DESCRIBE | _DESCRIBE_CONFIGS | _ALTER_CONFIGS
)
CLUSTER_OPERATIONS: Final = (
    _CREATE
    | _ALTER
    | _DESCRIBE
    | _CLUSTER_ACTION
    | _DESCRIBE_CONFIGS
    | _ALTER_CONFIGS
    | _IDEMPOTENT_WRITE
)
GROUP_OPERATIONS: Final = _READ | _DELETE | _DESCRIBE | _DESCRIBE_CONFIGS | _ALTER_CONFIGS


class _DescribedGroup(Protocol):
    error_code: int
    authorized_operations: int


def set_group_operations(groups: Iterable[_DescribedGroup], release: Release) -> None:
    """Report all operations for each group that was described without an error."""
    operations = GROUP_OPERATIONS
    if not release.keys("GROUP"):
        operations &= ~(_DESCRIBE_CONFIGS | _ALTER_CONFIGS)
    for group in groups:
        if not group.error_code:
            group.authorized_operations = operations
