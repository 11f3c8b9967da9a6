"""Copies logged tracebacks to a file, so that kbroker's own tests see those of other processes."""

import logging
import os
from typing import Final

TRACEBACKS_VARIABLE: Final = "KBROKER_INTERNAL_TRACEBACKS"  # has the path of the file
SEPARATOR: Final = "\f\n"


def copy_tracebacks() -> None:
    """Append each logged error that has a traceback to the file, if the environment names one."""
    path, logger = os.environ.get(TRACEBACKS_VARIABLE), logging.getLogger("kbroker")
    if path and not any(isinstance(each, _Appender) for each in logger.handlers):
        logger.addHandler(_Appender(path))


class _Appender(logging.Handler):
    """Opens the file for each record, so that no fork inherits a descriptor."""

    def __init__(self, path: str) -> None:
        super().__init__(logging.WARNING)
        self._path = path

    def emit(self, record: logging.LogRecord) -> None:
        if not logging.getLogger().handlers and logging.lastResort is not None:
            logging.lastResort.handle(record)  # as if this handler did not exist
        if record.exc_info and record.levelno >= logging.ERROR:
            try:
                with open(self._path, "ab") as file:
                    file.write((self.format(record) + SEPARATOR).encode(errors="replace"))
            except OSError:
                self.handleError(record)
