"""The command line of the differential runner."""

import argparse
import sys
from pathlib import Path
from typing import TYPE_CHECKING

from kbroker.compat import apache
from kbroker.compat.brokers import Address, BrokerError
from kbroker.compat.differential.recording import (
    SETTINGS,
    RecordingError,
    merged,
    read,
    record,
    recorded,
    write,
)
from kbroker.compat.differential.report import as_text
from kbroker.compat.differential.run import (
    AT_ONCE,
    compare_brokers,
    compare_with_recording,
    new_seed,
)
from kbroker.compat.differential.scenarios import all_scenarios, secured_scenarios

if TYPE_CHECKING:
    from collections.abc import Sequence

    from kbroker.compat.differential.scenarios import Scenario


def main() -> int:
    """Return 0 without unexplained differences, 1 with some, and 2 if the comparison failed."""
    words = sys.argv[1:]
    if words[:1] == ["record"]:
        return _record(words[1:])
    parser = argparse.ArgumentParser(
        prog="python -m kbroker.compat.differential",
        description="Send the same requests to two brokers and compare every field of the answers.",
        epilog="`record --help` says how to write the answers of a broker to a file.",
    )
    parser.add_argument(
        "judge",
        nargs="?",
        help="HOST:PORT or a recording; left out, the answers of Apache Kafka as recorded here, "
        f"for a broker with {' '.join(f'{k}={v}' for k, v in SETTINGS.items())}",
    )
    parser.add_argument("judged", type=Address.parse, metavar="HOST:PORT", help="the judged")
    parser.add_argument("--list", action="store_true", help="name the scenarios and stop")
    _common(parser)
    arguments = parser.parse_args(words)
    judge = arguments.judge or str(recorded(arguments.kafka))

    scenarios = _chosen(parser, all_scenarios(), arguments.only)
    if arguments.list:
        print("\n".join(s.name for s in scenarios))
        return 0
    options = {"at_once": arguments.at_once, "seed": arguments.seed}
    try:
        if Path(judge).exists():
            recording = read(Path(judge))
            run = compare_with_recording(recording, arguments.judged, scenarios, **options)
        else:
            run = compare_brokers(Address.parse(judge), arguments.judged, scenarios, **options)
    except (OSError, ValueError, RecordingError) as error:
        print(f"cannot compare {judge} and {arguments.judged.bootstrap}: {error}")
        return 2
    sys.stdout.write(as_text(run.report))
    return 1 if run.report.differences or run.report.lacking else 0


def _record(words: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(
        prog="python -m kbroker.compat.differential record",
        description="Write the answers of a broker to a file, to compare others with later.",
        epilog="With --only, the other scenarios of an existing file are kept.",
    )
    parser.add_argument(
        "broker",
        nargs="?",
        metavar="HOST:PORT",
        help="left out, Apache Kafka is started for it (Java 17 and Maven)",
    )
    parser.add_argument(
        "--to", type=Path, metavar="FILE", help="left out, the recording that tests go by"
    )
    parser.add_argument("--name", help="what the recording calls it; needed with HOST:PORT")
    parser.add_argument(
        "--secured", action="store_true", help="record the scenarios that need an authorizer"
    )
    _common(parser)
    arguments = parser.parse_args(words)
    if arguments.broker and not arguments.name:
        parser.error("HOST:PORT needs a --name, such as 'Apache Kafka 4.1.0'")
    from kbroker.compat.differential.own import apache_kafka
    from kbroker.compat.differential.secured import AUTHORIZING, recorded_secured

    apache.choose(arguments.kafka)
    scenarios = _chosen(
        parser, secured_scenarios() if arguments.secured else all_scenarios(), arguments.only
    )
    path = arguments.to or (recorded_secured if arguments.secured else recorded)(arguments.kafka)
    try:
        earlier = read(path) if arguments.only and path.exists() else None
        with apache_kafka(arguments.broker, is_secured=arguments.secured) as side:
            recording = record(
                side,
                scenarios,
                software=arguments.name or f"Apache Kafka {arguments.kafka.version}",
                settings=AUTHORIZING if arguments.secured else SETTINGS,
                seed=earlier.seed if earlier else arguments.seed or new_seed(),
                at_once=arguments.at_once,
            )
        if earlier:
            recording = merged(earlier, recording)
    except (OSError, ValueError, BrokerError, RecordingError) as error:
        print(f"cannot record: {error}")
        return 2
    ended = [f"{name}: {one.end}" for name, one in recording.scenarios.items() if one.end]
    if ended:
        print("\n".join(["not written; these scenarios did not reach their end:", *ended]))
        return 1
    write(recording, path)
    steps = sum(len(one.transcript) for one in recording.scenarios.values())
    size = path.stat().st_size
    print(f"{path}: {len(recording.scenarios)} scenarios, {steps} steps, {size:,} bytes")
    return 0


def _common(parser: argparse.ArgumentParser) -> None:
    apache.add_option(parser)
    parser.add_argument("--only", metavar="NAME,...", help="APIs, or parts of scenarios' names")
    parser.add_argument(
        "--at-once",
        type=int,
        default=AT_ONCE,
        help="scenarios at a time (default %(default)s)",
    )
    parser.add_argument("--seed", default="", help="for the names of topics and groups")


def _chosen(
    parser: argparse.ArgumentParser, scenarios: list[Scenario], only: str | None
) -> list[Scenario]:
    """Return the scenarios whose name or API matches a word of `only`. Exits if none does."""
    if not only:
        return scenarios
    wanted = [word.lower() for word in only.split(",")]
    chosen = [
        s
        for s in scenarios
        if any(
            word in s.name.lower()
            or any(word == r.__name__.removesuffix("Request").lower() for r in s.requests)
            for word in wanted
        )
    ]
    if not chosen:
        parser.error(f"--only {only}: there is no such scenario or API")
    return chosen


if __name__ == "__main__":
    sys.exit(main())
