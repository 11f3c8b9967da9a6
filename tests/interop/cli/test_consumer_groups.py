"""Our commands and Kafka's `consumer-groups` tool on a consumer group of KIP-848."""

import pytest

from kbroker.compat.behaviour.consumer_groups import Member, settle
from kbroker.compat.behaviour.groups import commit, coordinate
from kbroker.compat.behaviour.topic_requests import assert_none
from tests.kit.unguarded import connect_unguarded


@pytest.fixture
def member(broker, ours, new_topic, unique):
    """Provide the only member of a group that has committed one of three records."""
    topic, group = new_topic(), unique("group")
    ours("produce", topic, stdin="a\nb\nc\n")
    with connect_unguarded(broker.host, broker.port) as raw:
        coordinate(raw, group)
        member = Member(raw, group, [topic], "one")
        member.join()
        settle(lambda: member.owned, member)
        assert_none(commit(raw, group, topic, 1, generation=member.epoch, member_id="one"))
        yield member


def test_kbroker_commands_describe_a_consumer_group_and_spread_its_backlog(
    member, ours, ours_json, unique
):
    (group,) = ours_json("groups", "describe", member.group)
    assert [group[key] for key in ("type", "state", "assignor", "lag")] == [
        "consumer",
        "Stable",
        "uniform",
        2,
    ]
    assert group["partitions"][0]["member_id"] == "one"
    source, target = member.topics[0], unique("wide")
    spread = ("spread", source, target, "--partitions", 2, "--group", member.group, "--commit")
    assert "has members" in ours(*spread, status=1)
    member.leave()
    ours(*spread)
    (group,) = ours_json("groups", "describe", member.group)
    assert (group["type"], group["state"]) == ("consumer", "Empty")
    assert {row["topic"] for row in group["partitions"] if row["lag"]} == {target}


def test_kafkas_tool_describes_resets_and_deletes_the_group(member, theirs):
    def rows(*words):
        lines = map(str.split, theirs("consumer-groups", *words).splitlines())
        return [line[1:] for line in lines if line[:1] == [member.group]]

    group, topic = ("--group", member.group), member.topics[0]
    assert rows("--list", "--type", "consumer") == [["Consumer"]]
    assert rows("--describe", *group)[0][:6] == [topic, "0", "1", "3", "2", "one"]
    assert rows("--describe", "--state", "--verbose", *group)[0][-5:] == [
        "uniform",
        "Stable",
        "2",
        "2",
        "1",
    ]
    member.leave()
    assert rows("--reset-offsets", "--to-latest", "--all-topics", "--execute", *group) == [
        [topic, "0", "3"]
    ]
    rows("--delete", *group)
    assert rows("--list") == []
