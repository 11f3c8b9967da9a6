"""`kbroker schemas register` and `check`: read files like the lines of a seed.

As in Confluent's serializers, an import of a .proto has a subject of the same name.
"""

import os
from typing import TYPE_CHECKING

from kbroker.cli.shared.streams.output import escape_controls, print_json
from kbroker.client.admin.subjects import Subjects, quoted
from kbroker.common.inputs import UserError
from kbroker.harness.control.seed_registrations import (
    TYPES_BY_EXTENSION,
    ReferenceLine,
    parse_schema_line,
)
from kbroker.services.registry.checking import Checker
from kbroker.services.registry.errors import RegistryError
from kbroker.services.registry.formats import REFERENCES_MAX
from kbroker.services.registry.loading import RemoteRegistrar
from kbroker.services.registry.schema import PROTOBUF
from kbroker.services.registry.subjects import context_of, in_context

if TYPE_CHECKING:
    import argparse

    from kbroker.client.admin.subjects import Fields
    from kbroker.harness.control.seed_registrations import SchemaLine
    from kbroker.services.registry.decoding import Decoder


def register(registry: Decoder, arguments: argparse.Namespace) -> None:
    files, registrar = _Files(Subjects(registry.request), arguments), RemoteRegistrar(registry, {})
    registrar.avro_hint = "give --type AVRO"
    rows: list[Fields] = []
    try:
        for path, line in files.lines:
            registrar.add(line)
            found, is_new = registrar.lines[line.subject][-1], line.position in registrar.added
            numbers = {"version": found.number, "id": found.id, "new": is_new}
            rows.append({"subject": line.subject, "file": path, **numbers})
            if not arguments.json:
                start = f"Registered {path} as" if is_new else f"{path} is already"
                place = f"version {found.number} of {line.subject}"
                print(escape_controls(f"{start} {place}, with the id {found.id}."))
    finally:
        if arguments.json:
            print_json(rows)


def check(registry: Decoder, arguments: argparse.Namespace) -> None:
    files = _Files(Subjects(registry.request), arguments)
    checker = Checker(registry, set(arguments.pairs[::2]))
    rows: list[Fields] = []
    for path, line in files.lines:
        checker.add(line)
        verdict, version, is_local = checker.checked[line.position]
        more = {"version": version, "checked_by": "kbroker" if is_local else "registry"}
        rows.append({"subject": line.subject, "file": path, **verdict._asdict(), **more})
        if not arguments.json:
            _print_verdict(rows[-1], is_first=line.subject in checker.new_subjects)
    if arguments.json:
        print_json(rows)
    if failed := [row["file"] for row in rows if row["result"] != "compatible"]:
        raise UserError(escape_controls(f"The check has failed for {', '.join(failed)}."))


def _print_verdict(row: Fields, *, is_first: bool) -> None:
    if row["result"] == "invalid":
        result = "is invalid"
    elif row["result"] == "compatible" and row["version"] is not None:
        result = f"is already version {row['version']} of {row['subject']}"
    elif row["result"] == "compatible" and is_first:
        result = f"is valid, and the subject {row['subject']} does not exist yet"
    else:
        result = f"is {row['result']} with {row['subject']}"
    remark = " (checked by kbroker)" if row["checked_by"] == "kbroker" else ""
    print(escape_controls(f"{row['file']} {result}{remark}{':' if row['reasons'] else '.'}"))
    for reason in row["reasons"]:
        print(escape_controls(f"  {reason}"))


class _Files:
    """Reads the files of a command line, each after those that it imports. Raises UserError."""

    def __init__(self, registry: Subjects, arguments: argparse.Namespace) -> None:
        self.lines: list[tuple[str, SchemaLine]] = []  # each with its path
        self._registry = registry
        self._latest: dict[str, SchemaLine] = {}  # by subject
        if len(arguments.pairs) % 2:
            raise UserError("Give a subject before each file, as in: orders-value order.avsc")
        pairs = list(zip(arguments.pairs[::2], arguments.pairs[1::2], strict=True))
        for number, (subject, path) in enumerate(pairs, 1):
            kind = arguments.type or TYPES_BY_EXTENSION.get(os.path.splitext(path)[1].lower())
            if kind is None:
                raise UserError(f"Give the format of {path} with --type AVRO, PROTOBUF or JSON.")
            given = arguments.reference if number == len(pairs) else []
            self._given = {each.name: self._pinned(each, subject) for each in given}
            self._folders = [*arguments.proto_path, os.path.dirname(path), ""]
            self._read: set[str] = set()  # the imports of this file, also the indirect ones
            self._unused = dict(self._given)  # by any import
            line = self._line(subject, path, kind, (subject,))
            self._append(path, line._replace(references=[*line.references, *self._unused.values()]))

    def _pinned(self, reference: ReferenceLine, user: str) -> ReferenceLine:
        """Give a reference the latest version, unless it has one or is to an earlier file."""
        subject = in_context(context_of(user), reference.subject)
        if reference.version is None and subject in self._latest:
            return reference._replace(subject=subject)
        if not (versions := self._registry.versions(subject)):
            raise UserError(f"--reference {reference.name}: there is no subject {subject!r}.")
        return reference._replace(version=reference.version or versions[-1])

    def _line(self, subject: str, path: str, kind: str, importers: tuple[str, ...]) -> SchemaLine:
        quoted(subject)  # refuses a wrong name before anything is registered
        fields = {"subject": subject, "file": path, "type": kind}
        line = parse_schema_line(fields, "", f"Subject {subject}", 0)
        imports = _imports_in(line.text) if kind == PROTOBUF else []
        return line._replace(references=[self._import(each, path, importers) for each in imports])

    def _import(self, name: str, importer: str, importers: tuple[str, ...]) -> ReferenceLine:
        if name in self._given:
            self._unused.pop(name, None)
            return self._given[name]
        subject = in_context(context_of(importers[0]), name)
        if subject in importers:
            raise UserError(f"{importer} imports {name}, which would then import itself.")
        if subject not in self._read:
            self._read.add(subject)
            if len(self._read) > REFERENCES_MAX:
                raise UserError(f"{importers[0]} has more than {REFERENCES_MAX} imports.")
            paths = (os.path.join(folder, name) for folder in self._folders)
            if (path := next(filter(os.path.isfile, paths), None)) is None:
                raise UserError(
                    f"{importer} imports {name}, but there is no such file. Give its root with "
                    f"--proto-path DIR, or its subject with --reference {name}=SUBJECT."
                )
            self._append(path, self._line(subject, path, PROTOBUF, (*importers, subject)))
        return ReferenceLine(name, subject, None, None)

    def _append(self, path: str, line: SchemaLine) -> None:
        last = self._latest.get(line.subject)
        if last is None or (last.text, last.references) != (line.text, line.references):
            self._latest[line.subject] = line = line._replace(position=len(self.lines))
            self.lines.append((path, line))


def _imports_in(text: str) -> list[str]:
    """List the imports of a .proto, without those that every registry has."""
    from kbroker.services.registry.formats.protobuf.built_in import built_in_files
    from kbroker.services.registry.formats.protobuf.parser import parse_file

    try:
        imports = parse_file(text, is_stored=True).imports
    except ValueError, RegistryError:
        return []  # the registry decides whether it is invalid, and says why
    built_in = built_in_files(is_stored=False)
    return [*dict.fromkeys(path for _, path in imports if path not in built_in)]
