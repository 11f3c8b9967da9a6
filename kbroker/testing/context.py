"""The object that `broker` and `cluster` return."""

import atexit
import os
from collections.abc import Callable
from contextlib import ExitStack
from functools import wraps
from types import TracebackType
from typing import Any, Self

from kbroker.harness.control.errors import ControlError

from .operations import Operations
from .plans import Plan
from .starts import run_plan

_NOT_RUNNING = "The broker is not running. Call start() first, or use a `with` block."


class KafkaContext[KafkaT: Operations]:
    """A broker or cluster that runs during a `with` block, or from `start()` to `stop()`.

    While it runs, this object also has the attributes of its Kafka or KafkaCluster. If it is never
    stopped, it ends with this process.
    """

    _kafka: KafkaT | None = None

    def __init__(self, make_plan: Callable[[], Plan]) -> None:
        self._make_plan = make_plan
        self._stack = ExitStack()

    def start(self, node: int | None = None) -> Self:
        """Start a fresh broker or cluster, and return this object. Raises BrokerFailed.

        If it runs already, start a stopped or killed node again, or all.
        """
        if self._kafka is None and node is None:
            self.__enter__()
        else:
            self._running().start(node)
        return self

    def stop(self, node: int | None = None) -> None:
        """End it and delete its data, if it runs. Raises BrokerFailed and CheckFailed.

        With `node`, only shut that node down. Its data and its address stay.
        """
        if node is None:
            self.__exit__(None, None, None)
        else:
            self._running().stop(node)

    def __enter__(self) -> KafkaT:
        if self._kafka is None:
            self._kafka = self._stack.enter_context(run_plan(self._make_plan()))
            # This also keeps the broker running if the caller drops this object.
            atexit.register(self._stop_at_exit, os.getpid())
        return self._running()

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        atexit.unregister(self._stop_at_exit)
        self._kafka = None
        self._stack.__exit__(kind, error, traceback)

    def __call__[**P, T](self, function: Callable[P, T]) -> Callable[P, T]:
        """Decorate a function, so that each call has a fresh broker or cluster."""

        @wraps(function)
        def with_kafka(*arguments: P.args, **keywords: P.kwargs) -> T:
            with KafkaContext(self._make_plan):
                return function(*arguments, **keywords)

        return with_kafka

    def __getattr__(self, name: str) -> Any:
        if self._kafka is None:
            raise AttributeError(f"No attribute {name!r}: {_NOT_RUNNING}")
        return getattr(self._kafka, name)

    def __dir__(self) -> list[str]:
        return list({*super().__dir__(), *dir(self._kafka)})

    def __repr__(self) -> str:
        return f"KafkaContext({self._kafka or 'not running'})"

    def _running(self) -> KafkaT:
        if self._kafka is None:
            raise ControlError(_NOT_RUNNING)
        return self._kafka

    def _stop_at_exit(self, owner_pid: int) -> None:
        if os.getpid() == owner_pid:  # a fork must leave its parent's broker alone
            self.stop()
