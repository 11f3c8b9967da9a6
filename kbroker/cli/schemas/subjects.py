"""`kbroker schemas list`, `versions`, `show`, `level` and `delete`."""

import sys
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Final

from kbroker.cli.shared.streams.output import (
    Column,
    escape_controls,
    is_terminal,
    print_json,
    print_table,
)
from kbroker.cli.shared.streams.questions import agrees, is_attended
from kbroker.client.admin.subjects import (
    LEVEL,
    InvalidSubject,
    Refused,
    readable_text,
    summary,
)
from kbroker.common.inputs import UserError
from kbroker.common.text import count_text

if TYPE_CHECKING:
    import argparse
    from collections.abc import Callable, Iterable

    from kbroker.client.admin.subjects import Fields, Subjects


def list_subjects(registry: Subjects, arguments: argparse.Namespace) -> None:
    live = set(registry.names())
    rows: list[Fields] = [
        {"subject": name, "deleted": name not in live}
        for name in (registry.names(deleted=True) if arguments.deleted else sorted(live))
        if fnmatchcase(name, arguments.pattern)
    ]
    none = "There are no subjects." if arguments.pattern == "*" else "No subjects match."
    _print_rows(rows, ["subject", "deleted"] if arguments.deleted else ["subject"], none, arguments)


def list_versions(registry: Subjects, arguments: argparse.Namespace) -> None:
    names = arguments.subjects or registry.names()
    known = {} if arguments.subjects else registry.all_versions()

    def rows_of(subject: str) -> list[Fields]:
        if subject in known:
            found = sorted(known[subject], key=lambda each: each["version"])
            return [{"subject": subject, **each} for each in found]
        if not (numbers := registry.versions(subject)) and arguments.subjects:
            raise _Missing(f"There is no subject {subject!r}.")
        return [{"subject": subject, **summary(registry.version(subject, n))} for n in numbers]

    def show(rows: list[Fields]) -> None:
        _print_rows(rows, ["subject", "version", "id", "type"], "There are no subjects.", arguments)

    _for_each(names, rows_of, show)


def show_schema(registry: Subjects, arguments: argparse.Namespace) -> None:
    if arguments.id is None:
        found = registry.version(arguments.subject, arguments.version)
    elif arguments.version is not None:
        raise UserError("--version needs a SUBJECT in place of --id.")
    else:
        found = registry.ask("GET", f"/schemas/ids/{arguments.id}") | {"id": arguments.id}
    references = found.get("references") or []
    if arguments.json:
        schema = {"schema": found.get("schema"), "references": references}
        print_json({"subject": found.get("subject"), **summary(found), **schema})
        return
    for each in references:
        reference = f"{each['name']}={each['subject']}:{each['version']}"
        print(escape_controls(f"Reference: {reference}"), file=sys.stderr)
    for line in readable_text(found).rstrip("\n").split("\n"):
        print(escape_controls(line) if is_terminal() else line)


def level(registry: Subjects, arguments: argparse.Namespace) -> None:
    subject = arguments.subject
    if subject is not None and not registry.versions(subject):
        # A level may precede the first version, but the name may also be mistyped.
        print(escape_controls(f"kbroker: warning: {subject!r} has no versions."), file=sys.stderr)
    if arguments.set or arguments.clear:
        registry.set_level(subject, arguments.set)
    own = registry.level(subject)
    found = own or registry.config(subject).get(LEVEL)
    if arguments.json:
        print_json({"subject": subject, "level": found, "inherited": own is None})
    else:
        whose = "The default level" if subject is None else f"The level of {subject}"
        print(escape_controls(f"{whose} is {found}{', by default' if own is None else ''}."))


def delete(registry: Subjects, arguments: argparse.Namespace) -> None:
    number, is_permanent = arguments.version, arguments.permanent
    part = "" if number is None else f"version {number} of "
    if is_attended() and not arguments.yes:
        loss = " permanently, so that their records cannot be decoded" if is_permanent else ""
        if not agrees(f"Delete the schemas of {part}{', '.join(arguments.subjects)}{loss}?"):
            raise UserError("Nothing was deleted.")

    def chosen(subject: str, *, deleted: bool) -> list[int]:
        return [n for n in registry.versions(subject, deleted=deleted) if number in (None, n)]

    def delete_one(subject: str) -> list[Fields]:
        live = chosen(subject, deleted=False)
        numbers = chosen(subject, deleted=True) if is_permanent else live
        if not numbers and not arguments.if_exists:
            raise _Missing(f"There is no {part}subject {subject!r}.")
        if live:
            registry.delete(subject, number)
        if numbers and is_permanent:
            try:
                registry.delete(subject, number, permanent=True)
            except UserError as error:
                error.add_note("It is only soft-deleted.")
                raise
        if not arguments.json:
            what = part or f"{count_text(len(numbers), 'version')} of "
            done = f"Deleted {what}{subject}{' permanently' if is_permanent else ''}."
            print(escape_controls(done if numbers else f"There is no {part}subject {subject!r}."))
        return [{"subject": subject, "versions": numbers, "permanent": is_permanent}]

    _for_each(arguments.subjects, delete_one, print_json if arguments.json else lambda _: None)


ACTIONS: Final = {
    "list": list_subjects,
    "versions": list_versions,
    "show": show_schema,
    "level": level,
    "delete": delete,
}


class _Missing(UserError):
    """A subject or a version that the user has named does not exist."""


def _for_each(
    subjects: Iterable[str],
    act: Callable[[str], list[Fields]],
    show: Callable[[list[Fields]], None],
) -> None:
    """Show the rows of all subjects that succeed. Then raise UserError if one has failed."""
    rows: list[Fields] = []
    failures = []
    for subject in dict.fromkeys(subjects):
        try:
            rows += act(subject)
        except UserError as error:
            is_refusal = isinstance(error, Refused)
            text = f"{subject}: {error.reason}" if isinstance(error, Refused) else str(error)
            failures += [f"{text.rstrip('.')}.", *getattr(error, "__notes__", ())]
            if not is_refusal and not isinstance(error, _Missing | InvalidSubject):
                break  # the registry is out of reach
    if rows or not failures:
        show(rows)
    if failures:
        raise UserError(escape_controls(" ".join(failures)))


def _print_rows(
    rows: list[Fields], fields: list[str], none: str, arguments: argparse.Namespace
) -> None:
    if arguments.json:
        print_json(rows)
    elif rows:
        print_table([Column(name.upper(), name) for name in fields], rows)
    else:
        print(none)
