"""The test operations and commands with a broker that responds as 3.9."""

import pytest

from kbroker.testing import broker


def test_the_operations_know_the_topic_keys_and_errors_of_the_release():
    with broker(release="3.9") as kafka:
        kafka.create_topics(["t:1:message.timestamp.difference.max.ms=5"])
        kafka.configs.set({"message.downconversion.enable": "false"}, topic="t")
        assert kafka.configs.get(topic="t")["message.downconversion.enable"] == "false"
        with pytest.raises(ValueError, match=r"3\.9 has no error REBOOTSTRAP_REQUIRED"):
            kafka.faults.add(api="Metadata", error="REBOOTSTRAP_REQUIRED")
        assert kafka.faults.add(api="Metadata", error="VOTER_NOT_FOUND").id
