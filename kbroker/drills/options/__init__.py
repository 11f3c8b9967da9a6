"""What a user asks of the drills, on the command line or in Python."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, Literal, NamedTuple

from kbroker.drills.catalogue import NAMED
from kbroker.harness.control.errors import InvalidArgument, unknown
from kbroker.harness.control.seed import Seed
from kbroker.harness.control.triggers.steps import CLUSTER_NODES_MIN
from kbroker.local.cluster.layout import is_of_one_node

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from contextlib import AbstractAsyncContextManager
    from typing import TypeAlias

    from kbroker.drills.results import Accepted
    from kbroker.harness.control.hub import Hub

    from .templates import FileTemplate

    # Runs HTTP services on a hub during its block, and adds their variables to the environment.
    Beside: TypeAlias = Callable[[Hub, dict[str, str]], AbstractAsyncContextManager[None]]

EXPECTATIONS: Final = ("at-least-once", "exactly-once")
FAILING_LEVELS: Final = ("error", "warning")
BUDGET_S: Final = 300.0
# Ignored, because each run must begin without the data of the one before.
DIRECTORY_KEYS: Final = ("log.dir", "log.dirs", "metadata.log.dir")
_FIXED_PORT: Final = re.compile(r":0*[1-9][0-9]*\s*(,|$)")  # in a list of listeners


class Shard(NamedTuple):
    """One of the parts into which the jobs of a CI matrix divide the cells."""

    number: int  # from 1
    total: int

    def __str__(self) -> str:
        return f"{self.number}/{self.total}"


def parse_shard(text: str | None) -> Shard | None:
    """Read the value of --shard. Raises InvalidArgument."""
    if text is None:
        return None
    found = re.fullmatch(r"([0-9]{1,6})/([0-9]{1,6})", str(text))
    if found is None or not 1 <= int(found[1]) <= int(found[2]):
        raise InvalidArgument(
            f"--shard {text} is no part of a whole. Write 2/8 for the second of eight."
        )
    return Shard(int(found[1]), int(found[2]))


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    """Raises InvalidArgument if the options contradict each other."""

    command: list[str]
    only: Sequence[str] = ()
    skip: Sequence[str] = ()
    jobs: int = 1  # the drills that run at a time
    chooses_jobs: bool = False  # the calm run of a service may raise `jobs`
    timeout_s: float | None = None  # of each run; None derives it from the calm run
    # The words of the command line, up to `--`, that a drill needs to be repeated.
    repeat: Sequence[str] = ("kbroker", "drill")
    is_command_in_file: bool = False  # of --options, which `repeat` names

    # The broker of each run.
    nodes: int | None = None
    settings: Mapping[str, str] = field(default_factory=dict)
    seed: Seed = field(default_factory=Seed)  # with the topics of --topic
    host: str | None = None  # None: both loopback addresses
    port: int = 0  # a single broker has it in `settings` too
    beside: Beside | None = None
    has_metrics: bool = False
    fixed_http_ports: Sequence[str] = ()  # the options, such as "--registry", that have one

    # A service.
    is_service: bool = False
    setup: str | None = None  # a shell command
    results: str | None = None  # a shell command
    expect: Literal["at-least-once", "exactly-once"] = "at-least-once"
    is_ordered: bool = False
    identify: Sequence[str] = ()  # --identify: the fields that identify a result
    signal_command: str | None = None  # --signal-command: signals a service in a container
    patience_s: float | None = None  # --patience; None for the service's default
    encode_seed: Callable[[Seed], Seed] | None = None  # a service's seed is encoded for each copy
    inputs: Sequence[str] = ()  # --input: topics
    ignore: Sequence[str] = ()  # patterns for topics
    links: Mapping[str, tuple[str, int]] = field(default_factory=dict)
    env: Mapping[str, str] = field(default_factory=dict)
    templates: Mapping[str, FileTemplate] = field(default_factory=dict)  # by the paths to write
    feed: str | None = None  # a shell command
    budget_s: float | None = None  # --budget; None for the default
    order: int | None = None  # --order; None draws a number
    shard: Shard | None = None
    # Failures that run with the essential troubles. Each is a cell's name, or several with commas
    # between them, which are played in that order on one start of the service.
    kept: Sequence[str] = ()
    accepted: Sequence[Accepted] = ()
    fail_on: Literal["error", "warning"] = "error"
    on_long_work: Callable[[str], None] = lambda _: None  # gets a sentence on what is going on

    @property
    def is_sequence(self) -> bool:
        """True if --only names only cells. They keep their order, so that a history is repeated."""
        return bool(self.only) and NAMED.keys().isdisjoint(self.only)

    @property
    def search_s(self) -> float:
        """The time for the cells that are not essential.

        A sequence runs whole. So do drills that are chosen by name, unless it is given. A budget of
        0 does not stop them, since the command that repeats a failure may read that from a file.
        """
        if self.is_sequence:
            return float("inf")
        if self.only:
            return self.budget_s or float("inf")
        return BUDGET_S if self.budget_s is None else self.budget_s

    @property
    def has_placeholders(self) -> bool:
        """False for a command line that predates them, in which {port} may be the user's own."""
        return bool(self.links or self.env or self.feed or self.templates)

    @property
    def fixed_ports(self) -> list[str]:
        """The owners of ports that two runs cannot have at once."""
        is_fixed = self.port or _FIXED_PORT.search(self.settings.get("listeners", ""))
        return [*(["the broker"] if is_fixed else []), *self.fixed_http_ports]

    @property
    def allows_cluster(self) -> bool:
        """True if there are enough nodes to lose one, or nothing stands against starting them."""
        if self.nodes is not None:
            return self.nodes >= CLUSTER_NODES_MIN
        keys = (each for each in self.settings if each not in DIRECTORY_KEYS)
        return not self.port and not any(map(is_of_one_node, keys))

    def __post_init__(self) -> None:
        if not self.command:
            raise InvalidArgument("No command was given.")
        for name, count in {"--jobs": self.jobs, "--nodes": self.nodes}.items():
            if count is not None and (type(count) is not int or count < 1):
                raise InvalidArgument(f"{name} must be a whole number of at least 1.")
        times = {"--timeout": self.timeout_s, "--patience": self.patience_s}
        for name, seconds in times.items():
            if seconds is not None and not seconds > 0:
                raise InvalidArgument(f"{name} must be more than 0 seconds.")
        if self.budget_s is not None and not self.budget_s >= 0:
            raise InvalidArgument("--budget must be 0 seconds or more.")
        if self.order is not None and (type(self.order) is not int or self.order < 0):
            raise InvalidArgument("--order must be a whole number of at least 0.")
        if self.expect not in EXPECTATIONS:
            raise unknown("expectation", self.expect, EXPECTATIONS)
        if self.fail_on not in FAILING_LEVELS:
            raise unknown("level", self.fail_on, FAILING_LEVELS)
        if self.jobs > 1 and self.fixed_http_ports:
            option = self.fixed_http_ports[0]
            raise InvalidArgument(f"With --jobs, each run needs a free port. Use {option} 0.")
        if self.jobs > 1 and self.fixed_ports:
            raise InvalidArgument("With --jobs, each broker needs a free port. Leave out the port.")
        of_service = {
            "--setup": self.setup,
            "--results": self.results,
            "--expect": self.expect != EXPECTATIONS[0],
            "--ordered": self.is_ordered,
            "--identify": self.identify,
            "--signal-command": self.signal_command,
            "--patience": self.patience_s,
            "--input": self.inputs,
            "--ignore": self.ignore,
            "--link": self.links,
            "--env": self.env,
            "--template": self.templates,
            "--feed": self.feed,
            "[[accept]]": self.accepted,
            "[[keep]]": self.kept,
            "--budget": self.budget_s is not None,
            "--order": self.order is not None,
            "--shard": self.shard,
            "--fail-on": self.fail_on != FAILING_LEVELS[0],
        }
        for name, value in of_service.items():
            if value and not self.is_service:
                raise InvalidArgument(f"{name} is only for a service. Add --service.")


def option_words(values: Mapping[str, object]) -> list[str]:
    """Return the command line that gives the options these values."""
    words = ["kbroker", "drill"]
    for option, value in values.items():
        for each in value if isinstance(value, list) else [value]:
            if each is True:
                words.append(option)
            elif each is not None and each is not False:
                is_like_option = str(each).startswith("-")
                words += [f"{option}={each}"] if is_like_option else [option, str(each)]
    return words
