"""Builds the trace of one input from a line of words, each of which is a step of a second."""

from functools import partial

from kbroker.drills.events.trace import EVER, Location, Subject, Trace, is_shared, steps_of
from kbroker.drills.faults import events
from kbroker.drills.faults.definitions.calls import DELAYED
from kbroker.drills.faults.events import LinkEffect, ProcessChange
from kbroker.drills.faults.moments import Site
from kbroker.harness.check.events import LOST

from .samples import DB

IN, OUT, RETRIES = ("in", 2), ("out", 0), ("retries", 1)
OWN, OTHER, RECORD = {400_000_017}, {400_000_018}, (0, 17)


def write(time_s, where=OUT, **fields):
    return events.Wrote(time_s, time_s - 0.5, where, dict.fromkeys(OWN, 1), **fields)


def settle(time_s, offsets=range(16, 18), **fields):
    return events.Settled(time_s, IN, offsets.stop, group="g", offsets=offsets, **fields)


commit = partial(events.Committed, group="g")
STEPS = {
    "fetch": lambda t: events.Fetched(t, IN, range(15, 20)),
    "other-fetch": lambda t: events.Fetched(t, IN, range(18, 20)),
    "skip": lambda t: events.Skipped(t, IN, 20),
    "skip-committed": lambda t: events.Skipped(t, IN, 20, "valid"),
    "skip-unasked": lambda t: events.Skipped(t, IN, 20, "unasked"),
    "skip-deleted": lambda t: events.Skipped(t, IN, 20, "out of range"),
    "commit": lambda t: commit(t, IN, 18),
    "short-commit": lambda t: commit(t, IN, 17),
    "failed-commit": lambda t: commit(t, IN, 18, "NOT_COORDINATOR"),
    "audit-commit": lambda t: events.Committed(t, IN, 18, group="audit"),
    "end": lambda t: commit(t, IN, 18, is_transactional=True),
    "held-commit": lambda t: events.Held(t, Site.COMMIT, offered={IN: 18}),
    "held-call": lambda t: events.Held(t, DB, OWN, fault=DELAYED),
    "late-call": lambda t: events.Called(t, DB, OWN, fault=DELAYED),
    "held-write": lambda t: events.Held(t, Site.WRITE, fault=DELAYED),
    "late-write": lambda t: events.Wrote(t, 1.5, OUT, dict.fromkeys(OWN, 1), offset=5),
    "acquire": lambda t: events.Fetched(t, IN, range(15, 20), delivery_count=1),
    "accept": settle,
    "release": partial(settle, verb="released"),
    "reject": partial(settle, verb="rejected"),
    "failed-accept": partial(settle, failure="INVALID_RECORD_STATE"),
    "accept-next": partial(settle, offsets=range(18, 20)),
    "feed": lambda t: events.Fed(t, RECORD),
    "ack": lambda t: events.Acknowledged(t, RECORD),
    "failed-feed": lambda t: events.Acknowledged(t, RECORD, "exited with status 22"),
    "call": lambda t: events.Called(t, DB, OWN),
    "reset": lambda t: events.Called(t, DB, OWN, LinkEffect(resets=True)),
    "lost-call": lambda t: events.Called(t, DB, OWN, LinkEffect(loses_response=True)),
    "other-call": lambda t: events.Called(t, DB, OTHER),
    "other-reset": lambda t: events.Called(t, DB, OTHER, LinkEffect(resets=True)),
    "blind-reset": lambda t: events.Called(t, DB, (), LinkEffect(resets=True)),
    "down": lambda t: events.Called(t, DB, OTHER, LinkEffect(resets=True, is_down=True)),
    "up": lambda t: events.Restored(t, DB),
    "write": lambda t: write(t, offset=4),
    "refused": lambda t: write(t, failure="NOT_ENOUGH_REPLICAS"),
    "dropped": lambda t: write(t, failure=LOST),
    "unsure": lambda t: write(t, offset=4, failure="REQUEST_TIMED_OUT"),
    "duplicate": write,
    "idempotent-write": lambda t: write(t, offset=5, is_idempotent=True),
    "leader-ack": lambda t: write(t, offset=4, acks=1),
    "unacked": lambda t: write(t, acks=0),
    "void": lambda t: write(t, offset=4, is_void=True),
    "abort": lambda t: events.Aborted(t, [write(t)]),
    "to-retries": lambda t: write(t, RETRIES, offset=6),
    "fetch-retry": lambda t: events.Fetched(t, RETRIES, range(7, 8)),
    "commit-retry": lambda t: commit(t, RETRIES, 8),
    "to-retries-again": lambda t: write(t, RETRIES, offset=7),
    "fetch-retry-again": lambda t: events.Fetched(t, RETRIES, range(8, 9)),
    "commit-retry-again": lambda t: commit(t, RETRIES, 9),
    "commit-other-retry": lambda t: commit(t, ("retries", 0), 3),
    "join": lambda t: events.Joined(t, "g"),
    "node-crash": lambda t: events.Remarked(t, "node 1 crashed"),
    "start": lambda t: events.ProcessChanged(t, 1, ProcessChange.START),
    "exit": lambda t: events.ProcessChanged(t, 1, ProcessChange.EXIT, "exited with status 1"),
    "kill": lambda t: events.ProcessChanged(t, 1, ProcessChange.SIGKILL),
    "term": lambda t: events.ProcessChanged(t, 1, ProcessChange.SIGTERM),
    "freeze": lambda t: events.ProcessChanged(t, 1, ProcessChange.SIGSTOP),
}


def steps(words):
    return [STEPS[word](float(at)) for at, word in enumerate(words.split(), 1)]


def trace(words, is_exact=True, name="o17", has_aborted_twin=False, **fields):
    location = None if "feed" in words else Location(IN, 17)
    subject = Subject(name, location, RECORD, frozenset(OWN), is_exact) if name else Subject()
    subject = subject._replace(has_aborted_twin=has_aborted_twin)
    chosen, locations = steps_of(subject, steps(words), 0, EVER)
    shared = is_shared(locations, steps(words))
    return Trace(subject=subject, steps=chosen, locations=locations, is_shared=shared, **fields)
