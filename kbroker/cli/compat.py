"""`kbroker compat`: the options of the compatibility suite, which is imported only to run it."""

from pathlib import Path
from typing import TYPE_CHECKING

from kbroker.common.extras import why_missing
from kbroker.common.inputs import UserError
from kbroker.common.releases.release import DEFAULT, NAMES
from kbroker.system.processes import HAS_FORKS_AND_SIGNALS

from .shared.options.arguments import at_least, seconds
from .shared.remote import add_bootstrap
from .shared.streams.standard_streams import OutputError

if TYPE_CHECKING:
    import argparse

LIBRARIES = ("pytest", "jinja2", "kafka", "aiokafka", "confluent_kafka")

_EPILOG = """\
The exit status is 0 if nothing differs, 1 if something does, and 2 if the checks could not run. See
docs/compat.md for the report, and for what is safe on a cluster that is in use.

examples:
  kbroker compat --bootstrap localhost:9092 --report report.html
  kbroker compat --start './broker {host}:{port} {data}'
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog = _EPILOG
    add_bootstrap(parser)
    add = parser.add_argument
    add(
        "--start",
        type=str,
        metavar="COMMAND",
        help="start the broker with this shell command, restart it after a crash, and test what "
        "survives a restart; {host}, {port} and {data}, an empty directory, are filled in",
    )
    add(
        "--as",
        dest="release",
        metavar="RELEASE",
        default=DEFAULT.name,
        help=f"compare with this release of Apache Kafka: {', '.join(NAMES)} "
        "(default: %(default)s)",
    )
    add("--area", action="append", default=[], help="run only this area; can be repeated")
    add(
        "--check",
        action="append",
        default=[],
        metavar="ID",
        help="run only this check, or those below it, such as fetch.offsets; can be repeated",
    )
    add(
        "--skip",
        action="append",
        default=[],
        metavar="ID",
        help="leave out this check with its scenario, or those below it; * matches any text; "
        "can be repeated",
    )
    add("--list", action="store_true", help="print the checks and their areas, and run nothing")
    add("--long", action="store_true", help="also run the longest tests")
    add(
        "--seed",
        type=int,
        default=1,
        metavar="N",
        help="draw the workload's settings and traffic from this seed (default: %(default)s)",
    )
    add(
        "--disposable",
        action="store_true",
        help="also run the checks that change the cluster, and may break it",
    )
    add(
        "--report",
        type=Path,
        action="append",
        default=[],
        metavar="FILE",
        help="write a report: .html, .json, .md, or .xml for JUnit; can be repeated",
    )
    add("--baseline", type=Path, metavar="FILE", help="fail only for differences not in this file")
    add("--write-baseline", type=Path, metavar="FILE", help="write the differences as a baseline")
    add(
        "--timeout",
        type=seconds,
        default=900,
        metavar="SECONDS",
        help="end the run after this long (default: %(default)s)",
    )
    add(
        "--request-timeout",
        type=seconds,
        default=30,
        metavar="SECONDS",
        help="give up on a request, or on a broker that responds to none, after this long "
        "(default: %(default)s)",
    )
    add(
        "--at-once",
        type=at_least(1),
        default=12,
        metavar="N",
        help="run this many tests and scenarios side by side (default: %(default)s)",
    )


def run(arguments: argparse.Namespace) -> int:
    if not HAS_FORKS_AND_SIGNALS:
        raise UserError(
            "kbroker compat needs forks and signals, which Windows lacks. Run it in WSL or a "
            "container; the broker that it tests may run anywhere."
        )
    if sentence := why_missing("kbroker compat", "compat", *LIBRARIES):
        raise UserError(sentence)
    try:
        from kbroker.compat.command.main import main

        return main(arguments)
    except UserError, OutputError:
        raise
    except Exception as error:  # Python's own status, 1, would say that something differs
        import traceback

        traceback.print_exc()
        raise UserError("The compatibility suite failed.") from error
