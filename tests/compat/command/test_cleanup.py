"""The cleanup reaches every broker, waits while it makes progress, and names what remains."""

from collections import defaultdict

import pytest

from kbroker.compat import leftovers
from kbroker.compat.brokers import Address
from kbroker.compat.leftovers import PATIENCE_S, TOPICS_AT_ONCE, remove
from kbroker.wire.api_keys import ApiKey

from .messages import built

OWN, FOREIGN = "a-mark-1", "a-marked-1"
BOOTSTRAP, CONTROLLER = 1, 2  # each broker's port is its id


class Cluster:
    """Stands in for the connections to two brokers, and for the clock."""

    def __init__(self):
        self.now = 0
        self.names = defaultdict(list)  # by kind and broker
        self.unreachable = None
        self.seconds_per_topic = 0

    def monotonic(self):
        return self.now

    def sleep(self, _seconds):
        self.now += 1

    def respond(self, node, request):
        def listed(kind, field, **more):
            return [{field: one, **more} for one in self.names[kind, node]]

        def drop(kind, names):
            self.names[kind, node] = [one for one in self.names[kind, node] if one not in names]

        match request.API_KEY:
            case ApiKey.METADATA:
                brokers = [{"node_id": n, "host": "a", "port": n} for n in (1, 2)]
                topics = listed("topic", "name")
                return {"brokers": brokers, "controller_id": CONTROLLER, "topics": topics}
            case ApiKey.LIST_TRANSACTIONS:
                return {"transaction_states": listed("transaction", "transactional_id")}
            case ApiKey.LIST_GROUPS:
                return {"groups": listed("group", "group_id", group_type="classic")}
            case ApiKey.DESCRIBE_GROUPS:
                return {"groups": []}
            case ApiKey.LIST_CONFIG_RESOURCES:
                return {"config_resources": listed("config", "resource_name")}
            case ApiKey.INIT_PRODUCER_ID:
                drop("transaction", [request.transactional_id])
            case ApiKey.DELETE_GROUPS:
                drop("group", request.groups_names)
            case ApiKey.ALTER_CONFIGS:
                drop("config", [one.resource_name for one in request.resources])
            case ApiKey.DELETE_TOPICS if not self.seconds_per_topic:
                assert len(request.topic_names) <= TOPICS_AT_ONCE
                drop("topic", request.topic_names)
            case ApiKey.DELETE_TOPICS if (self.now + 1) % self.seconds_per_topic == 0:
                drop("topic", request.topic_names[:1])
        return {}


@pytest.fixture
def cluster(monkeypatch):
    cluster = Cluster()

    class Asker(leftovers.Asker):
        def __init__(self, _host, port, connector):
            self.connector = connector
            if port == cluster.unreachable:
                raise ConnectionRefusedError("down")
            self._node, self.served = port, dict.fromkeys(ApiKey, range(99))

        def ask(self, request, _version, response):
            return built(response, cluster.respond(self._node, request))

        def __exit__(self, *_):
            pass

    monkeypatch.setattr(leftovers, "Asker", Asker)
    monkeypatch.setattr(leftovers, "time", cluster)
    return cluster


def left_behind():
    return remove(Address(BOOTSTRAP, "a"), "mark")


@pytest.mark.parametrize(
    "place",
    [
        *((kind, node) for kind in ("transaction", "group") for node in (BOOTSTRAP, CONTROLLER)),
        *((kind, CONTROLLER) for kind in ("config", "topic")),
    ],
    ids=str,
)
def test_only_the_runs_own_names_are_removed_from_the_broker_that_has_them(cluster, place):
    cluster.names[place] = [FOREIGN, *(f"{OWN}{n}" for n in range(TOPICS_AT_ONCE + 1))]
    assert (left_behind(), cluster.names[place]) == ([], [FOREIGN])


def test_the_cleanup_waits_as_long_as_topics_keep_disappearing(cluster):
    cluster.names["topic", CONTROLLER] = [f"{OWN}{n}" for n in range(4)]
    cluster.seconds_per_topic = PATIENCE_S - 1
    assert left_behind() == []


def test_the_cleanup_gives_up_on_a_topic_that_stays_and_names_it(cluster):
    cluster.names["topic", CONTROLLER] = [OWN]
    cluster.seconds_per_topic = PATIENCE_S + 5
    assert left_behind() == [OWN]


def test_an_unreachable_broker_is_reported_and_the_other_is_still_cleaned(cluster):
    cluster.unreachable = CONTROLLER
    cluster.names["group", BOOTSTRAP] = [OWN]
    assert left_behind() == [
        f"any {what} with -mark- in the name (ConnectionRefusedError: down)"
        for what in ("open transactions", "groups", "configs of groups", "topics")
    ]
    assert cluster.names["group", BOOTSTRAP] == []


def test_the_mark_is_reported_if_the_cluster_cannot_be_reached(cluster):
    cluster.unreachable = BOOTSTRAP
    assert left_behind() == ["whatever has -mark- in its name (ConnectionRefusedError: down)"]
