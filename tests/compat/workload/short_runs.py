"""Runs single applications of the workload, under the guard and for a short time."""

from itertools import count
from secrets import token_hex

from kbroker.compat.command.target import session_of, survey
from kbroker.compat.leftovers import made_by
from kbroker.compat.workload.applications import run_application
from kbroker.compat.workload.conditions import Conditions


def conditions_at(bootstrap, seconds=1, timeout_s=60, **more):
    host, port = bootstrap.rsplit(":", 1)
    target, seed = survey(host, int(port), 60), token_hex(3)
    return Conditions(
        broker=target.broker.through(target.connector(seed, timeout_s, is_disposable=False)),
        target=target,
        names=map(f"workload{made_by(session_of(seed))}{{}}".format, count()),
        seconds=seconds,
        **more,
    )


def failure_of(bootstrap, *settings, **times):
    return run_application(conditions_at(bootstrap, **times), frozenset(settings), "1")
