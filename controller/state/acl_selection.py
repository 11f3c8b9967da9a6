"""Finds the ACLs of many filters together, without comparing each filter with each ACL.

Filters that fix the same fields share one pass over the ACLs. Seven fields allow 128 passes at
most, and a usual request needs one. The result is that of `is_selected`.
"""

from itertools import compress
from typing import TYPE_CHECKING

from kbroker.common.security.acl import WILDCARD, AclOperation, AclResource, PatternType, Permission
from kbroker.turns.steps import ENTRIES_A_STEP

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.common.security.acl import Acl
    from kbroker.turns.steps import Steps
    from kbroker.wire.messages.delete_acls import DeleteAclsFilter

type _Values = tuple[int | str | None, ...]  # in the order of the fields of `Acl`


def select(
    acls: Sequence[Acl], filters: Sequence[DeleteAclsFilter]
) -> Steps[list[list[list[int]]]]:
    """Return for each filter the positions of its ACLs, as disjoint lists that filters share."""
    prefixes: dict[int, set[str]] = {}  # by length
    for acl in acls:
        if acl.pattern_type == PatternType.PREFIXED:
            prefixes.setdefault(len(acl.resource_name), set()).add(acl.resource_name)
        yield
    passes: dict[tuple[bool, ...], dict[_Values, list[int]]] = {}
    selections = []
    for wanted in filters:
        lists = []
        for name, pattern_type in _patterns(wanted, prefixes):
            values = _values(wanted, name, pattern_type)
            fixed = tuple([each is not None for each in values])
            lists.append(
                passes.setdefault(fixed, {}).setdefault(tuple(compress(values, fixed)), [])
            )
        selections.append(lists)
        yield len(lists) + len(prefixes)
    for fixed, by_values in passes.items():
        for position, acl in enumerate(acls):
            if (positions := by_values.get(tuple(compress(acl, fixed)))) is not None:
                positions.append(position)
            if (position + 1) % ENTRIES_A_STEP == 0:
                yield ENTRIES_A_STEP
        yield len(acls) % ENTRIES_A_STEP
    return selections


def _patterns(
    wanted: DeleteAclsFilter, prefixes: dict[int, set[str]]
) -> list[tuple[str | None, int]]:
    """Return the filter's names and pattern types, with MATCH replaced by what it stands for."""
    name = wanted.resource_name_filter
    if wanted.pattern_type_filter != PatternType.MATCH:
        return [(name, wanted.pattern_type_filter)]
    if name is None:
        return [(None, PatternType.ANY)]
    covering = [name[:length] for length, known in prefixes.items() if name[:length] in known]
    return [
        *((each, PatternType.LITERAL) for each in dict.fromkeys((name, WILDCARD))),
        *((each, PatternType.PREFIXED) for each in covering),
    ]


def _values(wanted: DeleteAclsFilter, name: str | None, pattern_type: int) -> _Values:
    """Return the value that each field must have, or None if any will do."""
    return (
        None if wanted.resource_type_filter == AclResource.ANY else wanted.resource_type_filter,
        name,
        None if pattern_type == PatternType.ANY else pattern_type,
        wanted.principal_filter,
        wanted.host_filter,
        None if wanted.operation == AclOperation.ANY else wanted.operation,
        None if wanted.permission_type == Permission.ANY else wanted.permission_type,
    )
