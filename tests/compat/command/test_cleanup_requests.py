"""What the trial before a run and the cleanup after it send to one broker."""

import pytest

from kbroker.compat import leftovers
from kbroker.compat.brokers import Address
from kbroker.compat.guard import Guard
from kbroker.compat.raw import Connector

from .scripted import Clock, scripted

OWN = "a-mark-1"


@pytest.fixture
def serve(monkeypatch):
    monkeypatch.setattr(leftovers, "time", Clock())

    def start(responses, **newest):
        monkeypatch.setattr(leftovers, "Asker", scripted(responses, **newest))
        return Address(1, "a")

    return start


def sent(api):
    return [request for name, _, request in leftovers.Asker.sent if name == api]


def until(api, fields):
    """Return a response that lists something until a request of `api` has been sent."""
    return lambda *_: {} if sent(api) else fields


def group(kind):
    return {
        "ListGroups": until("DeleteGroups", {"groups": [{"group_id": OWN, "group_type": kind}]})
    }


@pytest.mark.parametrize(
    ("created", "deleted", "why"),
    [
        (0, 0, None),
        (38, 3, None),
        (29, 0, "it may not create topics (TOPIC_AUTHORIZATION_FAILED)"),
        (31, 0, "it may not create topics (CLUSTER_AUTHORIZATION_FAILED)"),
        (0, 29, "it could not remove its topics (TOPIC_AUTHORIZATION_FAILED)"),
        (0, 44, "it could not remove its topics (POLICY_VIOLATION)"),
        (0, 73, "it could not remove its topics (TOPIC_DELETION_DISABLED)"),
    ],
)
def test_a_broker_is_unfit_if_it_refuses_to_create_or_delete_a_topic(serve, created, deleted, why):
    responses = {
        "CreateTopics": {"topics": [{"error_code": created}]},
        "DeleteTopics": {"responses": [{"error_code": deleted}]},
    }
    assert leftovers.why_unfit(serve(responses), "mark") == why


def test_the_trial_deletes_its_marked_topic_by_name(serve):
    leftovers.why_unfit(serve({}), "mark")
    (_, _, creation), (_, version, deletion) = leftovers.Asker.sent
    assert [one.name for one in creation.topics] == deletion.topic_names == ["trial-mark-0"]
    assert version == 5


def test_the_trial_creates_nothing_that_it_has_no_api_to_delete(serve):
    assert "DeleteTopics is not advertised" in leftovers.why_unfit(serve({}, DeleteTopics=-1), "m")
    assert leftovers.Asker.sent == []
    assert leftovers.why_unfit(serve({}, CreateTopics=-1, DeleteTopics=-1), "m") is None
    assert leftovers.why_unfit(serve({"CreateTopics": TimeoutError()}), "m") is None


@pytest.mark.parametrize("kind", ["Consumer", "Share", "Streams"])
def test_every_live_member_leaves_by_a_heartbeat_before_its_group_is_deleted(serve, kind):
    members = [{"member_id": "m"}, {"member_id": "n"}]
    described = {f"{kind}GroupDescribe": {"groups": [{"members": members}]}}
    assert leftovers.remove(serve(group(kind) | described), "mark") == []
    assert [(r.group_id, r.member_id, r.member_epoch) for r in sent(f"{kind}GroupHeartbeat")] == [
        (OWN, "m", -1),
        (OWN, "n", -1),
    ]
    order = [name for name, *_ in leftovers.Asker.sent]
    assert order.index(f"{kind}GroupHeartbeat") < order.index("DeleteGroups")


def test_a_static_member_leaves_under_its_instance_id(serve):
    members = [{"member_id": "m", "instance_id": "i"}, {"member_id": "n", "instance_id": None}]
    described = {"ConsumerGroupDescribe": {"groups": [{"members": members}]}}
    leftovers.remove(serve(group("consumer") | described), "mark")
    assert [one.instance_id for one in sent("ConsumerGroupHeartbeat")] == ["i", None]


@pytest.mark.parametrize(
    ("newest", "left"),
    [
        ({"LeaveGroup": 3}, [("", ["m"]), ("", ["n"])]),
        ({"LeaveGroup": 2}, [("m", []), ("n", [])]),
        ({"LeaveGroup": 0}, [("m", []), ("n", [])]),
        ({"LeaveGroup": -1}, []),
        ({"DescribeGroups": -1}, []),
    ],
)
def test_classic_members_leave_in_the_form_that_the_broker_knows(serve, newest, left):
    described = {"DescribeGroups": {"groups": [{"members": [{"member_id": m} for m in "mn"]}]}}
    assert leftovers.remove(serve(group("") | described, **newest), "mark") == []
    assert [(r.member_id, [m.member_id for m in r.members]) for r in sent("LeaveGroup")] == left
    assert [one.groups_names for one in sent("DeleteGroups")] == [[OWN]]


def test_transactions_end_first_then_groups_then_their_configs_and_topics_last(serve):
    responses = group("") | {
        "ListTransactions": until(
            "InitProducerId", {"transaction_states": [{"transactional_id": OWN}]}
        ),
        "ListConfigResources": until(
            "AlterConfigs", {"config_resources": [{"resource_name": OWN}]}
        ),
        "Metadata": until("DeleteTopics", {"topics": [{"name": OWN}, {"name": None}]}),
    }
    assert leftovers.remove(serve(responses, ListConfigResources=1), "mark") == []
    writes = [n for n, *_ in leftovers.Asker.sent if n.startswith(("Init", "Delete", "Alter"))]
    assert writes == ["InitProducerId", "DeleteGroups", "AlterConfigs", "DeleteTopics"]
    assert [version for name, version, _ in leftovers.Asker.sent if name == "DeleteTopics"] == [5]
    assert sent("ListTransactions")[0].state_filters == ["Ongoing"]
    assert sent("ListConfigResources")[0].resource_types == [32]
    assert sent("AlterConfigs")[0].resources[0].resource_type == 32
    assert sent("Metadata")[-1].topics is None


def test_cleanup_reports_names_that_remain_after_its_time_limit(serve):
    responses = {
        "ListTransactions": {"transaction_states": [{"transactional_id": "t-mark-"}]},
        "ListGroups": {"groups": [{"group_id": "g-mark-"}]},
        "ListConfigResources": {"config_resources": [{"resource_name": "c-mark-"}]},
    }
    left = leftovers.remove(serve(responses).through(Connector(Guard(""), None, 1)), "mark")
    assert left == ["t-mark-", "g-mark-", "the configs of c-mark-"]
    assert 3 <= leftovers.time.now < 5


def test_a_broker_without_the_optional_listings_leaves_nothing_to_report(serve):
    assert leftovers.remove(serve({}, ListTransactions=-1, ListConfigResources=0), "mark") == []
    assert sent("ListConfigResources") == sent("DeleteGroups") == sent("AlterConfigs") == []
    assert leftovers.remove(serve({}, ListGroups=-1), "mark") == [
        "any groups with -mark- in the name (NotServed: ListGroups is not served)"
    ]
