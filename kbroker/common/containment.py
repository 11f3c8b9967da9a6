"""The rule for unexpected exceptions: they cost one piece of work, and not the process.

That piece is an item of a request, a connection, a partition or one pass of a job. Each task
catches exceptions where it can give that piece up, and passes them to `contain`.
docs/internals/architecture.md lists the tasks with their costs.

Only a broken invariant of a log or of the metadata ends the process, because serving on could
spread the damage to other replicas. That is an assertion that fails during a call of the modules
in `FATAL_MODULES`, or any exception in the quorum's own tasks, which contain nothing.

A contained exception is still a bug. It is logged as an error with its traceback, and such a record
fails kbroker's own tests and simulations. `failures.py` tells a user's test or drill of it.
"""

import logging
from contextlib import contextmanager
from traceback import walk_tb
from typing import TYPE_CHECKING, Final

from kbroker.wire.errors import ErrorCode, RequestError

from .failures import report_failure

if TYPE_CHECKING:
    from collections.abc import Iterator

FATAL_MODULES: Final = (
    "kbroker.storage.",
    "kbroker.controller.",
    "kbroker.broker.partitions.partition",
    "kbroker.broker.metadata_log.",
)

log = logging.getLogger("kbroker.unexpected")
request_log = logging.getLogger("kbroker.requests")


def is_fatal(error: BaseException) -> bool:
    """Return True if a caught exception shows a broken invariant of a log or of the metadata."""
    if isinstance(error, BaseExceptionGroup):
        return any(is_fatal(each) for each in error.exceptions)
    return isinstance(error, AssertionError) and any(
        frame.f_globals.get("__name__", "").startswith(FATAL_MODULES)
        for frame, _ in walk_tb(error.__traceback__)
    )


def contain(error: Exception, what: str, logger: logging.Logger = log) -> None:
    """Report the unexpected exception that has ended `what`, or raise it again if it is fatal."""
    if is_fatal(error):
        raise error
    logger.error("%s failed", what, exc_info=error)
    report_failure(error, what)


@contextmanager
def contained(what: str) -> Iterator[None]:
    """Pass an exception of the block to `contain`, and continue after the block."""
    try:
        yield
    except Exception as error:
        contain(error, what)
    except BaseExceptionGroup as group:  # a task failed while its nursery was being cancelled
        errors, others = group.split(Exception)
        if errors is None or others is None:
            raise
        contain(errors, what)
        raise others from None


def refusal(error: Exception, what: str) -> RequestError:
    """Convert the error that ended `what`, a request or part of one, for the client.

    A RequestError is returned as it is. Any other is contained, and becomes UNKNOWN_SERVER_ERROR.
    """
    if isinstance(error, RequestError):
        return error
    contain(error, what, request_log)
    return RequestError(ErrorCode.UNKNOWN_SERVER_ERROR)
