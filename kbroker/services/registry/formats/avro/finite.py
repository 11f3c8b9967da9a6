"""Refuses a schema that no finite value fits, such as a record that must contain itself."""

from collections import defaultdict
from typing import TYPE_CHECKING

from kbroker.services.registry.budget import spend

if TYPE_CHECKING:
    from .model import Type


def check_finite(root: Type) -> None:
    """Raise ValueError unless the type has a value. An array or a map does, since it may be empty.

    A record has one once all of its fields have, and a union once any of its branches has.
    """
    types = [root]
    users: defaultdict[Type, list[Type]] = defaultdict(list)
    lacking: dict[Type, int] = {}  # how many more of a type's parts need a value
    for each in types:
        if each not in lacking:
            parts = each.members if each.kind == "union" else [item.type for item in each.fields]
            is_choice = each.kind == "union" or (each.kind == "enum" and not each.symbols)
            lacking[each] = 1 if is_choice else len(parts)
            types += parts
            for part in parts:
                users[part].append(each)
    spend(len(types) // 2)
    finite = [each for each, count in lacking.items() if not count]
    for each in finite:
        for user in users[each]:
            lacking[user] -= 1
            if not lacking[user]:
                finite.append(user)
    if lacking[root] > 0:
        field = next((each for each in root.fields if lacking[each.type] > 0), None)
        what = "it" if field is None else f"the field '{root.name}.{field.name}'"
        raise ValueError(
            f"{what} has no finite value, because a record must contain itself, or an enum or a "
            'union is empty. A union with "null" ends a recursion.'
        )
