"""The effects of the faults of calls, and for how long they last."""

from kbroker.drills.faults.events import LinkEffect
from kbroker.harness.control.rules import Effect

ONCE = 0
MOVED, TOO_FEW = Effect("NOT_LEADER_OR_FOLLOWER"), Effect("NOT_ENOUGH_REPLICAS")
LOADING, ELSEWHERE = Effect("COORDINATOR_LOAD_IN_PROGRESS"), Effect("NOT_COORDINATOR")
# By scenario: for how long calls are hit, and the effects in the order in which they first come.
REQUESTS = {
    "write+reset": (ONCE, Effect(disconnect="before")),
    "write+lost-response": (ONCE, Effect(disconnect="after")),
    "write+timed-out": (ONCE, Effect("REQUEST_TIMED_OUT", after=True)),
    "commit+timed-out": (ONCE, Effect("COORDINATOR_NOT_AVAILABLE", after=True)),
    "fetch+refused": (ONCE, MOVED),
    "commit+refused": (ONCE, ELSEWHERE),
    "start.offsets+refused": (ONCE, LOADING),
    "write+down:lasts=8s": (8, TOO_FEW),
    "fetch+down": (3, MOVED),
    "commit+down": (3, LOADING),
    "write+long-down:lasts=7s": (
        7,
        Effect("NOT_ENOUGH_REPLICAS_AFTER_APPEND", after=True),
        TOO_FEW,
    ),
    "write+partition-down:lasts=8s": (8, TOO_FEW),
    "write+rejection:lasts=8s": (8, Effect("TOPIC_AUTHORIZATION_FAILED")),
    "write+split": (ONCE, MOVED._replace(after=True)),
    "fetch+short": (ONCE, Effect(max_bytes=1)),
    "fetch+denied": (ONCE, Effect("TOPIC_AUTHORIZATION_FAILED")),
    "write+abortable": (ONCE, Effect("INVALID_TXN_STATE")),
    "fetch+read-replica": (ONCE, Effect(redirect=True)),
    "fetch+damaged-batch:lasts=8s": (8, Effect(damage=True)),
    "create-topics+slow-controller": (ONCE, Effect("REQUEST_TIMED_OUT", after=True)),
    "create-topics+created-meanwhile": (ONCE, Effect("TOPIC_ALREADY_EXISTS", after=True)),
}
# test_errors.py has the errors of these.
CONDITIONS = {
    **{
        f"{moment}+{name}:lasts=7s": 7
        for moment, names in {
            "fetch": ("no-leader", "lagging-leader", "failed-disk", "unknown-topic"),
            "write": ("unknown-partition",),
            "commit": ("no-coordinator", "loading-coordinator"),
            "end": ("busy-transaction",),
            "first.list-offsets": ("no-end-offset",),
            "start.offsets": ("unstable-offsets",),
            "start.find-coordinator": ("full-group",),
            "create-topics": ("no-controller",),
            "start.fetch": ("full-share-sessions",),
        }.items()
        for name in names
    },
    **dict.fromkeys(("write+server-error", "write+corrupt", "fetch+evicted-session"), ONCE),
    "commit+lost-share-session": ONCE,
    # The scripted service makes the lookup that ends them at once.
    **dict.fromkeys(("write+old-leader", "commit+old-coordinator"), ONCE),
}
RESET, DOWN = LinkEffect(resets=True), LinkEffect(resets=True, is_down=True)
LOST = LinkEffect(loses_response=True)
# By fault: for how long calls are hit, the effect in any protocol, and another in plain HTTP/1.
LINKS = {
    "reset": (ONCE, RESET),
    "lost-response": (ONCE, LOST),
    "refused": (ONCE, None, LinkEffect(status=503)),
    "down:lasts=7s": (7, DOWN),
    "long-down:lasts=7s": (7, DOWN, LinkEffect(status=503)),
    "record-down:lasts=7s": (7, RESET, LinkEffect(status=503)),
    "poison-record:lasts=7s": (7, RESET, LinkEffect(status=422)),
    "connection-refused:lasts=7s": (7, DOWN._replace(refuses_connections=True)),
    "connect-timeout:lasts=7s": (7, DOWN._replace(ignores_connections=True)),
    "closed": (ONCE, RESET._replace(closes=True)),
    "closed-after": (ONCE, LOST._replace(closes=True)),
    "cut-response": (ONCE, LOST._replace(cuts_response=True)),
    "slow-response": (ONCE, LinkEffect(slow_s=1)),
    "slow-response:lasts=7s": (ONCE, LinkEffect(slow_s=7)),
    "black-hole:lasts=7s": (7, RESET._replace(is_silent=True)),
    "no-response:lasts=7s": (7, LOST._replace(is_silent=True)),
    "dead-connection": (ONCE, RESET._replace(is_silent=True)),
    **{f"status-{n}": (ONCE, None, LinkEffect(status=n)) for n in (302, 307, 408, 409, 412, 413)},
    **{
        f"status-{n}:lasts=7s": (7, None, LinkEffect(status=n))
        for n in (400, 401, 403, 404, 429, 500, 502, 504)
    },
    **{
        f"status-{n}-after": (ONCE, None, LOST._replace(status=n))
        for n in (409, 412, 500, 502, 504)
    },
    "retry-date": (ONCE, None, LinkEffect(status=503, names_date=True)),
    "interim-response": (ONCE, None, LinkEffect(has_interim=True)),
    "reframed-response": (ONCE, None, LinkEffect(is_reframed=True)),
    "connection-close": (ONCE, None, LinkEffect(is_last=True)),
}
HANGS = ("write+delayed:lasts=7s", "db.1+delayed:lasts=7s")
FLAKY = "busy+flaky:lasts=7s"
