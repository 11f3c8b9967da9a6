"""`kbroker schemas`: the options of its actions, for any registry with Confluent's REST API.

`subjects.py` lists, configures and deletes subjects, and `files.py` registers and checks files.
"""

import argparse
import re
from typing import TYPE_CHECKING, Final

from kbroker.cli.shared.options.arguments import add_action, add_actions, at_least
from kbroker.cli.shared.records.decoding import add_registry_url, connect_registry
from kbroker.cli.shared.streams.output import add_json
from kbroker.client.admin.subjects import Subjects
from kbroker.harness.control.seed_registrations import TYPES_BY_EXTENSION, ReferenceLine
from kbroker.local.secure.clients import COMMAND_CONFIG_VARIABLE
from kbroker.local.secure.registry import LOGIN_VARIABLE

from . import subjects

if TYPE_CHECKING:
    from kbroker.cli.shared.options.arguments import Actions

LEVELS: Final = (
    *("BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE"),
    *("FULL", "FULL_TRANSITIVE", "NONE"),
)

_EPILOG = f"""\
The login is the one in the URL, or else in ${LOGIN_VARIABLE}, or else `basic.auth.user.info` in
--command-config. For an https URL with your own CA, set $SSL_CERT_FILE.
"""
_LIST_EPILOG = """\
JSON:
  [{"subject", "deleted"}]
"""
_VERSIONS_EPILOG = """\
JSON:
  [{"subject", "version", "id", "type"}]
"""
_SHOW_EPILOG = """\
The schema goes to standard output, and its references to standard error.

JSON:
  {"subject", "version", "id", "type", "schema", "references": [{"name", "subject", "version"}]}
"""
_REGISTER_EPILOG = """\
Each file that a .proto imports is registered first, under a subject that is named like the import.
A subject that has the schema already gets no new version. The first refusal ends the command.

JSON:
  [{"subject", "file", "version", "id", "new"}]

examples:
  kbroker schemas register orders-value order.proto
  kbroker schemas register item item.avsc orders-value order.avsc --reference shop.Item=item
"""
_CHECK_EPILOG = """\
The exit status is 1 if a file or an import is incompatible or invalid. Nothing is registered. A
registry cannot check a file that uses another unregistered one, so kbroker checks that itself, at
the subject's level.

JSON, where `result` is compatible, incompatible or invalid, and `version` is null for a new schema:
  [{"subject", "file", "result", "reasons", "version", "checked_by"}]
"""
_LEVEL_EPILOG = """\
JSON:
  {"subject", "level", "inherited"}
"""
_DELETE_EPILOG = """\
At a terminal, the command asks first.

JSON:
  [{"subject", "versions", "permanent"}]
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.epilog = _EPILOG
    actions = add_actions(parser)
    _add_reading(actions)
    for name, purpose, epilog in (
        ("register", "register files with their references", _REGISTER_EPILOG),
        ("check", "check whether files are compatible with their subjects", _CHECK_EPILOG),
    ):
        _add_files(add_action(actions, name, purpose, epilog=epilog))
    _add_changing(actions)
    for action in actions.choices.values():
        add_registry_url(action, "any with Confluent's API")
        action.add_argument(
            "--command-config",
            metavar="FILE",
            help="log in with the settings in this properties file of a Java client "
            f"(default: ${COMMAND_CONFIG_VARIABLE})",
        )
        add_json(action)


def _add_reading(actions: Actions) -> None:
    listing = add_action(actions, "list", "list subjects", epilog=_LIST_EPILOG)
    listing.add_argument(
        "pattern",
        metavar="PATTERN",
        nargs="?",
        default="*",
        help="list only subjects that match; * and ? work as in a shell",
    )
    listing.add_argument("--deleted", action="store_true", help="also list soft-deleted subjects")
    versions = add_action(actions, "versions", "list versions", epilog=_VERSIONS_EPILOG)
    versions.add_argument(
        "subjects", metavar="SUBJECT", nargs="*", help="the subjects (default: all)"
    )
    show = add_action(actions, "show", "print a schema", epilog=_SHOW_EPILOG)
    which = show.add_mutually_exclusive_group(required=True)
    which.add_argument("subject", metavar="SUBJECT", nargs="?", help="the schema's subject")
    which.add_argument("--id", type=at_least(0), metavar="N", help="the schema's id")
    show.add_argument("--version", type=_version, metavar="N", help="the version (default: latest)")


def _add_files(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "pairs", metavar="SUBJECT FILE", nargs="+", help="a subject and its file, once or more"
    )
    parser.add_argument(
        "--type",
        type=str.upper,
        choices=list(TYPES_BY_EXTENSION.values()),
        help=f"the format (default: by the extension, {', '.join(TYPES_BY_EXTENSION)})",
    )
    parser.add_argument(
        "--reference",
        type=_reference,
        action="append",
        default=[],
        metavar="NAME=SUBJECT[:VERSION]",
        help="an Avro type, an import or a $ref that the last file uses; the default version is "
        "that of an earlier file, or else the latest; can be repeated",
    )
    parser.add_argument(
        "--proto-path",
        action="append",
        default=[],
        metavar="DIR",
        help="search here for imports, before the file's directory and the working directory; "
        "can be repeated",
    )


def _add_changing(actions: Actions) -> None:
    level = add_action(
        actions, "level", "show, set or clear a compatibility level", epilog=_LEVEL_EPILOG
    )
    whose = level.add_mutually_exclusive_group(required=True)
    whose.add_argument("subject", metavar="SUBJECT", nargs="?", help="the level of this subject")
    whose.add_argument("--global", action="store_true", help="the default of all subjects")
    change = level.add_mutually_exclusive_group()
    change.add_argument(
        "--set", type=str.upper, choices=LEVELS, metavar="LEVEL", help=", ".join(LEVELS)
    )
    change.add_argument("--clear", action="store_true", help="return to the default")
    delete = add_action(actions, "delete", "delete subjects or versions", epilog=_DELETE_EPILOG)
    delete.add_argument("subjects", metavar="SUBJECT", nargs="+", help="the subjects to delete")
    delete.add_argument("--version", type=at_least(1), metavar="N", help="only this version")
    delete.add_argument(
        "--permanent",
        action="store_true",
        help="also remove the schemas, so that their records can no longer be decoded",
    )
    delete.add_argument("--if-exists", action="store_true", help="ignore what does not exist")
    delete.add_argument("--yes", action="store_true", help="do not ask")


def run(arguments: argparse.Namespace) -> int:
    registry = connect_registry(arguments, "kbroker schemas")
    if arguments.action in ("register", "check"):
        from . import files

        (files.register if arguments.action == "register" else files.check)(registry, arguments)
    else:
        subjects.ACTIONS[arguments.action](Subjects(registry.request), arguments)
    return 0


def _version(text: str) -> int | None:
    return None if text == "latest" else at_least(1)(text)


def _reference(text: str) -> ReferenceLine:
    if (found := re.fullmatch(r"(.+?)=(.+?)(?::([0-9]+|latest))?", text)) is None:
        raise argparse.ArgumentTypeError(f"{text!r} is not NAME=SUBJECT[:VERSION]")
    return ReferenceLine(found[1], found[2], _version(found[3] or "latest"), None)
