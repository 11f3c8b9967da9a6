"""The entries that the faults of the input write, and the input that loads write.

In a shape, `r` stands for plain records and `B(...)` for a batch of records in that form. A
transaction is committed (`T`) or aborted (`A`); it has `()` if it has no records, its producer's
name if it has parts, and `...` if it stays open. `+` marks a record or an end that is added, `*N`
repeats, and `|` the end of the fault.
"""

NOW_MS, MINUTE_MS, DAY_MS = 1_800_000_000_000, 60_000, 86_400_000
HEADER = ("trace", b"1")
END = 1000  # of the partition


def compacted(form):
    """Return three batches, of which one is compressed."""
    return f"B({form}) B(compression=gzip,{form}) B({form})"


def old(magic):
    return f"B(format={magic}) B(compression=gzip,format={magic}) B(format={magic})"


LONE = "A() T() A()"
SHAPES = {
    **{
        each: f"B(compression={each})*3" for each in ("gzip", "snappy", "snappy-raw", "lz4", "zstd")
    },
    "format-0": old(0),
    "format-1": old(1),
    "large-batch": "B()*2 B(compression=gzip,padded_bytes=1048588)",
    "compacted-first:offsets=7": compacted("removed_first=7"),
    "compacted-between:offsets=7": compacted("removed_between=7"),
    "compacted-last:offsets=7": compacted("removed_last=7"),
    "compacted-batches:offsets=7": compacted("skipped=7"),
    "empty-batches:repeated=7": " ".join(["B() empty(removed_last=3)*7"] * 3),
    "empty-markers:repeated=7": " ".join(["B() empty(removed_last=1,is_marker=True)*7"] * 3),
    # The seed's records are one millisecond apart, and each batch has two.
    "delete-horizon": " ".join(f"B(delete_horizon_ms={NOW_MS + n + DAY_MS})" for n in (1, 3, 5)),
    "broker-timestamps": " ".join(f"B(append_time_ms={NOW_MS + n})" for n in (1, 3, 5)),
    "no-timestamps": "B(has_timestamps=False)*3",
    **dict.fromkeys(("unordered-timestamps", "old-timestamps", "future-timestamps"), "B()*3"),
    "odd-headers": "B()*3",
    **dict.fromkeys(("null-key", "empty-key", "no-headers", "null-headers"), "B()+ r*6"),
    **dict.fromkeys(("empty-value", "tombstone", "unreadable", "empty-object"), "r+ r*6"),
    "upstream-duplicates": "B() B()+ B()*2",
    "high-offsets": f"B(skipped={2**32 - 1 - END})",
    "high-offsets:offset=2147483648": f"B(skipped={2**31 - 1 - END})",
    "gaps:offsets=7": " ".join(["gap(7)+ r"] * 6),
    "transactions": "T",
    "aborted-input": "A T A T",
    "lone-markers:repeated=3": f"r*2 {LONE} T {LONE} r*2 {LONE}",
    "interleaved-transactions": "Ta... Tb... Ta... Tb() Ta()",
    "interleaved-aborts": "Aa... Tb... Aa... Tb() Aa() Ab... Ta... Ab... Ta() Ab() "
    "Aa... Tb... Aa... Tb() Aa()",
    "only-aborted:records=7": "r*2 A r*2 A r*2 A",
    "open-transaction": "Topen... r*4 | Topen()+",
}
LOADS = ("backlog:copies=3:batch=1000", "trickle:gap=2s", "large:bytes=1000")
