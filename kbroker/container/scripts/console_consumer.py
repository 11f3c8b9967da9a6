"""`kafka-console-consumer`: prints records, by running `kbroker consume` for each topic.

Like Kafka's tool, it exits with 0 when --timeout-ms passes without a record. Unlike that tool, it
exits with 1 after an error, or if no broker has responded by then.
"""

import re
import sys
from math import inf
from typing import TYPE_CHECKING

import trio

from kbroker.cli import consume
from kbroker.cli.shared.options.arguments import Parser
from kbroker.cli.shared.remote import run_client
from kbroker.client.errors import BrokerError, Disconnected, check, error_code
from kbroker.common.inputs import UserError
from kbroker.common.patterns import PatternError
from kbroker.config.parsers.java_patterns import compile_trusted
from kbroker.local.stop_signals import receiving_stop_signals
from kbroker.system.processes import STOP_SIGNALS
from kbroker.wire.errors import ErrorCode

from .options import UNSUPPORTED, Syntax, parse
from .record_formatter import RecordFormatter, Unreadable
from .session import (
    RETRY_S,
    choice,
    client_properties,
    cluster_of,
    target_of,
    tell_of_unused,
    wait_for_brokers,
)

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.client.cluster import Cluster
    from kbroker.wire.messages.metadata import MetadataResponse

    from .options import Options

SYNTAX = Syntax(
    "kafka-console-consumer",
    flags="from-beginning skip-message-on-error",
    values="bootstrap-server topic include|whitelist partition offset group max-messages "
    "timeout-ms isolation-level command-config|consumer.config command-property|consumer-property "
    "formatter formatter-config formatter-property|property key-deserializer value-deserializer",
    unsupported={**UNSUPPORTED, "enable-systest-events": "Leave it out."},
)
FORMATTERS = (
    "org.apache.kafka.tools.consumer.DefaultMessageFormatter",
    "kafka.tools.DefaultMessageFormatter",
)
USED_KEYS = (
    "group.id",
    "auto.offset.reset",
    "isolation.level",
    "enable.auto.commit",
    "allow.auto.create.topics",
)
TOPICS_MAX = 200  # of --include, because each has connections of its own
TOPICS_EVERY_S = 1.0
WATCH_EVERY_S = 0.05
FIRST_RESPONSE_S = 5.0  # how much longer than --timeout-ms the first request may take


def run(words: Sequence[str]) -> int:
    consumer = _Consumer(parse(SYNTAX, words))
    try:
        run_client(consumer.run)
    except UserError as error:
        if isinstance(error, Unreadable):
            raise
        print(
            f"ERROR Error processing message, terminating consumer process: {error}",
            file=sys.stderr,
        )
        return 1
    finally:
        print(f"Processed a total of {consumer.output.count} messages", file=sys.stderr)
    return consumer.status


