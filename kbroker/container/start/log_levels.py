"""Applies the Log4j variables of the images of Apache, Confluent and wurstmeister."""

import os
from typing import TYPE_CHECKING

from kbroker.broker.requests import loggers
from kbroker.cli.shared.options.local import LEVEL_VARIABLE, LEVELS

if TYPE_CHECKING:
    from collections.abc import Iterator


def apply_log_levels() -> None:
    """Set the levels that the variables ask for. The longer name wins, as in Log4j."""
    wanted = [each for variable in sorted(os.environ) for each in levels_of(variable)]
    for name, level in sorted(wanted, key=lambda each: len(each[0])):
        for each in _loggers_of(name):
            loggers.get(each).setLevel(level)


def levels_of(variable: str) -> list[tuple[str, int]]:
    """Return the loggers and levels of a variable that take effect. KBROKER_LOG_LEVEL wins."""
    if os.environ.get(LEVEL_VARIABLE):
        return []
    return [
        (name, level)
        for name, text in _entries(variable, os.environ[variable].strip().strip("\"'"))
        if (level := LEVELS.get(text.strip().upper())) is not None and _loggers_of(name)
    ]


def _entries(variable: str, text: str) -> Iterator[tuple[str, str]]:
    items = text.split(",")  # a single level may be followed by Log4j's appenders
    if variable in ("KAFKA_LOG4J_ROOT_LOGLEVEL", "LOG4J_ROOTLOGGER"):
        yield loggers.ROOT, items[0]
    elif variable.startswith("LOG4J_LOGGER_"):
        yield variable.removeprefix("LOG4J_LOGGER_").lower().replace("_", "."), items[0]
    elif variable == "KAFKA_LOG4J_LOGGERS":
        for item in items:
            name, _, level = item.partition("=")
            yield name.strip(), level


def _loggers_of(name: str) -> list[str]:
    """Return the logger of this name, or those in the Java package of this name."""
    if loggers.is_known(name):
        return [name]
    return [each for each in loggers.KAFKA_NAMES if each.startswith(f"{name}.")]
