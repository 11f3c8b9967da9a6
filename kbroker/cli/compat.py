"""`kbroker compat`: finds the compatibility suite, and hands over to its package `command`.

The suite is `compat/` in a checkout. An installed package has it as an archive, which
packaging/wheel/ makes, so that it costs little disk space and nothing at other commands' start.
"""

from __future__ import annotations

import sys
from contextlib import contextmanager
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING

from kbroker.common.extras import why_missing
from kbroker.common.inputs import UserError
from kbroker.common.releases.release import DEFAULT, NAMES

from .shared.arguments import at_least, seconds
from .shared.remote import add_bootstrap
from .shared.standard_streams import OutputError

if TYPE_CHECKING:
    import argparse
    from collections.abc import Iterator

PACKAGE = Path(__file__).resolve().parents[1]
ARCHIVE = PACKAGE / "compat.tar.xz"
LIBRARIES = ("pytest", "jinja2", "kafka", "aiokafka", "confluent_kafka")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog = (
        "The exit status is 0 if nothing differs, 1 if something does, and 2 if it could not run.\n"
        "\nexample:\n  kbroker compat --bootstrap localhost:9092 --report report.html"
    )
    add_bootstrap(parser)
    add = parser.add_argument
    add(
        "--as",
        dest="release",
        metavar="RELEASE",
        default=DEFAULT.name,
        help=f"compare with this release of Apache Kafka: {', '.join(NAMES)} "
        "(default: %(default)s)",
    )
    add("--area", action="append", default=[], help="run only this area; may be repeated")
    add(
        "--check",
        action="append",
        default=[],
        metavar="ID",
        help="run only this check, or all whose ids start so; may be repeated",
    )
    add("--list", action="store_true", help="print the checks and their areas, and run nothing")
    add("--long", action="store_true", help="also run the longest tests")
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
        help="write a report: .html, .json, .md, or .xml for JUnit; may be repeated",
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
        help="give up on a request, or on a broker that answers none, after this long "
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
    with _suite() as root:
        if sentence := why_missing("kbroker compat", "compat", *LIBRARIES):
            raise UserError(sentence)
        # In front, so that no `compat` or `tests` of the user's is taken for the suite's.
        sys.path.insert(0, str(root))
        try:
            status: int = import_module("kbroker.compat.command.main").main(arguments, root)
        except (UserError, OutputError):
            raise
        except Exception as error:  # Python's own status, 1, would say that something differs
            import traceback

            traceback.print_exc()
            raise UserError("The compatibility suite failed.") from error
        finally:
            sys.path.remove(str(root))
        return status


@contextmanager
def _suite() -> Iterator[Path]:
    """Yield the folder that has `compat/`. Raises UserError if this install lacks the suite."""
    if ARCHIVE.exists():
        import tarfile
        from tempfile import TemporaryDirectory

        with TemporaryDirectory(prefix="kbroker-compat-") as folder:
            with tarfile.open(ARCHIVE) as archive:
                # Python has the filters since 3.11.4, and warns without one since 3.12.
                archive.extraction_filter = getattr(tarfile, "data_filter", None)
                archive.extractall(folder)
            yield Path(folder)
    elif (PACKAGE.parent / "compat" / "command" / "worker.py").exists():
        yield PACKAGE.parent
    else:
        raise UserError(
            "This build of kbroker has no compatibility suite. "
            "Install kbroker from its source with: pip install '.[compat]'"
        )
