"""Which configs the simulation accepts as the reason for a removal."""

from __future__ import annotations

from kbroker.storage.log_config import LogConfig

from .checks.configs import GRACE_S, Configs

REPLACED_AT = 10


class Node:
    """What `Configs` sees of a node that serves clients, of its metadata and of its process."""

    is_ready = True

    def __init__(self, metadata_offset: int, *, is_paused: bool = False) -> None:
        self.image = self.process = self
        self.offset, self.is_paused = metadata_offset, is_paused


def test_a_topic_is_judged_by_its_request_and_the_defaults_whatever_the_node_believes():
    configs = Configs({"log.retention.ms": "7", "log.retention.bytes": "8"})
    configs.request("t", {"retention.ms": "-1"})
    config = configs.first("t", believed=LogConfig(retention_ms=1, retention_bytes=1))
    assert (config.retention_ms, config.retention_bytes) == (-1, 8)
    assert configs.first("unrequested", believed=LogConfig(retention_ms=1)).retention_ms == 7


def test_a_replaced_config_counts_only_on_nodes_that_may_lag_and_one_in_doubt_on_all():
    configs = Configs({})
    configs.acknowledge("t", configs.request("t", {"retention.ms": "1"}), 0)
    configs.request("t", {"retention.ms": "2"})  # which gets no response
    configs.refuse("t", configs.request("t", {"retention.ms": "4"}))
    configs.acknowledge("t", configs.request("t", {"retention.ms": "3"}), REPLACED_AT)
    nodes = [Node(REPLACED_AT), Node(REPLACED_AT - 1), Node(REPLACED_AT, is_paused=True)]

    def after(now_s):
        configs.look(nodes, now_s)
        return [[each.retention_ms for each in configs.on(node, "t")] for node in nodes]

    assert after(0) == [[1, 2, 3]] * 3
    assert after(GRACE_S + 1) == [[2, 3], [1, 2, 3], [1, 2, 3]]
