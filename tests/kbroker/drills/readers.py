"""Scripted groups and fetches of a service."""

from kbroker.client.admin.groups import GroupDescription, GroupMember, PartitionLag
from kbroker.drills.events.log import EventLog
from kbroker.harness.check.events import Origin, Place, Served

BY = Origin(0.0)


FIRST, SECOND, OTHER = ("in", 0), ("in", 1), ("other", 0)


def group(commits=None, owned=(FIRST, SECOND), state="Stable", name="g", kind="classic"):
    members = [GroupMember("m", None, "c", "h", list(owned))] if owned else []
    offsets = dict.fromkeys(owned) | (commits or {})
    lags = [PartitionLag(*where, offset, None, None) for where, offset in offsets.items()]
    return GroupDescription(name, state, kind, 1, "", members, lags)


def log_of(reading):
    log = EventLog()
    log.listeners.append(reading.feed)
    return log


def serve(reading, where, offset, next_offset, log=None):
    served = Served(BY, Place(*where), offset, next_offset, next_offset=next_offset)
    (log or log_of(reading)).feed(served)