class _Consumer:
    """One run. The constructor raises UserError for invalid options."""

    def __init__(self, options: Options) -> None:
        self.status = 0
        self._has_tried, self._has_response = trio.Event(), False
        self.output = _formatter(options)
        from_file, given = client_properties(options), options.pairs("command-property")
        properties = from_file | given
        tell_of_unused(properties, USED_KEYS)
        self._target = target_of(
            options.required("bootstrap-server"), properties, "console-consumer"
        )
        self._topic, self._pattern = options.get("topic"), _pattern(options)
        groups = {options.get("group"), from_file.get("group.id"), given.get("group.id")} - {None}
        if len(groups) > 1:
            raise UserError("The group ids provided in different places do not match.")
        self._words = _consume_words(options, properties, next(iter(groups), None))
        self._offset, self._reset = _offset(options), _reset(options, properties)
        self._commits = choice(properties, "enable.auto.commit", "true", "false") == "true"
        self._creates = choice(properties, "allow.auto.create.topics", "true", "false") == "true"
        timeout_ms = options.number("timeout-ms")
        self._timeout_s = inf if timeout_ms is None or timeout_ms < 0 else timeout_ms / 1000

    async def run(self) -> None:
        async with trio.open_nursery() as watchers:
            watchers.start_soon(self._watch_signals, watchers.cancel_scope)
            watchers.start_soon(self._watch_time, watchers.cancel_scope)
            if self._topic is not None:
                await self._read(self._topic)
            else:
                await self._read_matching()
            watchers.cancel_scope.cancel()

    async def _watch_signals(self, scope: trio.CancelScope) -> None:
        """Stop in order, so that the member leaves its group."""
        with receiving_stop_signals(*STOP_SIGNALS) as signals:
            self.status = 128 + await anext(signals)
            scope.cancel()

    async def _watch_time(self, scope: trio.CancelScope) -> None:
        if self._timeout_s == inf:
            return
        count, deadline = 0, trio.current_time() + self._timeout_s
        while trio.current_time() < deadline:
            await trio.sleep(WATCH_EVERY_S)
            if self.output.count != count:
                count, deadline = self.output.count, trio.current_time() + self._timeout_s
        with trio.move_on_after(FIRST_RESPONSE_S):
            await self._has_tried.wait()
        print("No record arrived within --timeout-ms (TimeoutException).", file=sys.stderr)
        if not self._has_response:
            print("No broker has responded.", file=sys.stderr)
            self.status = 1
        scope.cancel()

    async def _refresh(self, cluster: Cluster, topic: str | None) -> MetadataResponse:
        """Fetch the metadata of a topic, or of all, as soon as a broker responds."""
        while True:
            try:
                response = await cluster.refresh(
                    None if topic is None else [topic],
                    allow_auto_creation=self._creates and topic is not None,
                )
                self._has_response = True
                return response
            except Disconnected:
                pass
            finally:
                self._has_tried.set()
            await wait_for_brokers(cluster, 1, inf)

    async def _read_matching(self) -> None:
        assert self._pattern is not None
        started: set[str] = set()
        async with cluster_of(self._target) as cluster, trio.open_nursery() as readers:
            while not self.output.is_done:
                await self._refresh(cluster, None)
                for name, topic in sorted(cluster.topics.items()):
                    if name in started or topic.is_internal or not self._pattern.fullmatch(name):
                        continue
                    if len(started) == TOPICS_MAX:
                        raise UserError(f"--include matches more than {TOPICS_MAX} topics.")
                    started.add(name)
                    readers.start_soon(self._read, name)
                await trio.sleep(TOPICS_EVERY_S)

    async def _read(self, topic: str) -> None:
        async with cluster_of(self._target) as cluster:
            await self._wait_for(cluster, topic)
            if self._offset is not None:
                try:
                    await self._consume(cluster, topic, self._offset)
                    return
                except BrokerError as error:  # Java's consumer falls back to auto.offset.reset
                    if error.code is not ErrorCode.OFFSET_OUT_OF_RANGE:
                        raise
            await self._consume(cluster, topic, self._reset)

    async def _consume(self, cluster: Cluster, topic: str, start: str) -> None:
        parser = Parser(prog=SYNTAX.script)
        consume.add_arguments(parser)
        arguments = parser.parse_args([*self._words, f"--offset={start}", "--", topic])
        await consume.Consume(arguments, self.output, commits=self._commits).run(cluster)

    async def _wait_for(self, cluster: Cluster, topic: str) -> None:
        """Wait until the topic exists. Like Java's consumer, let the broker create it."""
        while topic not in cluster.topics:
            response = await self._refresh(cluster, topic)
            for each in response.topics:
                if not error_code(each.error_code).retriable:
                    check(each.error_code, f"Topic {topic!r}")
                else:
                    await trio.sleep(RETRY_S)


def _formatter(options: Options) -> RecordFormatter:
    if (name := options.get("formatter")) not in (None, *FORMATTERS):
        raise UserError(f"--formatter {name} is not supported. There is only {FORMATTERS[0]}.")
    properties = client_properties(options, "formatter-config")
    for field in ("key", "value"):
        if name := options.get(f"{field}-deserializer"):
            properties[f"{field}.deserializer"] = name
    count = options.number("max-messages")
    return RecordFormatter(
        properties | options.pairs("formatter-property"),
        None if count is None or count == -1 else max(count, 0),
        "skip-message-on-error" in options,
    )


def _pattern(options: Options) -> re.Pattern[str] | None:
    if len(options.among("topic", "include")) != 1:
        raise UserError("Exactly one of the following arguments is required: [topic], [include]")
    text = options.get("include")
    try:
        return None if text is None else compile_trusted(text)
    except PatternError as error:
        raise UserError(f"--include {text}: {error}.") from error


def _offset(options: Options) -> str | None:
    """Return where to start in the partition of --partition, or None if that is not given."""
    options.exclude("partition", "include")
    options.exclude("offset", "from-beginning")
    text = options.get("offset")
    if "partition" not in options:
        if text is not None:
            raise UserError("The partition is required when offset is specified.")
        return None
    if text is None:
        return "earliest" if "from-beginning" in options else "latest"
    if not re.fullmatch(r"earliest|latest|[0-9]{1,18}", text.lower()):
        raise UserError(
            f"The provided offset value '{text}' is incorrect. Valid values are 'earliest', "
            "'latest', or a non-negative long."
        )
    return text.lower()


def _reset(options: Options, properties: Mapping[str, str]) -> str:
    """Return where to start without a valid offset: earliest or latest."""
    default = "earliest" if "from-beginning" in options else "latest"
    reset = choice(
        {"auto.offset.reset": default, **properties}, "auto.offset.reset", "earliest", "latest"
    )
    if "from-beginning" in options and reset != "earliest":
        raise UserError(
            f"Can't simultaneously specify --from-beginning and 'auto.offset.reset={reset}', "
            "please remove one option"
        )
    return reset


def _consume_words(options: Options, properties: Mapping[str, str], group: str | None) -> list[str]:
    """Return the options of `kbroker consume`, except for where to start."""
    if (level := options.get("isolation-level")) is not None:
        properties = {"isolation.level": level}
    level = choice(properties, "isolation.level", "read_uncommitted", "read_committed")
    words = [f"--isolation-level={level}"]
    partition = options.number("partition")
    if partition is not None:
        if group is not None:
            raise UserError("Options group and partition cannot be specified together.")
        words.append(f"--partition={partition}")
    if group is not None:
        words.append(f"--group={group}")
    return words
