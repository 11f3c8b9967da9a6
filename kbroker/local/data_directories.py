"""Keeps `serve` and `cluster start` out of each other's data directories.

A single broker's directory is a log directory, which must have no subdirectories but those of
partitions. A cluster's directory has a subdirectory for each node.
"""

import logging
import os
import re

from kbroker.common.inputs import UserError
from kbroker.storage.checkpoint.checkpoint_files import META_PROPERTIES
from kbroker.storage.file_names import METADATA_LOG


def check_broker_directory(directory: str) -> None:
    """Raise UserError if a single broker's directory holds the nodes of a cluster."""
    if not (nodes := _node_names(directory)):
        return
    if _is_log_directory(directory):
        raise UserError(_mixed_advice(directory, nodes))
    raise UserError(
        f"{directory} holds the nodes of a cluster. Start them with kbroker cluster start --data, "
        "or choose another directory."
    )


def check_cluster_directory(directory: str) -> None:
    """Raise UserError if a new cluster would be created in a broker's log directory."""
    if not _is_log_directory(directory):
        return
    if not (nodes := _node_names(directory)):
        raise UserError(
            f"{directory} holds the data of a single broker, which a cluster cannot take over. "
            "Start that broker with kbroker serve --data, or choose another directory."
        )
    # Releases up to 0.23.0 created clusters there, and those may have records by now.
    logging.getLogger("kbroker").warning("%s", _mixed_advice(directory, nodes))


def _mixed_advice(directory: str, nodes: list[str]) -> str:
    return (
        f"{directory} holds both a single broker's data and a cluster's, and the single broker "
        f"cannot start like that. Move {', '.join(nodes)} to a new directory while the cluster is "
        "stopped, and give that to kbroker cluster start --data. Neither loses any data."
    )


def _is_log_directory(directory: str) -> bool:
    return any(os.path.exists(f"{directory}/{each}") for each in (META_PROPERTIES, METADATA_LOG))


def _node_names(directory: str) -> list[str]:
    try:
        names = os.listdir(directory)
    except OSError:
        return []  # it is new, or the start reports why it cannot be read
    return sorted(
        name
        for name in names
        if re.fullmatch(r"node\d+", name) and os.path.isdir(f"{directory}/{name}")
    )
