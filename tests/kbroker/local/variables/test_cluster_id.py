"""The cluster id that the environment of a container gives a new data directory."""

import pytest

from kbroker.config.files.image_conventions import IMAGE_CLUSTER_ID
from kbroker.local.variables.environment import (
    cluster_id_from,
    read_environment,
)

VOTERS = {"KAFKA_CFG_CONTROLLER_QUORUM_VOTERS": "1@a:9093,2@b:9093"}


@pytest.mark.parametrize(
    ("environment", "cluster_id"),
    [
        ({"KAFKA_NUM_PARTITIONS": "3"}, None),
        (VOTERS | {"CLUSTER_ID": ""}, IMAGE_CLUSTER_ID),
        (VOTERS | {"KAFKA_KRAFT_CLUSTER_ID": "a"}, "a"),
        ({"KAFKA_CLUSTER_ID": "b"}, "b"),
        ({"KAFKA_KRAFT_CLUSTER_ID": "a", "CLUSTER_ID": "c"}, "c"),
    ],
)
def test_the_cluster_id_is_read_from_the_variables_of_the_docker_images(environment, cluster_id):
    assert cluster_id_from(environment) == cluster_id
    assert not read_environment(environment).ignored
