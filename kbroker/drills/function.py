"""`kbroker drill` as a Python function."""

import os
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import ExitStack, asynccontextmanager
from functools import partial
from typing import TYPE_CHECKING, Any, Literal

from kbroker.common.inputs import UserError, parse_topic
from kbroker.harness.control.errors import InvalidArgument
from kbroker.local.secure import SECURE_DIR
from kbroker.services.registry import REGISTRY_URL_VARIABLE, encode_seed
from kbroker.testing.arguments import Settings, Topics
from kbroker.testing.kafka import BrokerFailed, starting
from kbroker.testing.plans import make_plan

from .logs import silencer
from .report_types import DrillReport

if TYPE_CHECKING:
    from kbroker.harness.control.hub import Hub


def drill(
    command: Sequence[str | os.PathLike[str]] = (),
    *,
    only: Sequence[str] = (),
    skip: Sequence[str] = (),
    jobs: int | None = None,
    timeout: float | None = None,
    service: bool = False,
    services: Mapping[str, Mapping[str, object]] | None = None,
    directory: str | os.PathLike[str] | None = None,
    setup: str | None = None,
    results: str | None = None,
    expect: Literal["at-least-once", "exactly-once"] = "at-least-once",
    ordered: bool = False,
    exactly_once: Sequence[str] = (),
    invariant: str | None = None,
    identify: Sequence[str] = (),
    signal_command: str | None = None,
    patience: float | None = None,
    links: Mapping[str, str] | None = None,
    env: Mapping[str, str] | None = None,
    templates: Sequence[str | os.PathLike[str]] = (),
    feed: str | None = None,
    inputs: Sequence[str] = (),
    ignore: Sequence[str] = (),
    budget: float | None = None,
    order: int | None = None,
    shard: str | None = None,
    on_progress: Callable[[str], None] = lambda _: None,
    fail_on: Literal["error", "warning"] = "error",
    accept: Sequence[Mapping[str, object]] = (),
    keep: Sequence[Mapping[str, object]] = (),
    nodes: int | None = None,
    topics: Topics = (),
    settings: Settings | None = None,
    port: int = 0,
    seed: str | os.PathLike[str] | None = None,
    secure: bool = False,
    registry: bool = False,
    release: str | None = None,
    allow: Sequence[str] = (),
    chaos: int | None = None,
) -> DrillReport:
    """Run a test suite or a service through the drills, and return the report.

        report = drill(["python", "billing.py"], service=True, seed="orders.jsonl")
        assert not report.has_failed, str(report)

    The arguments are the options of `kbroker drill`, and from `nodes` on those of `cluster`.
    `services` has the table of each service of a system by its name, in place of `command`.
    `accept` and `keep` have a dictionary for each such table of an options file.
    `on_progress` gets the sentences on the run's progress that the command prints.
    Raises InvalidArgument for a wrong argument, and BrokerFailed if a run cannot start.
    """
    arguments = dict(locals())
    # Imported here: they bring Trio and the broker, which most tests never need in their process.
    import trio

    from kbroker.local.temporary import make_temporary_directory

    from .accepting.tables import read_accepted, read_kept
    from .clock import MachineClock
    from .options.declaring import option_words
    from .options.reading import names_in, read_options
    from .options.values import read_templates
    from .reports.passwords import Passwords
    from .reports.text import PrintableReport
    from .runner import run_drills
    from .seed.loading import drill_seed

    _check_list("command", command)
    given, repeated = _as_on_command_line(arguments)
    names = names_in(given)
    modes = make_plan(
        nodes,
        topics,
        settings,
        port=port,
        registry=registry,
        release=release,
        allow=allow,
        chaos=chaos,
        defaults={},
    )
    path, keys = None if seed is None else os.fspath(seed), dict(modes.settings)
    encode = encode_seed if registry else None
    repeated |= {
        "--nodes": nodes,
        "--topic": modes.topics,
        "--set": [f"{key}={value}" for key, value in keys.items()],
        "--port": port or None,
        "--seed": path,
        "--secure": secure,
        "--registry": "0" if registry else None,
    }
    with ExitStack() as stack:
        with starting():
            planted = drill_seed(path, encode, is_service=service or bool(services))
            planted = planted.after([parse_topic(each) for each in modes.topics])
            texts = read_templates(given["template"], given["directory"])
            if secure:
                secrets = make_temporary_directory()
                stack.callback(secrets.remove)
                keys.setdefault(SECURE_DIR, secrets.path)
        options = read_options(
            given,
            command=[os.fspath(each) for each in command],
            repeat=option_words(repeated),
            nodes=nodes,
            settings=keys,
            seed=planted,
            port=port,
            beside=partial(_registry, keys) if registry else None,
            encode_seed=encode,
            templates=texts,
            on_long_work=on_progress,
            on_suspicion=on_progress,
            accepted=read_accepted(accept, *names),
            kept=read_kept(keep, *names),
        )
        silence = stack.enter_context(silencer())
        try:
            report = trio.run(run_drills, options, lambda _: silence(), clock=MachineClock())
        except InvalidArgument:
            raise
        except UserError as error:
            raise BrokerFailed(str(error)) from error
    return PrintableReport.of(Passwords(options).with_hidden_commands(report))


def _as_on_command_line(arguments: Mapping[str, Any]) -> tuple[dict[str, Any], dict[str, object]]:
    """Convert the arguments of `drill()` to the form that argparse would give them.

    Returns two dictionaries: all values by option name, and the values that a rerun command must
    include, by flag.
    """
    from .options import DECLARED
    from .options.reading import service_texts

    by_keyword = {each.keyword or each.name: each for each in DECLARED.values()}
    given, repeated = {}, {}
    for keyword, value in arguments.items():
        if (option := by_keyword.get(keyword)) is None:
            continue
        if option.form == "pairs":
            value = [f"{name}={text}" for name, text in (value or {}).items()]
        elif option.form == "tables":
            value = [] if value is None else service_texts(value)
        elif isinstance(value, os.PathLike) and option.form == "text":
            value = os.fspath(value)
        elif option.form in ("names", "paths"):
            _check_list(keyword, value)
            value = [os.fspath(each) if option.form == "paths" else each for each in value or ()]
        given[option.name] = value
        if option.is_repeated and value != option.default:
            repeated[option.flag] = value
    return given, repeated


def _check_list(keyword: str, value: object) -> None:
    if isinstance(value, str):
        raise InvalidArgument(f"{keyword}={value!r} is not a list.")


@asynccontextmanager
async def _registry(
    keys: dict[str, str], hub: Hub, variables: dict[str, str]
) -> AsyncIterator[None]:
    from kbroker.testing.serving import start_registry

    variables[REGISTRY_URL_VARIABLE] = await start_registry(hub, keys)
    yield
