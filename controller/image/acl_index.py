"""The ACL records of a metadata image, by id and by resource pattern and principal."""

from collections import Counter
from collections.abc import Iterator, Mapping, ValuesView
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from kbroker.wire.records.access_control_entry_record import AccessControlEntryRecord

    ByPrincipal = dict[str, dict[bytes, AccessControlEntryRecord]]  # and then by id
from kbroker.common.security.acl import WILDCARD, PatternType


class AclIndex(Mapping[bytes, "AccessControlEntryRecord"]):
    """A mapping from id to record. Changes and lookups do not slow down as ACLs are added."""

    def __init__(self) -> None:
        self.revision = object()  # replaced by each change, so that caches can tell they are stale
        self._by_id: dict[bytes, AccessControlEntryRecord] = {}
        self._by_pattern: dict[tuple[int, int, str], ByPrincipal] = {}
        self._prefix_lengths: Counter[int] = Counter()

    def __getitem__(self, acl_id: bytes) -> AccessControlEntryRecord:
        return self._by_id[acl_id]

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._by_id)

    def __len__(self) -> int:
        return len(self._by_id)

    def values(self) -> ValuesView[AccessControlEntryRecord]:
        return self._by_id.values()  # many times faster to copy than Mapping's own

    def add(self, record: AccessControlEntryRecord) -> None:
        self.remove(record.id)
        self.revision = object()
        self._by_id[record.id] = record
        siblings = self._by_pattern.setdefault(_pattern(record), {})
        siblings.setdefault(record.principal, {})[record.id] = record
        if record.pattern_type == PatternType.PREFIXED:
            self._prefix_lengths[len(record.resource_name)] += 1

    def remove(self, acl_id: bytes) -> None:
        """Remove the ACL with that id, if there is one."""
        record = self._by_id.pop(acl_id, None)
        if record is None:
            return
        self.revision = object()
        siblings = self._by_pattern[_pattern(record)]
        del siblings[record.principal][acl_id]
        if not siblings[record.principal]:
            del siblings[record.principal]
        if not siblings:
            del self._by_pattern[_pattern(record)]
        if record.pattern_type == PatternType.PREFIXED:
            length = len(record.resource_name)
            self._prefix_lengths[length] -= 1
            if not self._prefix_lengths[length]:
                del self._prefix_lengths[length]

    def copy(self) -> AclIndex:
        other = AclIndex()
        for record in self._by_id.values():
            other.add(record)
        return other

    def of_principal(
        self, resource_type: int, pattern_type: int, name: str, principal: str
    ) -> ValuesView[AccessControlEntryRecord]:
        """Return the ACLs that have exactly this pattern and this principal."""
        siblings = self._by_pattern.get((resource_type, pattern_type, name), {})
        return siblings.get(principal, {}).values()

    def covering(self, resource_type: int, name: str) -> list[ByPrincipal]:
        """Return the ACLs of each pattern with a resource's name, a prefix, or the wildcard."""
        patterns = [(resource_type, PatternType.LITERAL, each) for each in (name, WILDCARD)]
        for length in self._prefix_lengths:
            if length <= len(name):
                patterns.append((resource_type, PatternType.PREFIXED, name[:length]))
        return [self._by_pattern[each] for each in patterns if each in self._by_pattern]


def _pattern(record: AccessControlEntryRecord) -> tuple[int, int, str]:
    return record.resource_type, record.pattern_type, record.resource_name
