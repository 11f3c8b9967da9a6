"""The commands say so when nodes are dead, even if no controller is left to fence them."""

import json
import random

import pytest
import trio

from kbroker.cli import parser_of
from kbroker.cli.cluster.status import look
from kbroker.cli.produce.destination import start_producer, warn_of_lost_quorum
from kbroker.cli.shared.remote import explaining_failure
from kbroker.cli.topics.describe import describe_topics, list_topics
from kbroker.client.errors import BrokerError, ClientError
from kbroker.client.records.producer import Producer
from kbroker.common.inputs import UserError
from kbroker.wire.errors import ErrorCode
from tests.kbroker.broker.node.replicated import TOPIC, create
from tests.kbroker.broker.node.several import NODES, settings
from tests.kit.trio_waiting import until_async
from tests.sim.simulator.cluster import simulate

from .status_report import status


async def time_out(_):
    raise BrokerError("Cannot create", ErrorCode.REQUEST_TIMED_OUT)


@pytest.mark.slow
def test_commands_report_a_lost_quorum_when_two_of_three_nodes_are_killed(capsys):
    async def story(cluster):
        await cluster.ready()
        await create(cluster)
        async with cluster.client(1) as client:
            assert not (await status(client))[0]["stale"]
            with pytest.raises(BrokerError):
                await explaining_failure(client, time_out)
            cluster.node(2).kill()
            cluster.node(3).kill()
            await until_async(lambda: not cluster.node(1).raft.is_leader)
            shape, text = await status(client)
            assert shape["stale"]
            assert [each["unreachable"] for each in shape["brokers"]] == [False, True, True]
            assert "1 serving, 0 fenced, 2 unreachable" in text
            assert "0 unavailable" not in text
            assert "Partitions (stale)" in text
            assert "are stale: there is no quorum" in text
            assert "Controllers: none is active" in text
            with trio.fail_after(15), pytest.raises(ClientError, match=r"no quorum.*: 2, 3\.$"):
                await start_producer(client, Producer(client, TOPIC, random.Random(1)))
            with pytest.raises(ClientError, match=r"no quorum.*Cannot create"):
                await explaining_failure(client, time_out)
            stuck = Producer(client, TOPIC, random.Random(1))
            stuck.send(0, None, b"v")
            with trio.fail_after(15):
                await warn_of_lost_quorum(stuck, lambda: cluster.client(1))
            assert "no quorum" in capsys.readouterr().err

    simulate(story, nodes=NODES, settings=settings, limit_s=100)


@pytest.mark.slow
def test_topics_do_not_look_healthy_without_a_quorum(capsys):
    parse = parser_of("topics").parse_args

    async def story(cluster):
        await cluster.ready()
        await create(cluster)
        async with cluster.client(1) as client:
            await describe_topics(client, parse(["describe", "--unavailable"]))
            assert capsys.readouterr() == ("No topics match.\n", "")
            cluster.node(2).kill()
            cluster.node(3).kill()
            await until_async(lambda: not cluster.node(1).raft.is_leader)
            await list_topics(client, parse(["list", "--json"]))
            out, err = capsys.readouterr()
            assert json.loads(out)[0]["unavailable"] is None
            assert "no quorum" in err
            with pytest.raises(UserError, match="no quorum"):
                await describe_topics(client, parse(["describe", "--unavailable"]))
            assert capsys.readouterr().out == ""

    simulate(story, nodes=NODES, settings=settings, limit_s=100)


def test_status_watch_remembers_when_a_killed_controller_was_last_seen():
    async def story(cluster):
        await cluster.ready()
        async with cluster.client(1) as client:
            seen_at = {}
            killed = (await look(client, seen_at)).shape["controller"]
            cluster.node(killed).kill()
            await trio.sleep(5)
            row = (await look(client, seen_at)).shape["controllers"][killed - 1]
            assert row["state"] == "away"
            assert 5000 <= row["seen_ms_ago"] < 9000
            assert "not in this epoch" in (await status(client))[1]

    simulate(story, nodes=NODES, settings=settings, limit_s=100)
