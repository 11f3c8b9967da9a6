"""Carries the contained exceptions of a temporary cluster's nodes to their launcher.

A file needs no test hub, and outlasts a node that is killed.
"""

import logging
import os
from contextlib import nullcontext, suppress
from functools import partial
from typing import TYPE_CHECKING, Final

from kbroker.common.failures import Failure, Failures, current_listener

from .interpreter import TEMPORARY_VARIABLE

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

FAILURES_FILE: Final = "failures"  # in the cluster's directory

log = logging.getLogger("kbroker.unexpected")


def saving_failures() -> AbstractContextManager[object]:
    """Append the failures of the block to the file, if this node's cluster is temporary."""
    if directory := os.environ.get(TEMPORARY_VARIABLE):
        return Failures(partial(_append, f"{directory}/{FAILURES_FILE}")).collecting()
    return nullcontext()


def report_saved_failures(path: str) -> None:
    """Pass the failures in the file, if any node has written it, to the current listener."""
    with suppress(FileNotFoundError), open(path, "rb") as file:
        for line in file:
            origin, _, text = line.decode(errors="replace").rstrip("\n").partition("\t")
            current_listener()(Failure(origin, text))


def _append(path: str, failure: Failure) -> None:
    try:
        with open(path, "ab") as file:
            file.write(f"{failure.origin}\t{failure.text}\n".encode())
    except OSError as error:
        log.error("cannot tell the cluster's launcher of a failure: %s", error)
