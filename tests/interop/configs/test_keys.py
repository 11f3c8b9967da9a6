"""Our keys against Apache Kafka's ConfigDefs: which values each takes.

What else is known of a key is the release's data: `tests/interop/releases` and
`tests/kbroker/config/test_keys.py` compare it.
"""

from typing import TYPE_CHECKING

import pytest

from kbroker.compat import apache
from kbroker.config.broker_values import broker_keys
from kbroker.config.client_metrics import client_metrics_keys
from kbroker.config.errors import ConfigError
from kbroker.config.topic import group_keys, topic_keys
from tests.interop.configs.candidates import candidates

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.common.releases.release import ConfiguredResource
    from kbroker.config.definition.key import Key
    from kbroker.config.definition.values import Value
    from tests.interop.configs.kafka_configs import KafkaConfigs


RELEASE = apache.chosen()
OURS: Mapping[ConfiguredResource, Mapping[str, Key[Value]]] = {
    "BROKER": broker_keys(RELEASE),
    "TOPIC": topic_keys(RELEASE),
    "GROUP": group_keys(RELEASE),
    "CLIENT_METRICS": client_metrics_keys(RELEASE),
}
# Kafka 3.9 finds a host and a port anywhere in an entry. kbroker refuses these, as 4.x does.
BLANK_IN_HOST = () if RELEASE.behaviour.tidies_lists else ("h h:1", "1@ h:1")


@pytest.mark.parametrize("resource", OURS)
def test_each_config_key_accepts_and_refuses_the_same_values_as_kafka(
    kafka: KafkaConfigs, resource: ConfiguredResource
) -> None:
    """The messages must equal those of ConfigDef.parseType and the key's validator."""
    differences = []
    for name in RELEASE.keys(resource):
        theirs = RELEASE.key(resource, name)
        if theirs.type == "CLASS":
            continue  # there are no Java classes here to look for
        for text in candidates(name, theirs):
            said = kafka.value(resource, name, text)
            try:
                OURS[resource][name].parse(text)
                answer = None
            except ConfigError as error:
                answer = str(error)
            if answer != said and (answer is None or text not in BLANK_IN_HOST):
                differences.append(f"{name}={text!r}: {answer!r} for {said!r}")
    assert not differences, "\n".join(differences)
