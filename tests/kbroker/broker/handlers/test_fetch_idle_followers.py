"""Which requests of a fetch session show that a follower has kept up with an idle partition."""

import pytest

from kbroker.wire.messages.fetch import ForgottenTopic
from tests.kbroker.broker.cluster_image import NODE_ID, topic_id

from .data_path import DataPath
from .fetching import fill, request, send, wanted

LAG_MS = 30_000


class Session:
    """A session of broker 2 that has become idle."""

    def __init__(self, path, *topics):
        self.path, self.id, self.epoch = path, 0, 0
        for topic in (*topics, *topics):
            self.fetch(wanted(), topic=topic)

    def fetch(self, *partitions, topic="t", forgets=None):
        asked = request(*partitions, topic=topic, session=(self.id, self.epoch), replica_id=2)
        if forgets:
            asked.forgotten_topics_data = [
                ForgottenTopic(topic_id=topic_id(forgets), partitions=[0])
            ]
        self.id, self.epoch = send(self.path, asked).session_id, self.epoch + 1
        assert self.id

    def go_on(self):
        """Fetch for longer than a follower may lag."""
        for _ in range(3):
            self.path.isrs.time_ms += LAG_MS // 2
            self.fetch()


@pytest.fixture
def path(tmp_path):
    return DataPath(tmp_path)


@pytest.fixture
def quiet(path):
    path.add("other", replicas=(NODE_ID, 2))
    return path.add("t", replicas=(NODE_ID, 2))


def is_removed(path, partition):
    return partition.followers.shrink(partition.log_end_offset, path.isrs.time_ms) is not None


def test_a_follower_has_the_lag_time_from_its_sessions_last_request(path, quiet):
    Session(path, "t").go_on()
    path.isrs.time_ms += LAG_MS
    fill(quiet, 1)
    assert not is_removed(path, quiet)
    path.isrs.time_ms += 1
    assert is_removed(path, quiet)


def test_requests_of_another_session_do_not_keep_a_follower_in_sync(path, quiet):
    Session(path, "t")
    Session(path, "other").go_on()
    fill(quiet, 1)
    assert is_removed(path, quiet)


def test_a_session_does_not_keep_a_follower_in_sync_for_a_forgotten_partition(path, quiet):
    session = Session(path, "t", "other")
    session.fetch(forgets="t")
    session.go_on()
    fill(quiet, 1)
    assert is_removed(path, quiet)


def test_a_follower_that_closes_its_session_keeps_the_time_of_its_last_request(path, quiet):
    session = Session(path, "t")
    session.go_on()
    send(path, request(session=(session.id, -1), replica_id=2))
    fill(quiet, 1)
    assert not is_removed(path, quiet)


def test_a_follower_that_fetches_without_advancing_leaves_the_isr(path, quiet):
    session = Session(path, "t")
    fill(quiet, 1)
    session.go_on()
    fill(quiet, 1)
    assert is_removed(path, quiet)
