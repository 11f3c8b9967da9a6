"""The files of a data directory by kind, and ways to damage them."""

import re
from typing import NamedTuple

from kbroker.storage.record.any_format import batches

METADATA_LOG = "__cluster_metadata-0"
OFFSET = r"\d{20}"


class Kind(NamedTuple):
    """A kind of file. With `may_refuse`, a broker may respond to damage by naming the file.

    With `only_in_storms`, no fixed history has such a file, so only the simulation damages it.
    """

    pattern: str
    entry_bytes: int = 1
    may_refuse: bool = False
    only_in_storms: bool = False


OF_A_LOG = {
    ".index": Kind(rf"{OFFSET}\.index", entry_bytes=8),
    ".timeindex": Kind(rf"{OFFSET}\.timeindex", entry_bytes=12),
    ".snapshot": Kind(rf"{OFFSET}\.snapshot"),
    "leader-epoch-checkpoint": Kind("leader-epoch-checkpoint"),
    "partition.metadata": Kind(r"partition\.metadata", may_refuse=True),
}
# By where they lie: in a partition of any topic, in the metadata log, or in the log directory.
KINDS = {
    "partition": {
        **OF_A_LOG,
        ".txnindex": Kind(rf"{OFFSET}\.txnindex", entry_bytes=34),
        ".aborts": Kind(rf"{OFFSET}\.aborts"),
        ".producers": Kind(rf"{OFFSET}\.producers"),
        "kbroker.gaps": Kind(r"kbroker\.gaps"),
        "kbroker.copy": Kind(r"kbroker\.copy-\d+", only_in_storms=True),
        "leftover": Kind(r".*\.(deleted|cleaned|tmp)|aside-.*|kbroker\.merged"),
    },
    "metadata": {
        **OF_A_LOG,
        "leader-epoch-checkpoint": Kind("leader-epoch-checkpoint", may_refuse=True),
        "quorum-state": Kind("quorum-state", may_refuse=True),
        "kbroker.committed": Kind(r"kbroker\.committed"),
        ".checkpoint": Kind(rf"{OFFSET}-\d{{10}}\.checkpoint", may_refuse=True),
        "leftover": Kind(r".*\.(deleted|part|tmp)|aside-.*"),
    },
    "top": {
        "meta.properties": Kind(r"meta\.properties", may_refuse=True),
        "bootstrap.checkpoint": Kind(r"bootstrap\.checkpoint", may_refuse=True),
        ".kafka_cleanshutdown": Kind(r"\.kafka_cleanshutdown"),
        "recovery-point-offset-checkpoint": Kind("recovery-point-offset-checkpoint"),
        "replication-offset-checkpoint": Kind("replication-offset-checkpoint"),
        "log-start-offset-checkpoint": Kind("log-start-offset-checkpoint", may_refuse=True),
        "cleaner-offset-checkpoint": Kind("cleaner-offset-checkpoint"),
        "kbroker.sizes": Kind(r"kbroker\.sizes"),
        ".lock": Kind(r"\.lock"),
        "kbroker.reserve": Kind(r"kbroker\.reserve(\.\d)?"),
        "leftover": Kind(r".*\.tmp|aside-.*|\.probe|kbroker\.(pid|log)"),
    },
}
# A segment's records, also while compaction writes them, and the files that are renamed with them.
_OF_RECORDS = re.compile(rf"{OFFSET}\.log(\.cleaned)?|{OFFSET}\.\w+\.swap")


def kind_of(path):
    """Return the place and kind of a path within a log directory, or None for records."""
    directory, _, name = path.rpartition("/")
    if _OF_RECORDS.fullmatch(name):
        return None
    place = {"": "top", METADATA_LOG: "metadata"}.get(directory, "partition")
    found = [key for key, kind in KINDS[place].items() if re.fullmatch(kind.pattern, name)]
    assert found, f"{path} is a new kind of file. Add it to KINDS, so that its loss is tested"
    return place, found[0]


DAMAGES = ("deleted", "emptied", "cut", "halved", "from a stop", "from a run")


def damaged(files, place, key, damage, older):
    """Return `files`, a dict of contents by path, with all files of one kind damaged.

    `older` maps the damages that restore an older copy to the files of that time.
    """
    entry_bytes = KINDS[place][key].entry_bytes
    result = dict(files)
    for path, content in older.get(damage, files).items():
        if kind_of(path) != (place, key):
            continue
        if damage == "deleted":
            del result[path]
        elif damage == "emptied":
            result[path] = b""
        elif damage == "cut":
            result[path] = content[:-2]  # within an entry, or within the last number of a text
        elif damage == "halved":
            result[path] = content[: len(content) // entry_bytes // 2 * entry_bytes]
        else:
            result[path] = content
    return result


_SEGMENTS = {"active": slice(-1, None), "older": slice(0, -1), "all": slice(None)}
SEGMENT_DAMAGES = [
    *(
        (which, damage)
        for which in ("active", "older")
        for damage in ("outdated", "cut", "emptied", "deleted")
    ),
    ("all", "deleted"),
]


def with_damaged_segments(files, which, damage):
    """Return `files` with those segments of every topic damaged that have records."""
    logs = {}
    for path in sorted(files):
        if path.endswith(".log") and not kind_of(path) and not path.startswith(METADATA_LOG):
            logs.setdefault(path.partition("/")[0], []).append(path)
    result = dict(files)
    for paths in logs.values():
        for path in filter(files.get, paths[_SEGMENTS[which]]):
            if damage == "deleted":
                # Deleting the oldest segment loses records as retention does, on any replica.
                if which != "older" or path != paths[0]:
                    del result[path]
            elif damage == "outdated":
                found = [bytes(each) for _, each in batches(memoryview(files[path]))]
                result[path] = b"".join(found[: len(found) // 2])
            else:
                result[path] = files[path][:-2] if damage == "cut" else b""
    return result
