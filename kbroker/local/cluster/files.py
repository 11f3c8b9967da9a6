"""The files of a cluster on this machine: DIR/node<i> has what one node needs to start.

Each start of the cluster writes `server.properties` anew, so that it says what the command said.
"""

import glob
import os
import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from kbroker.broker.node.directories.formatting import check_release
from kbroker.common.inputs import UserError
from kbroker.common.releases.release import UnknownRelease, find_release
from kbroker.common.text import count_text
from kbroker.config import ConfigError
from kbroker.config.files.properties import load_properties, properties_text
from kbroker.local.private_files import update_private
from kbroker.local.secure import SECURE_DIR
from kbroker.local.secure.clients import command_config
from kbroker.storage.disk.os_disk import OsDisk
from kbroker.storage.errors import StorageError
from kbroker.system.files import PRIVATE_DIRECTORY

from .layout import PID_FILE, cluster_keys, node_ids, node_keys, refusal

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from .layout import Ports

RELEASE: Final = "kbroker.release"
VOTERS: Final = "controller.quorum.voters"
_SAFE_MINIMUM: Final = {"min.insync.replicas": "2"}
_HEADER: Final = """\
# Written by each `kbroker cluster start`, whose option --set changes it for all nodes.
# To start only this node: kbroker serve --config PATH_OF_THIS_FILE
"""


@dataclass(frozen=True, slots=True)
class NodeFiles:
    """The paths and ports of one node."""

    id: int
    directory: str
    ports: Ports
    command_config: str | None = None  # the file with which to log in, if the node is secure

    @property
    def config(self) -> str:
        return f"{self.directory}/server.properties"

    @property
    def log(self) -> str:
        return f"{self.directory}/log"

    @property
    def pid(self) -> str:
        """The file that holds the node's process id, however the node was started."""
        return f"{self.directory}/pid"

    @property
    def data(self) -> str:
        return f"{self.directory}/data"


def write_nodes(
    directory: str, ports: Sequence[Ports], settings: Mapping[str, str], racks: Sequence[str]
) -> list[NodeFiles]:
    """Write each node's configuration, with shared `settings` and round-robin racks.

    Raises UserError if a setting cannot be shared, a file cannot be written, or a node is running.
    """
    directory = os.path.abspath(directory)
    _check_path(directory)
    check_release_of_nodes(directory, settings)
    login = command_config(settings[SECURE_DIR]) if SECURE_DIR in settings else None
    nodes = [
        NodeFiles(node_id, f"{directory}/node{node_id}", each, login)
        for node_id, each in zip(node_ids(ports), ports, strict=True)
    ]
    for node in nodes:
        _check_free(node)
    for position, node in enumerate(nodes):
        keys = node_keys(node.id, ports, node.data) | {PID_FILE: node.pid}
        if (sentence := refusal(settings, keys)) is not None:
            raise UserError(sentence)
        if racks:
            keys["broker.rack"] = racks[position % len(racks)]
        text = _HEADER + properties_text(cluster_keys(len(ports), settings) | keys)
        try:
            # Only the cluster's directory is private. A node would make its own data so too.
            OsDisk().make_dir(directory, PRIVATE_DIRECTORY)
            OsDisk().make_dir(node.data)
            update_private(node.config, text.encode("ascii"))  # the settings may hold passwords
            OsDisk().fsync_dir(node.directory)
        except (StorageError, OSError) as error:
            raise UserError(
                f"Cannot write the configuration of node {node.id}: {error}."
            ) from error
    return nodes


def stored_minimum(directory: str) -> dict[str, str]:
    """Return min.insync.replicas=2 if the nodes' files have it. Raises UserError.

    Up to release 0.25.0, the metadata of a cluster without eligible leader replicas lacked it.
    """
    for meta in sorted(glob.glob(f"{glob.escape(directory)}/node[0-9]*/data/meta.properties")):
        try:
            keys = load_properties(f"{os.path.dirname(os.path.dirname(meta))}/server.properties")
        except ConfigError as error:
            raise UserError(str(error)) from error
        if _SAFE_MINIMUM.items() <= keys.items():
            return dict(_SAFE_MINIMUM)
    return {}


def check_release_of_nodes(directory: str, settings: Mapping[str, str]) -> None:
    """Raise UserError if a node has data that the release in `settings` cannot read.

    The other nodes would start, and change their data, while that one refuses.
    """
    name = settings.get(RELEASE)
    if name is None:
        return
    try:
        paths = sorted(glob.glob(f"{glob.escape(directory)}/node[0-9]*/data"))
        check_release(OsDisk(), paths, find_release(name.strip()))
    except UnknownRelease as error:
        raise UserError(f"{RELEASE}={name}: {error}.") from error
    except StorageError as error:
        raise UserError(f"{error}.") from error


def _check_path(directory: str) -> None:
    """Raise UserError if log.dirs cannot hold the path: the nodes would write somewhere else."""
    if "," in directory:
        raise UserError(f"The path of a cluster cannot contain a comma: {directory}.")
    try:
        directory.encode()
    except UnicodeEncodeError:
        raise UserError(
            f"The path of a cluster must be valid text in this locale: {directory!a}."
        ) from None


def _check_free(node: NodeFiles) -> None:
    if os.path.isdir(node.data):
        try:
            OsDisk().lock(node.data).release()
        except StorageError as error:
            raise UserError(f"Node {node.id} cannot start: {error}.") from error


def cluster_id_of(directory: str, ids: Sequence[int]) -> str | None:
    """Return the id of the cluster in `directory`, or None if there is none.

    Raises UserError if that cluster has other nodes than those with these ids.
    """
    try:
        names = os.listdir(directory)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise UserError(f"Cannot read {directory}: {error.strerror}.") from error
    unsized = None
    for name in sorted(names):
        meta = f"{directory}/{name}/data/meta.properties"
        if re.fullmatch(r"node\d+", name) is None or not os.path.exists(meta):
            continue
        try:
            voters = load_properties(f"{directory}/{name}/server.properties").get(VOTERS, "")
            cluster_id = load_properties(meta).get("cluster.id")
        except ConfigError as error:
            raise UserError(str(error)) from error
        if not voters:
            unsized = cluster_id  # release 0.1.0 could leave an empty server.properties
            continue
        stored = [each.partition("@")[0].strip() for each in voters.split(",")]
        count = len(stored)
        is_default = stored == [str(each) for each in range(1, count + 1)]
        option = f"--nodes {count}" if is_default else f"--node-ids {','.join(stored)}"
        if count != len(ids):
            raise UserError(
                f"{directory} holds a cluster of {count_text(count, 'node')}, and their "
                "number cannot change "
                f"yet. Use {option}, or another directory."
            )
        if set(stored) != set(map(str, ids)):
            raise UserError(
                f"The nodes in {directory} have other ids, which cannot change. "
                f"Use --node-ids {','.join(stored)}, or another directory."
            )
        return cluster_id
    return unsized
