"""Lists and gets subjects, versions and schemas."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from kbroker.registry.schema import Fields
    from kbroker.registry.state import Version

    from .call import Call


def list_subjects(call: Call) -> list[str]:
    names = [name for name in _subjects(call) if _versions(call, name)]
    if call.flag("deletedOnly"):
        names = [name for name in names if not call.state.versions(name)]
    return call.page(names)


def list_versions(call: Call) -> list[int]:
    deleted = call.flag("deleted") or call.flag("deletedOnly")
    call.state.existing_versions(call.subject, deleted=deleted)
    return call.page([each.number for each in _versions(call, call.subject)])


def list_schemas(call: Call) -> list[Fields]:
    first = -1 if call.flag("latestOnly") else 0
    found = [each for name in _subjects(call) for each in _versions(call, name)[first:]]
    return list(map(call.version_fields, call.page(found)))


def get_version(call: Call) -> Fields:
    version = call.state.version(call.subject, call.version, deleted=call.flag("deleted"))
    return call.version_fields(version)


def list_referrers(call: Call) -> list[int]:
    version = call.state.version(call.subject, call.version, deleted=True)
    return call.page(sorted({each.id for each in call.state.referrers([version])}))


def get_schema(call: Call) -> Fields:
    fields = call.schema_fields(call.state.schema(call.schema_id))
    return fields | {"maxId": call.state.last_id} if call.flag("fetchMaxId") else fields


def list_subjects_of_id(call: Call) -> list[str]:
    return call.page(sorted({each.subject for each in _uses(call)}))


def list_versions_of_id(call: Call) -> list[Fields]:
    return call.page([each.place() for each in _uses(call)])


def _subjects(call: Call) -> list[str]:
    # The Java client asks for all contexts, as ":*:".
    prefix = call.query.get("subjectPrefix", "").removeprefix(":*:").removeprefix(":.:")
    return sorted(name for name in call.state.subjects if name.startswith(prefix))


def _versions(call: Call, subject: str) -> list[Version]:
    if call.flag("deletedOnly"):
        return [each for each in call.state.versions(subject, deleted=True) if each.is_deleted]
    return call.state.versions(subject, deleted=call.flag("deleted"))


def _uses(call: Call) -> list[Version]:
    uses = call.state.uses[call.schema_id].values()
    return sorted(each for each in uses if call.flag("deleted") or not each.is_deleted)
