"""`kbroker drill` as a Python function."""

from __future__ import annotations

import os
from contextlib import ExitStack, asynccontextmanager
from typing import TYPE_CHECKING, Literal

from kbroker.common.inputs import UserError, parse_topic
from kbroker.harness.control.errors import InvalidArgument
from kbroker.local.secure import SECURE_DIR
from kbroker.services.registry import REGISTRY_URL_VARIABLE, encode_seed
from kbroker.testing.kafka import BrokerFailed, starting
from kbroker.testing.plans import make_plan

from .logs import silencer

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Callable, Mapping, Sequence

    from kbroker.harness.control.hub import Hub
    from kbroker.testing.arguments import Settings, Topics

    from .results import DrillReport


def drill(
    command: Sequence[str | os.PathLike[str]],
    *,
    only: Sequence[str] = (),
    skip: Sequence[str] = (),
    jobs: int | None = None,
    timeout: float | None = None,
    service: bool = False,
    setup: str | None = None,
    results: str | None = None,
    expect: Literal["at-least-once", "exactly-once"] = "at-least-once",
    ordered: bool = False,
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
        assert not report.has_failed, report

    The arguments are the options of `kbroker drill`, and from `nodes` on those of `cluster`.
    `accept` and `keep` have a dictionary for each such table of an options file.
    `on_progress` gets the sentences on the run's progress that the command prints.
    Raises InvalidArgument for a wrong argument, and BrokerFailed if a run cannot start.
    """
    # Imported here: they bring Trio and the broker, which most tests never need in their process.
    import trio

    from kbroker.local.temporary import make_temporary_directory

    from .options import Options, option_words, parse_shard
    from .options.known import read_accepted, read_kept
    from .options.values import parse_links, parse_variables, read_templates
    from .runner import run_drills
    from .seed.loading import drill_seed

    lists = {"command": command, "only": only, "skip": skip, "identify": identify}
    lists |= {"inputs": inputs, "ignore": ignore, "templates": templates}
    for name, value in lists.items():
        if isinstance(value, str):
            raise InvalidArgument(f"{name}={value!r} is not a list.")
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
    link_texts, variables = ([f"{k}={v}" for k, v in (each or {}).items()] for each in (links, env))
    template_paths = [os.fspath(each) for each in templates]
    encode = encode_seed if registry else None
    given = {
        "--timeout": timeout,
        "--service": service,
        "--setup": setup,
        "--results": results,
        "--expect": None if expect == "at-least-once" else expect,
        "--ordered": ordered,
        "--identify": list(identify),
        "--signal-command": signal_command,
        "--patience": patience,
        "--link": link_texts,
        "--env": variables,
        "--template": template_paths,
        "--feed": feed,
        "--input": list(inputs),
        "--ignore": list(ignore),
        "--fail-on": None if fail_on == "error" else fail_on,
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
            planted = drill_seed(path, encode, is_service=service)
            planted = planted.after([parse_topic(each) for each in modes.topics])
            texts = read_templates(template_paths)
            if secure:
                directory = make_temporary_directory()
                stack.callback(directory.remove)
                keys.setdefault(SECURE_DIR, directory.path)
        options = Options(
            command=[os.fspath(each) for each in command],
            only=only,
            skip=skip,
            jobs=1 if jobs is None else jobs,
            chooses_jobs=jobs is None,
            timeout_s=timeout,
            repeat=option_words(given),
            nodes=nodes,
            settings=keys,
            seed=planted,
            port=port,
            beside=_registry if registry else None,
            is_service=service,
            setup=setup,
            results=results,
            expect=expect,
            is_ordered=ordered,
            identify=identify,
            signal_command=signal_command,
            patience_s=patience,
            encode_seed=encode,
            inputs=inputs,
            ignore=ignore,
            links=parse_links(link_texts),
            env=parse_variables(variables),
            templates=texts,
            feed=feed,
            budget_s=budget,
            order=order,
            shard=parse_shard(shard),
            on_long_work=on_progress,
            fail_on=fail_on,
            accepted=read_accepted(accept, links or ()),
            kept=read_kept(keep, links or ()),
        )
        silence = stack.enter_context(silencer())
        try:
            return trio.run(run_drills, options, lambda _: silence())
        except InvalidArgument:
            raise
        except UserError as error:
            raise BrokerFailed(str(error)) from error


@asynccontextmanager
async def _registry(hub: Hub, variables: dict[str, str]) -> AsyncIterator[None]:
    from kbroker.testing.serving import start_registry

    variables[REGISTRY_URL_VARIABLE] = await start_registry(hub)
    yield
