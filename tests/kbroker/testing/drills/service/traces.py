"""Builds the fate of one input from a line of words, each of which is a step of a second."""

from functools import partial

from kbroker.harness.check.events import LOST
from kbroker.testing.drills.service.events import trace
from kbroker.testing.drills.service.events.trace import Turn
from kbroker.testing.drills.service.explain.fate import (
    EVER,
    Fate,
    Spot,
    Subject,
    is_shared,
    steps_of,
)
from kbroker.testing.drills.service.troubles.cells import CallFault, Site

from .samples import DB

IN, OUT, RETRIES = ("in", 2), ("out", 0), ("retries", 1)
OWN, OTHER, RECORD = {400_000_017}, {400_000_018}, (0, 17)


def write(time_s, where=OUT, **fields):
    return trace.Wrote(time_s, time_s - 0.5, where, dict.fromkeys(OWN, 1), **fields)


commit = partial(trace.Committed, group="g")
STEPS = {
    "fetch": lambda t: trace.Fetched(t, IN, range(15, 20)),
    "other-fetch": lambda t: trace.Fetched(t, IN, range(18, 20)),
    "skip": lambda t: trace.Skipped(t, IN, 20),
    "commit": lambda t: commit(t, IN, 18),
    "short-commit": lambda t: commit(t, IN, 17),
    "failed-commit": lambda t: commit(t, IN, 18, "NOT_COORDINATOR"),
    "audit-commit": lambda t: trace.Committed(t, IN, 18, group="audit"),
    "end": lambda t: commit(t, IN, 18, is_transactional=True),
    "held-commit": lambda t: trace.Held(t, Site.COMMIT, offered={IN: 18}),
    "feed": lambda t: trace.Fed(t, RECORD),
    "ack": lambda t: trace.Acknowledged(t, RECORD),
    "call": lambda t: trace.Called(t, DB, OWN),
    "reset": lambda t: trace.Called(t, DB, OWN, CallFault.RESET),
    "lost-call": lambda t: trace.Called(t, DB, OWN, CallFault.LOST_RESPONSE),
    "other-call": lambda t: trace.Called(t, DB, OTHER),
    "other-reset": lambda t: trace.Called(t, DB, OTHER, CallFault.RESET),
    "blind-reset": lambda t: trace.Called(t, DB, (), CallFault.RESET),
    "down": lambda t: trace.Called(t, DB, OTHER, CallFault.DOWN),
    "up": lambda t: trace.Restored(t, DB),
    "write": lambda t: write(t, offset=4),
    "refused": lambda t: write(t, failure="NOT_ENOUGH_REPLICAS"),
    "dropped": lambda t: write(t, failure=LOST),
    "unsure": lambda t: write(t, offset=4, failure="REQUEST_TIMED_OUT"),
    "duplicate": write,
    "idempotent-write": lambda t: write(t, offset=5, is_idempotent=True),
    "unacked": lambda t: write(t, acks=0),
    "void": lambda t: write(t, offset=4, is_void=True),
    "abort": lambda t: trace.Aborted(t, [write(t)]),
    "to-retries": lambda t: write(t, RETRIES, offset=6),
    "fetch-retry": lambda t: trace.Fetched(t, RETRIES, range(7, 8)),
    "commit-retry": lambda t: commit(t, RETRIES, 8),
    "to-retries-again": lambda t: write(t, RETRIES, offset=7),
    "fetch-retry-again": lambda t: trace.Fetched(t, RETRIES, range(8, 9)),
    "commit-retry-again": lambda t: commit(t, RETRIES, 9),
    "commit-other-retry": lambda t: commit(t, ("retries", 0), 3),
    "join": lambda t: trace.Joined(t, "g"),
    "node-crash": lambda t: trace.Troubled(t, "node 1 crashed"),
    "start": lambda t: trace.Turned(t, 1, Turn.START),
    "exit": lambda t: trace.Turned(t, 1, Turn.EXIT, "exited with status 1"),
    "kill": lambda t: trace.Turned(t, 1, Turn.SIGKILL),
    "term": lambda t: trace.Turned(t, 1, Turn.SIGTERM),
    "freeze": lambda t: trace.Turned(t, 1, Turn.SIGSTOP),
}


def steps(words):
    return [STEPS[word](float(at)) for at, word in enumerate(words.split(), 1)]


def fate(words, is_exact=True, name="o17", **fields):
    spot = None if "feed" in words else Spot(IN, 17)
    subject = Subject(name, spot, RECORD, frozenset(OWN), is_exact) if name else Subject()
    chosen, spots = steps_of(subject, steps(words), 0, EVER)
    shared = is_shared(spots, steps(words))
    return Fate(subject=subject, steps=chosen, spots=spots, is_shared=shared, **fields)
