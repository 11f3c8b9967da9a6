"""The checked arguments of `broker` and `cluster`."""

import os
import re
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.common.inputs import UserError
from kbroker.local.cluster.layout import NODES_DEFAULT, listener, with_default_listener
from kbroker.local.keep_dir import keep_dir
from kbroker.services.registry import require_registry

from .arguments import check_host, check_node_ids, check_port, mode_keys, setting_texts, topic_texts
from .defaults import CHECK_KEY, DRILL_DIR_KEY, DRILL_KEY, default_settings, defaults_from_variables
from .kafka import starting
from .verdicts import is_checked

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from .arguments import Settings, Topics
    from .defaults import Default

# Keys that name files or other sources of values, and keys that name addresses. A test may prepare
# those just before the start, and use them again just after the stop.
_SOURCES: Final = re.compile(r"\b(dirs?|file|location|path|urls?|jaas|providers)\b")
_ADDRESSES: Final = re.compile(r"\b(listeners|ports|quorum\.(voters|bootstrap))\b")


class Plan(NamedTuple):
    """A broker or cluster to start. `nodes` is None for a single broker."""

    nodes: int | None
    topics: list[str]
    settings: dict[str, str]
    port: int
    seed: str | None
    secure: bool
    registry: bool
    in_process: bool
    node_ids: tuple[int, ...] = ()  # by default from 1
    host: str | None = None
    keep_dir: str | None = None  # for the data of a failed test

    @property
    def is_self_contained(self) -> bool:
        """Whether its start and its stop involve nothing that belongs to the test."""
        names_addresses = self.port or any(map(_ADDRESSES.search, self.settings))
        return not (self.in_process or names_addresses or self.names_sources)

    @property
    def names_sources(self) -> bool:
        """Whether its settings may make a broker read files, URLs or variables."""
        return any(map(_SOURCES.search, self.settings))

    def starts_like(self, other: Plan) -> bool:
        """Return True if the plans differ only in what is added once the brokers run."""
        later = dict.fromkeys(("seed", "registry", "keep_dir"))
        later |= {} if self.nodes is None else {"topics": None}
        return self._asdict() | later == other._asdict() | later


def make_plan(
    nodes: int | None = None,
    topics: Topics = (),
    settings: Settings | None = None,
    *,
    is_cluster: bool = False,
    node_ids: Sequence[int] | None = None,
    host: str | None = None,
    port: int = 0,
    seed: str | os.PathLike[str] | None = None,
    secure: bool = False,
    registry: bool = False,
    in_process: bool = False,
    release: str | None = None,
    check: bool | None = None,
    allow: Sequence[str] = (),
    chaos: int | None = None,
    defaults: Mapping[str, Default] | None = None,
) -> Plan:
    """Check the arguments of `cluster`, or of `broker`. Raises BrokerFailed.

    Each of `nodes`, `node_ids` and `is_cluster` asks for a cluster.

    An argument overrides the same key in `settings`, which overrides `defaults`. Unless those are
    given, they come from the KBROKER_TEST_* variables.
    """
    if defaults is None:
        defaults = defaults_from_variables()
    with starting():
        topics, keys = topic_texts(topics), setting_texts(settings)
        keys |= mode_keys(release, check, allow, chaos)
        if check is False:
            keys.pop(CHECK_KEY, None)
        replaced = [*keys, CHECK_KEY] if check is False else [*keys]
        if CHECK_KEY in replaced and not is_checked(keys):  # its mistakes are on purpose
            replaced += [DRILL_KEY, DRILL_DIR_KEY]
        keys |= default_settings(defaults, replaced)
        check_port(port)
        check_host(host)
        if node_ids is not None:
            check_node_ids(node_ids, nodes)
            nodes = len(node_ids)
        elif is_cluster and nodes is None:
            nodes = NODES_DEFAULT
        if registry:
            require_registry("registry=True")
        if (port or host) and nodes is None:
            if "listeners" in keys:
                name = "port" if port else "host"
                raise UserError(f"give either {name} or the setting listeners, not both.")
            if host is not None:
                keys["listeners"] = listener(host, port)
            keys = with_default_listener(keys, port)
    path = None if seed is None else os.path.abspath(seed)
    ids = tuple(node_ids or ())
    return Plan(
        nodes,
        topics,
        keys,
        port,
        path,
        secure,
        registry,
        in_process,
        ids,
        host,
        keep_dir(os.environ),
    )
