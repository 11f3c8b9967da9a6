"""Takes the start and the stop of brokers off the path of a series of tests.

    spares.prepare(next_plan, surroundings())   # returns at once
    ...
    with spares.run(next_plan) as kafka: ...    # gets the spare, if it fits

The work is done in other processes, so this needs no thread, and nothing of pytest.
"""

import logging
import os
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, NamedTuple

from .kafka import BrokerFailed
from .process import Processes, surroundings
from .starts import begin

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .kafka import Kafka
    from .nodes import KafkaCluster
    from .plans import Plan
    from .process import Surroundings
    from .starts import BrokerStart, ClusterStart

log = logging.getLogger("kbroker.testing")


class _Begun(NamedTuple):
    plan: Plan
    root: str  # of its temporary files
    processes: Processes
    start: BrokerStart | ClusterStart


class Spares:
    """At most one broker or cluster that is started before it is asked for.

    Any thread may call `run`, but only one at a time may call `prepare` or `discard`.
    """

    def __init__(self) -> None:
        self._spare: dict[int, _Begun] = {}  # by process id: a fork must not use its parent's spare

    def prepare(self, plan: Plan, expected: Surroundings) -> None:
        """Begin a spare for `plan`, unless there is one or the plan is not self-contained."""
        spare = self._spare.get(os.getpid())
        if spare is not None and _fits(spare, plan, expected):
            return
        self.discard()
        if plan.is_self_contained:
            # The level of the test is not known yet. It filters the records when it gets them.
            ahead = expected._replace(log_level=logging.DEBUG)
            with suppress(BrokerFailed):  # `run` will meet the same failure, and raise it
                self._spare[os.getpid()] = _begin(plan, ahead, Processes(ahead))

    def discard(self) -> None:
        """End the spare, if there is one, without waiting for its exit."""
        if (spare := self._spare.pop(os.getpid(), None)) is not None:
            _discard(spare)

    @contextmanager
    def run(self, plan: Plan, where: Surroundings | None = None) -> Iterator[Kafka | KafkaCluster]:
        """Run a fresh broker or cluster during the block. Raises BrokerFailed as `broker` does.

        `where` is for a test in another process: its surroundings replace those of this one.
        If the plan is self-contained, the processes exit and delete their files after the block.
        """
        begun = self._take(plan, where)
        if begun is None:
            begun = _begin(plan, where or surroundings(), Processes(where))
            begun.start.wait()
        with begun.start.use(plan) as kafka:
            try:
                yield kafka
            finally:
                if plan.is_self_contained:
                    begun.processes.let_go()

    def _take(self, plan: Plan, where: Surroundings | None) -> _Begun | None:
        spare = self._spare.pop(os.getpid(), None)
        if spare is None:
            return None
        if not _fits(spare, plan, where or surroundings()):
            _discard(spare)
            return None
        try:
            spare.start.wait()
            spare.processes.adopt(where)
        except BrokerFailed as error:
            # An earlier test may have killed it. A failure of the plan itself happens again.
            log.warning("replacing the broker that was started ahead of this test: %s", error)
            _discard(spare)
            return None
        return spare


def _begin(plan: Plan, where: Surroundings, processes: Processes) -> _Begun:
    return _Begun(plan, where.temporary_root, processes, begin(plan, processes))


def _fits(spare: _Begun, plan: Plan, where: Surroundings) -> bool:
    return spare.plan.starts_like(plan) and spare.root == where.temporary_root


def _discard(spare: _Begun) -> None:
    spare.processes.let_go()
    # Its log would be mistaken for that of the next test's broker.
    spare.processes.is_log_wanted = False
    with suppress(BrokerFailed):  # no test has used it
        spare.start.discard()
