"""The broker of one run."""

import pytest
import trio

from kbroker.common.failures import report_failure
from kbroker.common.inputs import UserError
from kbroker.drills.options import Options
from kbroker.drills.sandbox import broker_settings, open_sandbox
from kbroker.drills.suite.plans import find_drill
from kbroker.testing import launcher, process
from tests.kbroker.testing.views import registration_timeout


@pytest.mark.parametrize(
    ("name", "asked", "count"),
    [
        ("baseline", {"is_service": True}, 1),
        ("baseline", {"is_service": True, "settings": {"offsets.topic.num.partitions": "2"}}, 2),
        ("cold-start", {"is_service": True}, 50),
        ("baseline", {}, 50),
    ],
)
async def test_the_offsets_topic_has_one_partition_unless_the_drill_or_the_options_need_more(
    name, asked, count
):
    options = Options(command=["true"], **asked)
    async with (
        open_sandbox(options, find_drill(name).settings) as sandbox,
        sandbox.hub.client() as cluster,
    ):
        await cluster.coordinator("billing")
        assert len((await cluster.topic("__consumer_offsets")).partitions) == count


def test_the_users_settings_override_a_drills_but_neither_the_checker_nor_the_directory():
    settings = {"a": "user", "kbroker.check": "false", "log.dirs": "/data"}
    options = Options(command=["true"], settings=settings)
    assert broker_settings(options, {"a": "drill", "b": "drill"}, "eviction") == {
        "a": "user",
        "b": "drill",
        "kbroker.check": "true",
        "kbroker.drill": "eviction",
    }


@pytest.mark.slow
async def test_a_drills_cluster_gets_more_time_to_start_than_a_broker_of_a_test(monkeypatch):
    monkeypatch.setattr(launcher, "TIMEOUT_S", 0.2)
    monkeypatch.setattr(process, "START_TIMEOUT_S", 0.01)
    monkeypatch.setattr("kbroker.drills.sandbox.NODE_PATIENCE", 10_000)

    async with open_sandbox(Options(command=["true"], nodes=3)) as sandbox:
        bootstrap = sandbox.environment["KAFKA_BOOTSTRAP_SERVERS"]
        assert bootstrap.count(",") == 2
        assert await registration_timeout(bootstrap) == "100000"


def fail_and_blame(*_):
    report_failure(RuntimeError("planted"), "a job")
    raise UserError("The user's input is wrong.")


async def test_a_contained_exception_replaces_an_error_that_blames_the_user():
    with pytest.raises(UserError, match="because kbroker failed"):
        async with open_sandbox(Options(command=["true"])):
            fail_and_blame()


async def test_a_contained_exception_replaces_an_error_of_the_preparation():
    with pytest.raises(UserError, match="because kbroker failed"):
        async with open_sandbox(Options(command=["true"], beside=fail_and_blame)):
            pass


async def test_a_contained_exception_ends_the_round_at_once():
    with pytest.raises(UserError, match="because kbroker failed"):  # noqa: PT012 (its exit raises)
        async with open_sandbox(Options(command=["true"])):
            report_failure(RuntimeError("planted"), "a job")
            await trio.lowlevel.checkpoint()
            pytest.fail("the round has continued")
