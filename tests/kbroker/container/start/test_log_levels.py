"""The image obeys the level variables of the images that it replaces."""

import pytest

from kbroker.broker.requests import loggers

from .containers import warnings


@pytest.fixture(autouse=True)
def _restored_levels(caplog):
    for each in map(loggers.get, loggers.levels()):
        caplog.set_level(each.level, each.name)
    caplog.set_level("INFO")


@pytest.mark.parametrize(
    ("variable", "expected"),
    [
        ("KAFKA_LOG4J_ROOT_LOGLEVEL=warn", ["WARN", "WARN"]),
        ("LOG4J_ROOTLOGGER=DEBUG, stdout", ["DEBUG", "DEBUG"]),
        ("LOG4J_LOGGER_KAFKA_LOG=ERROR", ["ERROR", "ERROR"]),
        ('KAFKA_LOG4J_LOGGERS="a.b=INFO, kafka.log.LogCleaner=DEBUG"', ["DEBUG", "INFO"]),
        ("KAFKA_LOG4J_LOGGERS=kafka.log.LogCleaner=TRACE,kafka.log=WARN", ["TRACE", "WARN"]),
    ],
)
def test_a_log4j_variable_sets_the_levels(container, caplog, variable, expected):
    container.start("run", variable)
    assert [loggers.levels()[each] for each in ("kbroker.cleaner", "kbroker.logs")] == expected
    assert warnings(caplog) == ""


def test_kbrokers_own_variable_overrides_those_of_log4j(container, caplog):
    container.start(KBROKER_LOG_LEVEL="INFO", KAFKA_LOG4J_ROOT_LOGLEVEL="DEBUG")
    assert loggers.levels()["kbroker"] == "INFO"
    assert "no effect in this image: KAFKA_LOG4J_ROOT_LOGLEVEL" in warnings(caplog)
