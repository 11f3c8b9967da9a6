"""Makes blocking calls at the same time, so that their syncs overlap.

A disk takes hardly longer for many syncs than for one, but only if they are issued together.
"""

import threading
from collections import deque
from typing import TYPE_CHECKING, Final

from kbroker.system.address_space import address_space_limit
from kbroker.system.processes import descriptor_limit

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

WIDTH_MAX: Final = 64  # calls of one `run` at a time
THREADS_MAX: Final = 256
# Each call may open a few files, and the logs leave only a quarter of the descriptors free.
_DESCRIPTORS_A_THREAD: Final = 16
# A thread's stack takes 8 MiB, and mappings and requests need most of a limited address space.
_ADDRESS_BYTES_A_THREAD: Final = 64 << 20


def affordable_threads(most: int) -> int:
    """Return how many threads of a pool may sync at once, within the limits of the process."""
    limits = (
        (descriptor_limit(), _DESCRIPTORS_A_THREAD),
        (address_space_limit(), _ADDRESS_BYTES_A_THREAD),
    )
    return min([most, *(limit // share for limit, share in limits if limit is not None)])


class Together:
    """A bounded supply of threads. Any thread may use it, also from within one of its calls."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._threads = 0

    def run(self, calls: Sequence[Callable[[], object]]) -> list[Exception]:
        """Make all calls, and return the exceptions that they raised, in the order of the calls.

        The caller's thread takes part, and does all the work if no other thread is free.
        """
        left = deque(enumerate(calls))
        errors: dict[int, Exception] = {}

        def work() -> None:
            while True:
                try:
                    number, call = left.popleft()
                except IndexError:
                    return
                try:
                    call()
                except Exception as error:
                    errors[number] = error

        helpers = []
        try:
            for _ in range(min(len(calls), WIDTH_MAX) - 1):
                if not left or (helper := self._start(work)) is None:
                    break
                helpers.append(helper)
            work()
        finally:
            for helper in helpers:
                helper.join()
                self._count(-1)
        return [errors.pop(number) for number in sorted(errors)]

    def _start(self, work: Callable[[], None]) -> threading.Thread | None:
        if self._count(1) <= affordable_threads(THREADS_MAX):
            thread = threading.Thread(target=work, name="kbroker sync", daemon=True)
            try:
                thread.start()
            except RuntimeError:  # the system refuses another thread
                pass
            else:
                return thread
        self._count(-1)
        return None

    def _count(self, more: int) -> int:
        with self._lock:
            self._threads += more
            return self._threads
