"""Builds a release's tables from those of the next release and the differences."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping


def changed[K: (int, str)](
    later: Mapping[K, object], *, without: Collection[K], other: Mapping[K, object]
) -> dict[K, object]:
    """Return the table `later` without some keys and with `other` rows, sorted by key."""
    rows = {**{key: row for key, row in later.items() if key not in without}, **other}
    return {key: rows[key] for key in sorted(rows)}
