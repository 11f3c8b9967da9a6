"""Declares, reads and checks the options of `kbroker drill` and of the function `drill()`.

Each option is declared once, at its field of `Options`. The parser, the options file, the checks
and the command that reruns a drill follow from that. A new option also needs its parameter in
`drill()`.
"""

import re
from dataclasses import dataclass, field, fields, replace
from typing import TYPE_CHECKING, Final, Literal

from kbroker.drills.catalogue import drill_named
from kbroker.harness.control.errors import InvalidArgument
from kbroker.harness.control.seed import Seed
from kbroker.harness.control.triggers.steps import CLUSTER_NODES_MIN
from kbroker.local.cluster.layout import is_of_one_node

from .checking import check_services
from .declaring import Choice, Count, Option, Seconds, option
from .services import ServiceOptions
from .values import Shard, parse_links, parse_shard, parse_variables

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from contextlib import AbstractAsyncContextManager

    from kbroker.drills.report_types import Accepted
    from kbroker.harness.control.hub import Hub

    from .templates import FileTemplate

    # Runs HTTP services on a hub during its block, and adds their variables to the environment.
    type Beside = Callable[[Hub, dict[str, str]], AbstractAsyncContextManager[None]]

BUDGET_S: Final = 300.0
# Ignored, because each run must begin without the data of the one before.
DIRECTORY_KEYS: Final = ("log.dir", "log.dirs", "metadata.log.dir")
_FIXED_PORT: Final = re.compile(r":0*[1-9][0-9]*\s*(,|$)")  # in a list of listeners
_OF_THE_WHOLE_RUN: Final = {"is_for_service": False, "is_repeated": False}


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    """All options of a run of drills. Raises InvalidArgument if they contradict each other."""

    command: list[str]  # empty if there are `named_services`
    only: Sequence[str] = option(
        "--only DRILL,...", "names", "run only these drills", **_OF_THE_WHOLE_RUN
    )
    skip: Sequence[str] = option(
        "--skip DRILL,...", "names", "leave out these drills", **_OF_THE_WHOLE_RUN
    )
    jobs: int = option(
        "--jobs N",
        Count(1),
        "run N drills at a time, if the runs share no files, ports or databases (default: 1; "
        "for a service that is seen to share none, as many as the machine allows)",
        default=1,
        **_OF_THE_WHOLE_RUN,
    )
    timeout_s: float | None = option(
        "--timeout SECONDS",
        Seconds(),
        "fail a run that takes longer (default: for a test suite, derived from its first run, "
        "which has no fault; for a service, no limit)",
        is_for_service=False,
    )
    chooses_jobs: bool = False  # the baseline run of a service may raise `jobs`
    # The words of the command line, up to `--`, that are needed to rerun a drill.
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
    is_service: bool = option(
        "--service",
        "flag",
        "COMMAND is a service, and not a test suite; the file of --seed has its input",
    )
    named_services: Sequence[ServiceOptions] = option(  # as given, without the shared values
        "--services NAME.KEY=VALUE",
        "tables",
        "drill a system of several services: set a key of the table [services.NAME] of the "
        "options file, such as orders.command or orders.link.db",
    )
    directory: str | None = option(
        "--directory DIR",
        "text",
        "run the service, --setup and --results in this directory, and find --template there",
    )
    setup: str | None = option(
        "--setup SHELL", "text", "run this before each fresh start of the service"
    )
    results: str | None = option(
        "--results SHELL",
        "text",
        "a command that prints the service's results, one in each line; it also runs while "
        "the service works, so it must only read",
    )
    links: Mapping[str, tuple[str, int]] = option(
        "--link NAME=HOST:PORT",
        "pairs",
        "relay the service's calls to a database or another server, and make them fail",
        keyword="links",
        read=parse_links,
    )
    env: Mapping[str, str] = option(
        "--env NAME=VALUE",
        "pairs",
        "set a variable for the service; {port}, {instance}, {job}, {bootstrap} and the "
        "{NAME} of a --link are replaced",
        read=parse_variables,
    )
    templates: Mapping[str, FileTemplate] = option(  # by the paths to write
        "--template FILE.in",
        "paths",
        "before each start of the service, write FILE from this one, replacing as in --env",
        keyword="templates",
    )
    feed: str | None = option(
        "--feed SHELL",
        "text",
        "give each record's value to this command's standard input, and not to a topic; "
        "status 0 means that the service has accepted it",
    )
    inputs: Sequence[str] = option(
        "--input TOPIC,...",
        "names",
        "the input topics (default: those with {{id}} or {{round}}, or else the largest)",
        keyword="inputs",
    )
    ignore: Sequence[str] = option(
        "--ignore TOPIC,...", "names", "do not compare the records in these topics; * is a wildcard"
    )
    budget_s: float | None = option(
        "--budget SECONDS",
        Seconds(may_be_zero=True),
        "search for this long, such as 90s or 10m, after the essential faults, which always "
        f"run; 0 runs only those (default: {BUDGET_S:g}, or no limit with --only)",
        is_repeated=False,
    )
    order: int | None = option(
        "--order N",
        Count(0),
        "search in the order of the run that printed this number (default: a random order)",
        is_repeated=False,
    )
    shard: Shard | None = option(
        "--shard K/N",
        "text",
        "try only part K of N of the faults, such as 2/8 in one job of a CI matrix",
        read=parse_shard,
        is_repeated=False,
    )
    fail_on: Literal["error", "warning"] = option(
        "--fail-on",
        Choice("level", ("error", "warning")),
        "the level that fails a drill (default: error)",
        default="error",
    )
    expect: Literal["at-least-once", "exactly-once"] = option(
        "--expect",
        Choice("expectation", ("at-least-once", "exactly-once")),
        "with exactly-once, duplicate results fail a drill (default: at-least-once)",
        default="at-least-once",
    )
    is_ordered: bool = option(
        "--ordered", "flag", "fail if the results of one key change their order"
    )
    exactly_once: Sequence[str] = option(
        "--exactly-once TOPIC,...",
        "names",
        "duplicate records in these topics fail a drill, even between two services",
    )
    invariant: str | None = option(
        "--invariant SHELL",
        "text",
        "a command that must succeed whenever a round has settled; with it, other results than "
        "those of the baseline run are no failure",
    )
    identify: Sequence[str] = option(
        "--identify FIELD,...", "names", "compare only these fields of the results"
    )
    signal_command: str | None = option(
        "--signal-command SHELL",
        "text",
        "signal a service in a container with this, such as 'docker kill -s {signal} billing'",
    )
    patience_s: float | None = option(
        "--patience SECONDS",
        Seconds(),
        "the timeout for the service to start, and to make progress before it counts as "
        "stuck (default: 60); twice the time of the run without faults is added. It is also "
        "the wait for a missing result (default: 60, and 15 in a rerun)",
    )
    encode_seed: Callable[[Seed], Seed] | None = None  # a service's seed is encoded for each copy
    # Failures that run with the essential faults. Each is a scenario's name, or several with
    # commas between them, which are run in that order on one start of the service.
    kept: Sequence[str] = ()
    accepted: Sequence[Accepted] = ()
    on_long_work: Callable[[str], None] = lambda _: None  # gets a sentence on what is going on
    on_suspicion: Callable[[str], None] = lambda _: None  # gets one on a suspected bug

    @property
    def services(self) -> list[ServiceOptions]:
        """Each service's options, with shared values filled in. Without [services] there is one."""
        if self.named_services:
            return [
                replace(
                    each,
                    directory=each.directory or self.directory,
                    env={**self.env, **each.env},
                    links={**self.links, **each.links},
                    signal_command=each.signal_command or self.signal_command,
                )
                for each in self.named_services
            ]
        only = ServiceOptions(
            command=self.command,
            directory=self.directory,
            env=self.env,
            templates=self.templates,
            links=self.links,
            results=self.results,
            signal_command=self.signal_command,
        )
        return [only]

    @property
    def link_names(self) -> list[str]:
        return list(dict.fromkeys(name for each in self.services for name in each.links))

    @property
    def is_sequence(self) -> bool:
        """True if --only lists scenarios and no named drill. They then run in the order given."""
        return bool(self.only) and not any(map(drill_named, self.only))

    @property
    def search_s(self) -> float:
        """The time limit, in seconds, for scenarios beyond those that every run must try.

        Scenarios listed with --only have no limit. Neither have drills chosen by name, unless
        --budget is above 0: a budget of 0 in the options file must not stop the rerun of a failure.
        """
        if self.is_sequence:
            return float("inf")
        if self.only:
            return self.budget_s or float("inf")
        return BUDGET_S if self.budget_s is None else self.budget_s

    @property
    def has_placeholders(self) -> bool:
        """True if placeholders such as {port} are replaced in the user's commands.

        They are replaced only with newer options such as --link or --env, since {port} in an older
        command line may be meant literally.
        """
        is_new = self.named_services or self.directory or self.invariant
        return bool(self.links or self.env or self.feed or self.templates or is_new)

    @property
    def fixed_ports(self) -> list[str]:
        """The servers with a fixed port, such as "the broker", which rules out parallel runs."""
        is_fixed = self.port or _FIXED_PORT.search(self.settings.get("listeners", ""))
        return [*(["the broker"] if is_fixed else []), *self.fixed_http_ports]

    @property
    def allows_cluster(self) -> bool:
        """True if the drills can use a cluster that is large enough to survive losing a node."""
        if self.nodes is not None:
            return self.nodes >= CLUSTER_NODES_MIN
        keys = (each for each in self.settings if each not in DIRECTORY_KEYS)
        return not self.port and not any(map(is_of_one_node, keys))

    def __post_init__(self) -> None:
        if not (self.command or self.named_services):
            raise InvalidArgument("No command was given.")
        values = [(each, getattr(self, name)) for name, each in DECLARED.items()]
        for each, value in values:
            if value is not None and not isinstance(each.form, str):
                each.form.check(each.flag, value)
        if self.nodes is not None:
            Count(1).check("--nodes", self.nodes)
        if self.jobs > 1 and self.fixed_http_ports:
            option = self.fixed_http_ports[0]
            raise InvalidArgument(f"With --jobs, each run needs a free port. Use {option} 0.")
        if self.jobs > 1 and self.fixed_ports:
            raise InvalidArgument("With --jobs, each broker needs a free port. Leave out the port.")
        given = {e.flag: e.is_given(value) for e, value in values if e.is_for_service}
        given |= {"[[accept]]": bool(self.accepted), "[[keep]]": bool(self.kept)}
        for flag, is_given in given.items():
            if is_given and not self.is_service:
                raise InvalidArgument(f"{flag} is only for a service. Add --service.")
        check_services(self)


# By the names of their fields, in the order of the help.
DECLARED: Final[Mapping[str, Option]] = {
    each.name: each.metadata["option"] for each in fields(Options) if each.metadata
}
