"""Prints the counts of the inventory, and the entries that have no trouble yet."""

from . import sources

for name, source in sources().items():
    troubled, ruled_out, missing = (
        sum(len(each.keys) for each in source.ENTRIES if getattr(each, field))
        for field in ("troubles", "reason", "missing")
    )
    print(
        f"{name}: {troubled + ruled_out + missing} entries, {troubled} with a trouble, "
        f"{ruled_out} with a reason, {missing} missing"
    )
    for each in source.ENTRIES:
        if each.missing:
            print(f"  {', '.join(each.keys)}: {each.missing}")
