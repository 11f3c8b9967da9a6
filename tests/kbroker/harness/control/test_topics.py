"""Creating topics: all or none, and the warnings."""

import pytest

from kbroker.harness.control.operations.topics import similar_name
from kbroker.testing import ControlWarning, InvalidArgument

from .clients import missing, values

pytestmark = pytest.mark.kafka(topics={"orders": 2})


def test_one_invalid_topic_keeps_all_from_being_created(kafka):
    for wrong, sentence in [
        ("bad:1:retension.ms=5", "Did you mean retention.ms"),
        ("orders:2:retension.ms=5", "Did you mean retention.ms"),
        ("bad:1:retention.ms=soon", "soon"),
        ("a/b", "a/b"),
        ("good_one", "collide"),
    ]:
        with pytest.raises(InvalidArgument, match=sentence):
            kafka.create_topics(["good.one:1", wrong])
    assert missing(kafka.wait.topic, "good.one") == "there is no topic good.one."


def test_an_existing_topic_of_another_size_causes_a_warning(kafka):
    kafka.create_topics(["orders", "orders:2"])
    with pytest.warns(ControlWarning, match="'orders' exists with 2 partitions, not 3") as caught:
        kafka.create_topics({"orders": 3})
    assert caught[0].filename == __file__


def test_producing_to_a_misspelt_topic_causes_one_warning(kafka):
    with pytest.warns(ControlWarning, match="created the topic 'ordres'. Did you mean 'orders'"):
        kafka.produce("ordres", [b"a"])
    kafka.produce("ordres", [b"b"])
    assert values(kafka, "ordres") == [b"a", b"b"]


def test_numbered_or_suffixed_topic_names_are_not_reported_as_misspellings():
    others = ["payments", "orders-1", "topic-a"]
    assert [similar_name(each, others) for each in ("payment", "Payments")] == ["payments"] * 2
    assert {similar_name(each, others) for each in ("payments-dlq", "orders-2", "topic-b")} == {
        None
    }


def test_producing_to_a_partition_that_a_new_topic_would_lack_creates_nothing(kafka):
    with pytest.raises(InvalidArgument, match="has no partition 1"):
        kafka.produce("fresh", [b"a"], partition=1)
    assert missing(kafka.wait.topic, "fresh") == "there is no topic fresh."
