"""`kbroker spread SOURCE TARGET`: lets ten times the consumers work on a backlog."""

import random
import sys
import time
from typing import TYPE_CHECKING, Final

from kbroker.cli.shared.remote import add_bootstrap, with_cluster
from kbroker.cli.shared.streams.output import is_terminal, json_line
from kbroker.cli.shared.streams.progress import meter
from kbroker.client.spread.copying import Progress, spread
from kbroker.client.spread.plan import SpreadPlan, check_moved_group, has_offsets
from kbroker.client.spread.target import create_target, go_back
from kbroker.common.inputs import UserError, whole_number
from kbroker.common.text import count_text
from kbroker.system import streams

from .shared.options.arguments import PARTITION_MAX

if TYPE_CHECKING:
    import argparse

    from kbroker.cli.shared.streams.output import Json
    from kbroker.client.cluster import Cluster

LINE_EVERY_S: Final = 1.0

_EPILOG = """\
The consumers of a group share the partitions of a topic, so a topic with 3 partitions has work for
3 consumers. If millions of records wait and each takes long, spread them over a temporary topic
with more partitions, and start more consumers there:

  # 1. Stop the consumers of the group. Then:
  kbroker spread orders orders-wide --partitions 10x --group billing --commit
  # 2. Start more consumers on orders-wide, with isolation.level=read_committed.
  # 3. Wait until they have processed everything:
  kbroker spread orders orders-wide --group billing --back
  # 4. Stop them, and start the consumers on orders again. Then:
  kbroker spread orders orders-wide --group billing --back --delete

Keys, values, headers and timestamps stay as they are. Each partition gets about the same number of
records. With --by-key, a record goes to the partition that Java's clients would choose for its key
instead, which is slower.

The group gets offsets at the start of TARGET, so its consumers read all of it, whatever their
`auto.offset.reset`. Without --commit, the group may still have members. A group without offsets in
SOURCE is usually a mistyped name, so --commit refuses it, or asks at a terminal.

After a spread without --group, a consumer may start at the end of TARGET and skip the backlog. So
--back is refused until a run has named the group, and that is refused once the group has begun to
read TARGET. --from-beginning lifts both refusals.

If the command is interrupted or killed, run it again. It continues where it was, and no record is
lost or written twice, because records and positions are written in one transaction. Consumers that
read uncommitted records may see some twice. A later run copies the records that have arrived since.
It is refused if it names another group, adds or drops --by-key, or spreads by key after partitions
were added. --back refuses another group too.

--partitions creates TARGET with the replication factor and `min.insync.replicas` of SOURCE. It has
no retention, compaction, recompression or timestamp limits, uses `CreateTime`, and accepts batches
up to 1 GiB. A TARGET that exists must be empty. It is given the same settings, except that it keeps
its `max.message.bytes`, and a line on standard error lists the changes.

At a terminal, the command shows its progress. Elsewhere, and with --json, it prints a line of JSON
each second. The last line also has `"is_finished": true`.

JSON:
  {"records", "offsets", "offsets_total", "records_per_second", "seconds_left"}

JSON with --back:
  {"lag"}
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog = _EPILOG
    parser.add_argument("source", metavar="SOURCE", help="the topic with the backlog")
    parser.add_argument("target", metavar="TARGET", help="the temporary topic")
    parser.add_argument(
        "--partitions",
        metavar="COUNT",
        help="create TARGET with this many partitions; 10x is ten times as many as SOURCE has",
    )
    parser.add_argument(
        "--group",
        metavar="GROUP",
        help="spread what this group has not processed (default: all that SOURCE has)",
    )
    parser.add_argument(
        "--by-key",
        action="store_true",
        help="keep the order of records that have the same key (default: all partitions in turn)",
    )
    parser.add_argument(
        "--commit",
        action="store_true",
        help="move the offsets of GROUP past what was spread; GROUP must have no consumers",
    )
    parser.add_argument(
        "--from-beginning",
        action="store_true",
        help="with --commit: go on even if GROUP has no offsets in SOURCE; after a spread without "
        "--group: confirm that GROUP reads TARGET from its beginning",
    )
    parser.add_argument(
        "--back",
        action="store_true",
        help="only wait until GROUP has processed TARGET, and let it continue in SOURCE",
    )
    parser.add_argument(
        "--delete", action="store_true", help="with --back: delete TARGET at the end"
    )
    parser.add_argument(
        "--json",
        action="store_true",
        help="print the progress as lines of JSON, as is done where there is no terminal",
    )
    add_bootstrap(parser)


def run(arguments: argparse.Namespace) -> int:
    if arguments.source == arguments.target:
        raise UserError("SOURCE and TARGET are the same topic.")
    for option in ("commit", "back", "from_beginning"):
        if getattr(arguments, option) and arguments.group is None:
            raise UserError(f"--{option.replace('_', '-')} needs --group.")
    if arguments.delete and not arguments.back:
        raise UserError("--delete is only for --back.")
    if arguments.back and (arguments.partitions or arguments.by_key or arguments.commit):
        raise UserError("--back cannot be combined with --partitions, --by-key or --commit.")
    as_json = arguments.json or not is_terminal()
    plan = SpreadPlan(
        arguments.source,
        arguments.target,
        arguments.group,
        arguments.by_key,
        arguments.commit,
        arguments.from_beginning,
    )
    if arguments.commit and not arguments.from_beginning:
        _confirm_group(arguments, plan, may_ask=not as_json and streams.is_terminal(sys.stdin))
    if arguments.back:
        with_cluster(arguments, lambda cluster: _go_back(cluster, plan, arguments, as_json=as_json))
    else:
        wanted = arguments.partitions
        with_cluster(arguments, lambda cluster: _spread(cluster, plan, wanted, as_json=as_json))
    return 0


def _confirm_group(arguments: argparse.Namespace, plan: SpreadPlan, *, may_ask: bool) -> None:
    """Check that the group has offsets in the source, since its name may be mistyped.

    Raises UserError if it has none, unless the user is asked and wants to go on.
    """

    async def is_known(cluster: Cluster) -> bool:
        await cluster.topic(plan.source)
        await check_moved_group(cluster, plan)
        return await has_offsets(cluster, arguments.group, plan.source)

    if with_cluster(arguments, is_known):
        return
    doubt = (
        f"Group {arguments.group!r} has no offsets in {plan.source!r}, so all records would be "
        "spread. Check its name; --from-beginning says that this is intended."
    )
    if not may_ask:
        raise UserError(doubt)
    _warn(doubt)
    print("Go on? [y/N] ", end="", flush=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise UserError("Nothing was spread.")


async def _spread(
    cluster: Cluster, plan: SpreadPlan, partitions: str | None, *, as_json: bool
) -> None:
    count = await _make_target(cluster, plan, partitions)
    began_at = time.monotonic()
    lines = _Lines(is_shown=as_json)
    with meter("spread", None, other_is_terminal=as_json) as progress:

        def report(now: Progress) -> None:
            progress.total = now.total
            progress.update(now.done, now.records, now.size_bytes)
            lines.update(_shape(now, time.monotonic() - began_at))

        found = await spread(cluster, plan, random.Random(), report=report, warn=_warn)
    elapsed_s = time.monotonic() - began_at
    if as_json:
        print(json_line({**_shape(found, elapsed_s), "is_finished": True}), flush=True)
        return
    print(
        f"Spread {count_text(found.records, 'record')} of {plan.source} over "
        f"{count_text(count, 'partition')} of {plan.target} in {elapsed_s:.1f} s."
    )
    print("Its consumers need isolation.level=read_committed, or they may see records twice.")


def _warn(message: str) -> None:
    print(message, file=sys.stderr)


async def _make_target(cluster: Cluster, plan: SpreadPlan, partitions: str | None) -> int:
    """Create the target topic if necessary, and return its partition count.

    Raises UserError if --partitions is missing or does not match, and ClientError if a request
    fails.
    """
    source = await cluster.topic(plan.source)
    wanted = None if partitions is None else _count(partitions, len(source.partitions))
    if not await cluster.has_topic(plan.target):
        if wanted is None:
            raise UserError(
                f"There is no topic {plan.target!r}. --partitions 10x creates it with ten times "
                f"the partitions of {plan.source!r}."
            )
        await check_moved_group(cluster, plan)  # so that a mistake leaves no topic behind
        await create_target(cluster, plan.source, plan.target, wanted)
    count = len((await cluster.topic(plan.target)).partitions)
    if wanted not in (None, count):
        raise UserError(
            f"Topic {plan.target!r} has {count_text(count, 'partition')}, not {wanted}."
        )
    return count


def _count(text: str, of_source: int) -> int:
    is_factor = text.endswith("x")
    number = whole_number(text.removesuffix("x"), PARTITION_MAX)
    if not number:
        raise UserError(f"--partitions {text}: expected a number, or a factor such as 10x.")
    return number * of_source if is_factor else number


async def _go_back(
    cluster: Cluster, plan: SpreadPlan, arguments: argparse.Namespace, *, as_json: bool
) -> None:
    lines = _Lines(is_shown=as_json)
    waits = False

    def report(lag: int) -> None:
        nonlocal waits
        if as_json:
            lines.update({"lag": lag})
        elif lag and not waits:
            waits = True
            print(f"Waiting until {plan.group_id} has processed {plan.target}.", file=sys.stderr)

    await go_back(cluster, plan, arguments.group, deletes=arguments.delete, report=report)
    if as_json:
        print(json_line({"lag": 0, "is_finished": True}), flush=True)
        return
    print(
        f"{plan.group_id} has processed {plan.target}. Its consumers can return to {plan.source}."
    )
    if arguments.delete:
        print(f"Deleted {plan.target}.")


class _Lines:
    """Progress for programs: a line of JSON a second."""

    def __init__(self, *, is_shown: bool) -> None:
        self._due_at = time.monotonic() + LINE_EVERY_S if is_shown else None

    def update(self, shape: dict[str, Json]) -> None:
        if self._due_at is not None and time.monotonic() >= self._due_at:
            self._due_at = time.monotonic() + LINE_EVERY_S
            print(json_line(shape), flush=True)


def _shape(now: Progress, elapsed_s: float) -> dict[str, Json]:
    left_s = (now.total - now.done) * elapsed_s / now.done if now.done else None
    return {
        "records": now.records,
        "offsets": now.done,
        "offsets_total": now.total,
        "records_per_second": round(now.records / elapsed_s) if elapsed_s else None,
        "seconds_left": None if left_s is None else round(left_s, 1),
    }
